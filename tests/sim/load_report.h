/* SPDX-License-Identifier: Apache-2.0 */
/* The outcome of a run of sim_load; see load_report.c. */
#ifndef TS_SIM_LOAD_REPORT_H
#define TS_SIM_LOAD_REPORT_H

#include "engine/base/attr.h"
#include "tests/sim/runner.h"
#include "tests/sim/world.h"

#define LOAD_TEXT_BYTES 1024u
#define MB 1000000ull

struct load_report {
	struct world *w;
	bool *failed; /* of the simulation, which stops when it is set */
	char *what;   /* its text, of LOAD_TEXT_BYTES */
	char missed[LOAD_TEXT_BYTES / 2];
};

PRINTF_LIKE(2, 3) void load_fail(struct load_report *r, const char *format, ...);
PRINTF_LIKE(2, 3) void load_say(const struct load_report *r, const char *format, ...);
/* Bounds on speed. */
void load_expect_at_most(struct load_report *r, const char *what, uint64_t value, uint64_t bound);
void load_expect_at_least(struct load_report *r, const char *what, uint64_t value, uint64_t bound);
void load_conclude(const struct load_report *r, struct runner_result *ret);

#endif
