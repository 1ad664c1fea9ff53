/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The limits on snapshots.
 *
 * A snapshot that an administrator asks for must stay within the limits of its group and of the store,
 * and within the memory setting.  A snapshot that replication needs can go beyond them, into a reserve.
 * So can one that another site has admitted, because a replica should list what its primary lists.
 */
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define SMALL_TABLE_ROOTS \
	60000u /* earlier versions admitted these, whatever the memory and space */
#define SPARE_PAGES 32u

uint32_t store_snapshot_volumes(const struct store *s)
{
	return s->snapshots.roots;
}

enum snapshot_limit store_snapshot_limit(const struct store *s, uint32_t listed, uint32_t volumes,
					 enum snapshot_taker taker)
{
	bool user = taker == SNAPSHOT_BY_USER;
	uint32_t roots = s->snapshots.roots + volumes;

	if (listed >= SNAPSHOTS_MAX + (user ? 0 : SNAPSHOTS_RESERVE))
		return SNAPSHOT_LIMIT_GROUP;
	if (roots > SNAPSHOT_VOLUMES_MAX + (user ? 0 : SNAPSHOT_VOLUMES_RESERVE))
		return SNAPSHOT_LIMIT_STORE;
	if (roots <= SMALL_TABLE_ROOTS)
		return SNAPSHOT_LIMIT_NONE;
	if (user && s->snapshots.memory_bytes + s->labels.memory_bytes > budget_snapshot_bytes(s))
		return SNAPSHOT_LIMIT_MEMORY;
	/* A checkpoint that finds no page for its tables fails the store. */
	if (space_spare_pages(s->space) < volumes / VOLUMES_PER_PAGE + SPARE_PAGES * (user ? 2 : 1))
		return SNAPSHOT_LIMIT_SPACE;
	return SNAPSHOT_LIMIT_NONE;
}

enum snapshot_limit replica_snapshot_limit(const struct replica *r, uint32_t volumes,
					   enum snapshot_taker taker)
{
	uint32_t live = 0;

	for (uint32_t i = 0; i < r->volume_count && volumes == 0; i++)
		live += r->volumes[i].used && !r->volumes[i].v.deleted;
	return store_snapshot_limit(r->s, r->snaps.listed, volumes + live, taker);
}

const char *snapshot_limit_text(enum snapshot_limit limit)
{
	static_assert(SNAPSHOTS_MAX == 4096 && SNAPSHOT_VOLUMES_MAX == 1048576, "as in the texts");

	switch (limit) {
	case SNAPSHOT_LIMIT_NONE:
		break;
	case SNAPSHOT_LIMIT_GROUP:
		return "the group has reached its snapshot limit of 4096; delete some of its snapshots";
	case SNAPSHOT_LIMIT_STORE:
		return "the store has reached its limit of 1048576 volume snapshots; delete snapshots of any group on this store";
	case SNAPSHOT_LIMIT_MEMORY:
		return "the store's snapshots have reached the limit of its memory; delete snapshots of any group on this store, or raise the setting 'memory'";
	case SNAPSHOT_LIMIT_SPACE:
		return "the store has no space for a larger snapshot table; delete snapshots or run 'twinshore store grow'";
	}
	return "";
}
