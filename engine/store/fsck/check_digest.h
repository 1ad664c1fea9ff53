/* SPDX-License-Identifier: Apache-2.0 */
/* engine/store/fsck/check_digest.h: content digests of a volume whose journal is not folded yet. */
#ifndef TS_STORE_CHECK_DIGEST_H
#define TS_STORE_CHECK_DIGEST_H

#include "engine/store/journal/index.h"
#include "proto/store.h"

struct leaf_digest {
	uint64_t leaf_no, digest;
	bool on_disk;
};

/* Digests of the leaves of one volume that hold data; the owner frees `items`. */
struct leaf_digests {
	struct leaf_digest *items;
	size_t count, max;
	bool no_memory;
};

/* Add the digest of a leaf with the index laid over it. */
void check_digest_add(struct leaf_digests *d, const struct disk_leaf *leaf, uint64_t leaf_no,
		      const struct index *x, uint32_t volume);
/* Digest of the whole tree; uses `d` as scratch.  Not valid if d->no_memory is set afterwards. */
uint64_t check_digest_tree(struct leaf_digests *d, const struct index *x, uint32_t volume);

#endif
