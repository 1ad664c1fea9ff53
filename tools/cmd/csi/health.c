/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The health of a group.
 *
 * The site's diagnosis decides: any warning or error makes the group degraded.  Version 0.4.0 lists no
 * problems, so without one the replicas are examined here.  An asynchronous replica always lags, and is
 * faulty only if it cannot make progress, has no complete copy, or misses the recovery point objective.
 */
#include "tools/cmd/csi/health.h"

/* NULL if it has none. */
static const char *fault_of(const Adm__Peer *peer)
{
	if (streq(peer->state, "down") || streq(peer->state, "paused"))
		return peer->state;
	if (peer->missing_bytes != 0)
		return "out of space";
	if (streq(peer->rpo, "missed"))
		return "behind its recovery point objective";
	if (streq(peer->mode, "snapshot"))
		return peer->shipped_name[0] == '\0' ? "waiting for its first snapshot" : NULL;
	if (streq(peer->mode, "async") && streq(peer->state, "catching-up"))
		return NULL;
	return streq(peer->state, "streaming") ? NULL : peer->state;
}

enum health health_of(struct call *call, const Adm__Group *status, bool served, char **ret_message)
{
	const char *state = status->state;
	bool whole = streq(state, "in-sync") || streq(state, "async") || streq(state, "single");

	if (!served) {
		*ret_message = call_printf(call, "no reachable site serves group %s", status->name);
		return HEALTH_UNAVAILABLE;
	}
	*ret_message = call_printf(call, "group %s is %s", status->name, state);
	if (!whole && !streq(state, "degraded") && !streq(state, "resyncing")) {
		*ret_message = call_printf(call, "%s: %s", *ret_message, status->reason);
		return HEALTH_UNAVAILABLE;
	}
	for (size_t i = 0; i < status->n_problems; i++) {
		*ret_message = call_printf(call, "%s; %s", *ret_message, status->problems[i]->text);
		whole &= status->problems[i]->severity < ADM__PROBLEM__SEVERITY__WARNING;
	}
	for (size_t i = 0; i < status->n_peers && status->n_problems == 0; i++) {
		const char *fault = fault_of(status->peers[i]);

		if (fault == NULL)
			continue;
		*ret_message = call_printf(call, "%s; its replica at %s is %s", *ret_message,
					   status->peers[i]->site, fault);
		whole = false;
	}
	return whole ? HEALTH_GOOD : HEALTH_DEGRADED;
}
