/* SPDX-License-Identifier: Apache-2.0 */
/* The scene of sim_liveness in which an administrator follows the advice; see obedient.c. */
#ifndef TS_TESTS_SIM_OBEDIENT_H
#define TS_TESTS_SIM_OBEDIENT_H

#include "tests/sim/runner.h"

#define OBEDIENT_KINDS 12U

void obedient_name_kinds(struct runner_kind *kinds);
/* Adds its time and its hash to `result`. */
void obedient_run(uint64_t seed, uint32_t mutant, struct runner_kind *kinds,
		  struct runner_result *result);

#endif
