/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/fsm/fsm_codec.c
 * Purpose.     Bytes of a batch of commands (a log entry) and of the whole state (a snapshot).
 *              Layout: proto/quorum.md.  Both are version-stamped: a member that meets a newer
 *              version must stop, it cannot apply what it does not know.
 * Invariants.  C1  decode(encode(x)) = x; equal states have equal bytes.
 *              C2  A state is loaded wholly checked (F1, F2, F4), or not at all.
 *              C3  What is written has VG_BASE_VERSION unless it uses something newer, so a member that is not
 *                  updated yet can read all that does not use what is new.
 *              C4  Whatever the bytes are, decoding a batch fills no more than fsm_batch_room commands.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/quorum/fsm/fsm_state.h"
#include "proto/cursor.h"

#define BATCH_MAGIC FSM_BATCH_MAGIC
#define STATE_MAGIC 0x53465354u /* "TSFS" */
#define MODE_PAIRED ((uint8_t)0x80)
#define SUSPEND_LOCALITY 0x80000000u /* suspend_max_ms is at most an hour, and unused */
/* With an on_full of 0, which 0.8.0 reads as `enospc` too.  It preserves the bit. */
#define SUSPEND_ENOSPC 0x40000000u
#define VIEW_MAGIC 0x57565354u	/* "TSVW" */
/* Of a snapshot and of a view that is told: one more than the FSM's.  1: sites without `joined`. */
#define STATE_VERSION(fsm_version) ((fsm_version) + 1u)

static uint32_t config_version(const struct vg_config *k);
static void get_allow(struct cursor *c, char allow[ALLOW_BYTES_MAX + 1], bool wide);
static void put_config(struct cursor *c, const struct vg_config *k);
static void get_config(struct cursor *c, struct vg_config *k, uint32_t version);
static void put_name(struct cursor *c, const char *name);
static bool get_name(struct cursor *c, char name[NAME_BYTES_MAX + 1]);
static void put_uuid(struct cursor *c, const struct uuid *u);
static void get_uuid(struct cursor *c, struct uuid *u);
static void put_cmd(struct cursor *c, const struct vg_cmd *cmd);
static bool get_cmd(struct cursor *c, struct vg_cmd *cmd, uint32_t version);
static void put_view(struct cursor *c, const struct vg_view *v);
static bool get_view(struct cursor *c, struct vg_view *v, uint16_t state_version);
static bool sites_valid(const struct vg_view *v);
static bool view_valid(const struct vg_view *v, const struct vg_view *before);

/* C3 */
uint32_t fsm_batch_version(const struct vg_cmd *cmds, uint32_t n)
{
	uint32_t version = VG_BASE_VERSION;

	for (uint32_t i = 0; i < n; i++) {
		bool with_config = cmds[i].kind == VG_CREATE || cmds[i].kind == VG_CONFIG;

		if (cmds[i].kind == VG_ADOPT && config_version(&cmds[i].view.config) > version)
			version = config_version(&cmds[i].view.config);
		if (with_config && config_version(&cmds[i].config) > version)
			version = config_version(&cmds[i].config);
	}
	return version;
}

uint32_t fsm_state_version(const struct fsm *f)
{
	uint32_t version = VG_BASE_VERSION;

	for (uint32_t i = 0; i < f->count && version < VG_FSM_VERSION; i++)
		if (config_version(&f->vg[i].config) > version)
			version = config_version(&f->vg[i].config);
	return version;
}

/* A field or value that is newer than VG_BASE_VERSION returns its version here if it is set. */
static uint32_t config_version(const struct vg_config *k)
{
	(void)k;
	return VG_BASE_VERSION;
}

int fsm_batch_encode(const struct vg_cmd *cmds, uint32_t n, void *data, uint32_t bytes)
{
	uint32_t version = fsm_batch_version(cmds, n);
	struct cursor c;

	assert(n >= 1 && n <= VG_BATCH_MAX);
	cursor_init(&c, data, bytes < FSM_BATCH_BYTES_MAX ? bytes : FSM_BATCH_BYTES_MAX);
	put_u32(&c, BATCH_MAGIC);
	put_u16(&c, (uint16_t)version);
	put_u16(&c, (uint16_t)n);
	for (uint32_t i = 0; i < n; i++)
		put_cmd(&c, &cmds[i]);
	return cursor_ok(&c) ? (int)(c.at - (uint8_t *)data) : -ERR_TOO_BIG;
}

uint32_t fsm_batch_room(const void *data, uint32_t bytes)
{
	struct cursor c;
	uint16_t n;

	cursor_init_read(&c, data, bytes);
	(void)get_u32(
		&c); /* magic and version: decode looks at them, and refuses without writing */
	(void)get_u16(&c);
	n = get_u16(&c);
	return n == 0 ? 1 : n > VG_BATCH_MAX ? VG_BATCH_MAX : n;
}

int fsm_batch_decode(const void *data, uint32_t bytes, struct vg_cmd *cmds)
{
	uint16_t version, n;
	struct cursor c;

	cursor_init_read(&c, data, bytes);
	if (get_u32(&c) != BATCH_MAGIC)
		return -ERR_CORRUPT;
	version = get_u16(&c);
	n = get_u16(&c);
	if (cursor_ok(&c) && version > VG_FSM_VERSION)
		return -ERR_VERSION;
	if (version == 0 || n == 0 ||
	    n > (version < VG_LARGE_VERSION ? VG_BATCH_OLD : VG_BATCH_MAX))
		return -ERR_CORRUPT;
	assert(n <= fsm_batch_room(data, bytes)); /* C4 */
	for (uint32_t i = 0; i < n; i++)
		if (!get_cmd(&c, &cmds[i], version))
			return -ERR_CORRUPT;
	return cursor_ok(&c) && cursor_left(&c) == 0 ? (int)n : -ERR_CORRUPT;
}

static void put_roster(struct cursor *c, const struct roster *r)
{
	uint8_t bytes[ROSTER_BYTES_MAX];
	uint32_t count = r != NULL ? roster_encode(r, bytes) : 0;

	put_u32(c, count);
	put_bytes(c, bytes, count);
}

static int get_roster(struct cursor *c, struct roster **ret)
{
	uint32_t bytes = get_u32(c);
	const uint8_t *data = cursor_skip(c, bytes);

	if (bytes == 0 || !cursor_ok(c))
		return 0; /* the caller looks at the cursor */
	*ret = malloc(sizeof(**ret));
	return *ret == NULL ? -ERR_NOMEM : roster_decode(data, bytes, *ret);
}

int fsm_encode(const struct fsm *f, void *data, uint32_t bytes)
{
	uint32_t version = fsm_state_version(f);
	struct cursor c;

	cursor_init(&c, data, bytes);
	put_u32(&c, STATE_MAGIC);
	put_u16(&c, (uint16_t)STATE_VERSION(version));
	put_u16(&c, (uint16_t)f->node_count);
	put_u32(&c, f->count);
	put_u32(&c, f->deleted_next);
	for (uint32_t i = 0; i < f->node_count; i++) {
		put_u32(&c, f->node[i].site);
		put_u64(&c, f->node[i].boot);
	}
	for (uint32_t i = 0; i < DELETED_MAX; i++)
		put_uuid(&c, &f->deleted[i]);
	for (uint32_t i = 0; i < f->count; i++)
		put_view(&c, &f->vg[i]);
	put_roster(&c, f->roster);
	return cursor_ok(&c) ? (int)(c.at - (uint8_t *)data) : -ERR_TOO_BIG;
}

int fsm_load(struct fsm *f, const void *data, uint32_t bytes)
{
	struct fsm fresh = {0};
	struct cursor c;
	uint16_t version;
	int rc;

	cursor_init_read(&c, data, bytes);
	if (get_u32(&c) != STATE_MAGIC)
		return -ERR_CORRUPT;
	version = get_u16(&c);
	fresh.node_count = get_u16(&c);
	fresh.count = get_u32(&c);
	fresh.deleted_next = get_u32(&c);
	if (cursor_ok(&c) && version > STATE_VERSION(VG_FSM_VERSION))
		return -ERR_VERSION;
	if (!cursor_ok(&c) || version == 0 || fresh.node_count > VG_NODE_MAX ||
	    fresh.count > VG_COUNT_MAX || fresh.deleted_next >= DELETED_MAX)
		return -ERR_CORRUPT;
	for (uint32_t i = 0; i < fresh.node_count; i++) {
		fresh.node[i].site = get_u32(&c);
		fresh.node[i].boot = get_u64(&c);
	}
	for (uint32_t i = 0; i < DELETED_MAX; i++)
		get_uuid(&c, &fresh.deleted[i]);
	fresh.capacity = fresh.count < 16 ? 16 : fresh.count;
	fresh.vg = calloc(fresh.capacity, sizeof(fresh.vg[0]));
	if (fresh.vg == NULL)
		return -ERR_NOMEM;
	for (uint32_t i = 0; i < fresh.count; i++)
		if (!get_view(&c, &fresh.vg[i], version) ||
		    !view_valid(&fresh.vg[i], i == 0 ? NULL : &fresh.vg[i - 1])) {
			free(fresh.vg);
			return -ERR_CORRUPT; /* C2 */
		}
	for (uint32_t i = 0; i < fresh.count && version >= STATE_VERSION(VG_THREE_COPIES_VERSION); i++)
		for (uint32_t k = 0; k < fresh.vg[i].site_count; k++)
			fresh.vg[i].site[k].boot = fsm_node_boot(&fresh, fresh.vg[i].site[k].id);
	rc = version >= STATE_VERSION(VG_ROSTER_VERSION) ? get_roster(&c, &fresh.roster) : 0;
	if (rc == 0 && (!cursor_ok(&c) || cursor_left(&c) != 0))
		rc = -ERR_CORRUPT;
	if (rc == 0)
		rc = fsm_table_replace(f, &fresh);
	if (rc < 0) {
		free(fresh.vg);
		free(fresh.roster);
	}
	return rc;
}

/* ---- one command ---- */

static void put_cmd(struct cursor *c, const struct vg_cmd *cmd)
{
	bool with_sites = cmd->kind == VG_CREATE || cmd->kind == VG_CONFIG;

	put_u8(c, (uint8_t)cmd->kind);
	put_u8(c, (uint8_t)(cmd->keep << 1 | cmd->raise_generation));
	put_u16(c, with_sites ? (uint16_t)cmd->site_count : 0);
	put_u32(c, cmd->from);
	put_u32(c, cmd->site);
	put_uuid(c, &cmd->vg);
	put_u64(c, cmd->cfg);
	put_u64(c, cmd->kind == VG_ADD ? cmd->floor_cfg : cmd->incarnation);
	put_uuid(c, &cmd->replica);
	if (cmd->kind == VG_CREATE)
		put_name(c, cmd->name);
	if (cmd->kind == VG_ADOPT)
		put_view(c, &cmd->view);
	if (!with_sites)
		return;
	put_config(c, &cmd->config);
	for (uint32_t i = 0; i < cmd->site_count && i < SITES_MAX; i++) {
		put_u32(c, cmd->sites[i].id);
		put_u8(c, cmd->sites[i].mode);
		put_uuid(c, &cmd->sites[i].replica);
	}
}

static bool get_cmd(struct cursor *c, struct vg_cmd *cmd, uint32_t version)
{
	uint8_t kind, raise;

	memset(cmd, 0, sizeof(*cmd));
	kind = get_u8(c);
	raise = get_u8(c);
	cmd->site_count = get_u16(c);
	cmd->from = get_u32(c);
	cmd->site = get_u32(c);
	get_uuid(c, &cmd->vg);
	cmd->cfg = get_u64(c);
	cmd->incarnation = get_u64(c);
	get_uuid(c, &cmd->replica);
	if (!cursor_ok(c) || kind < VG_CLAIM ||
	    (kind > VG_NODE && (kind != VG_ADOPT || version < 2)) ||
	    (raise > 1 && (kind != VG_CLAIM || version < VG_THREE_COPIES_VERSION)) ||
	    cmd->site_count > SITES_MAX)
		return false;
	cmd->kind = (enum vg_cmd_kind)kind;
	cmd->raise_generation = (raise & 1) != 0;
	cmd->keep = raise >> 1;
	if (cmd->kind == VG_ADD) {
		cmd->floor_cfg = cmd->incarnation;
		cmd->incarnation = 0;
	}
	if (cmd->kind == VG_CREATE && !get_name(c, cmd->name))
		return false;
	if (cmd->kind == VG_ADOPT)
		return cmd->site_count == 0 &&
		       get_view(c, &cmd->view, (uint16_t)STATE_VERSION(version)) &&
		       view_valid(&cmd->view, NULL) && sites_valid(&cmd->view);
	if (cmd->kind != VG_CREATE && cmd->kind != VG_CONFIG)
		return cmd->site_count == 0;
	get_config(c, &cmd->config, version);
	for (uint32_t i = 0; i < cmd->site_count; i++) {
		cmd->sites[i].id = get_u32(c);
		cmd->sites[i].mode = get_u8(c);
		get_uuid(c, &cmd->sites[i].replica);
	}
	return cursor_ok(c);
}

/* ---- one group ---- */

static void put_view(struct cursor *c, const struct vg_view *v)
{
	put_uuid(c, &v->vg);
	put_name(c, v->name);
	put_u64(c, v->cfg);
	put_u64(c, v->epoch);
	put_u64(c, v->primary_incarnation);
	put_u64(c, v->last_forced_epoch);
	put_u64(c, v->content_generation);
	put_u32(c, v->primary);
	put_u32(c, v->isr);
	put_u32(c, v->flags);
	put_u32(c, v->site_count);
	put_config(c, &v->config);
	for (uint32_t i = 0; i < v->site_count; i++) {
		put_u32(c, v->site[i].id);
		put_u8(c, v->site[i].mode | (v->site[i].paired ? MODE_PAIRED : 0));
		put_uuid(c, &v->site[i].replica);
		put_u64(c, v->site[i].joined);
	}
}

static bool get_view(struct cursor *c, struct vg_view *v, uint16_t state_version)
{
	memset(v, 0, sizeof(*v));
	get_uuid(c, &v->vg);
	if (!get_name(c, v->name))
		return false;
	v->cfg = get_u64(c);
	v->epoch = get_u64(c);
	v->primary_incarnation = get_u64(c);
	v->last_forced_epoch = get_u64(c);
	v->content_generation = get_u64(c);
	v->primary = get_u32(c);
	v->isr = get_u32(c);
	v->flags = get_u32(c);
	v->site_count = get_u32(c);
	get_config(c, &v->config, state_version > 1 ? state_version - 1u : 1);
	if (!cursor_ok(c) || v->site_count == 0 || v->site_count > SITES_MAX)
		return false;
	for (uint32_t i = 0; i < v->site_count; i++) {
		v->site[i].id = get_u32(c);
		v->site[i].mode = get_u8(c);
		v->site[i].paired = v->site[i].id >= ROSTER_FIRST_ID && v->site[i].mode >= MODE_PAIRED;
		v->site[i].mode ^= v->site[i].paired ? MODE_PAIRED : 0;
		if (state_version < STATE_VERSION(VG_THREE_COPIES_VERSION))
			v->site[i].boot = get_u64(c);
		get_uuid(c, &v->site[i].replica);
		v->site[i].joined = state_version >= 2 ? get_u64(c) : 0;
	}
	return cursor_ok(c);
}

/* What a peer tells may be anything. */
static bool sites_valid(const struct vg_view *v)
{
	for (uint32_t i = 0; i < v->site_count; i++) {
		if (v->site[i].id == 0 || v->site[i].id > ROSTER_LAST_ID ||
		    v->site[i].mode > VG_SITE_SNAPSHOT)
			return false;
		for (uint32_t k = 0; k < i; k++)
			if (v->site[k].id == v->site[i].id)
				return false;
	}
	return true;
}

int fsm_view_encode(const struct vg_view *v, uint8_t out[FSM_VIEW_BYTES_MAX])
{
	bool deleted = (v->flags & VG_FLAG_DELETED) != 0;
	uint32_t version = deleted ? VG_BASE_VERSION : config_version(&v->config);
	struct cursor c;

	cursor_init(&c, out, FSM_VIEW_BYTES_MAX);
	put_u32(&c, VIEW_MAGIC);
	put_u16(&c, (uint16_t)STATE_VERSION(version));
	put_u16(&c, deleted ? 1 : 0);
	if (deleted)
		put_uuid(&c, &v->vg);
	else
		put_view(&c, v);
	assert(cursor_ok(&c));
	return (int)(c.at - out);
}

int fsm_view_decode(const void *data, uint32_t bytes, struct vg_view *ret)
{
	uint16_t version, deleted;
	struct cursor c;
	struct vg_view v = {.flags = VG_FLAG_DELETED};

	cursor_init_read(&c, data, bytes);
	if (get_u32(&c) != VIEW_MAGIC)
		return -ERR_CORRUPT;
	version = get_u16(&c);
	deleted = get_u16(&c);
	if (cursor_ok(&c) && version > STATE_VERSION(VG_FSM_VERSION))
		return -ERR_VERSION;
	if (version < 2 || deleted > 1)
		return -ERR_CORRUPT;
	if (deleted != 0)
		get_uuid(&c, &v.vg);
	else if (!get_view(&c, &v, version) || !view_valid(&v, NULL) || !sites_valid(&v))
		return -ERR_CORRUPT;
	if (!cursor_ok(&c) || cursor_left(&c) != 0)
		return -ERR_CORRUPT;
	*ret = v;
	return 0;
}

/* C2: what fsm.c asserts of every group it changes. */
static bool view_valid(const struct vg_view *v, const struct vg_view *before)
{
	if (v->isr == 0 || v->isr >> v->site_count != 0 || !vg_in_isr(v, v->primary))
		return false;
	if (v->cfg == 0 || v->epoch == 0 || (v->flags & VG_FLAG_DELETED) != 0 ||
	    v->config.relocation.kind >= VG_RELOCATION_KINDS)
		return false;
	for (uint32_t i = 0; i < v->site_count; i++)
		if ((v->isr >> i & 1u) != 0 && v->site[i].mode != VG_SITE_SYNC)
			return false;
	return before == NULL || uuid_compare(&before->vg, &v->vg) < 0;
}

/* ---- parts ---- */

static void put_uuid(struct cursor *c, const struct uuid *u)
{
	put_bytes(c, u->b, sizeof(u->b));
}

static void get_uuid(struct cursor *c, struct uuid *u)
{
	get_bytes(c, u->b, sizeof(u->b));
}

static void put_name(struct cursor *c, const char *name)
{
	size_t bytes = strnlen(name, NAME_BYTES_MAX);

	put_u8(c, (uint8_t)bytes);
	put_bytes(c, name, bytes);
}

static bool get_name(struct cursor *c, char name[NAME_BYTES_MAX + 1])
{
	uint8_t bytes = get_u8(c);

	memset(name, 0, NAME_BYTES_MAX + 1);
	if (bytes == 0 || bytes > NAME_BYTES_MAX)
		return false;
	get_bytes(c, name, bytes);
	return cursor_ok(c) && memchr(name, 0, bytes) == NULL;
}

/* What is longer fails the cursor, so the whole message is refused. */
static void get_allow(struct cursor *c, char allow[ALLOW_BYTES_MAX + 1], bool wide)
{
	uint32_t bytes = wide ? get_u16(c) : get_u8(c);

	memset(allow, 0, ALLOW_BYTES_MAX + 1);
	if (bytes > (wide ? ALLOW_BYTES_MAX : VG_ALLOW_BYTES_OLD))
		(void)cursor_skip(c, SIZE_MAX);
	else
		get_bytes(c, allow, bytes);
}

static void put_retired(struct cursor *c, const struct site_set *set)
{
	put_u8(c, (uint8_t)set->count);
	for (uint32_t i = 0; i < set->count; i++)
		put_u16(c, set->ids[i]);
}

/* Version 6 has a mask of ids.  A cluster had at most four sites then, so the set holds them. */
static void get_retired(struct cursor *c, struct site_set *ret, uint32_t version)
{
	uint64_t mask = version < VG_ROSTER_VERSION ? get_u64(c) : 0;
	uint32_t count = version < VG_ROSTER_VERSION ? 0 : get_u8(c);

	for (uint32_t id = 1; id < ROSTER_FIRST_ID; id++)
		if ((mask >> id & 1) != 0)
			(void)site_set_add(ret, id);
	for (uint32_t i = 0; i < count; i++) {
		uint16_t id = get_u16(c);

		if (id == 0 || !site_set_add(ret, id))
			(void)cursor_skip(c, SIZE_MAX);
	}
}

static void put_config(struct cursor *c, const struct vg_config *k)
{
	put_u8(c, k->ack);
	put_u8(c, k->on_peer_loss);
	put_u8(c, k->min_isr);
	put_u8(c, k->solo);
	put_u8(c, k->strict_reads);
	put_u8(c, k->on_full == VG_FULL_ENOSPC ? VG_FULL_UNSET : k->on_full);
	put_u16(c, k->branch_keep_h);
	put_u32(c, (k->suspend_max_ms & ~SUSPEND_LOCALITY) |
			   (k->locality != 0 ? SUSPEND_LOCALITY : 0) |
			   (k->on_full == VG_FULL_ENOSPC ? SUSPEND_ENOSPC : 0));
	put_u32(c, k->history_s);
	put_u64(c, k->history_bytes);
	put_u32(c, k->ship_every_s);
	put_u32(c, k->rpo_s);
	put_u64(c, k->bandwidth_bytes_s);
	put_u16(c, k->ship_keep);
	put_u16(c, k->bandwidth_from_min);
	put_u16(c, k->bandwidth_to_min);
	put_u16(c, (uint16_t)strlen(k->allow));
	put_bytes(c, k->allow, strlen(k->allow));
	put_u8(c, k->copies);
	put_u32(c, k->rebuild_after_s);
	put_u8(c, k->relocation.kind);
	put_u16(c, k->relocation.from);
	put_u16(c, k->relocation.to);
	put_retired(c, &k->retired);
	put_u8(c, k->three_copies);
}

static void get_config(struct cursor *c, struct vg_config *k, uint32_t version)
{
	k->ack = get_u8(c);
	k->on_peer_loss = get_u8(c);
	k->min_isr = get_u8(c);
	k->solo = get_u8(c);
	k->strict_reads = get_u8(c);
	k->on_full = get_u8(c);
	k->branch_keep_h = get_u16(c);
	k->suspend_max_ms = get_u32(c);
	k->locality = (k->suspend_max_ms & SUSPEND_LOCALITY) != 0;
	k->suspend_max_ms &= ~SUSPEND_LOCALITY;
	if (k->on_full == VG_FULL_ENOSPC) {
		k->on_full = UINT8_MAX; /* no release writes that byte, so it is as invalid as others */
	} else if (k->on_full == VG_FULL_UNSET && (k->suspend_max_ms & SUSPEND_ENOSPC) != 0) {
		k->on_full = VG_FULL_ENOSPC;
		k->suspend_max_ms &= ~SUSPEND_ENOSPC;
	}
	k->history_s = get_u32(c);
	k->history_bytes = get_u64(c);
	if (version < 2)
		return;
	k->ship_every_s = get_u32(c);
	k->rpo_s = get_u32(c);
	k->bandwidth_bytes_s = get_u64(c);
	k->ship_keep = get_u16(c);
	k->bandwidth_from_min = get_u16(c);
	k->bandwidth_to_min = get_u16(c);
	get_allow(c, k->allow, version >= VG_THREE_COPIES_VERSION);
	if (version < VG_PLACEMENT_VERSION)
		return;
	k->copies = get_u8(c);
	k->rebuild_after_s = get_u32(c);
	k->relocation.kind = get_u8(c);
	k->relocation.from = get_u16(c);
	k->relocation.to = get_u16(c);
	get_retired(c, &k->retired, version);
	if (version >= VG_THREE_COPIES_VERSION)
		k->three_copies = get_u8(c);
}
