/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Long-running work in the daemon: scrub, verify, store grow and resync.
 *
 * The daemon publishes the progress of each in its status.  While a request is outstanding, we poll
 * the status over a second connection.  A failed poll only skips an update, and a daemon that is too
 * old to publish progress still completes the request.
 */
#include "tools/cmd/ctl/job.h"

#include <poll.h>
#include <string.h>

#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/progress.h"
#include "tools/lib/client/twinshore.h"

#define EXPLAIN_MS 15000u
#define POLL_MS 500

static void report(const struct ctl *ctl, const Adm__Request *request, struct progress *progress)
{
	bool verify = request->command_case == ADM__REQUEST__COMMAND_VERIFY;
	bool scrub = request->command_case == ADM__REQUEST__COMMAND_SCRUB;
	struct ctl quick = *ctl;
	struct snapshot s;

	quick.timeout_ms = POLL_MS;
	s = status_peek(&quick, verify ? request->verify->group : "");
	progress->label = verify ? "verify" : scrub ? "scrub" : "grow";
	if (verify && s.group_count == 1 && s.groups[0]->deep_verify_done != 0)
		progress_update(progress, s.groups[0]->deep_verify_done,
				s.groups[0]->deep_verify_total);
	else if (s.head != NULL && scrub && s.head->store->scrub_done != 0)
		progress_update(progress, s.head->store->scrub_done, s.head->store->scrub_total);
	else if (s.head != NULL && !scrub && !verify && s.head->store->grow_total != 0)
		progress_update(progress, s.head->store->grow_done, s.head->store->grow_total);
	client_forget();
}

int job_run(struct ctl *ctl, Adm__Request *request, Adm__Response **ret)
{
	struct progress progress = {.enabled = true};
	struct client c;
	int rc = client_open(&c, ctl);

	if (rc != 0)
		return rc;
	if (!ctl->timeout_given)
		ctl->timeout_ms = TS_CHECK_TIMEOUT_MS;
	rc = client_send(&c, request);
	while (rc == 0 && ctl->progress && client_is_waiting(&c, POLL_MS))
		report(ctl, request, &progress);
	progress_end(&progress);
	if (rc == 0)
		rc = client_take(&c, ret);
	client_close(&c);
	return rc;
}

static bool has_caught_up(const Adm__Group *g, const char *site)
{
	const Adm__Peer *p = ts_group_peer_named(g, g->primary);
	bool joined = strcmp(g->mode, "sync") != 0;

	for (size_t i = 0; i < g->n_in_sync; i++)
		joined |= strcmp(g->in_sync[i], site) == 0;
	if (p != NULL && p->rounds != NULL) /* it may never stream */
		return ts_peer_state(p) == TS_PEER_CATCHING_UP;
	return p != NULL ? ts_peer_state(p) == TS_PEER_STREAMING && joined
			 : ts_group_role(g) == TS_ROLE_PRIMARY;
}

static int resync_poll(const struct ctl *ctl, const char *group, struct progress *progress,
		       bool explain, bool *ret_done)
{
	struct snapshot s;
	int rc = status_query(ctl, group, &s);

	for (size_t i = 0; rc == 0 && i < s.group_count; i++) {
		const Adm__Group *g = s.groups[i];

		*ret_done = has_caught_up(g, s.head->site);
		if (ts_group_state(g) == TS_GROUP_FAILED)
			rc = ctl_fail(ctl, CTL_FAILED, "failed", "", "cannot resync group %s: %s",
				      group, g->reason);
		else if (g->resync_total != 0)
			progress_update(progress, g->resync_done, g->resync_total);
		else if (explain && !*ret_done && !ctl->quiet && g->reason[0] != '\0')
			ctl_note("still waiting: %s", g->reason);
	}
	client_forget();
	return rc;
}

int job_resync(struct ctl *ctl, Adm__Request *request)
{
	uint32_t limit_ms = ctl->timeout_given ? ctl->timeout_ms : CTL_TIMEOUT_MAX_MS;
	struct progress progress = {.label = "resync", .enabled = ctl->progress};
	const char *group = request->resync->group;
	bool done = false;
	int rc = client_call(ctl, request);

	for (uint32_t waited_ms = 0; rc == 0; waited_ms += POLL_MS) {
		rc = resync_poll(ctl, group, &progress, (waited_ms + POLL_MS) % EXPLAIN_MS == 0,
				 &done);
		if (rc != 0 || done)
			break;
		if (waited_ms >= limit_ms)
			rc = ctl_fail(ctl, CTL_TIMEOUT, "timeout", "Check 'twinshore status'.",
				      "the resync of group %s has not completed yet", group);
		else
			poll(NULL, 0, POLL_MS);
	}
	progress_end(&progress);
	return rc;
}
