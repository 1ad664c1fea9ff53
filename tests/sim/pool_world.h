/* SPDX-License-Identifier: Apache-2.0 */
/* Three or four synchronous sites in the simulator; see pool_world.c. */
#ifndef TS_TESTS_SIM_POOL_WORLD_H
#define TS_TESTS_SIM_POOL_WORLD_H

#include "engine/quorum/member.h"
#include "engine/site/shard_set.h"
#include "tests/lib/requests.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/world.h"

#define POOL_SITES_MAX 4u
#define POOL_NODES_MAX 5u

struct pool;

struct pool_node {
	struct pool *pool;
	uint32_t id; /* its index + 1 */
	const char *name, *zone;
	char replication[24], nbd[24];
	struct world_node *node;
	struct world_env *engine, *quorum; /* the witness has no engine */
	struct sim_disk *disk, *quorum_disk, *own_disk;
	struct member *member;
	struct mailbox *inbox, *outbox;
	struct site *site;
	struct shard_set *shards;
	struct shard_host host;
	struct op op;
	bool booted;
	uint64_t boot_at; /* while it is down; 0: not planned */
};

struct pool {
	struct world *w;
	uint32_t site_count, node_count, mutant;
	struct pool_node nodes[POOL_NODES_MAX];
	struct member_peer members[POOL_NODES_MAX];
	struct conductor_request request;
	struct op op;
	bool failed;
	char what[1024];
};

/* Four sites get a witness.  `zones` has one entry for each site.  Formats and boots all of them. */
void pool_open(struct pool *p, uint64_t seed, uint32_t site_count, const char *const *zones);
void pool_close(struct pool *p);
PRINTF_LIKE(2, 3) void pool_fail(struct pool *p, const char *format, ...);
PRINTF_LIKE(2, 3) void pool_say(struct pool *p, const char *format, ...); /* with TS_TEST_LOG */
/* Run the world, and boot the nodes that are due.  False if the run has failed. */
bool pool_run(struct pool *p, uint64_t ns);
void pool_boot(struct pool_node *n); /* unless it is up */
void pool_crash(struct pool_node *n, enum world_crash_how how, uint64_t down_ns); /* 0: for good */
struct conductor *pool_conductor(const struct pool_node *n); /* NULL: it does not serve */
/* Begin p->request, whose arguments the caller fills in. */
struct conductor_request *pool_request(struct pool *p, const struct request_kind *kind,
				       const char *group);
int pool_submit(struct pool_node *n); /* the result of p->request */

#endif
