/* SPDX-License-Identifier: Apache-2.0 */
/* Placed groups on many simulated sites, and the invariants that hold for them; see cluster_run.c. */
#ifndef TS_TESTS_SIM_CLUSTER_RUN_H
#define TS_TESTS_SIM_CLUSTER_RUN_H

#include "engine/shard/ops/request_cluster.h"
#include "tests/sim/client.h"
#include "tests/sim/pool_world.h"

#define RUN_GROUPS_MAX 1024u
#define RUN_VOLUME_BYTES (1u << 20)
#define RUN_REBUILD_AFTER_S 5u

#define FOR_EACH_GROUP(g, r) \
	for (struct run_group *g = (r)->groups; g < (r)->groups + (r)->group_count; g++)
#define FOR_EACH_NODE(n, r) \
	for (struct pool_node *n = (r)->pool.nodes; n < (r)->pool.nodes + (r)->pool.node_count; n++)
#define FOR_EACH_SITE(n, r) \
	for (struct pool_node *n = (r)->pool.nodes; n < (r)->pool.nodes + (r)->pool.site_count; n++)

struct run_group {
	char name[16];
	struct vg_view view; /* the newest that any site has */
	struct lsn acknowledged;
	uint32_t copies_started;
	uint32_t fewest_members; /* of the in-sync set, since the caller last set this */
	struct client *client;	 /* may be NULL */
	/* By node: the site has left the group since the caller last cleared this. */
	bool departed[POOL_NODES_MAX];
};

struct cluster_run {
	struct pool pool;
	struct prng prng;
	struct run_group groups[RUN_GROUPS_MAX];
	uint32_t group_count;
	uint64_t think_ns;		   /* of new clients; 0: 200 ms */
	uint64_t versions[POOL_NODES_MAX]; /* of each site's table, as last read */
	uint64_t checked_at;
	bool calm;	       /* one fault at a time, so the limits hold exactly */
	bool keeps_copies;     /* no fault at all, so no in-sync set may shrink */
	bool clients_follow;   /* they name a session, as attach does */
	bool clients_saturate; /* they keep a queue of large requests */
	uint32_t restored;     /* a bit for each node whose store was replaced by an old image */
	uint64_t rebuilds, drained;
};

/* Sites alternate between the zones x and y. */
struct cluster_run *run_open(uint64_t seed, enum pool_kind kind, uint32_t site_count,
			     uint32_t groups_max, uint32_t mutant);
struct cluster_run *run_open_spec(uint64_t seed, struct pool_spec spec, uint32_t mutant);
void run_close(struct cluster_run *r);
uint32_t run_draw(struct cluster_run *r, uint32_t below);

/* Submit pool.request, and fail the run unless it succeeds.  It is repeated after a timeout. */
void run_must(struct pool_node *n);
struct run_group *run_create_group(struct cluster_run *r, struct pool_node *at);
struct run_group *run_create_copies(struct cluster_run *r, struct pool_node *at, uint8_t copies,
				    uint8_t min_isr);
void run_create_volume(struct cluster_run *r, const struct run_group *g, const char *name);
void run_start_client(struct cluster_run *r, struct run_group *g);

struct pool_node *run_primary(struct cluster_run *r, const struct run_group *g);
struct pool_node *run_peer(struct cluster_run *r, const struct run_group *g); /* NULL: none */
bool run_probe(const struct pool_node *n, const struct run_group *g, struct group_probe *ret);
uint32_t run_partner_count(struct cluster_run *r, const struct pool_node *n);
/* The most copies that one group has started since the last call. */
uint32_t run_take_copies_started(struct cluster_run *r);

typedef bool run_condition(struct cluster_run *r, const struct run_group *g);
run_condition run_is_served, run_has_copies, run_has_no_old_replica;
/* Run until the condition holds for every group.  False if the run has failed. */
bool run_await(struct cluster_run *r, run_condition *holds, const char *what);
void run_report_stuck(struct cluster_run *r, const struct run_group *g, const char *what);
void run_cut(struct pool_node *a, struct pool_node *b, bool cut); /* both ways */
void run_mend(struct cluster_run *r); /* boot every node and restore every path */
bool run_heal(struct cluster_run *r); /* the same, and wait until all groups have their copies */

#endif
