/* SPDX-License-Identifier: Apache-2.0 */
/* The bytes that stand for an unreadable block in a store, a resync, an archive or a backup. */
#ifndef TS_BASE_PLACEHOLDER_H
#define TS_BASE_PLACEHOLDER_H

#include "engine/base/checksum.h"

/* The checksum of a block below a lost map page, whose own is unknown. */
#define PLACEHOLDER_UNKNOWN_CHECKSUM 0x54534f4cU

/* Fill a block with the placeholder for the lost data that had this checksum. */
void placeholder_fill(void *block, uint32_t checksum, enum checksum_kind kind);
/* Whether a block that comes with this checksum is a placeholder.  `ret_kind` may be NULL. */
bool block_is_placeholder(const void *block, uint32_t checksum, enum checksum_kind *ret_kind);

#endif
