/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/verify.c
 * Purpose.     Do all sites of a group hold the same?  The primary compares digests of one snapshot, and names the blocks
 *              that differ: by request, and by itself.
 * Invariants.  VF1 One group at a time, one question at a time.  A quick comparison reads only maps.
 *              VF2 Unless a snapshot is named, one is made of the current state; it, and whatever an earlier run had to
 *                  leave, is deleted at the end.  A site that gets shipped snapshots only (ship.c) is compared at its
 *                  newest, and lags unless that equals the current state.
 *              VF3 An answer counts for the question that is open; a lost one is asked again.
 *              VF4 Only what was compared counts as verified: a site that is away, or lags for too long, does not.
 *              VF5 A deep comparison walks every subtree with data and compares hashes of the bytes, at the pace of
 *                  a scrub.  It cannot tell which site is right, so after a difference it only takes a snapshot.
 * States.      IDLE -> [MAKE ->] ROOT -> ASK, for each site -> WALK, for each that differs -> CONFIRM, for each -> CLEAN -> IDLE
 * Ownership.   The sub-request is the conductor's until it is answered; the conductor stops after that.
 * Failure.     In words; a role that ends meanwhile ends it.
 * Limits.      VERIFY_RANGES_MAX ranges are named, then the walk of that site ends.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_snap.h"
#include "engine/shard/ops/request_store.h"
#include "engine/shard/ops/verify_state.h"
#include "engine/store/unverified.h"
#include "engine/shard/group/rounds.h"

#define W_LOCAL 2u
#define W_PAUSE 4u
#define HOUR_NS (3600 * SEC_NS)
#define VERIFY_FIRST_NS (24 * HOUR_NS)
#define VERIFY_EVERY_NS (30 * 24 * HOUR_NS)
#define AGAIN_NS (SEC_NS / 2)
#define ANSWER_NS (10 * SEC_NS)
#define FOUND_NS (2 * SEC_NS) /* an older snapshot is there at once, or never */
#define LAG_NS (120 * SEC_NS)
#define OTHERS_MAX 8u
#define DEEP_ANSWER_NS (60 * SEC_NS)

static void verify_step(struct op *op);
static void serve_step(struct op *op);

int verifies_open(struct conductor *c)
{
	struct verifies *x = calloc(VERIFY_LANES, sizeof(*x));

	if (x == NULL)
		return -ERR_NOMEM;
	for (uint32_t i = 0; i < VERIFY_LANES; i++) {
		x[i].c = c;
		x[i].deep = i == VERIFY_DEEP;
		x[i].questions = (uint64_t)i << 63;
		op_init(&x[i].op, c->env->ready, verify_step);
	}
	for (uint32_t i = 0; i < VERIFY_SERVES; i++) {
		x->serves[i].c = c;
		op_init(&x->serves[i].op, c->env->ready, serve_step);
	}
	c->verifies = x;
	return 0;
}

void verifies_free(struct conductor *c)
{
	struct verifies *x = c->verifies;

	if (x == NULL)
		return;
	for (uint32_t i = 0; i < VERIFY_LANES; i++) {
		op_unqueue(&x[i].op);
		free(x[i].query.data);
	}
	for (uint32_t i = 0; i < VERIFY_SERVES; i++) {
		op_unqueue(&x->serves[i].op);
		free(x->serves[i].query.data);
	}
	free(x);
	c->verifies = NULL;
}

bool verifies_are_idle(const struct conductor *c)
{
	return c->verifies[VERIFY_QUICK].phase == VERIFY_IDLE &&
	       c->verifies[VERIFY_DEEP].phase == VERIFY_IDLE;
}

/* --- for a peer --- */

void verifies_asked(struct conductor *c, const struct link_msg *m)
{
	struct verify_ask ask;

	if (verify_ask_decode(m->view, m->view_bytes, &ask) < 0)
		return;
	for (const struct verify_serve *s = c->verifies->serves; s < c->verifies->serves + VERIFY_SERVES; s++)
		if (s->busy && s->site == repl_link(m->site, m->shard) &&
		    s->query.ask.question == ask.question)
			return; /* repeated while we read */
	for (uint32_t i = 0; i < VERIFY_SERVES; i++) {
		struct verify_serve *s = &c->verifies->serves[i];

		if (s->busy)
			continue;
		s->busy = true;
		s->site = repl_link(m->site, m->shard);
		s->query.ask = ask;
		completion_arm(&s->done, &s->op, 1);
		verify_query(c, &s->query, &s->done);
		return;
	}
	/* all are busy: it asks again (VF3) */
}

static void serve_step(struct op *op)
{
	struct verify_serve *s = container_of(op, struct verify_serve, op);
	struct link_msg *m = &s->c->msg;

	if (op->waits != 0 || !s->busy)
		return; /* wait: the store */
	s->busy = false;
	memset(m, 0, sizeof(*m));
	m->kind = LINK_VERIFY_TOLD;
	m->view_bytes = verify_row_encode(m->view, &s->query.row);
	(void)!repl_link_send(s->c->repl, s->site, m);
}

void verifies_told(struct conductor *c, const struct link_msg *m)
{
	struct verifies *x;
	struct verify_row row;

	if (verify_row_decode(m->view, m->view_bytes, &row) < 0)
		return;
	x = &c->verifies[row.question >> 63];
	if (!x->open || x->told_yet || row.question != x->query.ask.question ||
	    m->site != x->ids[x->site])
		return; /* VF3 */
	x->told = row;
	x->told_yet = true;
	op_wake(&x->op);
}

/* --- questions --- */

static uint64_t now_ns(const struct verifies *x)
{
	return clock_now(x->c->env->clock).v;
}

static int ask_send(struct verifies *x)
{
	struct link_msg *m = &x->c->msg;

	memset(m, 0, sizeof(*m));
	m->kind = LINK_VERIFY_ASK;
	m->view_bytes = verify_ask_encode(m->view, &x->query.ask);
	x->sent.v = now_ns(x);
	return repl_link_send(x->c->repl,
			      group_link(conductor_group(x->c, &x->group), x->ids[x->site]), m);
}

static void ask_begin(struct verifies *x, uint32_t level, uint64_t index, uint32_t row)
{
	x->query.ask = (struct verify_ask){.question = ++x->questions,
					   .group = x->group,
					   .snapshot = x->snapshots[x->site],
					   .level = level,
					   .index = index,
					   .row = row};
	x->open = true;
	x->told_yet = x->lags = false;
	x->since.v = now_ns(x);
	x->sent.v = 0;
}

/* The peer's answer: 0; -ERR_AGAIN: wait; else why there is none. */
static int ask_wait(struct verifies *x, uint64_t ns)
{
	uint64_t now = now_ns(x);
	int rc = 0;

	if (x->told_yet) {
		x->open = false;
		return 0;
	}
	if (now - x->sent.v >= AGAIN_NS || x->sent.v == 0)
		rc = ask_send(x);
	if (rc == 0 || rc == -ERR_BUSY)
		rc = now - x->since.v >= ns ? -ERR_TIMEOUT : -ERR_AGAIN;
	x->open = rc == -ERR_AGAIN;
	return rc;
}

/* --- the snapshot --- */

static void use_snapshot(struct verifies *x, const struct uuid *uuid, const char *name,
			 struct lsn lsn)
{
	struct verify_site *s = &x->result.sites[x->site];

	x->snapshots[x->site] = *uuid;
	snprintf(s->snapshot, sizeof(s->snapshot), "%s", name);
	s->lsn = lsn;
	if (x->site == 0) {
		memcpy(x->result.snapshot, s->snapshot, sizeof(s->snapshot));
		x->result.lsn = lsn;
	}
	x->phase = VERIFY_ROOT_HERE;
	ask_begin(x, VERIFY_ROOT, 0, 0);
	completion_arm(&x->queried, &x->op, W_LOCAL);
	verify_query(x->c, &x->query, &x->queried);
}

static void make_snapshot(struct verifies *x)
{
	x->result.current = true;
	x->phase = VERIFY_MAKE;
	verify_create_snapshot(x);
}

/* VF2: compare the current site at its newest shipped snapshot; false if there is no untried one. */
static bool use_shipped(struct verifies *x)
{
	const struct replica *r = replica_find(x->c->store, &x->group);
	const struct group *g = conductor_group(x->c, &x->group);
	int at = vg_site_index(&g->view, x->ids[x->site]);
	struct snapshot_info info;

	if (!x->result.current || x->others == OTHERS_MAX || at < 0 ||
	    (g->view.site[at].mode != VG_SITE_SNAPSHOT && !rounds_are_active(g, x->ids[x->site])))
		return false;
	for (uint32_t i = 0; replica_snapshot_at(r, i, &info); i++) {
		if (ships_has(g, x->ids[x->site], &info) &&
		    !uuid_equal(&info.uuid, &x->snapshots[x->site])) {
			x->others++;
			use_snapshot(x, &info.uuid, info.name, info.lsn);
			return true;
		}
	}
	return false;
}

static void verify_end(struct verifies *x, int rc, const char *text)
{
	if (x->automatic && !x->canceled && (rc < 0 || x->incomplete))
		conductor_event(x->c, EVENT_REPAIR, conductor_group(x->c, &x->group), "verifying",
				"unverified", 0, 0, "the deep comparison will be repeated: %.200s",
				rc < 0 ? text : "a site could not be compared");
	x->phase = VERIFY_IDLE;
	x->open = false;
	x->ended.pass = x->pass;
	x->ended.rc = rc;
	x->ended.result = x->result;
	snprintf(x->ended.text, sizeof(x->ended.text), "%s", text);
	op_wake(&x->c->op); /* requests */
}

static void site_add(struct verifies *x, uint32_t id)
{
	struct verify_site *s = &x->result.sites[x->result.site_count];

	x->ids[x->result.site_count++] = id;
	snprintf(s->name, sizeof(s->name), "%s", conductor_site_name(x->c, id));
}

void verify_begin(struct verifies *x, struct group *g, const struct snapshot_info *named)
{
	memset(x->snapshots, 0, sizeof(x->snapshots));
	memset(x->matches, 0, sizeof(x->matches));
	x->group = g->uuid;
	x->pass++;
	x->asked_sub = false;
	x->others = x->renewals = 0;
	x->site = 0;
	memset(&x->result, 0, sizeof(x->result));
	x->result.deep = x->deep;
	x->automatic = x->canceled = x->incomplete = false;
	x->done_bytes = x->total_bytes = 0;
	site_add(x, x->c->o.site);
	for (uint32_t i = 0; i < g->view.site_count; i++)
		if (g->view.site[i].id != x->c->o.site)
			site_add(x, g->view.site[i].id);
	g->ops->verify.verify_begun = clock_now(x->c->env->clock);
	if (named != NULL)
		use_snapshot(x, &named->uuid, named->name, named->lsn);
	else
		make_snapshot(x);
}

/* --- roots --- */

static void site_state(struct verifies *x, const char *state)
{
	struct verify_site *s = &x->result.sites[x->site];

	snprintf(s->state, sizeof(s->state), "%s", state);
}

static const char *no_answer(int rc)
{
	return rc == -ERR_TIMEOUT ? "no answer" : "away";
}

static void walk_begin(struct verifies *x);

static void next_site(struct verifies *x)
{
	x->site++;
	if (x->site < x->result.site_count) {
		if (!use_shipped(x))
			use_snapshot(x, &x->snapshots[0], x->result.snapshot, x->result.lsn);
		return;
	}
	x->site = 0;
	x->phase = VERIFY_WALK;
	walk_begin(x);
}

/* Whether the record of the compared snapshot is on its way to the current site. */
static bool snapshot_is_coming(const struct verifies *x)
{
	const struct group *g = conductor_group(x->c, &x->group);
	int at = vg_site_index(&g->view, x->ids[x->site]);

	return x->result.current && at >= 0 && g->view.site[at].mode != VG_SITE_SNAPSHOT &&
	       !rounds_are_active(g, x->ids[x->site]) && group_source(g, x->ids[x->site]) != NULL;
}

/* The snapshot of the last round is deleted when the site returns to the stream. */
static bool has_left_rounds(const struct verifies *x)
{
	return snapshot_is_coming(x) && !uuid_equal(&x->snapshots[x->site], &x->snapshots[0]);
}

static const char *root_verdict(struct verifies *x)
{
	const struct group *g = conductor_group(x->c, &x->group);
	struct snapshot_info info;

	if (x->told.known != 0)
		replica_set_unverified(group_replica(g), true);
	if (replica_snapshot_by_uuid(group_replica(g), &x->snapshots[x->site], &info) == 0)
		x->total_bytes += info.used_bytes;
	if (x->told.digests[0] != x->query.row.digests[0])
		return "differs";
	if (x->told.present != 0)
		return "damaged";
	x->matches[x->site] = true;
	return x->told.digests[0] == x->result.sites[0].digest ? "same" : "lags";
}

/* true: go on; false: wait. */
static bool root_step(struct verifies *x)
{
	struct verify_site *s = &x->result.sites[x->site];
	int rc = ask_wait(x, x->lags ? LAG_NS : ANSWER_NS);

	if (rc == -ERR_AGAIN)
		return false;
	if (rc == 0 && (x->told.rc == -ERR_NOT_FOUND || x->told.rc == -ERR_AGAIN)) {
		uint64_t waited = now_ns(x) - x->since.v;

		if (use_shipped(x))
			return true; /* it may keep the newest only */
		if (has_left_rounds(x)) {
			use_snapshot(x, &x->snapshots[0], x->result.snapshot, x->result.lsn);
			return true;
		}
		if (waited < (snapshot_is_coming(x) ? LAG_NS : FOUND_NS)) {
			x->open = x->lags = true;
			x->told_yet = false;
			return false;
		}
		site_state(x, "lags");
	} else if (rc < 0 || x->told.rc < 0) {
		site_state(x, rc == -ERR_TIMEOUT && x->lags ? "lags"
			      : rc < 0			    ? no_answer(rc)
							    : "failed");
	} else {
		s->known = true;
		s->digest = x->told.digests[0];
		site_state(x, root_verdict(x));
	}
	next_site(x);
	return true;
}

/* --- the walk --- */

static void range_add(struct verifies *x, uint64_t block, uint64_t count)
{
	struct verify_result *r = &x->result;
	const struct replica_volume *v = &x->volumes[x->volume];
	struct verify_range *last = r->range_count > 0 ? &r->ranges[r->range_count - 1] : NULL;
	uint64_t begin = block * BLOCK_BYTES, bytes = count * BLOCK_BYTES;

	site_state(x, "differs");
	x->matches[x->site] = false;
	if (begin >= v->bytes)
		return;
	if (bytes > v->bytes - begin)
		bytes = v->bytes - begin;
	if (last != NULL && last->site == x->site && strcmp(last->volume, v->name) == 0 &&
	    last->offset + last->bytes == begin) {
		last->bytes += bytes;
		return;
	}
	if (r->range_count == VERIFY_RANGES_MAX) {
		r->more = true;
		return;
	}
	last = &r->ranges[r->range_count++];
	last->site = x->site;
	memcpy(last->volume, v->name, sizeof(last->volume));
	last->offset = begin;
	last->bytes = bytes;
}

static void row_ask(struct verifies *x)
{
	const struct verify_node *n = &x->stack[x->depth - 1];

	if (!x->deep || n->level > 0)
		ask_begin(x, n->level, n->index, x->row);
	else if (x->chunks == 0)
		ask_begin(x, VERIFY_HASH_LEAF, n->index, 0);
	else
		ask_begin(x, VERIFY_HASH_CHUNK, n->index, (uint32_t)__builtin_ctzll(x->chunks));
	x->query.ask.volume = x->volumes[x->volume].slot;
	if (x->deep)
		(void)ask_send(x); /* both sites read at the same time */
	completion_arm(&x->queried, &x->op, W_LOCAL);
	verify_query(x->c, &x->query, &x->queried);
}

static bool site_differs(const struct verifies *x, uint32_t site)
{
	return strcmp(x->result.sites[site].state, "differs") == 0;
}

static bool site_needs_walk(const struct verifies *x)
{
	if (site_differs(x, x->site))
		return !x->result.more;
	return x->deep && x->result.sites[x->site].known;
}

/* VF4: equal digests do not count in a deep comparison. */
static void site_abandon(struct verifies *x, const char *state)
{
	if (!site_differs(x, x->site))
		site_state(x, state);
	x->matches[x->site] = false;
	x->incomplete = true;
	x->volume = x->volume_count;
}

/*
 * A shipped snapshot is replaced sooner than a large one is read, so the walk continues in the site's
 * newest.  Returns false if there is no other.
 */
static bool follow_shipment(struct verifies *x)
{
	const struct group *g = conductor_group(x->c, &x->group);
	struct snapshot_info info;

	for (uint32_t i = 0; x->result.current && replica_snapshot_at(group_replica(g), i, &info); i++) {
		bool is_newest = snapshot_is_coming(x) ? uuid_equal(&info.uuid, &x->snapshots[0])
						       : ships_has(g, x->ids[x->site], &info);

		if (!is_newest || uuid_equal(&info.uuid, &x->snapshots[x->site]))
			continue;
		x->snapshots[x->site] = info.uuid;
		if (x->volume_count == 0)
			x->volume_count = replica_snapshot_volumes(group_replica(g), &info.uuid,
								   x->volumes, VOLUMES_MAX);
		return true;
	}
	return false;
}

/* VF5 */
static void walks_end(struct verifies *x)
{
	struct replica *r = replica_find(x->c->store, &x->group);
	bool differs = false;

	for (uint32_t i = 1; i < x->result.site_count; i++) {
		differs |= site_differs(x, i);
		x->incomplete |= !x->result.sites[i].known;
	}
	x->phase = VERIFY_CLEAN;
	x->open = false;
	if (!x->deep || !x->result.current || (x->incomplete && !differs))
		return;
	replica_set_unverified(r, differs);
	if (!differs) {
		x->phase = VERIFY_CONFIRMING;
		x->site = 1;
		ask_begin(x, VERIFY_CONFIRM, 0, 0);
	} else if (!verify_difference_is_kept(r)) {
		verify_submit(x, REQUEST_SNAPSHOT_CREATE, DIFFERENCE_SNAPSHOT);
	}
}

/* The next volume of a site that needs a walk, or the next such site. */
static void walk_next(struct verifies *x)
{
	const struct replica *r = replica_find(x->c->store, &x->group);
	struct snapshot_info info;

	while (x->volume == x->volume_count || !site_needs_walk(x)) {
		if (++x->site >= x->result.site_count) {
			walks_end(x);
			return;
		}
		x->volume = 0;
		x->volume_count =
			replica_snapshot_volumes(r, &x->snapshots[x->site], x->volumes, VOLUMES_MAX);
		if (x->deep && site_needs_walk(x) &&
		    replica_snapshot_by_uuid(r, &x->snapshots[x->site], &info) < 0 &&
		    !follow_shipment(x))
			site_abandon(x, "failed");
	}
	x->depth = 0;
	x->chunks = 0;
	for (uint32_t i = replica_top_pages(x->volumes[x->volume].bytes); i-- > 0;)
		x->stack[x->depth++] =
			(struct verify_node){.level = REPLICA_LEVELS_MAX, .index = i};
	x->row = 0;
	x->differs = 0;
	row_ask(x);
}

static void walk_begin(struct verifies *x)
{
	x->volume = x->volume_count = 0;
	walk_next(x);
}

/* The node on top is known: its children that differ take its place, the first on top. */
static void node_done(struct verifies *x)
{
	struct verify_node n = x->stack[--x->depth];

	for (uint32_t i = REPLICA_PAGE_CHILDREN; n.level > 0 && i-- > 0;) {
		if ((x->differs >> i & 1) == 0)
			continue;
		assert(x->depth < VERIFY_STACK);
		x->stack[x->depth++] = (struct verify_node){
			.level = n.level - 1, .index = n.index * REPLICA_PAGE_CHILDREN + i};
	}
	x->row = 0;
	x->differs = 0;
	if (x->depth > 0 && site_needs_walk(x)) {
		row_ask(x);
		return;
	}
	x->volume++;
	walk_next(x);
}

/* The next row is taken when this one's data has had its share of the bandwidth. */
static void pace(struct verifies *x)
{
	x->job.jobs = &x->c->sched.jobs;
	x->job.class = SCHED_COMPARISON;
	x->job.cap_bytes_s = sched_check_cap(x->c->o.scrub_bytes_s, !x->automatic);
	x->job.peer_is_busy = x->told.known == 0;
	x->job.due.v = 0; /* a pause that was cut short is forgiven */
	(void)sched_job_charge(&x->job, x->query.read_bytes, 0, clock_now(x->c->env->clock));
	x->pause.deadline = x->job.due;
	completion_arm(&x->pause.done, &x->op, W_PAUSE);
	clock_timer_arm(x->c->env->clock, &x->pause);
}

static void hashes_done(struct verifies *x)
{
	const struct verify_ask *ask = &x->query.ask;
	uint64_t bits = verify_row_differs(&x->query.row, &x->told, ask->level);

	if (x->query.row.present != 0)
		snprintf(x->result.sites[0].state, sizeof(x->result.sites[0].state), "damaged");
	if (x->told.present != 0 && !site_differs(x, x->site)) {
		site_state(x, "damaged");
		x->matches[x->site] = false;
	}
	if (ask->level == VERIFY_HASH_LEAF) {
		x->chunks = bits;
		x->done_bytes += x->query.read_bytes;
	} else {
		bits &= ~(x->query.row.present | x->told.present);
		for (uint32_t i = 0; i < CHUNK_BLOCKS; i++)
			if ((bits >> i & 1) != 0)
				range_add(x, ask->index * LEAF_BLOCKS + ask->row * CHUNK_BLOCKS + i, 1);
		x->chunks &= x->chunks - 1;
	}
	pace(x);
	if (x->chunks == 0)
		node_done(x);
	else
		row_ask(x);
}

static void row_done(struct verifies *x)
{
	const struct verify_node *n = &x->stack[x->depth - 1];
	uint64_t bits = verify_row_differs(&x->query.row, &x->told, n->level);
	uint32_t rows = n->level == 0 ? LEAF_BLOCKS / VERIFY_BLOCKS : 2;

	if (SEEDED_BUG(x->c->o.mutant, RULES_MUTANT_VERIFY_SHORT))
		rows = 1;

	for (uint32_t i = 0; n->level == 0 && i < VERIFY_BLOCKS; i++)
		if ((bits >> i & 1) != 0)
			range_add(x, n->index * LEAF_BLOCKS + x->row * VERIFY_BLOCKS + i, 1);
	if (x->deep)
		bits |= (x->query.row.present | x->told.present) & UINT32_MAX;
	if (n->level > 0)
		x->differs |= bits << x->row * VERIFY_CHILDREN;
	if (++x->row == rows)
		node_done(x);
	else
		row_ask(x);
}

static bool walk_step(struct verifies *x)
{
	int rc = ask_wait(x, x->deep ? DEEP_ANSWER_NS : ANSWER_NS);

	if (rc == -ERR_AGAIN)
		return false;
	if (rc == 0 && x->deep && x->query.row.rc == 0 && snapshot_is_coming(x) &&
	    !has_left_rounds(x) && (x->told.rc == -ERR_NOT_FOUND || x->told.rc == -ERR_AGAIN) &&
	    now_ns(x) - x->since.v < LAG_NS) {
		x->open = true; /* a renewed snapshot has yet to arrive */
		x->told_yet = false;
		return false;
	}
	if (rc == 0 && x->query.row.rc == 0 && x->told.rc == 0) {
		x->renewals = 0;
		(x->query.ask.level > REPLICA_LEVELS_MAX ? hashes_done : row_done)(x);
		return true;
	}
	if (x->deep && rc == 0 && follow_shipment(x)) {
		row_ask(x);
		return true;
	}
	if (x->deep && rc == 0 && x->result.current && x->told.rc == -ERR_NOT_FOUND &&
	    now_ns(x) - x->since.v < FOUND_NS) {
		x->open = true; /* the site can delete it before we hear that it has a newer one */
		x->told_yet = false;
		return false;
	}
	if (x->deep) {
		x->result.more |= site_differs(x, x->site);
		site_abandon(x, rc < 0 ? no_answer(rc) : "failed");
	} else if (rc == 0 && (x->query.row.rc == 0 || x->told.rc == -ERR_NOT_FOUND)) {
		range_add(x, 0, 1ull << 48); /* the volume is at one of them only */
		x->volume++;
	} else { /* that it differs is known, where is not */
		x->result.more = true;
	}
	walk_next(x);
	return true;
}

/* --- the end --- */

/* A site that misses this stays unverified, which only costs another comparison. */
static bool confirm_step(struct verifies *x)
{
	if (ask_wait(x, ANSWER_NS) == -ERR_AGAIN)
		return false;
	if (++x->site < x->result.site_count) {
		ask_begin(x, VERIFY_CONFIRM, 0, 0);
		return true;
	}
	conductor_event(x->c, EVENT_REPAIR, conductor_group(x->c, &x->group), "verifying", "verified",
			x->done_bytes, 0, "the deep comparison has found no difference");
	x->phase = VERIFY_CLEAN;
	return true;
}

static void tell(struct verifies *x, struct group *g)
{
	uint64_t wall = clock_wall(x->c->env->clock).v;

	for (uint32_t i = 1; i < x->result.site_count; i++) {
		const struct verify_site *s = &x->result.sites[i];
		int at = vg_site_index(&g->view, x->ids[i]);

		if (x->matches[i] && at >= 0) {
			g->ops->verify.verified[at].site = x->ids[i];
			g->ops->verify.verified[at].time.v = wall;
		}
		if (strcmp(s->state, "differs") == 0)
			conductor_event(x->c, EVENT_REPAIR, g, "same", "differs", 0, 0,
					"snapshot %.64s differs at %s; run 'twinshore verify' to "
					"list the ranges",
					s->snapshot, s->name);
	}
}

/* true: go on; false: wait, or it has ended. */
static bool verify_run(struct verifies *x, struct group *g)
{
	struct replica *r = replica_find(x->c->store, &x->group);

	switch (x->phase) {
	case VERIFY_MAKE:
		if (x->sub.done.rc < 0) {
			verify_end(x, x->sub.done.rc, x->sub.text);
			return false;
		}
		use_snapshot(x, &snapshot_args(&x->sub)->uuid, x->sub.name,
			     snapshot_args(&x->sub)->lsn);
		return false;
	case VERIFY_ROOT_HERE:
		if (x->query.row.rc < 0) {
			verify_end(x, x->query.row.rc, "cannot read the snapshot at this site");
			return false;
		}
		x->phase = VERIFY_ASK;
		if (x->site > 0)
			return true;
		x->result.sites[0].known = true;
		x->result.sites[0].digest = x->query.row.digests[0];
		site_state(x, x->query.row.present != 0 ? "damaged" : "same");
		next_site(x);
		return true;
	case VERIFY_ASK:
		return root_step(x);
	case VERIFY_RENEW:
		if (verify_renew_snapshot(x, r))
			return false;
		x->phase = VERIFY_WALK;
		if (!x->canceled)
			row_ask(x);
		return true;
	case VERIFY_WALK:
		if (!x->canceled && (!x->told_yet || x->renewals == 0) &&
		    verify_snapshot_is_outgrown(x)) {
			x->phase = VERIFY_RENEW;
			x->open = x->asked_sub = false;
			return true;
		}
		if (!x->canceled)
			return walk_step(x);
		for (x->site = 1; x->site < x->result.site_count; x->site++)
			site_abandon(x, "failed");
		walks_end(x);
		return true;
	case VERIFY_CONFIRMING:
		return confirm_step(x);
	case VERIFY_CLEAN:
		if (verify_delete_leftover(x, r))
			return false;
		x->result.kept = x->deep && verify_difference_is_kept(r);
		tell(x, g);
		verify_end(x, 0, "");
		return false;
	case VERIFY_IDLE:
		break;
	}
	return false;
}

static void verify_step(struct op *op)
{
	struct verifies *x = container_of(op, struct verifies, op);
	struct group *g = conductor_group(x->c, &x->group);

	while (op->waits == 0 && x->phase != VERIFY_IDLE) {
		if (x->c->stopping || x->c->store_failed || g == NULL ||
		    g->open_phase != OPEN_DONE || replica_find(x->c->store, &x->group) == NULL) {
			verify_end(x, -ERR_CLOSED,
				   "this site is no longer the primary of the group");
			return;
		}
		if (!verify_run(x, g))
			return; /* wait: an answer, a snapshot; the conductor wakes us */
	}
}

static void deep_progress(struct verifies *x, uint64_t now)
{
	struct conductor *c = x->c;
	struct group *due = NULL;

	if (timer_armed(&x->pause) && (c->stopping || verify_snapshot_is_outgrown(x)))
		clock_timer_disarm(c->env->clock, &x->pause);
	if (x->phase == VERIFY_WALK && x->automatic && store_room(c->store) != STORE_ROOM_OK)
		x->canceled = true;
	if (x->phase != VERIFY_IDLE)
		op_wake(&x->op);
	if (x->phase != VERIFY_IDLE || now < x->look_at.v || c->stopping || c->store_failed)
		return;
	x->look_at.v = now + SEC_NS;
	verify_hash_release(&x->query);
	for (uint32_t i = 0; i < VERIFY_SERVES; i++)
		verify_hash_release(&c->verifies->serves[i].query);
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (verify_upgrade_is_due(g) && due == NULL)
			due = g;
	}
	if (due == NULL || store_room(c->store) != STORE_ROOM_OK)
		return;
	verify_upgrade_begin(due);
	verify_begin(x, due, NULL);
	x->automatic = true;
}

void verifies_fill(const struct group *g, struct group_integrity *ret)
{
	const struct verifies *x = &g->c->verifies[VERIFY_DEEP];

	ret->replicas_differ = verify_difference_is_kept(group_replica(g));
	if (x->phase != VERIFY_IDLE && uuid_equal(&x->group, &g->uuid)) {
		ret->deep_verify = "running";
		ret->verify_done_bytes = x->done_bytes;
		ret->verify_total_bytes = x->total_bytes;
	} else if (g->view.site_count > 1 && verify_upgrade_is_pending(g)) {
		ret->deep_verify = "pending";
	}
}

void verifies_progress(struct conductor *c)
{
	struct verifies *x = c->verifies;
	uint64_t now = clock_now(c->env->clock).v;

	deep_progress(&c->verifies[VERIFY_DEEP], now);
	if (x->phase != VERIFY_IDLE) {
		op_wake(&x->op);
		return;
	}
	if (now < x->look_at.v)
		return;
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);
		uint64_t since = g->ops->verify.verify_begun.v != 0 ? g->ops->verify.verify_begun.v
								    : g->known.born.v;

		if (c->stopping || c->store_failed || g->open_phase != OPEN_DONE ||
		    g->view.site_count < 2 ||
		    now - since < (g->ops->verify.verify_begun.v != 0 ? VERIFY_EVERY_NS
								      : VERIFY_FIRST_NS))
			continue;
		verify_begin(x, g, NULL);
		return;
	}
	x->look_at.v = now + SEC_NS;
}
