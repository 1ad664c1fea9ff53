/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding out whether etcd accepts writes before a failover needs one.
 *
 * A stable cluster only reads, so a read-only role or an exhausted quota would go unnoticed.  Every
 * few seconds we send a transaction whose condition is never true.  etcd checks permissions and the
 * quota for both branches, so it rejects the probe like a real write, but no key ever changes.
 */
#include <stdio.h>
#include <string.h>

#include "engine/daemon/etcd/keeper_state.h"

#define PROBE_NS (3 * SEC_NS)
#define HTTP_OK 200
#define HTTP_UNAUTHORIZED 401
#define HTTP_FORBIDDEN 403

/* The status codes differ between versions of the gateway; the messages do not. */
static bool error_contains(const struct http_call *http, const char *words)
{
	char message[HTTP_WHY_BYTES];

	if (http->rc < 0 || http->status == HTTP_OK || http->answer == NULL)
		return false;
	wire_refusal(http->answer, http->answer_bytes, message, sizeof(message));
	return strstr(message, words) != NULL;
}

bool keeper_was_denied(const struct http_call *http)
{
	return (http->rc == 0 &&
		(http->status == HTTP_UNAUTHORIZED || http->status == HTTP_FORBIDDEN)) ||
	       error_contains(http, "permission denied") ||
	       error_contains(http, "user name is empty") ||
	       error_contains(http, "invalid auth token");
}

void keeper_probe(struct keeper *k)
{
	char key[KEEPER_KEY_BYTES];
	const struct wire_if never = {.key = key, .value = "-", .value_bytes = 1, .mod = 1};
	const struct wire_change change = {.key = key, .value = "-", .value_bytes = 1};
	struct keeper_call *call;

	if (k->probe.at.v == 0)
		k->probe.at.v = k->now.v + SEC_NS;
	if (k->probe.busy || k->failures != 0 || k->now.v < k->probe.at.v)
		return;
	keeper_key(k, "groups", "probe", key);
	call = keeper_call(k, CALL_PROBE, "/v3/kv/txn", wire_txn(&never, 1, &change, 1, key));
	if (call == NULL)
		return;
	k->probe.at.v = k->now.v + PROBE_NS;
	k->probe.busy = true;
	keeper_send(k, call);
}

void keeper_probe_note(struct keeper *k, const struct keeper_call *call, bool accepted)
{
	if (call->kind != CALL_PROBE && call->kind != CALL_GROUP && call->kind != CALL_ANNOUNCE)
		return;
	if (accepted)
		k->probe.refusal[0] = '\0';
	else if (error_contains(&call->http, "space exceeded"))
		snprintf(k->probe.refusal, sizeof(k->probe.refusal),
			 "etcd rejects writes: its quota is exhausted; compact it and run "
			 "'etcdctl alarm disarm'");
	else if (error_contains(&call->http, "permission denied"))
		snprintf(k->probe.refusal, sizeof(k->probe.refusal),
			 "etcd rejects writes: permission denied; grant this user readwrite "
			 "access to the prefix %.100s",
			 k->prefix);
}
