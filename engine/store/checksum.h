/* SPDX-License-Identifier: Apache-2.0 */
/* The kind of a replica's block checksums, and the versions of blocks that a CRC32C cannot identify. */
#ifndef TS_STORE_CHECKSUM_H
#define TS_STORE_CHECKSUM_H

#include "engine/base/checksum.h"
#include "proto/block_version.h"

struct replica;

/* XXH3 once its journal, volumes or snapshots may contain such a block.  That is permanent. */
enum checksum_kind replica_checksum(const struct replica *r);
/* For the store: the replica receives blocks of this kind, or the maps of a replica of this kind. */
void replica_note_checksum(struct replica *r, enum checksum_kind kind);

/* The committed version of a block.  Its range is widest while the block's leaf is cached. */
struct block_version replica_block_version(struct replica *r, uint32_t volume, uint64_t block);
/* Widen an earlier result up to the commit LSN.  Returns false if the block may have changed. */
bool replica_block_version_extend(struct replica *r, uint32_t volume, uint64_t block,
				  struct block_version *version);
/* Whether this replica and one that has reached `epoch` have the same records below `lsn`. */
bool replica_shares_history(const struct replica *r, const struct epoch *epoch, struct lsn lsn);

#endif
