/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sharing between two leaves that cover the same offsets of different maps.
 *
 * `l` comes from map_leaf_edit.  The caller has locked both leaves, and no checkpoint is being captured.
 */
#ifndef TS_STORE_MAP_SHARE_H
#define TS_STORE_MAP_SHARE_H

#include "engine/store/map/map_edit.h"

/*
 * Make the given blocks of entry i refer to the donor's blocks, which must have data.  `l` is private.
 * Returns 0, or -ERR_FULL or -ERR_NOMEM without effect.
 */
MUST_CHECK int leaf_share_blocks(struct leaf *l, struct leaf *donor, uint32_t i, uint16_t blocks,
				 struct lsn lsn);
/* Whether both have data, name the same blocks on the disk, and are not one page already. */
bool leaf_duplicates(const struct leaf *l, const struct leaf *donor);
/*
 * Replace a leaf by the page of a donor that it duplicates, and then each parent that has become
 * equal to the donor's.  Returns 0; -ERR_AGAIN if a checkpoint must write one of the leaves first;
 * or the errors of leaf_own.  The content is unchanged in any case.
 */
MUST_CHECK int leaf_share_page(struct leaf *l, const struct leaf *donor);

#endif
