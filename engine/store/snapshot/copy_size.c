/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The size of a replica's copy.
 *
 * Maps count a shared block once for each volume and snapshot, whereas a copy shares it again.  An
 * exact figure would mean reading the maps, so we limit the sum by what the store holds: snapshots
 * by the data that no volume accounts for, and the total by the data that can belong to this group.
 */
#include "engine/base/saturate.h"
#include "engine/store/snapshot.h"
#include "engine/store/state/ledger.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

uint64_t replica_copy_bytes(const struct replica *r)
{
	struct replica_usage all, own;
	uint64_t data = space_data_bytes(r->s->space), snapshots = 0, others, bytes;
	uint64_t all_snapshots;
	struct snapshot_info info;
	uint32_t cursor = 0;

	replica_usage(r, &own);
	if (own.unshared_bytes == own.live_bytes && !replica_snapshot_at(r, 0, &info))
		return add_or_max(own.live_bytes, own.reserved_bytes);
	all = replicas_usage(r->s);
	all_snapshots = sub_or_zero(data, all.live_bytes);
	while (snapshots < all_snapshots && replica_snapshot_next(r, &cursor, &info))
		snapshots += info.used_bytes;
	others = sub_or_zero(all.unshared_bytes, own.unshared_bytes);
	bytes = min_u64(own.live_bytes + min_u64(snapshots, all_snapshots),
			sub_or_zero(data, others));
	/* Even empty snapshots are copied only to a store with spare space. */
	return max_u64(add_or_max(bytes, own.reserved_bytes), BLOCK_BYTES);
}
