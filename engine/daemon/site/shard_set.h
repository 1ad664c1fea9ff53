/* SPDX-License-Identifier: Apache-2.0 */
/* The shards of a site, one for each store.  The functions are for the site's thread. */
#ifndef TS_SITE_SHARD_SET_H
#define TS_SITE_SHARD_SET_H

#include "engine/daemon/site/site.h"
#include "engine/port/net.h"

#define STORE_PATH_BYTES 256u
#define STORE_PROBLEM_BYTES 256u

/* A thread that runs shards: a real one in the daemon, a simulated one in tests. */
struct shard_host {
	struct env *env;
	struct net_home replication, nbd;
	/* Runs the function in that thread and waits.  After -ERR_TIMEOUT it has not run and never will. */
	int (*call)(struct shard_host *h, void (*function)(void *arg), void *arg);
	/* These two run in that thread.  open_disk adapts `opts` to the size of the disk. */
	int (*open_disk)(struct shard_host *h, const char *path, struct store_opts *opts,
			 struct disk **ret_disk);
	void (*close_disk)(struct shard_host *h, struct disk **disk);
	/* In that thread too, after the disk has turned out to have no store.  May be NULL. */
	void (*report_no_store)(struct shard_host *h, const char *path);
};

/* Add the stores and pass the set to site_open.  `inbox` belongs to env's thread.  -ERR_NOMEM. */
MUST_CHECK int shard_set_open(struct env *env, struct mailbox *inbox, struct shard_set **ret_set);
/* False after a stop that gave up on a store which hangs while it is opened. */
bool shard_set_is_closed(const struct shard_set *set);
/* After the site has stopped and the hosts have ended, or after a simulated crash. */
void shard_set_close(struct shard_set **set);

/* The number that the next store gets, or -ERR_FULL. */
int shard_set_next(const struct shard_set *set);
/* The store opens in the background, also while the site serves.  A number keeps its first host. */
void shard_set_add(struct shard_set *set, const char *path, struct shard_host *host);
/* NULL if there is no such shard. */
const char *shard_set_path(const struct shard_set *set, uint32_t shard);
/* Open the store again if it has failed or is unavailable. */
void shard_set_retry(struct shard_set *set, uint32_t shard);
/* Give up a store that is drained, has failed or is unavailable; its groups start empty on the others.
 *  -ERR_IN_USE. */
MUST_CHECK int shard_set_remove(struct shard_set *set, uint32_t shard);
struct shard_directory *shard_set_directory(struct shard_set *set);

#endif
