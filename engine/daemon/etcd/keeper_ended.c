/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/keeper_ended.c
 * Purpose.     Documents of deleted groups stay, so that a late retry cannot create them again (F5 of quorum/fsm/fsm.c); but not for ever:
 *              whoever drills every night makes and deletes a group every night.
 * Invariants.  D1  Only a document that still says "deleted" goes: the condition is its whole value.
 * Limits.      The newest ENDED_KEEP stay; one goes at a time, and after a failure the next attempt is TIDY_MS later.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/daemon/etcd/keeper_state.h"

#define ENDED_KEEP 128u /* more than the state machine remembers */
#define TIDY_MS 10000u

bool keeper_ended(struct keeper *k, const struct uuid *vg, const struct wire_kv *kv)
{
	struct ended *grown, *e;

	for (uint32_t i = 0; i < k->ended_count; i++)
		if (uuid_equal(&k->ended[i].vg, vg)) {
			k->ended[i].mod = kv->mod;
			return true;
		}
	grown = realloc(k->ended, (k->ended_count + 1) * sizeof(*grown));
	if (grown == NULL)
		return false;
	k->ended = grown;
	e = &k->ended[k->ended_count];
	*e = (struct ended){.vg = *vg, .mod = kv->mod, .value = strdup(kv->value)};
	if (e->value == NULL)
		return false;
	k->ended_count++;
	return true;
}

uint64_t keeper_ended_at(const struct keeper *k, const struct uuid *vg)
{
	for (uint32_t i = 0; i < k->ended_count; i++)
		if (uuid_equal(&k->ended[i].vg, vg))
			return k->ended[i].mod;
	return 0;
}

static void forget(struct keeper *k, uint32_t i)
{
	free(k->ended[i].value);
	k->ended_count--;
	memmove(&k->ended[i], &k->ended[i + 1], (k->ended_count - i) * sizeof(k->ended[0]));
}

void keeper_ended_tidy(struct keeper *k)
{
	const struct ended *e = k->ended;
	char key[KEEPER_KEY_BYTES];
	struct wire_if only = {.key = key};
	struct wire_change gone = {.key = key};
	struct keeper_call *call;

	if (k->tidying || k->ended_count <= ENDED_KEEP || k->now.v < k->tidy_at.v)
		return;
	keeper_key(k, "groups", UUID_TEXT(&e->vg), key);
	only.value = e->value;
	only.value_bytes = strlen(e->value);
	only.mod = e->mod;
	call = keeper_call(k, CALL_TIDY, "/v3/kv/txn", wire_txn(&only, 1, &gone, 1, key)); /* D1 */
	if (call == NULL)
		return;
	call->vg = e->vg;
	k->tidying = true;
	keeper_send(k, call);
}

/* Done, or another site did it, or it is no longer what was read: in any case it is not ours to remove any more. */
void keeper_tidied(struct keeper *k, const struct keeper_call *call, const struct wire_answer *a)
{
	k->tidying = false;
	if (a == NULL)
		k->tidy_at.v = k->now.v + TIDY_MS * MS_NS;
	for (uint32_t i = 0; a != NULL && i < k->ended_count; i++)
		if (uuid_equal(&k->ended[i].vg, &call->vg)) {
			forget(k, i);
			return;
		}
}

void keeper_ended_close(struct keeper *k)
{
	while (k->ended_count > 0)
		forget(k, k->ended_count - 1);
	free(k->ended);
}
