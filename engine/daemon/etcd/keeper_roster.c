/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The roster in etcd.
 *
 * It is the value of one key, and is replaced by a transaction that is conditional on that key.
 * A removal is also conditional on no group having changed since the last read, and a transaction
 * that gives a group a new site is conditional on the roster.  One of the two therefore fails if
 * they cross (R16).  If etcd loses the key or is restored, the newest known roster is written again.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/daemon/etcd/keeper_state.h"

#define RETRY_NS (200 * MS_NS)

void keeper_roster_key(const struct keeper *k, char ret[KEEPER_KEY_BYTES])
{
	snprintf(ret, KEEPER_KEY_BYTES, "%sroster", k->prefix);
}

static const struct roster *stored(const struct keeper *k)
{
	return k->roster.mod != 0 ? &k->roster.stored : NULL;
}

/* Sites that came with the roster support it, even if they have never announced a version. */
static void follow_sites(struct keeper *k, const struct roster *r)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < k->o.site_count; i++) {
		const struct roster_site *s = roster_find(r, k->o.sites[i].id);

		if (k->o.sites[i].id == k->o.self ||
		    (s != NULL && strcmp(s->name, k->o.sites[i].name) == 0))
			k->o.sites[kept++] = k->o.sites[i];
	}
	k->o.site_count = kept;
	for (const struct roster_site *s = r->sites; s < r->sites + r->count; s++) {
		struct value_site *to = k->o.sites;

		while (to < k->o.sites + k->o.site_count && to->id != s->id)
			to++;
		if (s->distant || to == k->o.sites + CLUSTER_SITES_MAX)
			continue;
		if (to == k->o.sites + k->o.site_count) {
			*to = (struct value_site){.id = s->id};
			memcpy(to->name, s->name, sizeof(to->name));
			k->o.site_count++;
		}
	}
}

static void adopt(struct keeper *k, const struct roster *r)
{
	struct roster_seed *seed = &k->roster.seed;
	const struct roster_site *own = roster_named(r, seed->self.name);
	uint32_t mails = k->o.self == 0 ? 2 : 1; /* see authority_await_id */
	const char *fault;

	if (r->version < seed->saved.version || roster_check(fsm_roster(k->fsm), r, NULL) < 0)
		return;
	fsm_mirror_roster(k->fsm, r);
	if (k->o.self == 0 && own != NULL)
		k->o.self = k->status.self = own->id;
	if (k->o.self == 0)
		return;
	seed->saved = *r;
	k->whole |= mails > 1; /* the keys of sites were skipped until now */
	follow_sites(k, r);
	while (mails-- > 0)
		if (authority_mail_roster(k->o.engine, r, k->o.self) < 0)
			keeper_fail(k, -ERR_NOMEM, "cannot notify the engine: out of memory");
	fault = roster_fault(r, k->o.self, seed->self.name);
	if (fault != NULL)
		keeper_fail(k, -ERR_REFUSED, fault);
}

void keeper_roster_read(struct keeper *k, const struct wire_answer *a, bool whole)
{
	char key[KEEPER_KEY_BYTES];

	keeper_roster_key(k, key);
	if (whole)
		k->roster.mod = 0;
	k->roster.settled = false;
	for (uint32_t i = 0; i < a->kv_count; i++) {
		const struct wire_kv *kv = &a->kv[i];

		if (strcmp(kv->key, key) != 0)
			continue;
		k->roster.mod = kv->mod;
		if (value_roster_read(kv->value, kv->value_bytes, &k->roster.stored) == 0) {
			adopt(k, &k->roster.stored);
			continue;
		}
		memset(&k->roster.stored, 0, sizeof(k->roster.stored));
		keeper_warn(k, "ignoring the etcd key %s: its value is invalid", key);
	}
}

struct wire_if keeper_roster_unchanged(const struct keeper *k, const char *key)
{
	return (struct wire_if){.key = key, .mod = k->roster.mod, .only_mod = k->roster.mod != 0};
}

static void propose(struct keeper *k, const struct roster *next)
{
	char key[KEEPER_KEY_BYTES], groups[KEEPER_KEY_BYTES];
	struct wire_if ifs[2] = {keeper_roster_unchanged(k, key),
				 {.key = groups, .mod = k->revision, .none_after = true}};
	char *value = value_roster(next);
	struct wire_change change = {key, value, value != NULL ? strlen(value) : 0};
	const struct roster_site *kept = roster_named(next, k->roster.request.ask.name);
	bool removes = k->roster.request.ask.ticket != 0 &&
		       k->roster.request.ask.kind == MEMBERS_SITE_REMOVE &&
		       (kept == NULL || kept->leaving);
	struct keeper_call *call;

	keeper_roster_key(k, key);
	keeper_key(k, "groups", "", groups);
	call = value == NULL ? NULL
			     : keeper_call(k, CALL_ROSTER, "/v3/kv/txn",
					   wire_txn(ifs, removes ? 2 : 1, &change, 1, key));
	free(value);
	k->roster.retry_at.v = k->now.v + RETRY_NS;
	k->roster.busy = call != NULL;
	if (call != NULL)
		keeper_send(k, call);
}

void keeper_roster_ask(struct keeper *k, const struct members_ask *ask)
{
	roster_request_start(&k->roster.request, ask, k->o.self, k->now.v / MS_NS);
	k->roster.request.ask.quorum_address[0] = '\0';
	k->roster.retry_at.v = 0;
}

void keeper_roster_run(struct keeper *k)
{
	struct roster_request *q = &k->roster.request;
	const struct roster *now = roster_version(stored(k)) != 0 ? stored(k) : NULL;
	bool asked = q->ask.ticket != 0, wanted;
	struct roster next;

	if (asked && k->now.v / MS_NS >= q->until_ms) {
		roster_request_fail(q, k->status.has_quorum ? -ERR_TIMEOUT : -ERR_NO_QUORUM, "%s",
				    k->status.has_quorum ? "timed out waiting for etcd"
							 : "etcd is unavailable; restore it first");
		return;
	}
	if (!k->loaded || k->o.self == 0 || k->roster.busy || k->failures != 0 ||
	    (!asked && k->roster.settled) || k->now.v < k->roster.retry_at.v)
		return;
	wanted = roster_merge(now, &k->roster.seed, k->o.self, &next) ||
		 (now == NULL && next.count != 0 && fsm_count(k->fsm) >= VG_COUNT_RECORD);
	k->roster.settled = true; /* until the next read */
	if (asked)
		wanted = roster_request_apply(q, now, &next, k->fsm, k->o.self);
	if (wanted)
		propose(k, &next);
}
