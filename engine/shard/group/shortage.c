/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/shortage.c
 * Purpose.     A site whose store has no room for what the primary has: it degrades alone, says so, and comes back by
 *              itself.  It tells the primary (link message ROOM) how much room it has; the primary answers how much
 *              the group takes there, so that both can say what is missing.
 * Invariants.  SH1 A site without room follows again when its store has more than when it gave up, or, in case deletes
 *                  and trims of the primary make room, after a back-off.  What was deleted here for its sake counts: it
 *                  follows as soon as that is free, which is when no more becomes free.
 *              SH2 It never falls back to a full copy, which needs more space and shares none with the snapshots.
 *              SH3 Snapshots that were deleted at the primary meanwhile are deleted here, too, unless this site has
 *                  a branch: then they may be of what only it has.  Only what the primary knows that it has deleted: one whose
 *                  copy was made by a resync never had the older snapshots, and these may be the last (QUORUM P5).
 *              SH4 Until it has more space, a site only measures the resync, which takes none.  That gives the exact shortfall,
 *                  and shows when trims and deletions at the primary have made the resync fit.
 *              SH5 It claims what it lacks from kept data, unless it is a deleted group itself.  An attempt that fails
 *                  although nothing is known to be missing claims one more entry for a synchronous copy.  An asynchronous
 *                  copy claims only what it has measured, with a margin, so that it will then fit.
 *              SH6 A synchronous copy reports no shortage while it makes an attempt that should fit.  The primary slows no
 *                  client for a site without room, so the resync would never end under a fast writer.
 * Failure.     A message that is lost is sent again after TELL_MS; a word that is not repeated lapses.
 * Limits.      One shortage per group here, one per peer; one snapshot at a time goes.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/base/size.h"
#include "engine/shard/group/features.h"
#include "engine/shard/state/advice_mutants.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot.h"
#include "proto/deleted.h"
#include "proto/record_snap.h"
#include "proto/round.h"

#define W_FORGOT 256u
#define TELL_MS 2000u
#define LAPSE_MS 15000u
#define RETRY_MIN_MS 10000u
#define RETRY_MAX_MS 60000u
#define LOOK_MS 1000u
#define MEASURE_MS 15000u /* after this, a measurement is taken to need headroom itself */

/* What the group's volumes take in this store. */
static uint64_t group_used(const struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_usage usage = {0};

	if (r != NULL)
		replica_usage(r, &usage);
	return usage.live_bytes;
}

/* SH3.  The next ones in each message. */
static void shortage_name_snapshots(struct group *g, struct link_room *m)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct snapshot_info info;
	uint32_t i = 0;

	for (uint32_t k = 0; r != NULL && replica_snapshot_at(r, k, &info); k++)
		if ((info.flags & RECORD_SNAP_BRANCH) != 0)
			return;
	for (i = g->features->space.shortage.snap_next; r != NULL && m->snap_count < LINK_SNAPS_MAX;
	     i++) {
		if (!replica_snapshot_at(r, i, &info)) {
			i = 0;
			break;
		}
		if (info.readers == 0 && info.clones == 0)
			m->snaps[m->snap_count++] = info.uuid;
	}
	g->features->space.shortage.snap_next = i;
}

void shortage_snapshot_record(struct group *g, const void *body, uint32_t bytes)
{
	struct record_snap rec;

	if (record_snap_decode(body, bytes, &rec) == 0 && rec.op == RECORD_SNAP_DELETE &&
	    !is_round_snapshot(&rec.uuid))
		g->features->space.deleted[g->features->space.deleted_next++ % GROUP_DELETED_KEPT] =
			rec.uuid;
}

static bool was_deleted(const struct group *g, const struct uuid *snapshot)
{
	for (uint32_t i = 0; i < GROUP_DELETED_KEPT; i++)
		if (uuid_equal(&g->features->space.deleted[i], snapshot))
			return true;
	return false;
}

static void shortage_mark_gone(struct group *g, const struct link_room *asked, struct link_room *m)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct snapshot_info info;

	m->snap_count = asked->snap_count;
	memcpy(m->snaps, asked->snaps, sizeof(m->snaps));
	for (uint32_t i = 0; i < m->snap_count; i++)
		if (was_deleted(g, &m->snaps[i]) &&
		    replica_snapshot_by_uuid(r, &m->snaps[i], &info) == -ERR_NOT_FOUND) /* SH3 */
			m->gone |= 1u << i;
}

void shortage_forget_snapshot(struct group *g, const struct uuid *snapshot)
{
	struct group_shortage *s = &g->features->space.shortage;
	struct replica *r = group_replica(g);

	if (r == NULL || g->wait.close_busy || completion_armed(&s->forgot) ||
	    (!group_receives_snapshots(g) && (g->follow.follower != NULL || !s->is)))
		return;
	completion_arm(&s->forgot, &g->op, W_FORGOT);
	if (replica_snapshot_forget(r, snapshot, &s->forgot) < 0) {
		g->op.waits &= ~W_FORGOT; /* without effect: disarm by hand */
		s->forgot.op = NULL;
		return;
	}
	s->snap_next = 0;
	s->tell_at.v = 0;
	shortage_gave(g);
	log_info(g->c->env->log, "volume",
		 "group %s: deleting a snapshot that the primary has already deleted", g->name);
}

/* The first one that can be: the rest are named again. */
static void shortage_forget(struct group *g, const struct link_room *m)
{
	if (g->follow.follower != NULL || !g->features->space.shortage.is)
		return;
	for (uint32_t i = 0; i < m->snap_count; i++)
		if ((m->gone >> i & 1u) != 0)
			shortage_forget_snapshot(g, &m->snaps[i]);
}

/* SH6 */
static bool is_reported(const struct group *g)
{
	return g->features->space.shortage.is && !g->features->space.shortage.has_room;
}

static void shortage_tell(struct group *g, uint32_t site, enum link_kind kind,
			  const struct link_room *asked)
{
	struct link_msg *m = &g->c->msg;
	struct store_status st;

	store_status_brief(g->c->store, &st);
	memset(m, 0, sizeof(*m));
	m->kind = kind;
	m->room = (struct link_room){
		.group = g->uuid,
		.is_short = is_reported(g) ? 1 : 0,
		.free = store_writable_bytes(g->c->store),
		.used = group_used(g),
		.reserve = max_u64(st.segment_bytes, g->features->space.shortage.missing),
	};
	if (kind == LINK_ROOM && is_reported(g))
		shortage_name_snapshots(g, &m->room);
	if (kind == LINK_ROOM_NEEDED)
		shortage_mark_gone(g, asked, &m->room);
	(void)!group_send(g, site, m);
}

/* By how much the store must grow for the resync, including metadata and rounding to segments. */
static uint64_t missing(const struct group *g, const struct store_status *st)
{
	const struct group_shortage *s = &g->features->space.shortage;
	uint64_t bytes = s->measured ? s->differing_bytes : s->needed;

	bytes = sub_or_zero(bytes, store_import_bytes(g->c->store, &g->uuid));
	return bytes + bytes / 16 + 3 * st->segment_bytes;
}

/* SH5.  What the resync certainly lacks, or 0 if that is not known. */
static uint64_t certainly_missing(const struct group *g)
{
	const struct group_shortage *s = &g->features->space.shortage;

	if (is_deleted_group_name(g->name, &g->uuid) || (!s->measured && group_replica(g) != NULL))
		return 0;
	return sub_or_zero(s->measured ? s->differing_bytes : s->needed,
			   store_import_bytes(g->c->store, &g->uuid));
}

enum claim_kind shortage_claim_kind(const struct group *g)
{
	uint32_t site = g->c->o.site;

	return vg_is_sync(&g->view, site) || g->view.config.relocation.to == site ? CLAIM_REQUEST
										  : CLAIM_SPARING;
}

/* SH5.  The group may have grown since the measurement. */
static uint64_t claimed_bytes(const struct group *g)
{
	const struct group_shortage *s = &g->features->space.shortage;
	uint64_t bytes = s->needed;
	struct store_status st;

	if (shortage_claim_kind(g) != CLAIM_SPARING || is_deleted_group_name(g->name, &g->uuid) ||
	    (certainly_missing(g) == 0 && !s->fell_short))
		return certainly_missing(g);
	if (s->measured)
		bytes = s->differing_bytes + sub_or_zero(s->needed, s->needed_when_measured);
	store_status_brief(g->c->store, &st);
	return sub_or_zero(bytes + (s->fell_short ? bytes / 16 + 3 * st.segment_bytes : bytes / 64),
			   store_import_bytes(g->c->store, &g->uuid));
}

bool shortage_would_take_headroom(const struct group *g)
{
	const struct group_shortage *s = &g->features->space.shortage;

	if (!s->is || shortage_claim_kind(g) != CLAIM_SPARING)
		return false;
	if (s->measured || group_replica(g) == NULL)
		return certainly_missing(g) != 0;
	return clock_now(g->c->env->clock).v < s->since.v + MEASURE_MS * MS_NS ||
	       sub_or_zero(s->needed, group_used(g)) >
		       add_or_max(store_import_bytes(g->c->store, &g->uuid),
				  room_reclaimable_bytes(g->c, CLAIM_SPARING));
}

/* SH5.  The attempt that has just failed seemed to fit. */
static bool lacks_unknown_amount(const struct group *g)
{
	const struct group_shortage *s = &g->features->space.shortage;

	if (is_deleted_group_name(g->name, &g->uuid))
		return false;
	return s->is && (s->measured || group_replica(g) == NULL) && certainly_missing(g) == 0;
}

bool shortage_awaits_purge(const struct group *g, uint32_t site)
{
	const struct peer_space *peer = peer_space_of(g, site, true);
	uint64_t bytes = site == g->c->o.site ? room_reclaimable_bytes(g->c, shortage_claim_kind(g))
			 : peer != NULL	      ? peer->reclaimable_bytes
					      : 0;

	return bytes != 0 && !is_deleted_group_name(g->name, &g->uuid) &&
	       bytes >= (site == g->c->o.site ? claimed_bytes(g) : shortage_missing(g, site));
}

void shortage_begin(struct group *g, const struct repl_follower_status *fs)
{
	struct group_shortage *s = &g->features->space.shortage;
	uint64_t now = clock_now(g->c->env->clock).v;
	bool first = !s->is;

	if (!fs->measured)
		s->fell_short = lacks_unknown_amount(g);
	if (!fs->measured && s->fell_short && shortage_claim_kind(g) != CLAIM_SPARING)
		(void)room_claim_more(g->c);
	if (!s->is) {
		s->retry_ms = RETRY_MIN_MS;
		s->since.v = now;
		s->missing = 0;
		s->measured = false;
		conductor_event(
			g->c, EVENT_PEER, g, "following", "no space", 0, 0,
			"the store of %s is full; run 'twinshore store grow --on %s' or delete "
			"snapshots, and replication will resume automatically",
			conductor_site_name(g->c, g->c->o.site),
			conductor_site_name(g->c, g->c->o.site));
	} else if (s->measured || !fs->measured) {
		s->retry_ms = s->retry_ms * 2 > RETRY_MAX_MS ? RETRY_MAX_MS : s->retry_ms * 2;
	}
	s->is = true;
	s->in_round = rounds_are_received(g);
	s->discarded = false;
	s->measured |= fs->measured;
	s->is_current = fs->measured;
	if (fs->measured) {
		s->differing_bytes = fs->differing_bytes;
		s->needed_when_measured = s->primary_heard.v >= s->since.v ? s->needed : UINT64_MAX;
	}
	s->fits = fs->measured && fs->differing_bytes <= store_import_bytes(g->c->store, &g->uuid);
	s->has_room = s->fits && shortage_claim_kind(g) == CLAIM_REQUEST &&
		      (!s->fell_short || fs->differing_bytes + fs->differing_bytes / 16 <=
						 store_import_bytes(g->c->store, &g->uuid));
	s->measure = fs->can_measure && !s->fits; /* SH4 */
	s->look_at.v =
		now + LOOK_MS * MS_NS; /* what a failed copy had taken comes back meanwhile */
	s->free = fs->measured ? store_import_bytes(g->c->store, &g->uuid) + 1 : 0;
	s->gave = false;
	s->tell_at.v = 0;
	g->follow.follow_next.v =
		now + (s->fits || (first && s->measure) ? LOOK_MS : s->retry_ms) * MS_NS;
}

void shortage_end(struct group *g)
{
	g->features->space.shortage.in_place = g->features->space.shortage.discarded = false;
	g->features->space.shortage.in_round = false;
	if (!g->features->space.shortage.is)
		return;
	g->features->space.shortage.is = false;
	conductor_event(g->c, EVENT_PEER, g, "no space", "following", 0, 0,
			"the store of %s has free space again",
			conductor_site_name(g->c, g->c->o.site));
	shortage_tell(g, g->view.primary, LINK_ROOM, NULL);
}

void shortage_gave(struct group *g)
{
	g->features->space.shortage.gave = g->features->space.shortage.is;
}

/* SH1.  Trees that were given up become free step by step, behind checkpoints. */
static bool shortage_has_more(struct group *g, const struct store_status *st)
{
	struct group_shortage *s = &g->features->space.shortage;
	uint64_t free_bytes = store_import_bytes(g->c->store, &g->uuid);
	bool grows = free_bytes > s->free_last;
	struct snapshot_info next;

	s->free_last = free_bytes;
	if (free_bytes >= s->free + st->segment_bytes)
		return true;
	return s->gave && !grows && !completion_armed(&g->c->expiry.branch_gone) &&
	       !completion_armed(&s->forgot) && ships_find_old(g, &next) == NULL;
}

/* SH1: before the group is followed again. */
void shortage_progress(struct group *g)
{
	struct group_shortage *s = &g->features->space.shortage;
	uint64_t now = clock_now(g->c->env->clock).v;
	struct store_status st;
	uint64_t free_bytes, before = s->missing;

	peer_space_warn(g);
	if (!s->is || g->c->repl == NULL)
		return;
	if (g->open_epoch != 0 || g->view.primary == g->c->o.site) {
		s->is = s->in_place = false; /* it serves: room.c speaks of the store */
		return;
	}
	if (now >= s->tell_at.v) {
		s->tell_at.v = now + TELL_MS * MS_NS;
		shortage_tell(g, g->view.primary, LINK_ROOM, NULL);
	}
	in_place_progress(g);
	if (s->in_place && replica_find(g->c->store, &g->uuid) == NULL)
		return;
	if (now < s->look_at.v || g->follow.follower != NULL)
		return;
	s->look_at.v = now + LOOK_MS * MS_NS;
	store_status_brief(g->c->store, &st);
	free_bytes = store_import_bytes(g->c->store, &g->uuid);
	if (s->free == 0)
		s->free = free_bytes + 1;
	s->missing = missing(g, &st);
	(void)room_claim_as(g->c, shortage_claim_kind(g), claimed_bytes(g));
	if (s->missing != before)
		s->tell_at.v = 0;
	if (shortage_has_more(g, &st)) {
		s->has_room = certainly_missing(g) == 0 && shortage_claim_kind(g) == CLAIM_REQUEST &&
			      (s->measured || free_bytes >= st.bytes / 16); /* not just a destaged journal */
		shortage_tell(g, g->view.primary, LINK_ROOM, NULL);
		s->free = free_bytes + 1;
		s->measure = false;
		s->gave = false;
		g->follow.follow_next.v = 0;
	} else if (s->measure && s->is_current && s->differing_bytes <= free_bytes) {
		/* The measurement has given back its own pages.  Only an attempt can claim more. */
		s->measure = false;
		s->fits = true;
		g->follow.follow_next.v = 0;
	}
}

/* --- the other side --- */

static bool fits_in_place(uint64_t needed_bytes, uint64_t replica_bytes, uint64_t free_bytes)
{
	return replica_bytes != 0 && needed_bytes != 0 &&
	       needed_bytes <= add_or_max(replica_bytes, free_bytes);
}

static void shortage_note(struct group *g, uint32_t site, const struct link_room *m)
{
	struct group_peer_room *p = PEER_TABLE_FIND(g->features->space.rooms, site);
	const char *name = conductor_site_name(g->c, site);
	uint64_t now = clock_now(g->c->env->clock).v;
	bool news;

	if (p == NULL && m->is_short != 0)
		p = PEER_TABLE_TAKE(g->features->space.rooms, &g->view, site);
	if (p == NULL)
		return;
	if (m->is_short == 0) {
		*p = (struct group_peer_room){0};
		conductor_event(g->c, EVENT_PEER, g, "no space", "following", 0, 0,
				"%s has free space again", name);
		return;
	}
	news = p->heard.v == 0 || now >= p->heard.v + LAPSE_MS * MS_NS;
	p->missing = max_u64(m->reserve, sub_or_zero(group_used(g), add_or_max(m->used, m->free)));
	p->fits_in_place = fits_in_place(group_used(g), m->used, m->free);
	p->heard.v = now;
	if (news)
		conductor_event(
			g->c, EVENT_PEER, g, "following", "no space", p->missing, 0,
			"%s needs %s more free space; run 'twinshore store grow --on %s' or delete "
			"snapshots, and it will rejoin automatically",
			name, SIZE_SHORT(p->missing), name);
}

void shortage_told(struct conductor *c, const struct link_msg *m)
{
	struct group *g = route_group(c, m, &m->room.group);

	if (m->kind == LINK_ROOM && uuid_is_nil(&m->room.group))
		peer_space_told(c, m);
	if (g == NULL)
		return;
	if (m->kind == LINK_ROOM_NEEDED) {
		if (m->site == g->view.primary)
			g->features->space.shortage.primary_heard = clock_now(c->env->clock);
		g->features->space.shortage.needed = m->room.used;
		shortage_forget(g, &m->room);
		return;
	}
	if (g->open_phase != OPEN_DONE)
		return;
	shortage_note(g, m->site, &m->room);
	if (m->room.is_short != 0)
		shortage_tell(g, m->site, LINK_ROOM_NEEDED, &m->room);
}

uint64_t shortage_missing(const struct group *g, uint32_t site)
{
	uint64_t now = clock_now(g->c->env->clock).v;

	if (site == g->c->o.site)
		return is_reported(g) ? g->features->space.shortage.missing : 0;
	for (uint32_t i = 0; i < SITES_MAX && site != 0; i++)
		if (g->features->space.rooms[i].site == site &&
		    now < g->features->space.rooms[i].heard.v + LAPSE_MS * MS_NS)
			return g->features->space.rooms[i].missing;
	return 0;
}

bool shortage_is_of_old_replica(const struct group *g, uint32_t site)
{
	if (shortage_missing(g, site) == 0 || SEEDED_BUG(g->c->o.mutant, ADVICE_MUTANT_DELETE_MORE))
		return false;
	if (site != g->c->o.site)
		return PEER_TABLE_FIND(g->features->space.rooms, site)->fits_in_place;
	return fits_in_place(g->features->space.shortage.needed, group_used(g),
			     store_writable_bytes(g->c->store));
}

void peer_space_warn(struct group *g)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st;
	struct replica_usage usage;
	struct lsn mark;

	for (uint32_t i = 0; i < g->view.site_count && r != NULL && g->open_phase == OPEN_DONE;
	     i++) {
		const struct peer_space *p = peer_space_of(g, g->view.site[i].id, false);
		struct space_warning *warned;
		uint64_t changed;

		if (p == NULL || group_source(g, p->site) != NULL || !group_mark(g, p->site, &mark))
			continue;
		warned = PEER_TABLE_TAKE(g->features->space.shortage.warned, &g->view, p->site);
		if (warned->at.v == mark.v)
			continue;
		replica_status(r, &st);
		replica_usage(r, &usage);
		changed = min_u64(sub_or_zero(st.tail.v, mark.v), usage.live_bytes);
		if (changed <= p->writable_bytes / 2 ||
		    usage.provisioned_bytes <= p->writable_bytes)
			continue;
		warned->at = mark;
		conductor_event(
			g->c, EVENT_STORE, g, "ok", "low", p->writable_bytes, 0,
			"the resync of %s may not fit: up to %s have changed, and it last had %s of writable space",
			conductor_site_name(g->c, p->site), SIZE_SHORT(changed),
			SIZE_SHORT(p->writable_bytes));
	}
}

bool shortage_is_active(const struct group *g)
{
	return g->features->space.shortage.is;
}
