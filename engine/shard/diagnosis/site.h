/* SPDX-License-Identifier: Apache-2.0 */
/* The diagnosis of a site and of a group's tasks.  The messages must have their codes (codes_fill). */
#ifndef TS_DIAGNOSIS_SITE_H
#define TS_DIAGNOSIS_SITE_H

#include "engine/shard/diagnosis/diagnosis.h"
#include "proto/admin.pb-c.h"

/* These add to `d`.  The status of a witness has no store. */
void diagnose_site(const Adm__StatusReply *status, struct wall_ns now, struct diagnosis *d);
void diagnose_event_loops(const char *site, uint64_t longest_step_ns, uint32_t starved_percent,
			  struct diagnosis *d);
void diagnose_tasks(const Adm__Group *group, struct diagnosis *d);
/* The message borrows from the finding. */
Adm__Problem finding_message(const struct finding *f);

#endif
