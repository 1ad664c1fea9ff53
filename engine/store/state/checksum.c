/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checksum kinds and block versions of a replica.
 *
 * A replica becomes an XXH3 replica through its data: by a record, by an import, or by sharing the
 * maps of another.
 *
 * A block was last written by the record that the index names, or else no later than its chunk's LSN
 * in the leaf.  A clone's leaves have LSNs of another group, which `newest_destaged` caps.
 */
#include "engine/store/checksum.h"

#include "engine/store/map/map_edit.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

enum checksum_kind replica_checksum(const struct replica *r)
{
	return r->checksum;
}

void replica_note_checksum(struct replica *r, enum checksum_kind kind)
{
	if (kind != CHECKSUM_XXH3 || r->checksum == kind)
		return;
	r->checksum = kind;
	if (r->entry != NULL)
		replica_activate(r);
}

/* No record that begins after this LSN has written the block. */
static struct lsn last_write(struct replica *r, uint32_t volume, uint64_t block)
{
	struct index_hit hit = index_get(r->index, volume, block);
	struct lsn lsn = r->newest_destaged;
	struct leaf *leaf = NULL;

	if (hit.kind != INDEX_NONE)
		return hit.lsn;
	if (map_leaf_get(r->volumes[volume].map, block / LEAF_BLOCKS, &leaf) == 0 && leaf != NULL) {
		lsn = lsn_min(lsn, leaf_newest(leaf, block % LEAF_BLOCKS / CHUNK_BLOCKS));
		leaf_unpin(leaf);
	}
	return stamps_last_write(r, lsn);
}

struct block_version replica_block_version(struct replica *r, uint32_t volume, uint64_t block)
{
	const struct rvolume *v = volume < r->volume_count ? &r->volumes[volume] : NULL;
	struct block_version version = {0};

	if (v == NULL || !v->used || v->v.deleted || v->map == NULL || v->cloning ||
	    r->snaps.restoring > 0 || block > v->v.bytes / BLOCK_BYTES)
		return version;
	/* The maps can be ahead of the commit LSN while part of the journal is not replayed. */
	if (r->newest_destaged.v > r->commit.v)
		return version;
	version.volume = v->v.uuid;
	version.content_generation = r->content_generation;
	version.first = lsn_min((struct lsn){last_write(r, volume, block).v + 1}, r->commit);
	version.last = r->commit;
	for (uint32_t i = 0; i < r->epoch_count && r->epochs[i].first.v < r->commit.v; i++)
		version.epoch = r->epochs[i].epoch;
	return version;
}

bool replica_block_version_extend(struct replica *r, uint32_t volume, uint64_t block,
				  struct block_version *version)
{
	struct block_version now = replica_block_version(r, volume, block);

	if (!block_versions_overlap(version, &now) ||
	    !replica_shares_history(r, &version->epoch, version->last))
		return false;
	now.first = lsn_min(now.first, version->first);
	*version = now;
	return true;
}

bool replica_shares_history(const struct replica *r, const struct epoch *epoch, struct lsn lsn)
{
	for (uint32_t i = 0; i < r->epoch_count; i++) {
		const struct epoch *own = &r->epochs[i].epoch;

		if (own->number == epoch->number)
			return own->incarnation == epoch->incarnation && own->site == epoch->site &&
			       (i + 1 == r->epoch_count || lsn.v <= r->epochs[i + 1].first.v);
	}
	return false;
}
