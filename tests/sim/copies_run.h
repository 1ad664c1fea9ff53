/* SPDX-License-Identifier: Apache-2.0 */
/* The model and the checks of sim_copies; see copies_run.c. */
#ifndef TS_TESTS_SIM_COPIES_RUN_H
#define TS_TESTS_SIM_COPIES_RUN_H

#include "tests/sim/client.h"
#include "tests/sim/pool_world.h"

#define COPIES_SITES 4U
#define COPIES_GROUPS 2U /* with one copy and with two */
#define COPIES_SNAPSHOTS 5U
#define COPIES_VOLUME_BYTES (256U << 10)

struct content {
	uint8_t bytes[COPIES_VOLUME_BYTES];
};

struct model_group {
	const char *name;
	struct vg_view view; /* the newest that the quorum has had */
	struct lsn acknowledged;
	struct client *client;
	struct content live;
	struct model_snapshot {
		char name[16]; /* "": unused */
		struct content content;
	} snapshots[COPIES_SNAPSHOTS];
	struct wall_ns noted; /* a time, and the content then */
	struct content noted_content;
};

struct copies_run {
	struct pool pool;
	struct model_group groups[COPIES_GROUPS];
	struct uuid deleted; /* a group that must never be served again */
};

/* After every event: one site at most serves a group, and it has every acknowledged write. */
void copies_check(struct world *w, void *run);
/* Wait until the group is served, has all its copies at running sites, and is not moving. */
bool copies_settle(struct copies_run *r, struct model_group *g);
/* Let the client write and verify for a while, and take the result as the group's content. */
void copies_write(struct copies_run *r, struct model_group *g, uint64_t ns);
/* Every replica has exactly the model's snapshots and bytes, and no other site has a copy. */
void copies_audit(struct copies_run *r, struct model_group *g);

#endif
