/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that never pause, on up to four simulated sites; see load_pool.c. */
#ifndef TS_SIM_LOAD_POOL_H
#define TS_SIM_LOAD_POOL_H

#include "tests/sim/load_client.h"
#include "tests/sim/pool_world.h"

#define LOAD_USERS_MAX 16u

enum load_kind {
	LOAD_COPIER,   /* 1 MiB at depth 8 */
	LOAD_DATABASE, /* 4 KiB at depth 1 */
	LOAD_RANDOM,   /* scattered blocks at depth 32 */
};

/* A group with one volume, and its client. */
struct load_user {
	enum load_kind kind;
	char group[8];
	char sites[4]; /* letters; the primary is first */
	bool started;
	struct load_client client;
};

struct load_pool {
	struct pool pool;
	struct load_report report;
	struct prng prng;
	struct load_user users[LOAD_USERS_MAX];
	uint32_t user_count;
	char faulty; /* the site whose copies may be out of sync */
};

void load_pool_open(struct load_pool *p, uint64_t seed, uint32_t site_count, uint64_t store_bytes);
void load_pool_close(struct load_pool *p);
struct pool_node *load_node(struct load_pool *p, char site);
struct world_link *load_link(struct load_pool *p, char from, char to);

struct load_user *load_user_add(struct load_pool *p, enum load_kind kind, const char *sites);
void load_user_start(struct load_pool *p, struct load_user *u);
/* Both fail the run if a role moves or a copy leaves an in-sync set. */
void load_pool_run(struct load_pool *p, uint64_t ns);
/* Measures from zero, and also fails the run if a client is starved. */
void load_pool_measure(struct load_pool *p, uint64_t ns);
/* The site must be no primary.  Fails the run unless it is in sync again in time. */
void load_pool_restart(struct load_pool *p, char site, uint64_t down_ns, uint64_t within_ns);
/* The site loses power for good.  Its groups must fail over with all acknowledged writes. */
void load_pool_fail_over(struct load_pool *p, char site);

#endif
