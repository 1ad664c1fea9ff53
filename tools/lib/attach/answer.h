/* SPDX-License-Identifier: Apache-2.0 */
/* tools/lib/attach/answer.h: what a site answers, one chunk at a time (extended headers; proto/nbd.md). */
#ifndef TS_ATTACH_ANSWER_H
#define TS_ATTACH_ANSWER_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "proto/nbd.h"

enum answer_kind {
	ANSWER_NONE,
	ANSWER_DATA, /* `bytes` of data for `off` follow what was used */
	ANSWER_HOLE, /* `bytes` at `off` read as zeroes */
	ANSWER_MAP,  /* `count` extents are at `body`, 16 bytes each: length, flags */
	ANSWER_ERROR,
	ANSWER_POSITION, /* NBD_POSITION_BYTES are at `body` */
};

struct answer {
	enum answer_kind kind;
	uint64_t cookie;
	bool last; /* nothing more comes for this cookie, but the data of this chunk */
	uint64_t off;
	uint32_t bytes;
	uint32_t error;	  /* NBD_E... */
	uint32_t context; /* MAP */
	uint32_t count;
	const uint8_t *body; /* within `in` */
};

#define ANSWER_BYTES_MAX (72u << 10) /* of a chunk that is not data */

/* The bytes that the next chunk took, without data; 0: more are needed; -ERR_PROTOCOL. */
MUST_CHECK int answer_take(const uint8_t *in, uint32_t bytes, struct answer *ret);

#endif
