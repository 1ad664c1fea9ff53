/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/answer.c
 * Purpose.     Read one chunk of an answer; whether it fits a request is for those who know the request.
 * Failure.     -ERR_PROTOCOL: the stream is out of step, nothing after it can be believed.
 */
#include "tools/lib/attach/answer.h"

#include <string.h>

#include "engine/base/err.h"
#include "engine/base/types.h"

static int take_map(struct cursor *c, uint32_t length, struct answer *a)
{
	a->kind = ANSWER_MAP;
	a->context = get_u32_be(c);
	a->count = get_u32_be(c);
	a->body = c->at;
	return length >= 8 && (length - 8) / 16 == a->count && (length - 8) % 16 == 0 ? 0 : -1;
}

static int take_error(struct cursor *c, uint32_t length, struct answer *a)
{
	a->kind = ANSWER_ERROR;
	a->error = get_u32_be(c);
	return length >= 6 && a->error != 0 ? 0 : -1;
}

/* What stands behind the head, `length` of it; a DATA chunk has its offset there. */
static int take_body(struct cursor *c, uint16_t type, uint32_t length, struct answer *a)
{
	switch (type) {
	case NBD_CHUNK_NONE:
		a->kind = ANSWER_NONE;
		return length == 0 && a->last ? 0 : -1;
	case NBD_CHUNK_OFFSET_DATA:
		a->kind = ANSWER_DATA;
		a->off = get_u64_be(c);
		a->bytes = length - 8;
		return 0;
	case NBD_CHUNK_OFFSET_HOLE:
		a->kind = ANSWER_HOLE;
		a->off = get_u64_be(c);
		a->bytes = get_u32_be(c);
		return length == 12 ? 0 : -1;
	case NBD_CHUNK_BLOCK_STATUS_EXT:
		return take_map(c, length, a);
	case NBD_CHUNK_TWINSHORE_POSITION:
		a->kind = ANSWER_POSITION;
		a->body = c->at;
		return length >= NBD_POSITION_BYTES ? 0 : -1;
	case NBD_CHUNK_ERROR:
	case NBD_CHUNK_ERROR_OFFSET:
		return take_error(c, length, a);
	default:
		return -1;
	}
}

int answer_take(const uint8_t *in, uint32_t bytes, struct answer *ret)
{
	uint32_t magic, held;
	uint64_t length;
	struct cursor c;
	uint16_t flags, type;

	if (bytes < NBD_EXT_CHUNK_BYTES)
		return 0;
	memset(ret, 0, sizeof(*ret));
	cursor_init_read(&c, in, bytes);
	magic = get_u32_be(&c);
	flags = get_u16_be(&c);
	type = get_u16_be(&c);
	ret->cookie = get_u64_be(&c);
	(void)get_u64_be(&c); /* the request's offset, once more */
	length = get_u64_be(&c);
	ret->last = (flags & NBD_CHUNK_FLAG_DONE) != 0;
	if (magic != NBD_EXT_CHUNK_MAGIC)
		return -ERR_PROTOCOL;
	if (type == NBD_CHUNK_OFFSET_DATA ? length <= 8 || length > IO_BYTES_MAX + 8
					  : length > ANSWER_BYTES_MAX)
		return -ERR_PROTOCOL;
	held = type == NBD_CHUNK_OFFSET_DATA ? 8 : (uint32_t)length;
	if (bytes - NBD_EXT_CHUNK_BYTES < held)
		return 0;
	if (take_body(&c, type, (uint32_t)length, ret) < 0)
		return -ERR_PROTOCOL;
	return (int)(NBD_EXT_CHUNK_BYTES + held);
}
