/* SPDX-License-Identifier: Apache-2.0 */
/* The threads that run the shards of a daemon.  The functions are for the site's thread. */
#ifndef TS_NODE_SHARD_THREADS_H
#define TS_NODE_SHARD_THREADS_H

#include "engine/config/config.h"
#include "engine/daemon/site/shard_set.h"
#include "engine/os/uring/loop.h"

struct seal;
struct shard_threads;

/* Each thread gets a loop with `options`.  `config` is borrowed.  Errors of opening `store` are logged. */
MUST_CHECK int shard_threads_open(struct uring_loop *loop, const struct uring_options *options,
				  const struct config *config, struct shard_threads **ret);
struct shard_set *shard_threads_set(struct shard_threads *t);
struct site_activity *shard_threads_activity(struct shard_threads *t);
/* Add new stores, reopen failed ones and forget those that are gone.  Errors have been logged.
 * *ret_kept is a store that is gone from the list but still in service, or NULL. */
int shard_threads_apply(struct shard_threads *t, const struct config *config,
			const char **ret_kept);
/* Load the certificates and the list of peers.  The seals are the site's own; NULL: no TLS. */
int shard_threads_secure(struct shard_threads *t, const struct config *config,
			 struct seal *replication, struct seal *nbd);
/* After the site has stopped, and before its own TLS is closed. */
void shard_threads_close(struct shard_threads **t);

#endif
