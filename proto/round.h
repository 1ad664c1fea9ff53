/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal snapshots that end the rounds of a lagging asynchronous replica.
 *
 * They are ordinary snapshots with a marked UUID, so that a site recognizes even the deletion of one that it
 * does not have.  Their names begin like those of snapshot mode, which no release backfills.
 */
#ifndef TS_PROTO_ROUND_H
#define TS_PROTO_ROUND_H

#include <string.h>

#include "engine/base/uuid.h"

#define ROUND_NAME_PREFIX "ship-round"
#define ROUND_UUID_SUFFIX "rounds"
#define ROUND_UUID_SUFFIX_AT 10U

/* Version 8 is for custom layouts (RFC 9562), so no random UUID can have the mark. */
static inline void round_uuid_mark(struct uuid *uuid)
{
	uuid->b[6] = (uint8_t)((uuid->b[6] & 0x0FU) | 0x80U);
	memcpy(uuid->b + ROUND_UUID_SUFFIX_AT, ROUND_UUID_SUFFIX,
	       sizeof(uuid->b) - ROUND_UUID_SUFFIX_AT);
}

static inline bool is_round_snapshot(const struct uuid *uuid)
{
	return uuid->b[6] >> 4U == 8 && memcmp(uuid->b + ROUND_UUID_SUFFIX_AT, ROUND_UUID_SUFFIX,
					       sizeof(uuid->b) - ROUND_UUID_SUFFIX_AT) == 0;
}

#endif
