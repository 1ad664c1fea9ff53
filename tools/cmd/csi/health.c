/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The health of a group.
 *
 * The site's diagnosis decides: any warning or error makes the group degraded.
 */
#include "tools/cmd/csi/health.h"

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
	return whole ? HEALTH_GOOD : HEALTH_DEGRADED;
}
