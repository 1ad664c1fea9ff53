/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Correcting the base from which an earlier snapshot is fetched.
 *
 * A site names the nearest snapshot that it has before it knows which volumes the wanted one holds.
 * Either may be of chosen volumes only, and a volume that the base lacks is sent in full.  So once
 * the source has listed the volumes, we look further back for a snapshot that has more of them.
 */
#include <stdlib.h>

#include "engine/repl/follower.h"

#define TOLERATED_PART 8u /* an older base differs more, which outweighs a small volume */

/* The data of the wanted volumes that a snapshot here does not have. */
static uint64_t lacking_bytes(struct repl_follower *f, const struct uuid *snapshot)
{
	uint32_t count = replica_snapshot_volumes(f->replica, snapshot, f->volumes, VOLUMES_MAX);
	uint64_t bytes = 0;

	for (uint32_t i = 0; i < f->full->volume_count; i++) {
		const struct frame_volume *wanted = &f->full->volumes[i];
		uint32_t k = 0;

		while (k < count && !uuid_equal(&f->volumes[k].uuid, &wanted->uuid))
			k++;
		bytes += k == count ? wanted->used_bytes : 0;
	}
	return bytes;
}

struct uuid earlier_base_choose(struct repl_follower *f)
{
	uint64_t total = lacking_bytes(f, &(struct uuid){{0}}), least = lacking_bytes(f, &f->like);
	uint32_t count = replica_snapshots(f->replica, NULL, 0);
	struct snapshot_info *infos;
	struct uuid best = f->like;

	if (uuid_is_nil(&best) || least <= total / TOLERATED_PART)
		return best;
	infos = calloc(count + 1, sizeof(*infos));
	if (infos == NULL)
		return best;
	(void)replica_snapshots(f->replica, infos, count);
	while (count-- > 0 && least > total / TOLERATED_PART) {
		const struct snapshot_info *i = &infos[count];
		uint64_t bytes;

		if (!i->pinned || i->damaged || (i->flags & RECORD_SNAP_BRANCH) != 0 ||
		    i->lsn.v > f->earlier_lsn.v)
			continue;
		bytes = lacking_bytes(f, &i->uuid);
		if (bytes < least) {
			least = bytes;
			best = i->uuid;
		}
	}
	free(infos);
	return least < total ? best : (struct uuid){{0}};
}
