/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The readiness and liveness probes of a site.
 *
 * A site is ready when its peers could rely on it: its store works, it takes part in the quorum, and it is in
 * sync for each group of which it holds a synchronous replica.  Nothing reaches a site through a Service, so
 * an unready one still serves and catches up.  kubelet records the reason as an event of the pod.
 *
 * A site is alive unless its daemon has stopped answering.  A restart cures neither a lost quorum nor a failed
 * disk, and there is no socket yet while a store is formatted or the site waits to be added.
 */
#include "tools/cmd/operator/site_pod.h"

#define TIMEOUT_MS 8000u

struct probe {
	const char *site, *problem;
	json_t *behind; /* names of groups */
};

static const char *site_problem(const Adm__StatusReply *status)
{
	const Adm__Quorum *quorum = status->quorum;

	if (status->store == NULL || !is_among(status->store->state, "ok degraded"))
		return format("its store is %s",
			      status->store != NULL ? status->store->state : "missing");
	if (quorum != NULL && !is_among(quorum->state, "ok alone none"))
		return format("its quorum is %s", quorum->state);
	for (size_t i = 0; quorum != NULL && i < quorum->n_members; i++)
		if (quorum->members[i]->joining && equal(quorum->members[i]->name, status->site))
			return "it has no vote yet";
	return NULL;
}

static bool examine(const Adm__Response *response, void *arg)
{
	const Adm__StatusReply *status = response->status;
	struct probe *probe = arg;

	if (response->body_case != ADM__RESPONSE__BODY_STATUS)
		return false;
	if (status->first) {
		probe->site = format("%s", status->site);
		probe->problem = site_problem(status);
	}
	for (size_t i = 0; i < status->n_groups; i++) {
		const Adm__Group *g = status->groups[i];
		bool in_sync = false;

		for (size_t j = 0; j < g->n_in_sync; j++)
			in_sync |= equal(g->in_sync[j], probe->site);
		if (equal(g->mode, "sync") && (!in_sync || is_among(g->state, "starting failed")))
			append_text(probe->behind, g->name);
	}
	return true;
}

static int ask(struct probe *probe)
{
	struct ts_client *client;
	int rc = ts_open(&(struct ts_options){.addresses = ADMIN_SOCKET, .timeout_ms = TIMEOUT_MS},
			 &client, &failure);

	if (rc == 0)
		rc = ts_stream(client, REQUEST_OF(STATUS, status), 0, examine, probe, &failure);
	ts_close(client);
	return rc;
}

int liveness_check(void)
{
	return path_exists(ADMIN_SOCKET) ? ask(&(struct probe){"", NULL, PACK("[]")}) : 0;
}

int readiness_check(void)
{
	struct probe probe = {"", "it gives no status", PACK("[]")};

	if (ask(&probe) < 0)
		return -1;
	if (probe.problem == NULL && json_array_size(probe.behind) > 0)
		probe.problem = format("it is not in sync for %s", summarize(probe.behind));
	return probe.problem != NULL
		       ? fail("again", "site %s is not ready: %s", probe.site, probe.problem)
		       : 0;
}
