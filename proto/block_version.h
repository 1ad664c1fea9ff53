/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The version of a block of a live volume, named by its place in the group's history.
 *
 * A CRC32C cannot tell the versions of a block apart (engine/base/checksum.h).  A site therefore states
 * over which range of commit LSNs its block was unchanged.  Two sites have the same version if their
 * ranges meet in a history that they share.
 */
#ifndef TS_PROTO_BLOCK_VERSION_H
#define TS_PROTO_BLOCK_VERSION_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "proto/cursor.h"

#define BLOCK_VERSION_BYTES 60u

/* All zero: unknown. */
struct block_version {
	struct uuid volume;
	uint64_t content_generation; /* a rollback changes blocks without writing them */
	struct lsn first, last;	     /* both inclusive */
	struct epoch epoch;	     /* of the record that ends at `last` */
};

static inline bool block_version_is_known(const struct block_version *v)
{
	return v->last.v != 0;
}

/* Whether both are the same version, provided that one's history is a prefix of the other's. */
bool block_versions_overlap(const struct block_version *a, const struct block_version *b);

void block_version_put(struct cursor *c, const struct block_version *v);
struct block_version block_version_get(struct cursor *c);

#endif
