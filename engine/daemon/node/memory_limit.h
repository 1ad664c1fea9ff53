/* SPDX-License-Identifier: Apache-2.0 */
/* The setting `memory` under the memory limit of the daemon's cgroup; see memory_limit.c. */
#ifndef TS_NODE_MEMORY_LIMIT_H
#define TS_NODE_MEMORY_LIMIT_H

#include "engine/config/config.h"

#define MEMORY_WARNING_BYTES 256U

/* The lowest limit of this process's cgroup and its ancestors, or UINT64_MAX. */
uint64_t memory_limit_read(void);
/* Lowers a default that the limit cannot hold.  Returns whether it did. */
bool memory_limit_apply(struct config *config, uint64_t limit_bytes);
/* By how much each store's map cache may grow beyond a default `memory`. */
uint64_t memory_limit_growth_bytes(const struct config *config, uint64_t limit_bytes);
/* Returns `ret` with a sentence if the stores can outgrow the limit, and otherwise NULL. */
const char *memory_limit_warning(const struct config *config, uint64_t limit_bytes,
				 char ret[MEMORY_WARNING_BYTES]);

#endif
