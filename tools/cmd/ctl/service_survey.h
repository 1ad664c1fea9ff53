/* SPDX-License-Identifier: Apache-2.0 */
/* The services of the cluster, for commands that affect them; see service_survey.c. */
#ifndef TS_CTL_SERVICE_SURVEY_H
#define TS_CTL_SERVICE_SURVEY_H

#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/name_list.h"
#include "tools/lib/cli/show.h"

#define SERVICE_REPORTED_MS 1500U /* by then, each runner has reported again */

struct service_visitor {
	const struct ctl *ctl;
	void (*visit)(void *arg, const char *group, const Adm__Service *service);
	void *arg;
};

/* The services in `all`, and with `has_local` also this machine's own in `group`, or in any if that is "". */
void services_visit(const struct service_visitor *v, const struct snapshot *all, const char *group,
		    bool has_local);
/* The services that would not continue without the machine of that site, each with the cause. */
void services_needing_site(const struct ctl *ctl, const char *site, struct name_list *ret);
/* The same for the machine of that name.  False if no service has it. */
bool services_needing_machine(const struct ctl *ctl, const char *machine, struct name_list *ret);
/* After a change of an allow list. */
void warn_of_excluded_machines(const struct ctl *ctl);

#endif
