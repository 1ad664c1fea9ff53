/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated site with several stores; see stores_site.c. */
#ifndef TS_TESTS_SIM_STORES_SITE_H
#define TS_TESTS_SIM_STORES_SITE_H

#include "engine/daemon/site/directory.h"
#include "engine/daemon/site/shard_set.h"
#include "tests/sim/site_sim.h"

#define SIM_STORES 3u

struct sim_store {
	struct shard_host host;
	struct sim_disk *disk;
	bool missing;		 /* it cannot be opened */
	bool deaf;		 /* calls to its thread time out */
	struct shard_view *view; /* lets the checker look without a call; NULL: not known yet */
};

struct stores_site {
	struct sim_site *x;
	uint32_t count; /* 0: the site is not sharded, and stores[0].disk is its store */
	struct sim_store stores[SIM_STORES];
	uint32_t first; /* the store that is shard 0 in this boot */
	struct shard_set *set;
};

void stores_site_init(struct stores_site *s, struct sim_site *x, uint32_t count);
void stores_site_boot(struct stores_site *s,
		      struct site_opts *opts); /* in another order each time */
void stores_site_crashed(struct stores_site *s);
void stores_site_reload(struct stores_site *s); /* as after SIGHUP */
struct conductor *stores_site_conductor(struct stores_site *s, uint32_t store); /* NULL: not open */

#endif
