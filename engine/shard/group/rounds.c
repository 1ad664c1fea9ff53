/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Catching up in rounds when an asynchronous replica cannot follow the journal.
 *
 * A round ships an internal snapshot through ship.c.  It has a fixed end and carries each changed block once, so
 * the recovery point advances however fast clients write.  An interrupted round resumes with the same snapshot.
 *
 * A delivered round keeps its session open as a stream that stands still.  In this pause snapshot_sync.c and
 * earlier.c exchange users' snapshots and their deletions, as beside any stream.  The replica has only one staging
 * area, so they take turns with the rounds: a copy may begin until the pause is as long as the round was.
 * The pause ends with the next round, or the session continues as a real stream.  A round discards an
 * unfinished copy, so a session that breaks during one continues with the pause.
 *
 * The replica stages a round beside its data, whereas a stream overwrites in place.  A replica without the space
 * for that therefore streams for as long as the journal reaches back to it.
 *
 * Nothing but the snapshots is stored.  A new primary keeps them until its asynchronous replicas have attached.
 */
#include "engine/shard/group/rounds.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/repl/round.h"
#include "engine/sched/policy/rounds.h"
#include "engine/shard/group/features.h"
#include "engine/store/snapshot_catalog.h"
#include "proto/round.h"

#define CHECK_NS (20 * MS_NS)
#define INTERVAL_NS (4 * SEC_NS)     /* between the starts of two rounds, at least */
#define LISTING_NS (120 * SEC_NS)    /* for the exchange of the lists of snapshots */
#define BACKFILL_GAP_NS (3 * SEC_NS) /* for the replica to ask for a snapshot that it lacks */
#define INHERITED_NS (60 * SEC_NS)   /* for which an earlier primary's snapshots are kept */
#define ABSENCE_NS (600 * SEC_NS)    /* for which an absent replica keeps its round */
#define RETRY_NS (30 * SEC_NS)	     /* after giving up */
#define CONVERGING_ROUNDS_MAX 32U    /* for which older snapshots wait for the stream */

static const char replica_is_short[] = "its store is short of space";

/* The current or last round. */
struct round {
	struct repl_round *captured;
	struct uuid snapshot;
	struct rounds_sample taken; /* head_lsn is the end of its record */
	uint64_t catalog_digest;
	uint64_t delivered_ns, paused_ns, backfill_began_ns;
	struct uuid backfill; /* the last one admitted */
	bool switched, backfill_refused;
	bool backfill_advanced; /* in this session, so that the pause is worth continuing */
	bool backfill_resumes;	/* it is admitted once more */
};

struct site_rounds {
	uint32_t site;
	struct rounds_policy policy;
	bool attached, active;
	bool left_stream;     /* the rounds have replaced a stream that still had its journal */
	uint64_t began_lsn;   /* snapshots before it were not missed because of the lag */
	const char *obstacle; /* why a replica that lags gets no rounds */
	uint64_t retry_ns, present_ns, completed;
	struct round round;
	struct uuid base;	    /* of `round`; backfills may begin with it too */
	uint64_t reconciled_digest; /* of the last catalog that the replica has wholly; 0: none */
};

struct group_rounds {
	struct site_rounds sites[GROUP_SOURCES_MAX];
	uint64_t since_ns, check_ns;
};

static uint64_t now_ns(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

static struct rounds_sample sample(const struct group *g)
{
	return (struct rounds_sample){now_ns(g), group_local_status(g).tail.v,
				      g->meter.payload_bytes};
}

static bool is_stream_mode(const struct group *g, uint32_t site)
{
	int at = vg_site_index(&g->view, site);

	return at >= 0 && g->view.site[at].mode == VG_SITE_ASYNC;
}

static struct site_rounds *find(const struct group *g, uint32_t site)
{
	struct group_rounds *all = g->features->rounds;

	for (uint32_t i = 0; all != NULL && i < GROUP_SOURCES_MAX; i++)
		if (all->sites[i].site == site)
			return &all->sites[i];
	return NULL;
}

/* NULL without memory, which leaves the site streaming. */
static struct site_rounds *find_or_add(struct group *g, uint32_t site)
{
	struct site_rounds *s = find(g, site);

	if (g->features->rounds == NULL) {
		g->features->rounds = calloc(1, sizeof(struct group_rounds));
		if (g->features->rounds != NULL)
			g->features->rounds->since_ns = now_ns(g);
	}
	if (s == NULL)
		s = find(g, 0);
	if (s != NULL)
		s->site = site;
	return s;
}

bool rounds_are_active(const struct group *g, uint32_t site)
{
	const struct site_rounds *s = find(g, site);

	return s != NULL && s->active && is_stream_mode(g, site);
}

bool rounds_are_received(const struct group *g)
{
	return g->follow.follower != NULL && repl_follower_is_shipment(g->follow.follower) &&
	       is_stream_mode(g, g->c->o.site);
}

bool rounds_replica_lacks_snapshots(const struct group *g, uint32_t site)
{
	struct mono_ns progress;
	uint32_t lacking;

	return is_stream_mode(g, site) && earlier_lacks_of(g, site, &lacking, &progress) &&
	       lacking != 0;
}

static void round_clear(struct site_rounds *s)
{
	repl_round_free(&s->round.captured);
	s->round = (struct round){0};
	s->base = (struct uuid){0};
}

/* --- beginning and ending --- */

static void report_obstacle(struct group *g, struct site_rounds *s, const char *obstacle)
{
	if (obstacle != s->obstacle)
		conductor_event(g->c, EVENT_POLICY, g, s->active ? "rounds" : "streaming",
				"lagging", 0, 0, "%s cannot catch up in rounds: %s",
				conductor_site_name(g->c, s->site), obstacle);
	s->obstacle = obstacle;
}

static void begin(struct group *g, struct site_rounds *s)
{
	const struct rounds_sample now = sample(g);
	const char *obstacle = round_obstacle(g, true);
	struct lsn held;

	if (s->active || vg_is_demoted(&g->view) || SEEDED_BUG(g->c->o.mutant, ROUNDS_MUTANT_NEVER))
		return;
	if (obstacle != NULL)
		report_obstacle(g, s, obstacle);
	if (obstacle != NULL || now.now_ns < s->retry_ns)
		return;
	s->active = true;
	s->left_stream = false;
	s->began_lsn = group_mark(g, s->site, &held) && held.v != 0 ? held.v : now.head_lsn;
	s->obstacle = NULL;
	s->completed = s->reconciled_digest = 0;
	s->present_ns = now.now_ns;
	rounds_policy_begin(&s->policy, &now);
	conductor_event(g->c, EVENT_POLICY, g, "streaming", "rounds", 0, 0,
			"%s cannot follow the journal and catches up in rounds",
			conductor_site_name(g->c, s->site));
}

static void end(struct group *g, struct site_rounds *s)
{
	s->active = false;
	round_clear(s);
	rounds_policy_end(&s->policy, now_ns(g));
	op_wake(&g->op);
}

/* ship.c then ends the session, and the next one compares with what has arrived. */
static void give_up(struct group *g, struct site_rounds *s, const char *obstacle)
{
	report_obstacle(g, s, obstacle);
	s->retry_ns = now_ns(g) + RETRY_NS;
	end(g, s);
}

void rounds_attach(struct group *g, const struct repl_attach *a)
{
	struct site_rounds *s = is_stream_mode(g, a->site) ? find_or_add(g, a->site) : NULL;
	struct snapshot_info newest;

	if (s == NULL)
		return;
	if (!s->attached && round_snapshot_newest(g, &newest) &&
	    a->tail.v <= newest.lsn.v + BLOCK_BYTES &&
	    a->tail.v + ROUNDS_BACKLOG_BYTES_MIN < group_local_status(g).tail.v)
		begin(g, s);
	s->attached = true;
	if (s->active && shortage_missing(g, s->site) != 0 &&
	    a->tail.v >= group_local_status(g).trim.v)
		give_up(g, s, replica_is_short);
	if (!s->active)
		rounds_policy_interrupt(&s->policy);
	if (a->tail.v != s->round.taken.head_lsn)
		s->reconciled_digest = 0; /* it may be another replica by now */
}

void rounds_journal_lost(struct group *g, uint32_t site)
{
	struct site_rounds *s = find(g, site);

	if (s != NULL && is_stream_mode(g, site))
		begin(g, s);
}

static void leave_stream(struct group *g, struct site_rounds *s,
			 const struct repl_source_status *source)
{
	bool in_place = source->state != REPL_STAGING;

	if (earlier_source(g, s->site) != NULL)
		return; /* the copy would start again, and hold up the rounds */
	if (in_place && !round_fits_replica(g, s->site, source->received.v))
		report_obstacle(g, s, replica_is_short);
	else
		begin(g, s);
	if (!s->active)
		return;
	s->left_stream = in_place;
	away_keep(g);
	group_source_end(g, s->site);
}

static void watch_stream(struct group *g, struct site_rounds *s,
			 const struct repl_source_status *source)
{
	const struct rounds_sample now = sample(g);
	enum rounds_verdict verdict;

	if (source->rung == REPL_RUNG_NONE) {
		rounds_policy_interrupt(&s->policy);
		return;
	}
	verdict = rounds_policy_judge(&s->policy, &now, source->received.v,
				      g->view.config.history_s != 0 ||
					      g->view.config.history_bytes != 0 ||
					      rounds_replica_lacks_snapshots(g, s->site));
	if (verdict == ROUNDS_KEEPS_UP && source->state == REPL_STREAMING)
		s->obstacle = NULL;
	if (verdict == ROUNDS_LAGS)
		leave_stream(g, s, source);
}

/* --- one round --- */

static bool is_replicated(const struct snapshot_info *info)
{
	return (info->flags & RECORD_SNAP_BRANCH) == 0 && !snapshot_is_shipping_base(info);
}

/* Changes whenever the lists of snapshots must be exchanged again.  Never 0. */
static uint64_t catalog_digest(const struct group *g)
{
	struct snapshot_info info;
	uint64_t digest = 0;

	for (uint32_t cursor = 0; replica_snapshot_next(group_replica(g), &cursor, &info);)
		if (is_replicated(&info))
			digest += crc64(info.past || info.missing || info.damaged, &info.uuid,
					sizeof(info.uuid));
	return digest | 1U;
}

/* A round that did not fit is replaced, so that trims and deletions since then count. */
static bool can_resume(const struct group *g, const struct round *round,
		       const struct repl_attach *a)
{
	const struct replica_status st = group_local_status(g);
	bool is_unfinished =
		round->delivered_ns != 0
			? round->backfill_advanced && a->tail.v == round->taken.head_lsn
			: a->tail.v != round->taken.head_lsn &&
				  a->tail.v + BLOCK_BYTES != round->taken.head_lsn;
	struct snapshot_info info;

	return round->captured != NULL && is_unfinished && shortage_missing(g, a->site) == 0 &&
	       round->captured->content_generation == st.content_generation &&
	       (st.commit.v < round->taken.head_lsn ||
		(replica_snapshot_by_uuid(group_replica(g), &round->snapshot, &info) == 0 &&
		 !info.damaged));
}

static bool take(struct group *g, struct site_rounds *s)
{
	const char *obstacle = round_obstacle(g, true);
	struct round next = {0};
	struct lsn record_end;

	if (obstacle != NULL) {
		give_up(g, s, obstacle);
		return false;
	}
	next.captured = round_snapshot_take(g, &next.snapshot, &record_end);
	if (next.captured == NULL)
		return false;
	next.taken = sample(g);
	next.taken.head_lsn = record_end.v;
	next.catalog_digest = catalog_digest(g);
	repl_round_free(&s->round.captured);
	s->base = s->round.snapshot;
	s->round = next;
	return true;
}

bool rounds_choose(struct group *g, const struct repl_attach *a, struct uuid *ret_snapshot,
		   struct lsn *ret_end)
{
	struct site_rounds *s = find(g, a->site);

	assert(s != NULL && s->active);
	if (!can_resume(g, &s->round, a) && !take(g, s))
		return false;
	if (s->round.delivered_ns != 0) {
		s->round.switched = s->round.backfill_advanced = s->round.backfill_refused = false;
		s->round.backfill_resumes = true;
		s->round.paused_ns = now_ns(g);
	}
	if (SEEDED_BUG(g->c->o.mutant, ROUNDS_MUTANT_LATE_LABELS) &&
	    label_set_merge(&s->round.captured->labels, replica_labels(group_replica(g))) < 0)
		return false;
	*ret_snapshot = s->round.snapshot;
	ret_end->v = s->round.taken.head_lsn;
	return true;
}

const struct repl_round *rounds_captured(const struct group *g, uint32_t site)
{
	return rounds_are_active(g, site) ? find(g, site)->round.captured : NULL;
}

struct lsn rounds_position(const struct group *g, uint32_t site)
{
	assert(rounds_are_active(g, site));
	return (struct lsn){find(g, site)->round.taken.head_lsn};
}

bool rounds_need(const struct group *g, const struct uuid *snapshot)
{
	const struct group_rounds *all = g->features->rounds;
	const struct snapshot_info info = {.uuid = *snapshot};

	for (uint32_t i = 0; all != NULL && i < GROUP_SOURCES_MAX; i++) {
		const struct site_rounds *s = &all->sites[i];

		if (s->site != 0 && !s->attached && now_ns(g) < all->since_ns + INHERITED_NS)
			return true;
		if (s->active && (uuid_equal(snapshot, &s->round.snapshot) ||
				  uuid_equal(snapshot, &s->base) || ships_has(g, s->site, &info)))
			return true;
	}
	return false;
}

/* --- the pause after a round --- */

/* An older snapshot can be of any size, and beside a stream it does not stop the recovery point. */
static bool awaits_stream(const struct group *g, const struct site_rounds *s,
			  const struct uuid *snapshot)
{
	const struct rounds_sample now = sample(g);
	struct snapshot_info info;

	return s->completed < CONVERGING_ROUNDS_MAX &&
	       rounds_policy_converges(&s->policy, &now, &s->round.taken) &&
	       replica_snapshot_by_uuid(group_replica(g), snapshot, &info) == 0 &&
	       info.lsn.v < s->began_lsn;
}

bool rounds_admit_backfill(struct group *g, uint32_t site, const struct uuid *snapshot)
{
	struct round *round = rounds_are_active(g, site) ? &find(g, site)->round : NULL;
	bool is_overdue;

	if (round == NULL)
		return true;
	if (round->delivered_ns == 0 || group_source(g, site) == NULL)
		return false;
	if (round->backfill_began_ns == 0)
		round->backfill_began_ns = now_ns(g);
	is_overdue = group_local_status(g).tail.v != round->taken.head_lsn &&
		     now_ns(g) - round->backfill_began_ns >
			     max_u64(round->delivered_ns - round->taken.now_ns, INTERVAL_NS);
	round->backfill_refused =
		!(round->backfill_resumes && uuid_equal(snapshot, &round->backfill)) &&
		(is_overdue || awaits_stream(g, find(g, site), snapshot));
	round->backfill_resumes = false;
	if (!round->backfill_refused)
		round->backfill = *snapshot;
	return !round->backfill_refused;
}

static bool is_reconciling(const struct group *g, struct site_rounds *s)
{
	struct mono_ns progress;
	uint32_t lacking;

	if (SEEDED_BUG(g->c->o.mutant, ROUNDS_MUTANT_SKIP_SNAPSHOTS))
		return false;
	if (earlier_source(g, s->site) != NULL ||
	    (earlier_is_copying(g) && g->features->earlier.site == s->site))
		return true;
	if (s->reconciled_digest == s->round.catalog_digest)
		return false;
	if (!earlier_lacks_of(g, s->site, &lacking, &progress) ||
	    !snapshot_sync_is_reconciled(g, s->site))
		return now_ns(g) < s->round.paused_ns + LISTING_NS;
	if (lacking == 0)
		s->reconciled_digest = s->round.catalog_digest;
	return lacking != 0 && !s->round.backfill_refused &&
	       now_ns(g) < progress.v + BACKFILL_GAP_NS;
}

static bool next_round_is_due(const struct group *g, struct site_rounds *s,
			      const struct rounds_sample *now)
{
	uint64_t rpo_ns = g->view.config.rpo_s * SEC_NS;
	uint64_t interval_ns = rpo_ns != 0 ? min_u64(INTERVAL_NS, rpo_ns / 3) : INTERVAL_NS;

	if (vg_is_demoted(&g->view) || (handover_is_running(g) && handover_target(g) == s->site))
		return s->round.taken.head_lsn < g->features->handover.ship_until.v;
	return !is_reconciling(g, s) && now->head_lsn != s->round.taken.head_lsn &&
	       now->now_ns >= s->round.taken.now_ns + interval_ns;
}

static void watch_backfill(const struct group *g, struct site_rounds *s)
{
	struct repl_source_status copy;

	if (s->round.backfill_advanced || earlier_source(g, s->site) == NULL ||
	    SEEDED_BUG(g->c->o.mutant, ROUNDS_MUTANT_DROP_BACKFILL))
		return;
	repl_source_status(earlier_source(g, s->site), &copy);
	s->round.backfill_advanced = copy.base_bytes_done != 0;
}

static void pause_progress(struct group *g, struct site_rounds *s, struct repl_source *source)
{
	const struct rounds_sample now = sample(g);
	bool is_drained = vg_is_demoted(&g->view) &&
			  now.head_lsn < s->round.taken.head_lsn + ROUNDS_BACKLOG_BYTES_MIN;
	/* Snapshots are copied first, as deltas from the base that streaming would delete. */
	bool keeps_up = rounds_policy_may_stream(&s->policy, &now, &s->round.taken) &&
			!is_reconciling(g, s);

	if ((keeps_up || is_drained) && repl_round_resume_stream(source)) {
		ships_release(g, s->site);
		end(g, s);
		conductor_event(g->c, EVENT_POLICY, g, "rounds", "streaming", 0, 0,
				"%s follows the journal again", conductor_site_name(g->c, s->site));
	} else if (!next_round_is_due(g, s, &now)) {
		watch_backfill(g, s);
	} else if (s->left_stream && !round_fits_replica(g, s->site, s->round.taken.head_lsn) &&
		   repl_round_resume_stream(source)) {
		ships_release(g, s->site);
		give_up(g, s, replica_is_short);
	} else {
		s->round.backfill_advanced = false;
		group_source_end(g, s->site);
	}
}

static void watch_round(struct group *g, struct site_rounds *s, struct repl_source *source,
			const struct repl_source_status *status)
{
	uint64_t bytes, ns;

	if (status->state != REPL_CATCHING_UP && status->state != REPL_STREAMING)
		return;
	if (!s->round.switched && s->reconciled_digest != s->round.catalog_digest)
		earlier_forget_lacks(g, s->site);
	s->round.switched = true;
	if (ships_delivered(g, s->site).v != s->round.taken.head_lsn)
		return;
	if (s->round.delivered_ns == 0) {
		s->round.delivered_ns = s->round.paused_ns = now_ns(g);
		s->completed++;
		repl_round_measure(source, &bytes, &ns);
		rounds_policy_delivered(&s->policy, bytes, ns);
	}
	pause_progress(g, s, source);
}

static void site_progress(struct group *g, struct site_rounds *s, bool check)
{
	struct repl_source *source = group_source(g, s->site);
	const char *obstacle = s->active && check ? round_obstacle(g, false) : NULL;
	struct repl_source_status status = {0};

	if (source != NULL) {
		repl_source_status(source, &status);
		s->present_ns = now_ns(g);
	}
	if (!is_stream_mode(g, s->site)) {
		round_clear(s);
		*s = (struct site_rounds){0};
	} else if (!s->active) {
		watch_stream(g, s, &status);
	} else if (obstacle != NULL) {
		give_up(g, s, obstacle);
	} else if (now_ns(g) >= s->present_ns + ABSENCE_NS) {
		end(g, s);
	} else if (source != NULL) {
		watch_round(g, s, source, &status);
	}
}

void rounds_progress(struct group *g)
{
	struct group_rounds *all;
	bool check;

	if (g->open_phase != OPEN_DONE || g->c->stopping)
		return;
	for (uint32_t i = 0; i < g->view.site_count; i++)
		if (g->view.site[i].mode == VG_SITE_ASYNC && g->view.site[i].id != g->c->o.site)
			(void)find_or_add(g, g->view.site[i].id);
	all = g->features->rounds;
	check = all == NULL || now_ns(g) >= all->check_ns;
	if (all != NULL && check)
		all->check_ns = now_ns(g) + CHECK_NS;
	for (uint32_t i = 0; all != NULL && i < GROUP_SOURCES_MAX; i++)
		if (all->sites[i].site != 0 && (check || all->sites[i].active))
			site_progress(g, &all->sites[i], check);
	if (check && store_round_snapshot_count(g->c->store) != 0)
		round_snapshots_prune(g);
}

void rounds_free(struct group *g)
{
	for (uint32_t i = 0; g->features->rounds != NULL && i < GROUP_SOURCES_MAX; i++)
		round_clear(&g->features->rounds->sites[i]);
	free(g->features->rounds);
	g->features->rounds = NULL;
}

/* --- status --- */

static void count_lacking(const struct group *g, struct group_peer_status *p)
{
	struct snapshot_info info;
	struct lsn durable = {0};
	struct mono_ns progress;
	bool reported = earlier_lacks_of(g, p->site, &p->rounds.lacking_snapshots, &progress);

	(void)group_mark(g, p->site, &durable);
	for (uint32_t i = 0; replica_snapshot_at(group_replica(g), i, &info); i++) {
		if (!is_replicated(&info) || earlier_site_has(g, p->site, &info))
			continue;
		p->rounds.lacking_snapshots += !reported || info.lsn.v >= durable.v;
		memcpy(p->rounds.newest_lacking, info.name, sizeof(p->rounds.newest_lacking));
	}
}

/* Each round has its own session, but the gap between two is no disconnection. */
static bool is_catching_up(const struct group *g, const struct site_rounds *s)
{
	const struct conductor_peer *peer = group_peer(g, s->site);
	struct repl_source_status source;

	if (group_source(g, s->site) == NULL)
		return s->completed != 0 && peer != NULL && peer->up &&
		       !site_set_has(&g->send.paused, s->site) &&
		       now_ns(g) < s->present_ns + INTERVAL_NS;
	repl_source_status(group_source(g, s->site), &source);
	return source.state != REPL_STAGING || source.rung == REPL_RUNG_DELTA ||
	       (source.rung == REPL_RUNG_NONE && s->completed != 0);
}

/* At the replica: no first copy, comparison or rebuild is unfinished. */
static bool has_whole_round(const struct group *g)
{
	struct repl_follower_status follower;

	repl_follower_status(g->follow.follower, &follower);
	return !g->follow.rebuild &&
	       (follower.rung == REPL_RUNG_DELTA || follower.state == REPL_CATCHING_UP ||
		follower.state == REPL_STREAMING);
}

static void peer_status(const struct group *g, struct group_peer_status *p)
{
	const struct site_rounds *s = find(g, p->site);

	p->rounds.obstacle = s != NULL ? s->obstacle : NULL;
	if (s != NULL && s->active) {
		p->rounds.active = true;
		p->rounds.completed = s->completed;
		count_lacking(g, p);
		if (is_catching_up(g, s))
			p->state = "catching-up";
	} else if (p->site == g->view.primary && rounds_are_received(g)) {
		p->rounds.active = true;
		p->state = has_whole_round(g) ? "catching-up" : "resyncing";
	}
}

void rounds_status(const struct group *g, struct group_status *s)
{
	for (uint32_t i = 0; i < s->peer_count; i++)
		peer_status(g, &s->peers[i]);
}
