/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inheriting a peer's record of deleted snapshots.
 *
 * A replica that was made by a copy has not seen the earlier delete records.  Once such replicas
 * have replaced all others, a site that returns with a deleted snapshot would bring it back.  At
 * the start of each session, both sites therefore read the other's tombstones, page by page.  The
 * first question carries a digest of the local ones, so equal tables cost one round trip.
 *
 * We take only tombstones of snapshots that are absent here.  Deleting one that is present must be
 * ordered against the journal, which snapshot_sync.c does.
 */
#include "engine/shard/group/tombstone_sync.h"

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"
#include "engine/shard/plan/plan.h"
#include "engine/store/snapshot_catalog.h"
#include "proto/cursor.h"

#define ASK_NS SEC_NS
#define ENTRY_BYTES 24U

enum { QUESTION, PAGE };

/* Independent of the order of the table.  The UUIDs are random, so their sum will do. */
static uint64_t digest_of(const struct replica *r, struct lsn until)
{
	const struct tombstone *t;
	uint64_t sum = 0;

	for (uint32_t i = 0; (t = replica_tombstone_at(r, i)) != NULL; i++) {
		struct cursor uuid;

		cursor_init_read(&uuid, t->snapshot.b, sizeof(t->snapshot.b));
		sum += t->lsn.v <= until.v ? get_u64(&uuid) : 0;
	}
	return sum;
}

static void message_begin(struct group *g, uint8_t type, uint32_t index, struct cursor *ret)
{
	g->c->msg = (struct link_msg){.kind = LINK_TOMBSTONES};
	cursor_init(ret, g->c->msg.view, LINK_VIEW_BYTES_MAX);
	put_bytes(ret, g->uuid.b, sizeof(g->uuid.b));
	put_u64(ret, g->view.epoch);
	put_u8(ret, type);
	put_u32(ret, index);
}

static int message_send(struct group *g, uint32_t site, const struct cursor *out)
{
	assert(cursor_ok(out));
	g->c->msg.view_bytes = (uint32_t)(out->at - g->c->msg.view);
	return group_send(g, site, &g->c->msg);
}

void tombstone_fetch_progress(struct group *g, uint32_t site, struct tombstone_fetch *f)
{
	struct cursor out;
	struct lsn commit;

	if (f->done || clock_now(g->c->env->clock).v < f->ask_at.v)
		return;
	/* A replica in snapshot mode has a retention of its own. */
	f->done = group_receives_snapshots(g) ||
		  SEEDED_BUG(g->c->o.mutant, PLAN_MUTANT_FORGET_DELETIONS);
	if (f->done)
		return;
	commit = group_local_status(g).commit;
	message_begin(g, QUESTION, f->index, &out);
	put_u64(&out, commit.v);
	put_u64(&out, f->index == 0 ? digest_of(group_replica(g), commit) : 0);
	(void)!message_send(g, site, &out); /* repeated at ask_at */
	f->ask_at.v = clock_now(g->c->env->clock).v + ASK_NS;
}

static void answer(struct group *g, uint32_t site, uint32_t index, struct cursor *in)
{
	const struct lsn until = {get_u64(in)};
	uint64_t digest = get_u64(in);
	bool equal = index == 0 && digest == digest_of(group_replica(g), until);
	struct cursor out;

	/* Until a site follows, its tombstones may belong to a discarded history. */
	if (!cursor_ok(in) || (g->open_phase != OPEN_DONE && !snapshot_sync_is_partner(g, site)))
		return;
	message_begin(g, PAGE, index, &out);
	while (!equal && cursor_left(&out) >= ENTRY_BYTES) {
		const struct tombstone *t = replica_tombstone_at(group_replica(g), index++);

		if (t == NULL)
			break;
		put_bytes(&out, t->snapshot.b, sizeof(t->snapshot.b));
		put_u64(&out, t->lsn.v);
	}
	(void)message_send(g, site, &out);
}

static void take_page(struct group *g, struct tombstone_fetch *f, struct cursor *in)
{
	const struct lsn commit = group_local_status(g).commit;

	f->done = cursor_left(in) < ENTRY_BYTES || f->index >= TOMBSTONES_MAX;
	for (; cursor_left(in) >= ENTRY_BYTES; f->index++) {
		struct tombstone t;

		get_bytes(in, t.snapshot.b, sizeof(t.snapshot.b));
		t.lsn.v = get_u64(in);
		if (t.lsn.v <= commit.v && replica_tombstone_inherit(group_replica(g), &t))
			snapshot_sync_mark_dirty(g);
	}
	f->ask_at.v = 0;
	op_wake(&g->op);
}

void tombstone_sync_receive(struct conductor *c, const struct link_msg *m)
{
	struct snapshot_scan *scan;
	struct uuid group;
	struct cursor in;
	struct group *g;
	uint64_t epoch;
	uint32_t index;
	uint8_t type;

	cursor_init_read(&in, m->view, m->view_bytes);
	get_bytes(&in, group.b, sizeof(group.b));
	epoch = get_u64(&in);
	type = get_u8(&in);
	index = get_u32(&in);
	g = cursor_ok(&in) ? route_group(c, m, &group) : NULL;
	if (g == NULL || group_replica(g) == NULL || epoch != g->view.epoch ||
	    vg_site_index(&g->view, m->site) < 0)
		return;
	scan = PEER_TABLE_FIND(g->features->snapshot_sync.scans, m->site);
	if (type == QUESTION)
		answer(g, m->site, index, &in);
	else if (type == PAGE && scan != NULL && scan->epoch == epoch && !scan->tombstones.done &&
		 index == scan->tombstones.index && snapshot_sync_is_partner(g, m->site))
		take_page(g, &scan->tombstones, &in);
}
