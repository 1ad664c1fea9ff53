/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The base of an incremental import.
 *
 * An incremental archive applies only to the content that it was made from.  Equal digests do not prove
 * that, because they can consist of CRC32Cs.  Equal roots do, but merging also changes the maps of a
 * group that nobody writes.  In that case we look for a changed block in each volume.
 */
#include "engine/shard/archive/archive_base.h"

int base_check_step(struct base_check *c, struct replica *r, struct snapshot *base, struct op *op,
		    uint32_t bit)
{
	struct replica_volume volumes[VOLUMES_MAX];
	uint32_t count = snapshot_volumes(base, volumes, VOLUMES_MAX);
	uint64_t block = c->query.block + c->run.blocks;

	if (c->query.done.rc < 0)
		return c->query.done.rc;
	if (r == NULL || c->run.flags != 0)
		return BASE_OUTDATED;
	if (snapshot_is_current(base))
		return BASE_CURRENT;
	for (; c->volume_index < count; c->volume_index++, block = 0) {
		const struct replica_volume *v = &volumes[c->volume_index];
		uint64_t end = (v->bytes + BLOCK_BYTES - 1) / BLOCK_BYTES;

		if (block == end)
			continue;
		c->query = (struct replica_runs){.volume = v->slot,
						 .block = block,
						 .count = end - block,
						 .since = base,
						 .by_content = true,
						 .runs = &c->run,
						 .runs_max = 1};
		completion_arm(&c->query.done, op, bit);
		replica_runs(r, &c->query);
		return BASE_PENDING;
	}
	return BASE_CURRENT;
}
