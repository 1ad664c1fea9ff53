/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The choice of the checksum for a group's writes.
 *
 * Writes get XXH3.  Tests can keep a group on CRC32C until its first XXH3 record, which switches every
 * replica for good.
 */
#include "engine/store/checksum.h"

#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/group_io.h"
#include "engine/store/store.h"

enum checksum_kind group_checksum(const struct group *g)
{
	const struct conductor *c = g->c;
	const struct replica *r;

	if (!c->o.keep_crc32c && !SEEDED_BUG(c->o.store_mutant, STORE_MUTANT_CRC_ONLY))
		return CHECKSUM_XXH3;
	r = replica_find(c->store, &g->uuid);
	return r != NULL ? replica_checksum(r) : CHECKSUM_CRC32C;
}
