/* SPDX-License-Identifier: Apache-2.0 */
/* `site safe-to-stop` for the members that have no store: a witness, and a machine of a service. */
#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/cmd/ctl/service_survey.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/json.h"

static bool is_site(const struct ctl *ctl, const char *name)
{
	const Adm__ClusterReply *r;

	if (cluster_query(ctl, REQUEST_OF(CLUSTER, cluster, .no_groups = true, .no_wait = true),
			  &r) != 0)
		return true; /* the question about a site says why that has failed */
	for (size_t i = 0; i < r->n_sites; i++)
		if (strcmp(r->sites[i]->name, name) == 0)
			return true;
	return false;
}

int stop_check_other_member(const struct ctl *ctl, const char *name)
{
	size_t voters = 0, remaining = 0;
	bool is_voter = false, loses_quorum;
	struct name_list services;
	struct ctl quiet = *ctl;
	char message[160 + sizeof(services.text)];
	Adm__Response *response;
	struct json j;

	quiet.quiet = true;
	if (is_site(&quiet, name) || client_ask(&quiet, REQUEST_OF(QUORUM, quorum),
						ADM__RESPONSE__BODY_QUORUM, &response) != 0)
		return -1;
	for (size_t i = 0; i < response->quorum->quorum->n_members; i++) {
		const Adm__Member *m = response->quorum->quorum->members[i];

		is_voter |= strcmp(m->name, name) == 0;
		voters += !m->joining;
		remaining += !m->joining && m->reachable && m->disk_fault[0] == '\0' &&
			     strcmp(m->name, name) != 0;
	}
	if (!services_needing_machine(ctl, name, &services) && !is_voter)
		return -1;
	loses_quorum = is_voter && 2 * remaining <= voters;
	snprintf(message, sizeof(message), "cannot stop %s now: %s%s", name,
		 loses_quorum ? "the quorum would lose its majority"
			      : "that would interrupt service ",
		 loses_quorum ? "" : services.text);
	if (!ctl->json && (loses_quorum || services.count != 0))
		return ctl_fail(ctl, CTL_FAILED, "in_use", "", "%s", message);
	if (!ctl->json) {
		printf("%s can be stopped\n", name);
		return CTL_DONE;
	}
	json_document(&j, stdout);
	if (loses_quorum || services.count != 0)
		json_error(&j, "in_use", message, "");
	json_text(&j, "site", name);
	json_bool(&j, "safe", !loses_quorum && services.count == 0);
	json_bool(&j, "loses_quorum", loses_quorum);
	json_text_or_null(&j, "interrupted_services", services.text);
	json_end(&j);
	return loses_quorum || services.count != 0 ? CTL_FAILED : CTL_DONE;
}
