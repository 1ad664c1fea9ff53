/* SPDX-License-Identifier: Apache-2.0 */
/* Many synchronous sites in the simulator; see pool_world.c. */
#ifndef TS_TESTS_SIM_POOL_WORLD_H
#define TS_TESTS_SIM_POOL_WORLD_H

#include "engine/daemon/site/shard_set.h"
#include "engine/quorum/fsm/roster_change.h"
#include "engine/quorum/member/member.h"
#include "tests/lib/requests.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/world.h"

#define POOL_FIXED_MAX 4u /* sites of POOL_FIXED */
#define POOL_NODES_MAX (CLUSTER_SITES_MAX + 4u)

enum pool_kind {
	POOL_FIXED, /* every node votes, and its id is its index + 1; four sites get a witness */
	POOL_RAFT,  /* two sites and a witness vote, and the other sites join */
	POOL_ETCD,  /* the same with etcd in place of the witness */
};

struct pool_spec {
	enum pool_kind kind;
	uint32_t site_count;
	const char *const *zones; /* for each site */
	uint32_t groups_max;	  /* of a store */
	bool has_distant;	  /* the last site is outside the quorum; not with POOL_FIXED */
	bool has_firewall;	  /* that site only calls out, and its link has a limit */
	uint32_t probe_ms;	  /* as in struct site_opts */
	uint64_t large_bytes; /* of stores for saturating load, which also get more memory; or 0 */
	bool has_hosts;	      /* each node has a host ID */
	bool keeps_crc32c;    /* no group switches to XXH3 */
};

struct pool;

struct pool_node {
	struct pool *pool;
	uint32_t id; /* 0: it has not joined yet */
	const char *zone;
	char name[8], replication[24], nbd[24], quorum_address[24];
	struct roster_seed seed;
	uint64_t applied; /* version of the roster that the site runs with */
	struct world_node *node;
	struct world_env *engine, *quorum; /* the witness has no engine */
	struct sim_disk *disk, *quorum_disk, *own_disk;
	struct member *member;
	struct mailbox *inbox, *outbox;
	struct site *site;
	struct shard_set *shards;
	struct shard_host host;
	struct op op;
	bool running, joins, distant;
	bool unaudited;	  /* its next boot begins with a first audit, as after an upgrade */
	uint64_t boot_at; /* while it is down; 0: not planned */
};

struct pool {
	struct world *w;
	struct pool_spec spec;
	struct sim_etcd *etcd;
	uint32_t site_count, node_count, mutant; /* the sites come first among the nodes */
	uint32_t store_mutant, member_mutant;
	struct pool_node nodes[POOL_NODES_MAX];
	struct member_peer members[POOL_FIXED_MAX + 1];
	uint32_t member_count;
	uint32_t snapshot_entries; /* between compactions of the quorum's log; 0: the default */
	bool restarts_stale_sites; /* as systemd does; otherwise a stale store fails the run */
	struct shapes *shapes;	   /* pool_audit.c */
	struct conductor_request request;
	struct op op;
	bool failed;
	char what[1024];
};

/* Formats and boots all nodes, and waits until those that join are sites of the cluster. */
void pool_open(struct pool *p, uint64_t seed, const struct pool_spec *spec);
struct pool_node *pool_site(struct pool *p, uint32_t id);
/* Remove a site for good.  A new machine with a new name and id takes its place among the nodes. */
void pool_replace(struct pool_node *n, const char *name);
/* `quorum replace` at another site, for a voter that has lost its state. */
void pool_readmit(const struct pool_node *n, const struct pool_node *at);
void pool_close(struct pool *p);
PRINTF_LIKE(2, 3) void pool_fail(struct pool *p, const char *format, ...);
PRINTF_LIKE(2, 3) void pool_say(struct pool *p, const char *format, ...); /* with TS_TEST_LOG */
/* Run the world, and boot the nodes that are due.  False if the run has failed. */
bool pool_run(struct pool *p, uint64_t ns);
void pool_boot(struct pool_node *n); /* unless it is up */
void pool_crash(struct pool_node *n, enum world_crash_how how, uint64_t down_ns); /* 0: for good */
void pool_format_store(struct pool_node *n);		     /* the node is up, but does not run */
struct conductor *pool_conductor(const struct pool_node *n); /* NULL: it does not serve */
/* Begin p->request, whose arguments the caller fills in. */
struct conductor_request *pool_request(struct pool *p, const struct request_kind *kind,
				       const char *group);
int pool_submit(struct pool_node *n); /* the result of p->request */

/* pool_audit.c */
void pool_check_store(struct pool_node *n, bool reads_data);
void pool_audit(struct pool *p, bool with_shapes); /* at the end of a run */

#endif
