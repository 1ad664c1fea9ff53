/* SPDX-License-Identifier: Apache-2.0 */
/* The space that deleting snapshots would free, for `df` and the web page; see snapshot_space.c. */
#ifndef TS_SHARD_SNAPSHOT_SPACE_H
#define TS_SHARD_SNAPSHOT_SPACE_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"

struct conductor;
struct group;
struct group_usage;

struct space_figure {
	bool known;
	uint64_t bytes, store_version;
	struct mono_ns began, ended;
};

/* Keep the groups' figures current for a while.  With `at_once`, those that are cheap are renewed now. */
void snapshot_space_want(struct conductor *c, bool at_once);
/* What deleting one snapshot would free.  False until it has been measured, which this call asks for. */
bool snapshot_space_own(struct conductor *c, const struct uuid *group, const struct uuid *snapshot,
			uint64_t *ret_bytes);
void snapshot_space_status(const struct group *g, struct group_usage *usage);

void snapshot_space_progress(struct conductor *c);
bool snapshot_space_is_idle(const struct conductor *c);
void snapshot_space_free(struct conductor *c);

#endif
