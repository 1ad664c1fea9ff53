/* SPDX-License-Identifier: Apache-2.0 */
/* `site safe-to-stop` for the members that have no store: a witness, a machine of a service, and a client. */
#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/cmd/ctl/service_survey.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/attach/attachment.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/service/definition.h"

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

static int report(const struct ctl *ctl, const char *name, bool loses_quorum,
		  const struct name_list *services, const char *attached)
{
	bool is_safe = !loses_quorum && services->count == 0 && attached[0] == '\0';
	char message[160 + sizeof(services->text)];
	struct json j;

	snprintf(message, sizeof(message), "cannot stop %s now: %s%s", name,
		 loses_quorum		? "the quorum would lose its majority"
		 : services->count != 0 ? "that would interrupt service "
					: "no service would take over ",
		 loses_quorum		? ""
		 : services->count != 0 ? services->text
					: attached);
	if (!ctl->json && !is_safe)
		return ctl_fail(ctl, CTL_FAILED, "in_use", "", "%s", message);
	if (!ctl->json) {
		printf("%s can be stopped\n", name);
		return CTL_DONE;
	}
	json_document(&j, stdout);
	if (!is_safe)
		json_error(&j, "in_use", message, "");
	json_text(&j, "site", name);
	json_bool(&j, "safe", is_safe);
	json_bool(&j, "loses_quorum", loses_quorum);
	json_text_or_null(&j, "interrupted_services", services->text);
	json_end(&j);
	return is_safe ? CTL_DONE : CTL_FAILED;
}

static bool has_service(const char *volume)
{
	struct service_definition d;

	for (size_t at = 0; service_definition_next(&at, &d);)
		if (strncmp(volume, d.group, strlen(d.group)) == 0 &&
		    volume[strlen(d.group)] == '/' &&
		    service_list_has(&d.volumes, volume + strlen(d.group) + 1))
			return true;
	return false;
}

int stop_check_own_machine(const struct ctl *ctl)
{
	struct name_list services = {0}, attached = {0};
	struct service_definition d;
	struct attachment a;
	int rc;

	if ((rc = ctl_require_access(ctl, ATTACHMENT_FOLDER)) != 0 ||
	    (rc = ctl_require_access(ctl, SERVICE_CONFIG_DIRECTORY)) != 0)
		return rc;
	for (void *at = NULL; attachment_next(ATTACHMENT_FOLDER, &at, &a);)
		if (!has_service(a.volume))
			name_list_add(&attached, a.volume);
	for (size_t at = 0; services.count == 0 && service_definition_next(&at, &d);)
		if (!services_needing_machine(ctl, d.machine, &services))
			return ctl_fail(
				ctl, CTL_FAILED, "unreachable", "See 'twinshore service list'.",
				"cannot tell whether this machine can stop: the state of %s is unknown",
				SERVICE_NAME(&d));
	return report(ctl, "this machine", false, &services, attached.text);
}

int stop_check_other_member(const struct ctl *ctl, const char *name)
{
	size_t voters = 0, remaining = 0;
	bool is_voter = false, loses_quorum;
	struct name_list services;
	struct ctl quiet = *ctl;
	Adm__Response *response;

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
	return report(ctl, name, loses_quorum, &services, "");
}
