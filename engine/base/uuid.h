/* SPDX-License-Identifier: Apache-2.0 */
/* engine/base/uuid.h: 128-bit identities (RFC 4122 version 4 when made here). */
#ifndef TS_BASE_UUID_H
#define TS_BASE_UUID_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "engine/base/attr.h"

struct uuid {
	uint8_t b[16];
};

#define UUID_TEXT_BYTES 37 /* 36 characters and a NUL */

static inline bool uuid_equal(const struct uuid *a, const struct uuid *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

static inline int uuid_compare(const struct uuid *a, const struct uuid *b)
{
	return memcmp(a->b, b->b, sizeof(a->b));
}

/* For tables of lists: where things of that identity are.  Random bytes of version 4 only. */
#define UUID_BUCKETS 2048u
static inline uint32_t uuid_bucket(const struct uuid *u)
{
	return (uint32_t)((u->b[0] ^ u->b[5] ^ u->b[15]) | (u->b[1] ^ u->b[14]) << 8) % UUID_BUCKETS;
}

bool uuid_is_nil(const struct uuid *u);
void uuid_from_random(struct uuid *ret_u, const uint8_t random[16]); /* sets version and variant */
const char *uuid_format(const struct uuid *u, char ret_text[UUID_TEXT_BYTES]);
#define UUID_TEXT(u) uuid_format(u, (char[UUID_TEXT_BYTES]){0})	 /* lives until the block ends */
MUST_CHECK int uuid_parse(const char *text, struct uuid *ret_u); /* -ERR_INVALID */

/* NAME-XXXXXXXX with the start of the UUID, to tell apart two objects of one name.  NAME is
 * shortened to fit ret_bytes, which is at least 11. */
void uuid_qualify_name(const struct uuid *u, const char *name, char *ret, uint32_t ret_bytes);

#endif
