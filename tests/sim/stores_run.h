/* SPDX-License-Identifier: Apache-2.0 */
/* The world of the scenarios for sites with several stores; see stores_run.c. */
#ifndef TS_TESTS_SIM_STORES_RUN_H
#define TS_TESTS_SIM_STORES_RUN_H

#include "tests/sim/runner.h"
#include "tests/sim/stores_site.h"

#define GROUPS 3u
#define DISK_STALL_MS 2000u

struct run {
	struct sim sim;
	struct stores_site sites[SIM_SITES];
	struct uuid groups[GROUPS];
	struct client *clients[GROUPS];
	uint8_t **empty_store; /* the image of one that was just formatted */
	struct conductor_request request;
	struct op op;
	bool last_is_alone;	      /* the last group has no replica at b */
	void (*check)(struct run *r); /* after every event; may be NULL */
};

struct stores_scenario {
	void (*set_mutant)(struct sim *s, uint32_t mutant);
	void (*play)(struct run *r); /* begins with all groups in sync, and served by a */
	bool last_is_alone;
};
void stores_run(const struct stores_scenario *scenario, const struct runner_opts *opts,
		uint64_t seed, struct runner_result *ret);

static inline bool is_replicated(const struct run *r, uint32_t group)
{
	return !r->last_is_alone || group != GROUPS - 1;
}

uint32_t draw(struct run *r, uint32_t below);
/* The store of a group at a site, or SIM_STORES. */
uint32_t probe(struct run *r, uint32_t site, uint32_t group, struct group_probe *ret);
bool serves(struct run *r, uint32_t site, uint32_t group);
bool all_in_sync(struct run *r);
void eventually(struct run *r, bool (*holds)(struct run *r), const char *what);
void submit(struct run *r, uint32_t site, uint32_t store); /* r->request, which must succeed */
void create_group(struct run *r, uint32_t g, uint64_t seed);
struct sim_store *some_store(struct run *r, uint32_t site);
void break_disk(struct run *r, struct sim_disk *disk);
void repair_site(struct run *r, uint32_t site);
void heal(struct run *r);
void switch_over(struct run *r, uint32_t g, uint32_t site);
void read_everything_at(struct run *r, uint32_t site);

struct shard_directory *directory_of(struct run *r, uint32_t site); /* NULL: down or not sharded */
uint32_t shard_of(const struct run *r, uint32_t site, uint32_t store);
int start_move(struct run *r, uint32_t site, uint32_t g, uint32_t store);
struct move_sighting {
	const char *state;
	char note[STORE_MOVE_NOTE_BYTES];
};
struct move_sighting some_move(struct run *r, uint32_t site); /* its state is "" if there is none */
bool no_moves(struct run *r);

#endif
