/* SPDX-License-Identifier: Apache-2.0 */
/* The writer and the oracle of sim_wan; see wan_run.c. */
#ifndef TS_TESTS_SIM_WAN_RUN_H
#define TS_TESTS_SIM_WAN_RUN_H

#include "engine/shard/volume/volume.h"
#include "tests/sim/pool_world.h"

#define WAN_BLOCKS 2048U
#define WAN_WRITES_MAX (1U << 18)
#define WAN_DISTANT 2U /* among the nodes, after the pair */
#define WAN_GROUP "g"
#define WAN_LABEL "written" /* of the group: the number of an acknowledged write */

struct wan_write {
	uint32_t block, count;
	uint64_t lsn_before, lsn_after; /* the primary's commit when it was issued, and answered */
	uint64_t acknowledged_at;
	uint32_t replicated; /* writes that the replica had by then */
};

struct wan_run {
	struct pool pool;
	struct prng prng;
	/* Set by the scenario. */
	uint64_t link_bytes_s, write_bytes_s;
	uint32_t hot_blocks, write_blocks;
	bool sequential;
	uint64_t excused_until; /* a recovery point before this may be arbitrarily old */
	/* Observed. */
	uint32_t written, replicated;
	uint32_t changes; /* between the stream and rounds */
	uint64_t audits, age_checks, longest_write_ns;
	bool in_rounds;
	/* Private. */
	struct wan_write writes[WAN_WRITES_MAX]; /* from 1 */
	uint32_t versions[WAN_BLOCKS];		 /* the last write to each block */
	struct pool_node *writing_at;
	struct volume_client client;
	struct volume_io io;
	struct op op;
	bool is_writing;
	uint64_t issued_at, write_at, check_at, audit_at;
};

struct pool_node *wan_primary(struct wan_run *r);	/* or NULL */
struct replica *wan_replica(const struct pool_node *n); /* or NULL */
/* What `n` reports about the distant replica; zeroed if nothing. */
struct group_peer_status wan_status(const struct pool_node *n);
/* Write and check for a while.  False if the run has failed. */
bool wan_run_for(struct wan_run *r, uint64_t ns);
void wan_detach(struct wan_run *r); /* until the next wan_run_for */
void wan_crash(struct wan_run *r, struct pool_node *n, uint64_t down_ns);
/* The replica's volume or snapshot must be a past state.  Returns the number of its last write. */
uint32_t wan_audit(struct wan_run *r, const struct uuid *snapshot);

#endif
