/* SPDX-License-Identifier: Apache-2.0 */
/* A running comparison (verify.c), as the code that starts one sees it (request_verify.c). */
#ifndef TS_OPS_VERIFY_STATE_H
#define TS_OPS_VERIFY_STATE_H

#include "engine/shard/ops/verify.h"

#define VERIFY_SERVES 8u
#define VERIFY_STACK (REPLICA_LEVELS_MAX * REPLICA_PAGE_CHILDREN + REPLICA_TOP_PAGES_MAX)

#define VERIFY_WAIT_REQUEST 1u

enum verify_phase {
	VERIFY_IDLE,
	VERIFY_MAKE,
	VERIFY_ROOT_HERE,
	VERIFY_ASK,
	VERIFY_WALK,
	VERIFY_RENEW,
	VERIFY_CONFIRMING,
	VERIFY_CLEAN
};

struct verify_node {
	uint32_t level;
	uint64_t index;
};

struct verify_serve {
	struct op op;
	struct conductor *c;
	struct verify_query query;
	struct completion done;
	uint32_t site;
	bool busy;
};

struct verifies {
	struct op op;
	struct conductor *c;
	enum verify_phase phase;
	struct mono_ns look_at; /* for a group that is due */
	struct uuid group;
	struct conductor_request sub;
	bool asked_sub;
	uint32_t others; /* shipped snapshots that were tried after the first one */
	struct uuid snapshots[SITES_MAX]; /* at which each site is compared */
	bool matches[SITES_MAX];	  /* ... and equals this site */
	struct verify_result result;
	uint32_t ids[SITES_MAX]; /* of result.sites; the first is this one */
	uint32_t site;		 /* index: which is asked or walked */
	uint64_t pass;

	/* the open question */
	struct verify_query query;
	struct completion queried;
	struct verify_row told;
	bool open, told_yet, lags;
	uint64_t questions;
	struct mono_ns sent, since;

	/* the walk */
	struct replica_volume volumes[VOLUMES_MAX];
	uint32_t volume_count, volume;
	struct verify_node stack[VERIFY_STACK];
	uint32_t depth, row;
	uint64_t differs; /* children of the node on top */
	uint64_t chunks;  /* of the leaf on top, whose blocks are still to be compared */

	/* a deep comparison */
	bool deep;
	bool automatic; /* no command waits for it */
	bool canceled;
	bool incomplete;   /* some site was not compared to the end */
	uint32_t renewals; /* of the snapshot, since the last row was compared */
	uint64_t done_bytes, total_bytes;
	struct sched_job job;
	struct timer pause;

	struct {
		uint64_t pass;
		int rc;
		char text[REQUEST_TEXT_BYTES];
		struct verify_result result;
	} ended;
	struct verify_serve serves[VERIFY_SERVES]; /* used in the first lane only */
};

/* conductor.verifies has two elements, so that a deep comparison does not hold up the quick ones. */
enum { VERIFY_QUICK, VERIFY_DEEP, VERIFY_LANES };

/* named: the snapshot to compare; NULL: the current state. */
void verify_begin(struct verifies *x, struct group *g, const struct snapshot_info *named);

/* verify_snapshot.c.  The two functions that take a replica return true if they have started a request. */
void verify_submit(struct verifies *x, const struct request_kind *kind, const char *name);
void verify_create_snapshot(struct verifies *x);
bool verify_delete_leftover(struct verifies *x, const struct replica *r);
bool verify_snapshot_is_outgrown(const struct verifies *x);
bool verify_renew_snapshot(struct verifies *x, const struct replica *r); /* cancels if it fails */

#endif
