/* SPDX-License-Identifier: Apache-2.0 */
/* Faults of a simulated machine that last until they are ended; see lasting_fault.c. */
#ifndef TS_TESTS_SIM_LASTING_FAULT_H
#define TS_TESTS_SIM_LASTING_FAULT_H

#include "tests/sim/pool_world.h"

enum fault_kind {
	FAULT_NONE,
	FAULT_DEAD,
	FAULT_ISOLATED,
	FAULT_HUNG_DISK,
	/* With the following, the machine still makes progress. */
	FAULT_STALLING_DISK,
	FAULT_LOSSY_CARD,
	FAULT_FLAPPING_LINK,
	FAULT_CRASH_LOOP,
	FAULT_KINDS
};

struct lasting_fault {
	enum fault_kind kind;
	bool active; /* a periodic fault is in its bad phase */
	uint64_t toggle_at;
};

struct lasting_faults {
	struct pool *pool;
	struct lasting_fault of[WORLD_NODES_MAX]; /* by world_node.id */
};

const char *fault_name(enum fault_kind kind);
enum fault_kind fault_of(const struct lasting_faults *f, const struct pool_node *n);
void fault_set(struct lasting_faults *f, struct pool_node *n, enum fault_kind kind);
/* As pool_run, and keeps the periodic faults going. */
bool faults_run(struct lasting_faults *f, uint64_t ns);

#endif
