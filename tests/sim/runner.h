/* SPDX-License-Identifier: Apache-2.0 */
/* tests/sim/runner.h: command line of the simulator programs: seeds, mutants, twice, statistics. */
#ifndef TS_SIM_RUNNER_H
#define TS_SIM_RUNNER_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/prng.h"

#define RUNNER_KINDS_MAX 48u

/* One fault or event kind and how often it happened over all seeds. */
struct runner_kind {
	const char *name;
	uint64_t count;
	bool must; /* 0 over the whole run is a failure (with at least `kinds_from` seeds) */
};

struct runner_result {
	bool failed;
	uint64_t hash;
	uint64_t sim_ns;
	char what[1024];
};

struct runner_opts {
	uint64_t seed_first, seed_last;
	uint32_t mutant;
	bool seeks_bug; /* also in the control run, in which `mutant` is 0 */
	uint32_t twice; /* the first n seeds run twice; UINT32_MAX: all */
	bool only_scene; /* play runner.scene alone */
	bool verbose, exhaustive;
	uint64_t limit_ms; /* stop starting seeds after so much real time; 0: none */
};

struct runner {
	const char *name;
	const char *const *mutants; /* names; index is the number; NULL ends; [0] is "none" */
	struct runner_kind *kinds;
	uint32_t kind_count;
	uint32_t kinds_from;
	const char *scene; /* a part of each seed that --only selects, or NULL */
	uint32_t scene_kinds; /* the last so many kinds belong to it */
	/* Run one seed. */
	void (*run)(const struct runner_opts *o, uint64_t seed, struct runner_result *ret);
	struct runner_opts opts;
};

/* The seeds of a simulator with sites that end with the shapes of shapes.c. */
static inline bool runner_has_shapes(uint64_t seed)
{
	return seed_kind(seed, 8) == 2;
}

/* Parses argv, runs, prints; the exit code. With a mutant: 0 iff some seed failed (it was found). */
int runner_main(struct runner *r, int argc, char **argv);

#endif
