/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a run has found a seeded bug; see verdict.c. */
#ifndef TS_SIM_VERDICT_H
#define TS_SIM_VERDICT_H

#include <stdint.h>

enum verdict {
	VERDICT_MISSED,
	VERDICT_FOUND,
	VERDICT_INVALID, /* the run crashed, or also fails without the bug */
};

/* Called in a child process.  Mutant 0 is no bug.  Returns false if a check has failed. */
typedef bool verdict_run(const void *arg, uint64_t seed, uint32_t mutant);

enum verdict verdict_of(verdict_run *passes, const void *arg, uint64_t seed, uint32_t mutant);

#endif
