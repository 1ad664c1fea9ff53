/* SPDX-License-Identifier: Apache-2.0 */
/* The store of fake_store.c has no labels, clones or block versions, and never reuses a slot. */
#include "engine/base/err.h"
#include "engine/store/checksum.h"
#include "engine/store/labels.h"
#include "engine/store/volume_create.h"

const struct label_set *replica_labels(const struct replica *r)
{
	static const struct label_set none;

	return &none;
}

int replica_stage_labels(struct replica *staging, const struct label_set *labels)
{
	return labels->count == 0 ? 0 : -ERR_UNSUPPORTED;
}

bool replica_slot_was_reused(const struct replica *r, uint32_t slot)
{
	return false;
}

struct block_version replica_block_version(struct replica *r, uint32_t volume, uint64_t block)
{
	return (struct block_version){0};
}

bool replica_block_version_extend(struct replica *r, uint32_t volume, uint64_t block,
				  struct block_version *version)
{
	return false;
}

int replica_origin_check(const struct replica *r, const struct volume_origin *origin)
{
	return -ERR_NOT_FOUND;
}
