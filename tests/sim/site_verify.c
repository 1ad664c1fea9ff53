/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/site_verify.c: the command that compares all sites of a group, at the end of the storm: it must reach every site, the
 * distant one too, and find what the digests have shown already: that they hold the same.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "tests/sim/site_sim.h"

#define TRIES 10

static void nothing_step(struct op *op)
{
	(void)op;
}

/* A site in snapshot mode is compared at its newest snapshot; "lags" with a digest says it matches. */
static bool site_matches(const struct verify_result *v, const struct verify_site *site)
{
	return strcmp(site->state, "same") == 0 ||
	       (strcmp(site->state, "lags") == 0 && site->known && site->lsn.v != v->lsn.v);
}

static void check(struct sim *s, const struct verify_result *v)
{
	uint32_t sites = s->has_third ? 3 : 2;

	if (v->site_count != sites || v->range_count != 0)
		sim_fail(s, "a comparison of %u sites told %u and %u ranges", sites, v->site_count,
			 v->range_count);
	for (uint32_t i = 0; i < v->site_count && !s->failed; i++)
		if (!site_matches(v, &v->sites[i]))
			sim_fail(s, "the comparison with %s says: %s", v->sites[i].name,
				 v->sites[i].state);
	if (!s->failed)
		s->kinds[SIM_VERIFIED]++;
}

/* The command, until it is carried out: its request, or NULL: the world has ended, or it failed. */
static struct conductor_request *compare(struct sim *s, bool deep)
{
	struct sim_site *x = &s->sites[s->newest.primary == 2 ? 1 : 0];
	struct conductor_request *q = calloc(1, sizeof(*q));
	struct op op;
	int rc = -ERR_AGAIN;

	assert(q != NULL);
	for (int i = 0; i < TRIES && rc < 0 && !s->failed; i++) {
		memset(q, 0, sizeof(*q));
		q->kind = REQUEST_VERIFY;
		verify_result(q)->deep = deep;
		q->deadline_ms = 30000;
		q->group[0] = 'g';
		op_init(&op, x->engine->env.ready, nothing_step);
		completion_arm(&q->done, &op, 1);
		conductor_submit(site_conductor(x->site), q);
		while (op.waits != 0 && !s->failed && world_step(s->w))
			;
		world_settle(s->w);
		if (op.waits != 0)
			return NULL; /* the world has ended */
		rc = q->done.rc;
	}
	if (rc < 0 && !s->failed)
		sim_fail(s, "comparing the sites: %s: %s", err_name(rc), q->text);
	if (!s->failed)
		return q;
	free(q);
	return NULL;
}

void sim_verify(struct sim *s)
{
	struct conductor_request *q = compare(s, prng_below(&s->prng, 2) == 0);

	if (q != NULL)
		check(s, verify_result(q));
	free(q);
	sim_run(s, 500 * MS_NS, NULL); /* the deletion of its snapshot is known everywhere */
}

/* --- sites that differ --- */

static void sums_get(struct sim *s, struct sim_site *x, uint64_t leaf, struct replica_sums *q)
{
	struct op op;

	memset(q, 0, sizeof(*q));
	q->leaf = leaf;
	op_init(&op, x->engine->env.ready, nothing_step);
	completion_arm(&q->done, &op, 1);
	replica_sums(sim_site_replica(x), q);
	while (op.waits != 0 && !s->failed && world_step(s->w))
		;
	world_settle(s->w);
	if (q->done.rc < 0)
		sim_fail(s, "reading checksums at %s: %s", x->name, err_name(q->done.rc));
}

static uint32_t sum_of(const struct replica_sums *q, uint32_t block)
{
	return (q->data[block / 64] >> block % 64 & 1) != 0 ? q->crcs[block]
							    : crc32c_block_of_zeroes();
}

/* Runs of blocks of the first volume that are not the same at a and b: how many. */
static uint32_t runs_get(struct sim *s, uint64_t bytes, struct verify_range *runs, uint32_t max)
{
	static struct replica_sums a, b;
	uint32_t n = 0;

	for (uint64_t leaf = 0; leaf < bytes / BLOCK_BYTES / LEAF_BLOCKS && !s->failed; leaf++) {
		sums_get(s, &s->sites[0], leaf, &a);
		sums_get(s, &s->sites[1], leaf, &b);
		for (uint32_t i = 0; i < LEAF_BLOCKS; i++) {
			uint64_t at = (leaf * LEAF_BLOCKS + i) * BLOCK_BYTES;

			if (sum_of(&a, i) == sum_of(&b, i))
				continue;
			if (n > 0 && runs[n - 1].offset + runs[n - 1].bytes == at)
				runs[n - 1].bytes += BLOCK_BYTES;
			else if (n < max)
				runs[n++] =
					(struct verify_range){.offset = at, .bytes = BLOCK_BYTES};
			else
				return n + 1;
		}
	}
	return n;
}

void sim_verify_differs(struct sim *s, uint64_t bytes)
{
	struct verify_range runs[VERIFY_RANGES_MAX];
	uint32_t n = runs_get(s, bytes, runs, VERIFY_RANGES_MAX);
	struct conductor_request *q = s->failed ? NULL : compare(s, false);
	const struct verify_result *v;

	if (q == NULL)
		return;
	v = verify_result(q);
	if (n == 0)
		sim_fail(s, "the sites should differ, and do not");
	if (!s->failed && (v->site_count < 2 || strcmp(v->sites[1].state, "differs") != 0))
		sim_fail(s, "the comparison does not see that b differs: %s", v->sites[1].state);
	if (!s->failed && (v->more != (n > VERIFY_RANGES_MAX) ||
			   v->range_count != (n < VERIFY_RANGES_MAX ? n : VERIFY_RANGES_MAX)))
		sim_fail(s, "%u ranges differ, %u are named", n, v->range_count);
	for (uint32_t i = 0; i < v->range_count && !s->failed; i++)
		if (v->ranges[i].offset != runs[i].offset || v->ranges[i].bytes != runs[i].bytes)
			sim_fail(s, "what differs is at %llu, %llu bytes; named are %llu at %llu",
				 (unsigned long long)runs[i].offset,
				 (unsigned long long)runs[i].bytes,
				 (unsigned long long)v->ranges[i].bytes,
				 (unsigned long long)v->ranges[i].offset);
	free(q);
}
