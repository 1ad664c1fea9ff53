/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reconciliation of a group's snapshot list with its peers.
 *
 * A resync by copy skips the records that create and delete snapshots, and the role can move before
 * the difference is repaired, so neither side's list is authoritative.  The primary and each
 * streaming replica read each other's list, page by page, and apply the same rules:
 *
 *  - If there is a local tombstone for the snapshot, the peer is told to delete it.
 *  - If it is absent or damaged here, it is copied (earlier.c).
 *  - If two snapshots have one name, the older one is renamed to NAME-XXXXXXXX.
 *
 * Nothing is deleted without a tombstone, so the only copy of a snapshot is never lost.  A returning
 * peer joins the in-sync set only after it has durably applied the deletions that it missed.
 */
#include "engine/shard/group/snapshot_sync.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"
#include "engine/shard/plan/plan.h"
#include "engine/store/snapshot_catalog.h"
#include "proto/round.h"

#define WAIT_FLUSH (1u << 20) /* of the group */
#define PAUSE_MIN_MS 20u
#define PAUSE_MAX_MS 30000u
#define QUIET_PAUSE_MAX_MS 3600000u
#define QUIET_PAGE_MS 10000u
#define QUIET_PAGE_SNAPSHOTS 8u /* about as many fit a message */
#define ANSWER_MS 1000u
#define FIRST_PASS_MS 10000u /* longest delay of a join or a command */
#define QUEUE_MAX 256u

static uint64_t now_ns(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

static struct lsn commit_of(const struct group *g)
{
	struct replica_status st;

	replica_status(group_replica(g), &st);
	return st.commit;
}

static struct snapshot_scan *scan_of(const struct group *g, uint32_t site)
{
	return PEER_TABLE_FIND(g->features->snapshot_sync.scans, site);
}

bool snapshot_sync_is_partner(const struct group *g, uint32_t site)
{
	struct repl_source *source = group_source(g, site);
	int at = vg_site_index(&g->view, site);
	struct repl_source_status ss;

	if (at < 0 || g->c->stopping || g->c->store_failed || g->known.dropped)
		return false;
	if (g->open_epoch == 0)
		return site == g->view.primary && g->follow.follower != NULL &&
		       !g->follow.follower_fetches &&
		       (g->follow.follower_state == REPL_STREAMING ||
			g->follow.follower_state == REPL_CATCHING_UP);
	if (source == NULL || g->view.site[at].mode == VG_SITE_SNAPSHOT)
		return false;
	repl_source_status(source, &ss);
	return ss.state == REPL_STREAMING;
}

/* PL11: if the target took over now, the snapshots that it lacks would stay behind. */
static bool is_incomplete_target(const struct group *g, uint32_t site)
{
	const struct vg_relocation *r = &g->view.config.relocation;

	return (r->kind == VG_RELOCATION_MOVE || r->kind == VG_RELOCATION_DRAIN ||
		r->kind == VG_RELOCATION_REBALANCE) &&
	       r->from == g->c->o.site && r->to == site && g->view.config.copies < 2 &&
	       !group_site_has_snapshots(g, site) &&
	       !SEEDED_BUG(g->c->o.mutant, PLAN_MUTANT_JOIN_INCOMPLETE);
}

bool snapshot_sync_holds_back(const struct group *g, uint32_t site)
{
	const struct snapshot_scan *s;

	if (vg_in_isr(&g->view, site) || !snapshot_sync_is_partner(g, site))
		return false;
	if (is_incomplete_target(g, site))
		return true;
	if (!replica_has_tombstones(group_replica(g)))
		return false;
	s = scan_of(g, site);
	return s == NULL || s->epoch != g->view.epoch ||
	       (!s->reconciled && now_ns(g) < s->deadline.v);
}

bool snapshot_sync_is_reconciled(const struct group *g, uint32_t site)
{
	const struct snapshot_scan *s = scan_of(g, site);

	return s != NULL && s->epoch == g->view.epoch && s->reconciled;
}

bool snapshot_sync_is_inheriting(const struct group *g)
{
	const struct snapshot_scan *s = scan_of(g, g->view.primary);

	return g->open_epoch == 0 && (s == NULL || s->epoch == 0 || !s->tombstones.done);
}

bool snapshot_sync_is_pending(const struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		const struct snapshot_scan *s = scan_of(g, g->view.site[i].id);
		const struct conductor_peer *p = group_peer(g, g->view.site[i].id);
		bool scanning = s != NULL && s->epoch != 0;

		if (scanning && !s->known && now_ns(g) < s->deadline.v)
			return true;
		if (!scanning && p != NULL && p->up && g->view.site[i].mode == VG_SITE_SYNC &&
		    now_ns(g) < g->rules.epoch_at.v + ANSWER_MS * MS_NS)
			return true; /* the role has just moved, and the peer is about to attach */
	}
	return g->features->earlier.follower != NULL || g->features->earlier.closing;
}

bool group_knows_snapshots_of(const struct group *g, uint32_t site)
{
	const struct snapshot_scan *s = scan_of(g, site);

	return s != NULL && s->epoch == g->view.epoch && s->known;
}

uint32_t snapshot_sync_wanted(const struct group *g, struct earlier_one *ret)
{
	uint32_t site = 0;

	/*
	 * A replica in snapshot mode streams only for the last round trip of a shipment.  A copy begun
	 * then is cancelled, and its staging replica would turn the next delta into a comparison.
	 */
	if (g->open_epoch == 0 && group_receives_snapshots(g))
		return 0;
	for (uint32_t i = 0; i < SITES_MAX; i++) {
		const struct snapshot_scan *s = &g->features->snapshot_sync.scans[i];

		if (s->known && s->last.lacks.count > 0 &&
		    (site == 0 || group_sync_peer(g, s->site) != NULL)) {
			site = s->site;
			*ret = s->last.oldest;
		}
	}
	return site;
}

static void queue_clear(struct snapshot_scan *s)
{
	free(s->queue);
	s->queue = NULL;
	s->queued = 0;
}

/* Without memory the queue stays empty, and each copy is followed by a pass. */
static void queue_add(struct snapshot_scan *s, const struct earlier_one *one)
{
	uint32_t at = 0;

	if (s->queue == NULL)
		s->queue = calloc(QUEUE_MAX, sizeof(*s->queue));
	if (s->queue == NULL || (s->queued == QUEUE_MAX && one->lsn.v >= s->queue[0].lsn.v))
		return;
	if (s->queued == QUEUE_MAX)
		memmove(s->queue, s->queue + 1, --s->queued * sizeof(*s->queue));
	while (at < s->queued && s->queue[at].lsn.v > one->lsn.v)
		at++;
	memmove(s->queue + at + 1, s->queue + at, (s->queued++ - at) * sizeof(*s->queue));
	s->queue[at] = *one;
}

/* Drop what has arrived or been deleted since the pass.  False if nothing is left. */
static bool queue_advance(const struct group *g, struct snapshot_scan *s)
{
	for (; s->queued > 0; s->queued--) {
		const struct earlier_one *next = &s->queue[s->queued - 1];
		struct snapshot_info local;

		if (replica_snapshot_by_uuid(group_replica(g), &next->s.uuid, &local) == 0
			    ? local.damaged || local.missing
			    : replica_tombstone(group_replica(g), &next->s.uuid) == NULL) {
			s->last.oldest = *next;
			return true;
		}
	}
	return false;
}

void snapshot_sync_copied(struct group *g)
{
	bool more = false;

	for (uint32_t i = 0; i < SITES_MAX; i++) {
		struct snapshot_scan *s = &g->features->snapshot_sync.scans[i];

		if (!s->known || s->last.lacks.count == 0)
			continue;
		more = s->cursor == 0 && queue_advance(g, s);
		if (!more)
			break;
	}
	if (more)
		return;
	snapshot_sync_rescan(g);
	earlier_announce(g);
}

void snapshot_sync_free(struct group *g)
{
	for (uint32_t i = 0; i < SITES_MAX; i++)
		queue_clear(&g->features->snapshot_sync.scans[i]);
}

void snapshot_sync_rescan(struct group *g)
{
	for (uint32_t i = 0; i < SITES_MAX; i++) {
		struct snapshot_scan *s = &g->features->snapshot_sync.scans[i];

		s->known = false;
		s->cursor = 0;
		s->ask_at.v = 0;
		if (s->reconciled)
			s->deadline.v = now_ns(g) + FIRST_PASS_MS * MS_NS;
	}
	op_wake(&g->op);
}

uint64_t snapshot_sync_next_ns(const struct group *g)
{
	uint64_t next = UINT64_MAX;

	for (uint32_t i = 0; i < SITES_MAX; i++) {
		const struct snapshot_scan *s = &g->features->snapshot_sync.scans[i];

		if (s->epoch != 0 && s->ask_at.v < next && !snapshot_sync_is_inheriting(g))
			next = s->ask_at.v;
	}
	return next;
}

static void scan_progress(struct group *g, struct snapshot_scan *s, uint32_t site)
{
	struct earlier_ask ask;

	if (!snapshot_sync_is_partner(g, site) || (g->open_epoch == 0 && !group_streams(g))) {
		s->epoch = 0;
		s->known = false;
		queue_clear(s);
		return;
	}
	if (s->epoch != g->view.epoch) {
		queue_clear(s);
		*s = (struct snapshot_scan){.site = site,
					    .epoch = g->view.epoch,
					    .since = commit_of(g),
					    .deadline = {now_ns(g) + FIRST_PASS_MS * MS_NS},
					    .pause_ms = PAUSE_MIN_MS};
		if (rounds_are_active(g, site)) /* later deletions belong to the next round */
			s->since = rounds_position(g, site);
	}
	tombstone_fetch_progress(g, site, &s->tombstones);
	if (now_ns(g) < s->ask_at.v || snapshot_sync_is_inheriting(g))
		return;
	ask = (struct earlier_ask){
		.group = g->uuid, .from = s->cursor, .known = s->known, .lacks = s->last.lacks};
	(void)!earlier_ask_send(g, site, &ask); /* repeated at ask_at */
	s->ask_at.v = now_ns(g) + ANSWER_MS * MS_NS;
}

void snapshot_sync_progress(struct group *g)
{
	struct snapshot_sync *x = &g->features->snapshot_sync;

	for (struct snapshot_scan *s = x->scans; s < x->scans + SITES_MAX; s++)
		if (s->site != 0 && vg_site_index(&g->view, s->site) < 0) {
			queue_clear(s);
			*s = (struct snapshot_scan){0};
		}
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		uint32_t site = g->view.site[i].id;

		if (site != g->c->o.site)
			scan_progress(g, PEER_TABLE_TAKE(x->scans, &g->view, site), site);
	}
	if (!x->dirty || completion_armed(&x->flushed))
		return;
	x->dirty = false;
	if (group_replica(g) != NULL && !g->c->stopping && !g->c->store_failed) {
		completion_arm(&x->flushed, &g->op, WAIT_FLUSH);
		replica_catalog_flush(group_replica(g), &x->flushed);
	}
}

static void yield_name(struct group *g, const struct snapshot_info *local)
{
	replica_snapshot_yield_name(group_replica(g), &local->uuid);
	g->features->snapshot_sync.dirty = true;
}

/* Settle the name of a snapshot that only the peer has.  Both sites reach the same result. */
static void resolve_name(struct group *g, struct earlier_one *remote)
{
	struct snapshot_info local;

	if (replica_snapshot_by_name(group_replica(g), remote->s.name, &local) < 0 ||
	    (local.flags & RECORD_SNAP_BRANCH) != 0)
		return;
	if (local.lsn.v < remote->lsn.v ||
	    (local.lsn.v == remote->lsn.v && uuid_compare(&local.uuid, &remote->s.uuid) < 0))
		yield_name(g, &local);
	else
		uuid_qualify_name(&remote->s.uuid, remote->s.name, remote->s.name,
				  sizeof(remote->s.name));
}

/* Compare one entry of the peer's list; appends to `deleted` if the peer should delete it. */
static void compare_entry(struct group *g, struct snapshot_scan *s, struct earlier_one remote,
			  struct earlier_told *deleted)
{
	const struct tombstone *tombstone = replica_tombstone(group_replica(g), &remote.s.uuid);
	struct snapshot_pass *pass = &s->pass;
	struct snapshot_info local;

	if (replica_snapshot_by_uuid(group_replica(g), &remote.s.uuid, &local) == 0) {
		char yielded[NAME_BYTES_MAX + 1];

		uuid_qualify_name(&local.uuid, local.name, yielded, sizeof(yielded));
		if (strcmp(remote.s.name, yielded) == 0 && strcmp(local.name, yielded) != 0)
			yield_name(g, &local);
		if (!local.damaged && !local.missing)
			return;
	} else if (tombstone != NULL) {
		remote.lsn = tombstone->lsn;
		deleted->snaps[deleted->count++] = remote;
		pass->stale |= tombstone->lsn.v <= s->since.v;
		pass->unsettled = true;
		return;
	} else if (is_round_snapshot(&remote.s.uuid) && g->open_epoch != 0 &&
		   remote.lsn.v < commit_of(g).v) {
		deleted->snaps[deleted->count++] = remote; /* these leave no tombstones */
		return;
	} else if (ship_is_made(remote.s.flags, remote.s.name) || remote.lsn.v >= commit_of(g).v) {
		return; /* replaced at every shipping interval, or its record is on the way */
	} else {
		resolve_name(g, &remote);
	}
	if (!remote.whole) {
		pass->unsettled = true;
		return;
	}
	queue_add(s, &remote);
	if (pass->lacks.count++ == 0 || remote.lsn.v < pass->oldest.lsn.v)
		pass->oldest = remote;
	if (pass->lacks.named < EARLIER_NAMED_MAX)
		pass->lacks.snaps[pass->lacks.named++] = remote.s.uuid;
}

/*
 * Changes are announced, so a settled list is read again only as a safeguard.  On a quiet link the pause
 * grows with the number of messages that such passes take.
 */
static uint64_t settled_pause_ms(const struct group *g, const struct snapshot_scan *s,
				 uint32_t listed)
{
	uint64_t pages = (uint64_t)g->c->group_count * (1 + listed / QUIET_PAGE_SNAPSHOTS);

	if (s->pass.lacks.count > 0 || !link_is_quiet(g->c, group_peer(g, s->site)))
		return PAUSE_MAX_MS;
	return min_u64(max_u64(pages * QUIET_PAGE_MS, PAUSE_MAX_MS), QUIET_PAUSE_MAX_MS);
}

static void pass_end(struct group *g, struct snapshot_scan *s, uint32_t listed)
{
	/*
	 * The next request carries the result to the primary, which shows it in `snapshot list`.  It also
	 * begins a pass, so it is not worth sending while too many are lacking to name them.
	 */
	bool still_many =
		s->pass.lacks.count > EARLIER_NAMED_MAX && s->last.lacks.count > EARLIER_NAMED_MAX;
	bool report = g->open_epoch == 0 && !still_many &&
		      (!s->known || s->pass.lacks.count != s->last.lacks.count);

	s->last = s->pass;
	s->known = true;
	s->reconciled |= !s->pass.stale;
	if (!report)
		s->ask_at.v =
			now_ns(g) +
			(s->pass.unsettled ? s->pause_ms : settled_pause_ms(g, s, listed)) * MS_NS;
	if (!s->pass.unsettled)
		s->pause_ms = PAUSE_MIN_MS;
	else if (s->pause_ms * 2 < PAUSE_MAX_MS)
		s->pause_ms *= 2;
}

void snapshot_sync_listed(struct group *g, uint32_t site, const struct earlier_told *t)
{
	struct earlier_told deleted = {.group = g->uuid};
	struct snapshot_scan *s;

	if (!snapshot_sync_is_partner(g, site))
		return;
	s = scan_of(g, site);
	if (s == NULL || s->epoch != g->view.epoch || t->from != s->cursor)
		return;
	if (s->cursor == 0) {
		memset(&s->pass, 0, sizeof(s->pass));
		queue_clear(s);
	}
	for (uint32_t i = 0; i < t->count; i++)
		compare_entry(g, s, t->snaps[i], &deleted);
	if (deleted.count > 0)
		earlier_list_send(g, site, LINK_SNAPS_DELETED, &deleted);
	s->cursor = t->next;
	s->ask_at.v = 0;
	if (t->next == 0)
		pass_end(g, s, t->from + t->count);
	op_wake(&g->op);
}

/* The primary deletes with a record, which orders the deletion against rollbacks and clones. */
static bool delete_by_record(struct group *g, const struct snapshot_info *local)
{
	const struct record_snap record = {.op = RECORD_SNAP_DELETE, .uuid = local->uuid};
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct lsn end;

	return !snapshot_is_needed(local) && g->eff.admit &&
	       group_append_control(g, RECORD_SNAP, body, record_snap_encode(&record, body),
				    &end) == 0;
}

void snapshot_sync_deleted(struct group *g, uint32_t site, const struct earlier_told *t)
{
	if (!snapshot_sync_is_partner(g, site) || g->catalog.volumes_at.v != UINT64_MAX)
		return; /* the peer repeats it after its next pass */
	for (uint32_t i = 0; i < t->count; i++) {
		const struct tombstone tombstone = {t->snaps[i].s.uuid, t->snaps[i].lsn};
		struct snapshot_info local;

		/* Records before the deletion may still need the snapshot. */
		if (tombstone.lsn.v > commit_of(g).v ||
		    replica_snapshot_by_uuid(group_replica(g), &tombstone.snapshot, &local) < 0 ||
		    (local.flags & RECORD_SNAP_BRANCH) != 0)
			continue;
		if (g->open_epoch == 0) {
			replica_tombstone_apply(group_replica(g), &tombstone);
			g->features->snapshot_sync.dirty = true;
		} else if (!delete_by_record(g, &local)) {
			continue;
		}
		if (is_round_snapshot(&local.uuid))
			continue;
		conductor_event(
			g->c, EVENT_SNAPSHOT, g, local.name, "deleted", 0, 0,
			"deleted snapshot %s: it was deleted at %s while this site was out of sync",
			local.name, conductor_site_name(g->c, site));
	}
	op_wake(&g->op);
}

void snapshot_sync_mark_dirty(struct group *g)
{
	g->features->snapshot_sync.dirty = true;
}
