/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/keeper_ask.c
 * Purpose.     A command becomes a transaction: the rules of the state machine (quorum/fsm/fsm.c) are evaluated here on what was
 *              read, and etcd writes the result only if that is still what it has.
 * Invariants.  T1  The condition is the key's revision and its whole value: revisions are used again after etcd was
 *                  restored from a copy, and then the value decides.
 *              T2  One transaction at a time for each group.  Of one without an answer nothing is known: the next look,
 *                  or the next transaction, says what became of it (E2).  It may still arrive: then it finds the
 *                  revision that it names, as if it were decided only now, or does nothing.
 *              T3  A name belongs to one group: it has a key of its own, which comes and goes in the same transaction.
 *              T4  What etcd has lost is replaced only by ADOPT, an operator's decision that is above all that is known and
 *                  all that is there; the condition is then what is there.
 * Limits.      KEEPER_CALLS_MAX at a time, one while etcd is away: each may cost a connection and a thread that looks for its
 *              host.  Of a group that has to wait only the newest command is kept (R8: whoever still
 *              wants something asks again).
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/daemon/etcd/keeper_state.h"

/* The document of a group that was deleted stays, so that nobody creates it again; its name may be used. */
struct change {
	struct wire_if ifs[3];
	struct wire_change changes[4];
	uint32_t if_count, change_count;
	char key[KEEPER_KEY_BYTES], old_name[KEEPER_KEY_BYTES], new_name[KEEPER_KEY_BYTES];
	char uuid[UUID_TEXT_BYTES], roster[KEEPER_KEY_BYTES], marker[KEEPER_KEY_BYTES];
};

void keeper_ask(struct keeper *k, const struct vg_cmd *cmd)
{
	struct entry *e = keeper_entry(k, &cmd->vg);

	if (cmd->kind == VG_NODE || fsm_check(k->fsm, cmd) < 0)
		return; /* no boots are kept here; what is refused now is refused */
	if (e == NULL)
		e = keeper_entry_add(k, &cmd->vg);
	if (e == NULL)
		return;
	if (e->next == NULL)
		e->next = malloc(sizeof(*e->next));
	if (e->next != NULL)
		*e->next = *cmd;
}

/* The group after the command, or why that is refused. */
static int outcome(const struct keeper *k, const struct vg_cmd *cmd, struct vg_view *ret)
{
	const struct vg_view *was = fsm_find(k->fsm, &cmd->vg);
	int rc = fsm_check(k->fsm, cmd);
	struct fsm *f;

	if (rc == 0)
		rc = fsm_open(&f);
	if (rc < 0)
		return rc;
	if (was != NULL)
		rc = fsm_mirror_view(f, was);
	if (rc == 0)
		rc = fsm_apply(f, cmd, ret);
	fsm_close(&f);
	return rc;
}

static void add_change(struct change *c, const char *key, const char *value)
{
	c->changes[c->change_count++] = (struct wire_change){
		.key = key, .value = value, .value_bytes = value != NULL ? strlen(value) : 0};
}

/* T1, T4 */
static struct wire_if condition(const struct entry *e, const struct vg_cmd *cmd, const char *key)
{
	if (e->there.differs && cmd->kind == VG_ADOPT && cmd->view.cfg > e->there.cfg &&
	    cmd->view.epoch > e->there.epoch)
		return (struct wire_if){.key = key,
					.value = e->there.value,
					.value_bytes = e->there.bytes,
					.mod = e->there.mod};
	return (struct wire_if){
		.key = key, .value = e->value, .value_bytes = e->value_bytes, .mod = e->mod};
}

static bool gains_site(const struct vg_view *was, const struct vg_view *after)
{
	for (uint32_t i = 0; i < after->site_count; i++)
		if (was == NULL || vg_site_index(was, after->site[i].id) < 0)
			return true;
	return false;
}

/* T1, T3 */
static char *body_of(struct keeper *k, const struct entry *e, const struct vg_cmd *cmd,
		     const struct vg_view *after, const char *value, struct change *c)
{
	const struct vg_view *was = fsm_find(k->fsm, &cmd->vg);
	bool deleted = (after->flags & VG_FLAG_DELETED) != 0, renamed;

	memset(c, 0, sizeof(*c));
	uuid_format(&after->vg, c->uuid);
	keeper_key(k, "groups", c->uuid, c->key);
	c->ifs[c->if_count++] = condition(e, cmd, c->key);
	if (c->ifs[0].value == NULL)
		was = NULL; /* T4: its name is gone, too */
	renamed = was == NULL || strcmp(was->name, after->name) != 0;
	add_change(c, c->key, value);
	if (was != NULL && (deleted || renamed)) {
		keeper_key(k, "names", was->name, c->old_name);
		add_change(c, c->old_name, NULL);
	}
	if (renamed && !deleted) {
		keeper_key(k, "names", after->name, c->new_name);
		c->ifs[c->if_count++] =
			e->name_remains ? (struct wire_if){.key = c->new_name,
							   .value = c->uuid,
							   .value_bytes = strlen(c->uuid),
							   .any_mod = true}
					: (struct wire_if){.key = c->new_name};
		add_change(c, c->new_name, c->uuid);
	}
	keeper_index_marker(k, &after->vg, c->marker);
	add_change(c, c->marker, "-");
	keeper_roster_key(k, c->roster);
	if (gains_site(was, after)) /* R16 */
		c->ifs[c->if_count++] = keeper_roster_unchanged(k, c->roster);
	return wire_txn(c->ifs, c->if_count, c->changes, c->change_count, c->key);
}

static void ask(struct keeper *k, struct entry *e, const struct vg_cmd *cmd)
{
	struct keeper_call *call;
	struct vg_view after;
	struct change c;
	char *value;

	if (outcome(k, cmd, &after) < 0)
		return;
	value = value_group(&after, k->o.sites, k->o.site_count);
	call = value == NULL ? NULL
			     : keeper_call(k, CALL_GROUP, "/v3/kv/txn",
					   body_of(k, e, cmd, &after, value, &c));
	if (call == NULL) {
		free(value);
		return; /* asked again (R8) */
	}
	call->vg = cmd->vg;
	call->value = value;
	call->revision = e->mod;
	e->asking = true;
	k->asks++;
	keeper_send(k, call);
}

void keeper_ask_next(struct keeper *k)
{
	/* Away: every endpoint was asked twice, in vain. */
	uint32_t max = k->failures < 2 * k->o.endpoint_count ? KEEPER_CALLS_MAX : 1;

	for (uint32_t i = 0; i < k->entry_count && k->asks < max;) {
		struct entry *e = k->entry[i];
		struct vg_cmd *cmd = e->next;

		if (!e->asking && cmd != NULL) { /* T2 */
			e->next = NULL;
			ask(k, e, cmd);
			free(cmd);
		}
		if (!e->asking && e->next == NULL && e->value == NULL)
			keeper_entry_drop(k, e); /* a group that did not come to be */
		else
			i++;
	}
}

void keeper_asked(struct keeper *k, struct keeper_call *call, const struct wire_answer *a)
{
	struct entry *e = keeper_entry(k, &call->vg);
	struct wire_kv kv = {.key = (char *)(uintptr_t) "", .value = call->value};

	k->asks--;
	if (e != NULL)
		e->asking = false;
	if (a == NULL) {
		keeper_look_soon(k); /* T2 */
		return;
	}
	if (a->succeeded) {
		kv.value_bytes = strlen(call->value);
		kv.mod = a->revision;
		keeper_read_group(k, &call->vg, &kv, a->revision);
	} else if (a->kv_count > 0) {
		if (e != NULL && a->kv[0].mod < call->revision) {
			e->mod = 1; /* older than what was read before: etcd has gone back */
			k->went_back = true;
		}
		keeper_read_group(k, &call->vg, &a->kv[0], a->revision);
	} else {
		if (e != NULL && e->value != NULL) {
			e->name_remains = e->there.differs && !e->name_remains;
			keeper_gone(k, e);
		}
		keeper_look_soon(k); /* else the name is another's */
	}
}

/* --- this site's own key: what it is called, which commands it knows --- */

void keeper_announce(struct keeper *k)
{
	struct value_site self = {0};
	struct wire_if only = {
		.value = k->own.value, .value_bytes = k->own.value_bytes, .mod = k->own.mod};
	struct wire_change change;
	char key[KEEPER_KEY_BYTES], id[16];
	struct keeper_call *call;
	char *value;

	for (uint32_t i = 0; i < k->o.site_count; i++)
		if (k->o.sites[i].id == k->o.self)
			self = k->o.sites[i];
	self.commands = VG_FSM_VERSION;
	value = k->announce_at.v > k->now.v ? NULL : value_site(&self);
	if (value == NULL || (k->own.value != NULL && strcmp(value, k->own.value) == 0)) {
		free(value);
		return;
	}
	snprintf(id, sizeof(id), "%u", k->o.self);
	keeper_key(k, "sites", id, key);
	only.key = key;
	change = (struct wire_change){.key = key, .value = value, .value_bytes = strlen(value)};
	call = keeper_call(k, CALL_ANNOUNCE, "/v3/kv/txn", wire_txn(&only, 1, &change, 1, key));
	free(value);
	if (call == NULL)
		return;
	k->announce_at.v = k->now.v + 2ull * k->o.try_ms * MS_NS;
	keeper_send(k, call);
}
