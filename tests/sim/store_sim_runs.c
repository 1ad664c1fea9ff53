/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/store_sim_runs.c: what a volume is made of, and what has changed in it since a snapshot, as
 * index and map tell it, compared with the model: of live volumes, with records committed and not folded,
 * and of snapshots.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/store/runs.h"
#include "tests/sim/store_sim.h"

#define RUNS_MAX 40u

static void nothing_step(struct op *op)
{
	(void)op;
}

static bool well(const struct ss *s)
{
	return !s->down && !s->failed && !store_is_failed(s->store);
}

static uint32_t id_at(const struct model_volume *v, uint64_t block)
{
	return v != NULL && v->exists && block < v->blocks ? v->ids[block] : 0;
}

static void check_block(struct ss *s, uint32_t slot, uint64_t block, uint32_t flags, uint32_t now,
			uint32_t then, bool since)
{
	char text[160];
	bool zero = now == 0 || now == MODEL_ID_ZEROES; /* the latter is data until it is destaged */
	bool good = (flags & RUN_ZERO) != 0 ? zero : since || now != 0;

	if (since && (flags & RUN_CHANGED) == 0)
		good = now == then || (zero && (then == 0 || then == MODEL_ID_ZEROES));
	else if (since && (flags & RUN_ZERO) == 0)
		good = now != 0;
	if (good)
		return;
	snprintf(text, sizeof(text), "runs of volume %u, block %llu (id %u, then %u): flags %u%s",
		 slot, (unsigned long long)block, now, then, flags,
		 since ? " since a snapshot" : "");
	ss_fail_data(s, text);
}

/* One volume, by calls of any length; in: of this snapshot; NULL: live. */
static void runs_of_volume(struct ss *s, uint32_t slot, const struct model_volume *now,
			   const struct model_snap *then, struct snapshot *in,
			   struct snapshot *since)
{
	static struct run runs[RUNS_MAX];
	struct replica_runs q = {.volume = slot, .since = since, .by_content = true, .runs = runs};
	uint64_t at = 0;

	while (at < now->blocks && well(s)) {
		q.block = at;
		q.count = now->blocks - at;
		if (prng_below(&s->prng, 4) == 0)
			q.count = 1 + prng_below(&s->prng, q.count);
		q.runs_max = 1 + (uint32_t)prng_below(&s->prng, RUNS_MAX);
		op_init(&s->wait.op, s->env->ready, nothing_step);
		completion_arm(&q.done, &s->wait.op, 1);
		if (in != NULL)
			snapshot_runs(in, &q);
		else
			replica_runs(s->r, &q);
		(void)ss_wait(s, "replica_runs");
		if (!well(s))
			return;
		if (q.done.rc != 0 || q.run_count == 0 || q.run_count > q.runs_max) {
			ss_fail(s, "runs of volume %u answered %s, %u runs", slot,
				err_name(q.done.rc), q.run_count);
			return;
		}
		for (uint32_t i = 0; i < q.run_count && !s->failed; i++)
			for (uint64_t n = 0; n < runs[i].blocks && !s->failed; n++, at++)
				check_block(s, slot, at, runs[i].flags, id_at(now, at),
					    then == NULL ? 0 : id_at(&then->volumes[slot], at),
					    since != NULL);
		if (at <= q.block || at > q.block + q.count)
			ss_fail(s, "runs of volume %u do not fit their range", slot);
		s->kinds[SS_RUNS] += q.run_count;
	}
}

void ss_runs(struct ss *s)
{
	struct model_snap *then = ss_snap_choose(s), *in = ss_snap_choose(s);
	bool live = prng_below(&s->prng, 4) != 0;

	if (s->held != NULL || s->delta_from != NULL || (!live && in == NULL))
		return; /* what is read over several actions goes on */
	if (then != NULL && prng_below(&s->prng, 3) == 0)
		then = NULL;
	if (then != NULL)
		s->delta_from = ss_snap_open(s, then);
	if (then != NULL && s->delta_from == NULL)
		return; /* one of the past that is missing */
	if (!live && well(s)) {
		s->held = ss_snap_open(s, in);
		s->held_model = in;
		if (s->held == NULL)
			live = true;
	}
	for (uint32_t slot = 0; slot < MODEL_VOLUMES_MAX && well(s); slot++) {
		const struct model_volume *now = live ? &s->m->volumes[slot] : &in->volumes[slot];

		if (now->exists)
			runs_of_volume(s, slot, now, then, live ? NULL : s->held, s->delta_from);
	}
	if (well(s))
		ss_snap_release(s);
}
