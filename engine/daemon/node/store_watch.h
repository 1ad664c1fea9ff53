/* SPDX-License-Identifier: Apache-2.0 */
/* Noticing that the file of an open store has been deleted; see store_watch.c. */
#ifndef TS_NODE_STORE_WATCH_H
#define TS_NODE_STORE_WATCH_H

#include <sys/types.h>

#include "engine/config/config.h"

/* It starts zeroed.  A replaced store has two entries until its first file is closed. */
struct store_watch {
	struct watched_store {
		dev_t device;
		ino_t inode; /* 0: the entry is unused */
		char path[CONFIG_PATH_BYTES];
	} stores[2 * SHARDS_MAX];
};

/* These can block.  The first remembers the files that the configuration names now. */
void store_watch_add(struct store_watch *w, const struct config *config);
/* The former path of a store that this process has open, and that has no name any more; or NULL. */
const char *store_watch_find_deleted(struct store_watch *w);

#endif
