/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/site_force.c: the in-sync site is lost alone, an operator forces the other one with the loss accepted, the
 * lost one returns (QUORUM J6, J14, P2, P5, P6).
 *
 * F1  Without acceptance it is refused, with the loss stated: never more than it is, and as a number only what it is to the
 *     byte.  Where the lost one stopped in good order the witness heard of it, mostly, though the other site did not.
 * F2  What opens is an earlier moment of the same history, whole; the content generation is higher.
 * F3  What was acknowledged at the lost site is found again there, as a branch, byte for byte, once, whatever crashes while
 *     it returns; and both sites end equal.
 * F5  With the witness lost as well the other site is taken without the quorum; when all are back the group is the quorum's
 *     again, and F2 and F3 hold.  (One that was said to be fenced may serve until it is told: P2's exception.)
 * F6  The power may fail at any I/O of the site that takes over: the group is as it was, or taken; the same command said again
 *     does the rest, or has nothing to do.
 * F7  With --solo lease nobody says that a site is fenced, and I1 holds although it is alive.
 * F8  The lost one may return with a clock that is 40 days behind, and put right later: its branch stays.
 * F4  A lost site that was alive after all (fenced in the operator's word only) stops when it hears of it, and F3 holds.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/store/snapshot.h"
#include "tests/sim/site_sim.h"

#define READ_BLOCKS 256u
#define FOREVER (1000 * SEC_NS)

struct force {
	struct sim *s;
	struct sim_site *lost, *stale;
	uint64_t bytes;
	uint8_t *kept, *now; /* what the lost one had; a volume being looked at */
	bool alive;	     /* the lost one is only cut off */
	bool stopped;	     /* it was stopped in good order */
	bool taking;	     /* F5 */
	struct lsn end;	     /* of what it wrote */
	uint64_t generation;
};

static void nothing_step(struct op *op)
{
	(void)op;
}

static void find_branch(struct force *f);

static bool isr_is_one(struct sim *s)
{
	return __builtin_popcount(s->newest.isr) == 1;
}

static bool idle(struct sim *s)
{
	return client_is_idle(s->clients[0]);
}

static bool verified(struct sim *s)
{
	return client_verified(s->clients[0]);
}

static bool moved(struct sim *s)
{
	return client_stats(s->clients[0])->acked > s->acked_before + 5;
}

static bool wait_op(struct sim *s, struct op *op, uint64_t ns)
{
	uint64_t end = s->w->now + ns;

	while (op->waits != 0 && s->w->now < end && !s->failed && world_step(s->w))
		;
	world_settle(s->w);
	if (op->waits != 0)
		sim_fail(s, "force: something of the store does not end");
	return op->waits == 0;
}

/* All of the volume as it is at x, or of a snapshot there. */
static bool read_all(struct force *f, struct sim_site *x, struct snapshot *snap, uint8_t *data)
{
	for (uint64_t b = 0; b < f->bytes / BLOCK_BYTES; b += READ_BLOCKS) {
		struct replica_read rd = {
			.block = b, .count = READ_BLOCKS, .data = data + b * BLOCK_BYTES};
		struct op op;

		if (sim_site_replica(x) == NULL) {
			sim_fail(f->s, "force: %s has no replica", x->name);
			return false;
		}
		op_init(&op, x->engine->env.ready, nothing_step);
		completion_arm(&rd.done, &op, 1);
		if (snap != NULL)
			snapshot_read(snap, &rd);
		else
			replica_read(sim_site_replica(x), &rd);
		if (!wait_op(f->s, &op, 20 * SEC_NS))
			return false;
		if (rd.done.rc != 0) {
			sim_fail(f->s, "force: %s cannot be read: %s", x->name,
				 err_name(rd.done.rc));
			return false;
		}
	}
	return true;
}

static uint64_t generation_at(struct sim_site *x, enum group_state *ret_state)
{
	struct group_status *g = calloc(1, sizeof(*g));
	uint64_t n = 0;

	assert(g != NULL);
	*ret_state = GROUP_STARTING;
	if (sim_site_serving(x) && conductor_group_status(site_conductor(x->site), 0, g)) {
		n = g->content_generation;
		*ret_state = g->state;
	}
	free(g);
	return n;
}

static struct lsn end_of(const struct sim_site *x)
{
	struct replica_status st = {0};

	if (sim_site_replica(x) != NULL)
		replica_status(sim_site_replica(x), &st);
	return st.tail;
}

static bool both_are_down(struct sim *s)
{
	return !s->sites[0].node->up && !s->sites[1].node->up;
}

static void cut_off(struct force *f, bool on)
{
	struct sim *s = f->s;
	struct world_node *x = f->lost->node;

	for (uint32_t i = 0; i < s->w->node_count; i++) {
		if (s->w->nodes[i] == x)
			continue;
		world_cut(x, s->w->nodes[i], on);
		world_cut(s->w->nodes[i], x, on);
	}
}

/* The stale one goes, the other goes on alone, is looked at, and is lost. */
static bool lose(struct force *f)
{
	struct sim *s = f->s;
	enum group_state state;

	client_resume(s->clients[0]);
	sim_run(s, prng_range(&s->prng, 20, 300) * MS_NS, NULL);
	sim_site_crash(f->stale, prng_below(&s->prng, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL,
		       FOREVER);
	if (!sim_run(s, 20 * SEC_NS, isr_is_one))
		sim_fail(s, "force: the dead site is not dropped");
	s->acked_before = client_stats(s->clients[0])->acked;
	if (!s->failed && !sim_run(s, 20 * SEC_NS, moved))
		sim_fail(s, "force: no acknowledgement alone");
	sim_run(s, prng_range(&s->prng, 0, 2000) * MS_NS, NULL);
	client_quiesce(s->clients[0]);
	if (!s->failed && !sim_run(s, 20 * SEC_NS, idle))
		sim_fail(s, "force: requests are not answered");
	if (s->failed || !read_all(f, f->lost, NULL, f->kept))
		return false;
	if (!oracle_content_check(client_oracle(s->clients[0]), s->w->now, 0, f->bytes, f->kept))
		sim_fail(s, "force: before the loss: %s",
			 oracle_error(client_oracle(s->clients[0])));
	f->generation = generation_at(f->lost, &state);
	f->end = end_of(f->lost);
	f->stopped = !f->alive && seed_kind(s->w->seed, 2) == 0;
	if (f->alive)
		cut_off(f, true);
	else if (f->stopped)
		sim_site_stop(f->lost, FOREVER);
	else
		sim_site_crash(f->lost,
			       prng_below(&s->prng, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL,
			       FOREVER);
	if (f->stopped && !sim_run(s, 20 * SEC_NS, both_are_down))
		sim_fail(s, "force: %s does not stop", f->lost->name);
	return !s->failed;
}

/* Whom the operator asks; the other one may serve as well, and have a quorum for a moment after it was cut off. */
static struct sim_site *asked(struct sim *s)
{
	return &s->sites[s->sites[0].asked ? 0 : 1];
}

static bool is_blocked(struct sim *s)
{
	enum group_state state;

	(void)generation_at(asked(s), &state);
	return state == GROUP_BLOCKED && authority_has_quorum(site_authority(asked(s)->site));
}

/* A site without a quorum knows the group: it remembers it. */
static bool is_known(struct sim *s)
{
	return sim_site_serving(asked(s)) &&
	       authority_view(site_authority(asked(s)->site), &s->group) != NULL;
}

static bool answered(struct sim *s)
{
	int rc;

	return sim_role_answered(asked(s), &rc);
}

static int ask(struct force *f, bool accept)
{
	struct sim *s = f->s;
	int rc = -ERR_TIMEOUT;

	s->force_accept = accept;
	if (f->stale->role != NULL)
		f->stale->role->done.rc = -ERR_CLOSED; /* should it be down */
	sim_ask_role(f->stale, REQUEST_FAILOVER);
	if (!sim_run(s, 20 * SEC_NS, answered) && !s->failed)
		sim_fail(s, "force: the operator gets no answer");
	if (!sim_role_answered(f->stale, &rc))
		rc = -ERR_TIMEOUT;
	s->force_accept = false;
	return rc;
}

/* F1 */
static void check_loss(struct force *f)
{
	const struct failover_loss *l = &role_args(f->stale->role)->loss;
	uint64_t here = end_of(f->stale).v, lost = f->end.v > here ? f->end.v - here : 0;

	if (!l->stated || l->fence_count != (f->s->solo && !f->taking ? 0 : 1))
		sim_fail(f->s, "F1: no statement of loss: %s", f->stale->role->text);
	else if (l->least > lost || (l->bytes_known && l->bytes != lost))
		sim_fail(f->s, "F1: the loss is %llu bytes, it is stated as %s %llu",
			 (unsigned long long)lost, l->bytes_known ? "exactly" : "at least",
			 (unsigned long long)l->least);
	f->s->kinds[SIM_LOSS_KNOWN] += l->bytes_known && l->bytes != 0;
	f->s->kinds[SIM_LOSS_LEAST] += !l->bytes_known && l->least != 0;
	f->s->force_bytes = l->bytes_known ? l->bytes : 0;
}

/* What was to fail and has not does not any more. */
static void keep_power(struct sim *s)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
		for (uint32_t k = 0; k < s->sites[i].node->disk_count; k++)
			s->sites[i].node->disks[k]->faults.stop_nth = 0;
}

/* In seeds: now and then the power of the site that takes over fails in the midst of it. */
static void step_by_seed(struct sim *s, struct sim_site *taker)
{
	struct world_node *n = taker->node;

	if (prng_below(&s->prng, 2) == 0)
		return;
	taker->stop_down_ns = 100 * MS_NS;
	n->disks[prng_below(&s->prng, n->disk_count)]->faults.stop_nth =
		prng_range(&s->prng, 1, 16);
}

static bool has_risen(struct sim *s)
{
	return is_known(s) &&
	       (s->force_taking || authority_has_quorum(site_authority(asked(s)->site)));
}

static bool is_back(struct sim *s)
{
	return has_risen(s) && sim_site_replica(asked(s)) != NULL;
}

/* F6: until it is done. */
static int take(struct force *f)
{
	struct sim *s = f->s;
	int rc = -ERR_CLOSED;

	if (s->force_step != NULL)
		s->force_step(s, f->stale, NULL);
	else
		step_by_seed(s, f->stale);
	for (uint32_t i = 0; i < 8 && !s->failed && rc != 0; i++) {
		if (!sim_run(s, 20 * SEC_NS, has_risen) && !s->failed)
			sim_fail(s, "F6: %s does not come back", f->stale->name);
		rc = ask(f, true);
		if (rc == -ERR_REFUSED) /* what is known of the loss has changed */
			s->force_bytes = 0;
	}
	keep_power(s);
	/* The power may have failed right after the answer. */
	if (rc == 0 && !f->stale->node->up && !sim_run(s, 20 * SEC_NS, is_back) && !s->failed)
		sim_fail(s, "F6: %s does not come back", f->stale->name);
	return rc;
}

/* F1, F2. */
static bool promote(struct force *f)
{
	struct sim *s = f->s;
	struct oracle *o = client_oracle(s->clients[0]);
	enum group_state state;
	int rc = 0;

	if (f->taking)
		sim_site_crash(&s->sites[SIM_SITES], WORLD_CRASH_POWER, FOREVER);
	sim_site_boot(f->stale);
	if (!sim_run(s, 20 * SEC_NS, f->taking ? is_known : is_blocked) && !s->failed)
		sim_fail(s, "force: %s is not blocked", f->stale->name);
	if (!s->failed)
		rc = ask(f, false);
	if (!s->failed && rc != -ERR_REFUSED)
		sim_fail(s, "F1: asked without acceptance: %s, %s", err_name(rc),
			 f->stale->role->text);
	if (!s->failed)
		check_loss(f);
	if (!s->failed)
		rc = take(f);
	if (!s->failed && rc != 0)
		sim_fail(s, "force: %s: %s", err_name(rc), f->stale->role->text);
	if (s->failed || !read_all(f, f->stale, NULL, f->now))
		return false;
	if (!oracle_prefix_check(o, f->bytes, f->now))
		sim_fail(s, "F2: what was forced open is no moment of the past: %s",
			 oracle_error(o));
	if (!s->failed && generation_at(f->stale, &state) <= f->generation)
		sim_fail(s, "F2: the content generation has not been raised");
	oracle_adopt(o, f->bytes, f->now);
	s->kinds[SIM_FORCED]++;
	s->kinds[SIM_TAKEN] += f->taking;
	return !s->failed;
}

/* Branch and copy do not fit beside each other: nothing is lost, and the site stays behind. */
static bool has_no_room(struct force *f)
{
	struct store_status st;

	if (sim_site_replica(f->lost) == NULL)
		return false;
	store_status(site_store(f->lost->site), &st);
	return st.free_bytes < 2 * f->bytes;
}

/* It returns, and falls again now and then. */
static bool come_back(struct force *f)
{
	struct sim *s = f->s;
	uint32_t falls = (uint32_t)prng_below(&s->prng, 4);

	if (s->force_step != NULL)
		falls = 0;
	client_resume(s->clients[0]);
	s->acked_before = client_stats(s->clients[0])->acked;
	if (!sim_run(s, 40 * SEC_NS, moved) && !s->failed)
		sim_fail(s, "force: no acknowledgement after it");
	s->force_taking = false;
	if (f->taking)
		sim_site_boot(&s->sites[SIM_SITES]);
	if (f->alive)
		cut_off(f, false);
	else
		sim_site_boot(f->lost);
	if (s->force_late)
		f->lost->node->wall_offset = -(int64_t)(40 * 86400 * SEC_NS);
	if (s->force_step != NULL)
		s->force_step(s, f->stale, f->lost);
	for (uint32_t i = 0; i < falls && !s->failed; i++) {
		sim_run(s, prng_range(&s->prng, 1, 600) * MS_NS, NULL);
		sim_site_crash(f->lost,
			       prng_below(&s->prng, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL,
			       FOREVER);
		sim_run(s, 100 * MS_NS, NULL);
		if (!f->lost->node->up) /* else it was being restarted when it fell */
			sim_site_boot(f->lost);
	}
	sim_run(s, 2 * SEC_NS, NULL); /* what is wrong now is known then, and restarted */
	if (!s->failed && !sim_run(s, 120 * SEC_NS, sim_is_in_sync) && !s->failed &&
	    has_no_room(f)) {
		find_branch(
			f); /* it stays behind, with all that it had: an operator must make room */
		s->force_ended = true;
		return false;
	}
	if (s->force_late) { /* F8 */
		f->lost->node->wall_offset = 0;
		sim_run(s, 130 * SEC_NS, NULL);
	}
	keep_power(s);
	if (!s->failed && !sim_is_in_sync(s))
		sim_fail(s, "F3: not in sync 120 s after the lost site is back");
	client_quiesce(s->clients[0]);
	if (!s->failed && !sim_run(s, 20 * SEC_NS, idle))
		sim_fail(s, "force: requests are not answered");
	client_verify(s->clients[0]);
	if (!s->failed && !sim_run(s, 30 * SEC_NS, verified))
		sim_fail(s, "force: reading everything back does not end");
	return !s->failed;
}

/* What only this site has goes: the branch, and what was taken in the fork. */
static void drop_branches(struct force *f, struct replica *r)
{
	struct snapshot_info info;

	for (uint32_t i = 0; replica_snapshot_at(r, i, &info);) {
		struct completion done;
		struct op op;

		i++;
		if ((info.flags & RECORD_SNAP_BRANCH) == 0)
			continue;
		op_init(&op, f->lost->engine->env.ready, nothing_step);
		completion_arm(&done, &op, 1);
		if (replica_branch_delete(r, &info.uuid, &done) < 0 ||
		    !wait_op(f->s, &op, 20 * SEC_NS))
			return;
		i = 0;
	}
}

/* F3 */
static void find_branch(struct force *f)
{
	struct sim *s = f->s;
	struct replica *r = sim_site_replica(f->lost);
	struct snapshot_info info, branch = {0};
	struct completion done;
	struct snapshot *snap;
	uint32_t branches = 0;
	struct op op;

	for (uint32_t i = 0; r != NULL && replica_snapshot_at(r, i, &info); i++) {
		if ((info.flags & RECORD_SNAP_BRANCH) == 0 || strncmp(info.name, "branch-", 7) != 0)
			continue; /* else a snapshot that was taken in the fork */
		branch = info;
		branches++;
	}
	if (branches != 1) {
		sim_fail(s, "F3: %s has %u branches, not one", f->lost->name, branches);
		return;
	}
	op_init(&op, f->lost->engine->env.ready, nothing_step);
	completion_arm(&done, &op, 1);
	replica_snapshot_open(r, &branch.uuid, &snap, &done);
	if (!wait_op(s, &op, 20 * SEC_NS))
		return;
	if (done.rc != 0) {
		sim_fail(s, "F3: the branch cannot be opened: %s", err_name(done.rc));
		return;
	}
	if (read_all(f, f->lost, snap, f->now) && memcmp(f->now, f->kept, f->bytes) != 0)
		sim_fail(s, "F3: the branch is not what was acknowledged at %s", f->lost->name);
	replica_snapshot_close(&snap);
	drop_branches(f, r);
	s->kinds[SIM_BRANCHES] += !s->failed;
}

static void force(struct sim *s, uint64_t volume_bytes, bool alive, bool taking)
{
	struct force f = {.s = s, .bytes = volume_bytes, .alive = alive, .taking = taking};

	if (s->has_third ||
	    !sim_is_in_sync(s)) /* a third site has histories of its own: not looked at here */
		return;
	f.lost = &s->sites[s->newest.primary - 1];
	f.stale = &s->sites[s->newest.primary == 1 ? 1 : 0];
	f.kept = aligned_alloc(4096, volume_bytes);
	f.now = aligned_alloc(4096, volume_bytes);
	assert(f.kept != NULL && f.now != NULL);
	drop_branches(&f, sim_site_replica(f.lost)); /* left by a site that restarted alone */
	f.stale->asked = true;
	s->force_on = true;
	s->force_alive = (alive && !s->solo) || taking; /* F7 */
	s->force_taking = taking;
	if (lose(&f) && promote(&f) && come_back(&f))
		find_branch(&f);
	s->force_on = s->force_alive = s->force_taking = false;
	f.stale->asked = false;
	s->force_bytes = 0;
	free(f.kept);
	free(f.now);
}

void sim_force(struct sim *s, uint64_t volume_bytes, bool alive)
{
	force(s, volume_bytes, alive, false);
}

void sim_force_taken(struct sim *s, uint64_t volume_bytes)
{
	force(s, volume_bytes, false, true);
}
