/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/ship.c
 * Purpose.     Snapshots for distant sites in mode snapshot: when one is made, from which it differs, what is kept.
 * Invariants.  DS1 Such a site gets no stream: its attach waits here until there is a snapshot for it (engine/repl/ship.c
 *                  sends it), and after each it attaches again.
 *              DS2 What it has is known from its attach: a snapshot that begins or ends where its history ends.  The
 *                  source checks that the history is the same up to there; nothing goes by name, and nothing has to
 *                  survive a change of the primary.
 *              DS3 A snapshot is made only when it can be sent at once: a site that is away costs nothing, holds no
 *                  journal, and gets one when it is back.
 *              DS4 Of what was shipped ship_keep are kept, and the last one that a site has in common with this one; less
 *                  when the store has little room: a site that is away does not cost the primary its writes.  Of one that
 *                  has not attached in this reign it is not known which that is: the few of before that it can be.
 *              DS5 A secondary without room keeps none of them: its primary deletes them in time, but cannot tell a site that
 *                  does not follow.  Should it serve later, the next shipment compares.
 *              DS6 What is due, and how old a copy is, goes by a clock that nobody sets.  Only of what an earlier reign has
 *                  made, the time in its record counts; one that is still to come says nothing: the next is due.
 *              DS7 A snapshot is sent with the record that made it.  If that cannot be read, a newer snapshot is sent.
 *              DS8 A site in rounds is served in the same way, but rounds.c chooses its snapshots and ends its sessions.
 * States.      AWAY -> WAITS [attach] -> MAKES [due] -> OPENS [committed] -> SENDS -> AWAY [there, or the session ended]
 *              WAITS -> OPENS: one that was made for an earlier attempt, or for another site, is young enough.
 * Ownership.   Opened snapshots are the source's from SENDS on.
 * Failure.     Whatever fails ends in AWAY: the site attaches again, and gets on where it was.
 * Limits.      GROUP_SOURCES_MAX sites; a snapshot is given up for the next after the interval.
 */
#include "engine/shard/group/ship.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"
#include "engine/shard/group/policy_expiry.h"
#include "engine/sched/policy/ship.h"
#include "engine/port/random.h"
#include "proto/record_snap.h"
#include "proto/round.h"

#define W_SHIP 512u
#define PREFIX "ship-"
#define AGAIN_NS (20 * MS_NS)
#define SEARCH_NS (20 * MS_NS)
#define PRUNE_NS SEC_NS
#define BOOT_NS (1ull << 62) /* DS6: when this machine was started, by the clock of this file */

static struct group_ship *ship_of(struct group *g, uint32_t site)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->shipping.ships[i].site == site)
			return &g->features->shipping.ships[i];
	return NULL;
}

static bool ship_wants(const struct group *g, uint32_t site)
{
	int i = vg_site_index(&g->view, site);

	return i >= 0 && g->view.site[i].mode == VG_SITE_SNAPSHOT;
}

bool ships_serve(const struct group *g, uint32_t site)
{
	return ship_wants(g, site) || rounds_are_active(g, site);
}

bool ship_is_made(uint32_t flags, const char *name)
{
	return (flags & RECORD_SNAP_SCHEDULED) != 0 && strncmp(name, PREFIX, 5) == 0;
}

static bool is_shipped(const struct snapshot_info *i)
{
	return ship_is_made(i->flags, i->name) && !is_round_snapshot(&i->uuid);
}

/* Of that site, from now on if it has none. */
static struct group_ship *ship_place(struct group *g, uint32_t site)
{
	struct group_ship *s = ship_of(g, site);
	struct replica_status st;

	if (s != NULL)
		return s;
	s = ship_of(g, 0);
	assert(s != NULL); /* one per peer */
	replica_status(group_replica(g), &st);
	s->site = site;
	s->since = st.tail;
	return s;
}

/* DS6.  What is older than this boot has a time, too. */
static uint64_t ship_now(const struct group *g)
{
	return BOOT_NS + clock_now(g->c->env->clock).v;
}

/* When it was taken; 0: not known. */
static uint64_t ship_taken(const struct group *g, const struct snapshot_info *i)
{
	uint64_t wall = clock_wall(g->c->env->clock).v;

	for (uint32_t k = 0; k < GROUP_SOURCES_MAX; k++) {
		const struct group_ship *s = &g->features->shipping.ships[k];

		if (uuid_equal(&s->snapshot, &i->uuid))
			return s->taken;
		if (uuid_equal(&s->has, &i->uuid))
			return s->has_taken;
	}
	return i->time.v <= wall && wall - i->time.v < BOOT_NS ? ship_now(g) - (wall - i->time.v)
							       : 0;
}

static void ship_has(const struct group *g, struct group_ship *s, const struct snapshot_info *i)
{
	s->has_taken = ship_taken(g, i);
	s->has = i->uuid;
	s->has_lsn = i->lsn;
	s->has_time = i->time;
	memcpy(s->has_name, i->name, sizeof(s->has_name));
}

/* The site's last epoch goes on beyond where it ends here, so equal positions mean nothing. */
static bool is_diverged(const struct group *g, const struct repl_attach *a)
{
	return a->tail.v != 0 && !survey_has_history(g, &a->last_epoch, a->tail);
}

/* DS2 */
static void ship_learn(struct group *g, struct group_ship *s)
{
	const struct repl_attach *a = &s->attach;
	struct snapshot_info info, has = {0};

	s->known = true;
	if (a->tail.v != s->delivered.v)
		s->delivered.v = 0;
	s->has_lsn.v = 0;
	s->has_time.v = 0;
	s->has_name[0] = '\0';
	if (!a->known || a->commit.v != a->tail.v)
		return;
	for (uint32_t i = 0; replica_snapshot_at(group_replica(g), i, &info); i++) {
		if ((info.flags & (RECORD_SNAP_BRANCH | SNAPSHOT_PARTIAL)) != 0 || info.past ||
		    info.missing ||
		    (info.lsn.v != a->tail.v && info.lsn.v + BLOCK_BYTES != a->tail.v))
			continue;
		has = info;
		/* A snapshot taken right after the shipped one matches too, but is not at the site. */
		if (uuid_equal(&info.uuid, &s->has) || uuid_equal(&info.uuid, &s->snapshot))
			break;
	}
	if (is_diverged(g, a))
		return;
	if (has.lsn.v != 0)
		ship_has(g, s, &has);
	group_mark_set(g, a->site, a->commit);
}

static void ship_let_go(struct group_ship *s)
{
	replica_snapshot_close(&s->open.to);
	replica_snapshot_close(&s->open.from);
}

bool ships_attach(struct group *g, const struct repl_attach *a)
{
	struct group_ship *s;

	if (a->purpose != REPL_STREAM || !ships_serve(g, a->site))
		return false;
	s = ship_place(g, a->site);
	s->attach = *a;
	group_source_end(g, a->site);
	if (s->phase == SHIP_AWAY || s->phase == SHIP_SENDS)
		s->phase = SHIP_WAITS;
	ship_learn(g, s);
	return true;
}

static struct ship_facts ship_facts_of(const struct group *g, const struct group_ship *s)
{
	const struct vg_config *k = &g->view.config;

	return (struct ship_facts){
		.now = ship_now(g),
		.newest = s->has_lsn.v != 0 ? s->has_taken : 0,
		.every_ns = k->ship_every_s * SEC_NS,
		.rpo_ns = k->rpo_s * SEC_NS,
		.took_ns = s->took_ns,
		.begun = s->phase >= SHIP_MAKES ? s->taken : 0,
	};
}

/* What nobody knows to be there is at least as old as this reign. */
static struct ship_facts ship_promise(const struct group *g, const struct group_ship *s)
{
	struct ship_facts f = ship_facts_of(g, s);

	if (f.newest == 0 && g->features->shipping.ship_since.v != 0)
		f.newest = BOOT_NS + g->features->shipping.ship_since.v;
	return f;
}

/* A snapshot that this site lacks, not older than what it shows, young enough, whose record is still in the journal. */
static bool ship_find(const struct group *g, const struct group_ship *s, struct snapshot_info *ret)
{
	uint64_t every = g->view.config.ship_every_s * SEC_NS;
	struct replica *r = group_replica(g);
	struct snapshot_info info;
	struct replica_status st;
	bool found = false;

	replica_status(r, &st);
	for (uint32_t i = 0; replica_snapshot_at(r, i, &info); i++) {
		if (!is_shipped(&info) || info.lsn.v <= s->has_lsn.v || info.lsn.v < s->lost.v ||
		    (info.lsn.v < s->attach.tail.v &&
		     (s->attach.tail.v <= st.tail.v || !uuid_equal(&info.uuid, &s->snapshot))) ||
		    info.lsn.v < st.trim.v ||
		    info.lsn.v + BLOCK_BYTES < g->features->handover.ship_until.v ||
		    ship_taken(g, &info) + every <= ship_now(g))
			continue;
		*ret = info;
		found = true;
	}
	return found;
}

/* The oldest snapshot that a policy wants at this site and that can still be sent. */
static bool ship_find_requested(const struct group *g, const struct group_ship *s,
				struct snapshot_info *ret)
{
	struct replica *r = group_replica(g);
	struct replica_status st;
	struct lsn first = s->attach.tail;

	if (replica_labels(r)->count == 0 || s->delivered.v < g->features->handover.ship_until.v ||
	    vg_is_demoted(&g->view))
		return false;
	replica_status(r, &st);
	if (is_diverged(g, &s->attach)) /* it lacks all of this epoch */
		first = g->opened_at;
	for (uint32_t i = 0; replica_snapshot_at(r, i, ret); i++) {
		if (ret->lsn.v < first.v || ret->lsn.v < s->lost.v || ret->lsn.v < st.trim.v ||
		    ret->flags != RECORD_SNAP_SCHEDULED || ret->missing)
			continue;
		if (policy_wants_shipped(g, ret, s->site))
			return true;
	}
	return false;
}

static void ship_choose(const struct group *g, struct group_ship *s, const struct snapshot_info *i)
{
	s->taken = ship_taken(g, i);
	s->snapshot = i->uuid;
	s->end.v = i->lsn.v + BLOCK_BYTES;
	s->phase = SHIP_OPENS;
}

/* Is there room for another snapshot?  A change of the answer is an event. */
static bool ship_fits(struct group *g, struct group_ship *s)
{
	enum snapshot_limit limit = replica_snapshot_limit(group_replica(g), 0, SNAPSHOT_BY_ENGINE);
	const char *site = conductor_site_name(g->c, s->site);

	if (limit != s->limit && limit != SNAPSHOT_LIMIT_NONE)
		conductor_event(g->c, EVENT_POLICY, g, "shipping", "stopped", 0, 0,
				"cannot ship a snapshot to %s: %s", site,
				snapshot_limit_text(limit));
	else if (limit != s->limit)
		conductor_event(g->c, EVENT_POLICY, g, "stopped", "shipping", 0, 0,
				"snapshot shipping to %s has resumed", site);
	s->limit = limit;
	return limit == SNAPSHOT_LIMIT_NONE;
}

/* WAITS */
static void ship_begin(struct group *g, struct group_ship *s)
{
	struct ship_facts f = ship_facts_of(g, s);
	struct record_snap rec = {.op = RECORD_SNAP_CREATE, .flags = RECORD_SNAP_SCHEDULED};
	const struct snapshot_name_spec name = {.prefix = "ship",
						.wall = clock_wall(g->c->env->clock)};
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct snapshot_info info;
	uint8_t random[16];
	bool due = s->delivered.v < g->features->handover.ship_until.v ||
		   (!vg_is_demoted(&g->view) && f.now >= ship_next(&f));

	if (g->catalog.volumes_at.v != UINT64_MAX || group_is_rolling_back(g))
		return; /* wait: Q1 of request.c */
	if (rounds_are_active(g, s->site)) {
		if (rounds_choose(g, &s->attach, &s->snapshot, &s->end))
			s->phase = SHIP_MAKES;
		return;
	}
	if (due || f.now >= s->search_at) {
		s->search_at = f.now + SEARCH_NS;
		if (ship_find_requested(g, s, &info) || (due && ship_find(g, s, &info))) {
			ship_choose(g, s, &info);
			op_wake(&g->op);
			return;
		}
	}
	if (!due)
		return; /* wait: it is not due */
	request_snapshot_name(g, &name, rec.name);
	if (!ship_fits(g, s) ||
	    replica_snapshot_admit(group_replica(g), rec.name, 0, SNAPSHOT_BY_ENGINE) < 0)
		return; /* wait: fold, or room for one more */
	g->c->env->random->fill(g->c->env->random, random, sizeof(random));
	uuid_from_random(&rec.uuid, random);
	if (group_append_control(g, RECORD_SNAP, body, record_snap_encode(&rec, body), &s->end) < 0)
		return; /* wait: a record */
	s->snapshot = rec.uuid;
	s->taken = f.now;
	s->phase = SHIP_MAKES;
	op_wake(&g->op);
}

/* MAKES */
static void ship_made(struct group *g, struct group_ship *s)
{
	struct replica *r = group_replica(g);
	struct snapshot_info info;
	struct replica_status st;

	replica_status(r, &st);
	if (st.commit.v < s->end.v)
		return; /* wait: J9 */
	s->phase = SHIP_WAITS;
	if (replica_snapshot_by_uuid(r, &s->snapshot, &info) == 0)
		ship_choose(g, s, &info);
}

/* OPENS: first the one that it has, then the new one. */
static void ship_open(struct group *g, struct group_ship *s)
{
	bool from = s->has_lsn.v != 0 && s->open.from == NULL;

	if (s->opening && completion_armed(&s->opened))
		return; /* wait: fold has reached it */
	if (s->opening && s->opened.rc < 0) {
		log_warn(g->c->env->log, "volume", "group %s: cannot open a snapshot for %s: %s",
			 g->name, conductor_site_name(g->c, s->site), err_text(s->opened.rc));
		s->opening = false;
		if (from)
			s->has_lsn.v = 0; /* without it: the two sides compare */
		ship_let_go(s);
		s->phase = SHIP_WAITS;
		s->again.v = clock_now(g->c->env->clock).v + SEC_NS;
		return;
	}
	s->opening = false;
	if (s->open.to != NULL) {
		s->open.round = rounds_captured(g, s->site);
		s->phase = group_source_ship(g, &s->attach, &s->open) == 0 ? SHIP_SENDS : SHIP_AWAY;
		if (s->phase == SHIP_AWAY)
			ship_let_go(s); /* the session is gone */
		s->open = (struct repl_ship){0};
		return;
	}
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->shipping.ships[i].opening)
			return; /* wait: one at a time */
	s->opening = true;
	completion_arm(&s->opened, &g->op, W_SHIP);
	replica_snapshot_open(group_replica(g), from ? &s->has : &s->snapshot,
			      from ? &s->open.from : &s->open.to, &s->opened);
}

/* SENDS */
static void ship_watch(struct group *g, struct group_ship *s)
{
	struct repl_source *source = group_source(g, s->site);
	struct repl_source_status ss;
	struct snapshot_info info;

	if (source == NULL) {
		s->phase = SHIP_AWAY;
		return;
	}
	repl_source_status(source, &ss);
	if (ss.state != REPL_STREAMING || ss.durable.v < s->end.v)
		return; /* wait: the follower */
	if (rounds_are_active(g, s->site) && s->delivered.v == s->end.v)
		return; /* wait: rounds.c ends the session */
	if (replica_snapshot_by_uuid(group_replica(g), &s->snapshot, &info) == 0)
		ship_has(g, s, &info);
	s->took_ns = ship_now(g) - s->taken;
	s->delivered = s->end;
	op_wake(&g->op); /* a handover may wait for it */
	group_mark_set(g, s->site, ss.durable);
	if (rounds_are_active(g, s->site))
		return;
	conductor_event(g->c, EVENT_SNAPSHOT, g, "", s->has_name, ss.sent_bytes,
			(double)s->took_ns / 1e9, "snapshot %.64s@%.64s is complete at %s", g->name,
			s->has_name, conductor_site_name(g->c, s->site));
	s->phase = SHIP_AWAY;
	group_source_end(g, s->site); /* DS1 */
}

void ships_record_lost(struct group *g, uint32_t site)
{
	struct group_ship *s = ship_of(g, site);
	struct snapshot_info info;

	if (s == NULL || s->phase != SHIP_SENDS)
		return;
	if (s->lost.v > s->has_lsn.v) /* nor could the one before: no snapshots without end */
		s->again.v = clock_now(g->c->env->clock).v + g->view.config.ship_every_s * SEC_NS;
	s->lost = s->end;
	if (replica_snapshot_by_uuid(group_replica(g), &s->snapshot, &info) == 0)
		log_warn(g->c->env->log, "volume",
			 "group %s: the journal record of snapshot %s is damaged; %s will receive "
			 "a newer snapshot",
			 g->name, info.name, conductor_site_name(g->c, site));
}

/* The promise (--rpo), told when it is about to be missed, missed, and kept again. */
static void ship_tell(struct group *g, struct group_ship *s)
{
	static const char *const words[] = {
		[SHIP_IN_TIME] = "in time", [SHIP_LATE] = "late", [SHIP_MISSED] = "missed"};
	struct ship_facts f = ship_promise(g, s);
	enum ship_word word = ship_judge(&f);

	if (word == s->told || !ship_wants(g, s->site))
		return;
	conductor_event(g->c, EVENT_POLICY, g, words[s->told], words[word], 0,
			f.now > f.newest ? (double)(f.now - f.newest) / 1e9 : 0,
			"the newest copy at %s is %s than its RPO of %u s%s",
			conductor_site_name(g->c, s->site),
			word == SHIP_MISSED ? "older" : "younger", g->view.config.rpo_s,
			word == SHIP_LATE ? ", but the next snapshot will arrive too late" : "");
	s->told = word;
}

static enum ship_room ship_room_of(const struct group *g)
{
	switch (store_room(g->c->store)) {
	case STORE_ROOM_OK:
		return SHIP_ROOM_OK;
	case STORE_ROOM_LOW:
		return SHIP_ROOM_LOW;
	case STORE_ROOM_LITTLE:
		return SHIP_ROOM_LITTLE;
	}
	UNREACHABLE("room of the store");
}

/* It is not known what that site has, and this may be it.  DS4 */
static bool ship_may_have(const struct group_ship *s, const struct snapshot_info *i)
{
	return s->site != 0 && !s->known && i->lsn.v < s->since.v;
}

/* The next shipment to some site begins with it, or is it. */
static bool ship_needs(const struct group *g, const struct snapshot_info *i)
{
	for (uint32_t k = 0; k < GROUP_SOURCES_MAX; k++) {
		const struct group_ship *s = &g->features->shipping.ships[k];

		if (s->site != 0 &&
		    ((s->has_lsn.v != 0 && uuid_equal(&s->has, &i->uuid)) ||
		     (s->phase >= SHIP_MAKES && uuid_equal(&s->snapshot, &i->uuid))))
			return true;
	}
	return false;
}

bool ships_need(const struct group *g, const struct snapshot_info *i)
{
	for (uint32_t k = 0; k < GROUP_SOURCES_MAX; k++)
		if (is_shipped(i) && ship_may_have(&g->features->shipping.ships[k], i))
			return true;
	return ship_needs(g, i);
}

/* Shipped ones there are; and for each site, those that it may have. */
struct ship_counts {
	uint32_t all, of[GROUP_SOURCES_MAX];
};

static void ship_count(const struct group *g, struct ship_counts *ret)
{
	struct snapshot_info info;

	memset(ret, 0, sizeof(*ret));
	for (uint32_t i = 0; replica_snapshot_at(group_replica(g), i, &info); i++) {
		if (!is_shipped(&info))
			continue;
		ret->all++;
		for (uint32_t k = 0; k < GROUP_SOURCES_MAX; k++)
			ret->of[k] += ship_may_have(&g->features->shipping.ships[k], &info);
	}
}

/* The same for a silent site, as far as one can tell.  seen: shipped ones up to this, which is the youngest of them. */
static bool ship_may_need(const struct group *g, const struct snapshot_info *i,
			  const struct ship_counts *counts, uint32_t seen, uint32_t keep)
{
	for (uint32_t k = 0; k < GROUP_SOURCES_MAX; k++)
		if (ship_may_have(&g->features->shipping.ships[k], i) &&
		    ship_may_be_there(seen - 1, counts->of[k] - seen, keep))
			return true;
	return false;
}

/* DS4.  The oldest shipped one that is not kept; serves: other sites need what is here. */
static bool ship_find_old(const struct group *g, bool serves, struct snapshot_info *ret)
{
	uint32_t keep = g->view.config.ship_keep, seen = 0;
	enum ship_room room = ship_room_of(g);
	struct ship_counts counts;
	struct snapshot_info info;

	if (keep == 0)
		keep = VG_SHIP_KEEP_DEFAULT;
	if (room == SHIP_ROOM_OK &&
	    replica_snapshot_limit(group_replica(g), 0, SNAPSHOT_BY_ENGINE) != SNAPSHOT_LIMIT_NONE)
		room = SHIP_ROOM_LOW; /* old ones must not use up the reserve */
	if (!serves && room == SHIP_ROOM_LITTLE)
		room = SHIP_ROOM_LOW; /* the newest is what this site is for */
	ship_count(g, &counts);
	for (uint32_t i = 0; replica_snapshot_at(group_replica(g), i, &info); i++) {
		if (!is_shipped(&info))
			continue;
		seen++;
		if (snapshot_is_needed(&info) ||
		    ship_is_kept(counts.all - seen, keep,
				 serves ? ship_needs(g, &info) ||
						  ship_may_need(g, &info, &counts, seen, keep)
					: seen == counts.all,
				 room))
			continue;
		*ret = info;
		return true;
	}
	return false;
}

static void ship_prune(struct group *g)
{
	uint64_t now = clock_now(g->c->env->clock).v;
	struct record_snap rec = {.op = RECORD_SNAP_DELETE};
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct snapshot_info info;
	struct lsn end;

	if (now < g->features->shipping.ship_prune.v || g->catalog.volumes_at.v != UINT64_MAX ||
	    group_is_rolling_back(g))
		return;
	g->features->shipping.ship_prune.v = now + PRUNE_NS;
	if (!ship_find_old(g, true, &info))
		return;
	rec.uuid = info.uuid;
	(void)!group_append_control(g, RECORD_SNAP, body, record_snap_encode(&rec, body),
				    &end); /* else the next time */
	op_wake(&g->op);
}

/* A site that is no longer one of these: its attach is answered like any other. */
static void ship_leave(struct group *g, struct group_ship *s)
{
	struct repl_attach a = s->attach;
	bool waits = s->phase != SHIP_AWAY && s->phase != SHIP_SENDS;

	if (s->opening && completion_armed(&s->opened))
		return; /* wait: the snapshot is open */
	if (s->phase == SHIP_SENDS)
		group_source_end(g, s->site);
	ship_let_go(s);
	*s = (struct group_ship){0};
	if (waits)
		group_attach(g, &a);
}

void ships_release(struct group *g, uint32_t site)
{
	struct group_ship *s = ship_of(g, site);

	assert(s != NULL && s->phase == SHIP_SENDS);
	*s = (struct group_ship){0};
}

void ships_progress(struct group *g)
{
	uint64_t now = clock_now(g->c->env->clock).v;
	bool any = false;

	if (g->features->shipping.ship_since.v == 0 && g->open_phase == OPEN_DONE)
		g->features->shipping.ship_since.v = now;
	for (uint32_t i = 0; i < g->view.site_count && g->open_phase == OPEN_DONE; i++)
		if (g->view.site[i].mode == VG_SITE_SNAPSHOT) {
			struct group_ship *s = ship_place(g, g->view.site[i].id);

			any = true;
			if (s->phase != SHIP_SENDS)
				group_source_end(g,
						 g->view.site[i].id); /* a stream of before: DS1 */
		}
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++) {
		struct group_ship *s = &g->features->shipping.ships[i];
		struct conductor_peer *p = group_peer(g, s->site);

		if (s->site == 0)
			continue;
		if (g->open_phase != OPEN_DONE || !ships_serve(g, s->site) || g->c->stopping) {
			ship_leave(g, s);
			continue;
		}
		if (s->phase != SHIP_SENDS && s->phase != SHIP_OPENS &&
		    (p == NULL || !p->up || p->session != s->attach.session))
			s->phase = SHIP_AWAY; /* its attach went with the session */
		if (site_set_has(&g->send.paused, s->site) || now < s->again.v) {
			ship_tell(g, s);
			continue;
		}
		if (s->phase == SHIP_WAITS)
			ship_begin(g, s);
		if (s->phase == SHIP_MAKES)
			ship_made(g, s);
		if (s->phase == SHIP_OPENS)
			ship_open(g, s);
		if (s->phase == SHIP_SENDS)
			ship_watch(g, s);
		ship_tell(g, s);
	}
	if (any && !vg_is_demoted(&g->view))
		ship_prune(g);
}

void ships_shut(struct group *g)
{
	g->features->shipping.ship_since.v = 0;
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->shipping.ships[i].site != 0)
			ship_leave(g, &g->features->shipping.ships[i]);
}

struct lsn ships_delivered(struct group *g, uint32_t site)
{
	const struct group_ship *s = ship_of(g, site);

	return s != NULL ? s->delivered : (struct lsn){0};
}

void ships_forget_delivery(struct group *g, uint32_t site)
{
	struct group_ship *s = ship_of(g, site);

	if (s != NULL)
		s->delivered.v = 0;
}

bool ships_are_idle(const struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->shipping.ships[i].opening ||
		    g->features->shipping.ships[i].open.to != NULL ||
		    g->features->shipping.ships[i].open.from != NULL)
			return false;
	return true;
}

bool ships_status(const struct group *g, uint32_t site, struct ship_status *ret)
{
	const struct group_ship *s = ship_of((struct group *)(uintptr_t)g, site);
	struct ship_facts f;
	uint64_t next;

	memset(ret, 0, sizeof(*ret));
	if (g->open_phase != OPEN_DONE || !ship_wants(g, site))
		return false;
	if (s == NULL)
		return true;
	f = ship_promise(g, s);
	ret->word = ship_judge(&f);
	ret->limit = s->limit != SNAPSHOT_LIMIT_NONE ? snapshot_limit_text(s->limit) : NULL;
	ret->age_ns = f.newest != 0 ? f.now - f.newest : 0;
	f = ship_facts_of(g, s);
	next = ship_next(&f);
	ret->next.v = next > f.now ? clock_wall(g->c->env->clock).v + (next - f.now) : 0;
	ret->waits = s->phase == SHIP_WAITS || s->phase == SHIP_MAKES || s->phase == SHIP_OPENS;
	if (s->has_lsn.v != 0) {
		memcpy(ret->name, s->has_name, sizeof(ret->name));
		ret->time = s->has_time;
	}
	return true;
}

bool ships_has(const struct group *g, uint32_t site, const struct snapshot_info *i)
{
	const struct group_ship *s = ship_of((struct group *)(uintptr_t)g, site);

	return s != NULL && s->has_lsn.v != 0 && uuid_equal(&s->has, &i->uuid);
}

const char *ships_find_old(const struct group *g, struct snapshot_info *ret)
{
	if (round_snapshot_find_surplus(g, ret))
		return "has ended a round, and is not needed at this site";
	if (!g->known.view_seen || group_replica(g) == NULL || g->open_phase != OPEN_NOT)
		return NULL;
	if (ship_wants(g, g->c->o.site) && policy_expiry_find(g, ret))
		return "was created by a policy and has been deleted at the primary or has expired";
	if (ship_wants(g, g->c->o.site))
		return ship_find_old(g, false, ret)
			       ? "has been superseded by newer shipped snapshots"
			       : NULL;
	if (!g->features->space.shortage.is ||
	    SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_HOLD_SHIPPED))
		return NULL;
	for (uint32_t i = 0; replica_snapshot_at(group_replica(g), i, ret); i++)
		if (is_shipped(ret) && !snapshot_is_needed(ret)) /* DS5 */
			return "was created for an async site, and this store needs the space";
	return NULL;
}

int ships_may_delete(const struct group *g, const struct snapshot_info *info,
		     char text[REQUEST_TEXT_BYTES])
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		uint32_t site = g->view.site[i].id;
		const struct group_ship *s = ship_of((struct group *)(uintptr_t)g, site);

		if (g->view.site[i].mode != VG_SITE_SNAPSHOT)
			continue;
		if ((s == NULL || ship_may_have(s, info)) && is_shipped(info)) {
			snprintf(text, REQUEST_TEXT_BYTES,
				 "cannot delete %s@%s: it may be the last snapshot in common with "
				 "%s, which is unreachable",
				 g->name, info->name, conductor_site_name(g->c, site));
			return -ERR_IN_USE;
		}
		if (s != NULL && s->has_lsn.v != 0 && uuid_equal(&s->has, &info->uuid)) {
			snprintf(text, REQUEST_TEXT_BYTES,
				 "cannot delete %s@%s: it is the last snapshot in common with %s "
				 "and the base of the next transfer",
				 g->name, info->name, conductor_site_name(g->c, site));
			return -ERR_IN_USE;
		}
	}
	return 0;
}
