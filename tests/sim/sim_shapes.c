/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The shapes of shapes.c in every seed, on a pair with a witness, with etcd or without a quorum.
 *
 * Other simulators end only some of their seeds with them.  The stores have so little memory that they
 * write map pages out during a copy.
 */
#include <stdlib.h>

#include "tests/sim/site_sim.h"

static const char *const mutants[] = {"none",		"steal-ungated", "growth-ungated",
				      "trim-uncharged", "trim-marked",	 NULL};
static const uint32_t mutant_values[] = {STORE_MUTANT_NONE, STORE_MUTANT_STEAL_UNGATED,
					 STORE_MUTANT_GROWTH_UNGATED, STORE_MUTANT_TRIM_UNCHARGED,
					 STORE_MUTANT_TRIM_MARKED};

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	uint64_t counts[SIM_KINDS] = {0};
	struct sim *s = calloc(1, sizeof(*s));

	assert(s != NULL);
	s->kinds = counts;
	s->store_mutant = mutant_values[opts->mutant];
	s->has_etcd = seed_kind(seed, 5) == 3;
	s->has_own = s->no_quorum = seed_kind(seed, 5) == 4;
	sim_open(s, seed);
	if (s->no_quorum)
		s->w->check = NULL; /* its invariants are those of a quorum */
	s->store_opts.memory_bytes = 4ULL << (20 + prng_below(&s->prng, 3));
	if (sim_setup(s, IO_BYTES_MAX))
		sim_audit(s, true);
	*ret = (struct runner_result){.failed = s->failed, .hash = s->w->hash, .sim_ns = s->w->now};
	memcpy(ret->what, s->what, sizeof(ret->what));
	sim_close(s);
	free(s);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_shapes", .mutants = mutants, .run = run};

	return runner_main(&r, argc, argv);
}
