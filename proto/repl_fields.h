/* SPDX-License-Identifier: Apache-2.0 */
/* Fields that several heads of proto/repl.c share. */
#ifndef TS_PROTO_REPL_FIELDS_H
#define TS_PROTO_REPL_FIELDS_H

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "proto/cursor.h"
#include "proto/repl.h"

static inline void put_text(struct cursor *c, const char *text, uint32_t bytes)
{
	uint32_t text_bytes = (uint32_t)strnlen(text, bytes - 1);

	put_bytes(c, text, text_bytes);
	put_zeroes(c, bytes - text_bytes);
}

/* `bytes` on the wire, terminated or not; what cannot be printed becomes '?'. */
static inline void get_text(struct cursor *c, char *ret, uint32_t ret_bytes, uint32_t bytes)
{
	const uint8_t *p = cursor_skip(c, bytes);
	uint32_t i = 0;

	for (; p != NULL && i < bytes && i + 1 < ret_bytes && p[i] != 0; i++)
		ret[i] = p[i] >= ' ' && p[i] < 127 ? (char)p[i] : '?';
	ret[i] = '\0';
}

static inline void put_epoch(struct cursor *c, const struct epoch *e)
{
	put_u64(c, e->number);
	put_u64(c, e->incarnation);
	put_u32(c, e->site);
}

static inline struct epoch get_epoch(struct cursor *c)
{
	struct epoch e = {0};

	e.number = get_u64(c);
	e.incarnation = get_u64(c);
	e.site = get_u32(c);
	return e;
}

static inline void put_epochs(struct cursor *c, const struct frame_epoch *epochs, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		put_epoch(c, &epochs[i].epoch);
		put_u64(c, epochs[i].first.v);
	}
}

static inline int get_epochs(struct cursor *c, struct frame_epoch *ret, uint32_t count)
{
	if (count > FRAME_EPOCHS_MAX || cursor_left(c) < count * FRAME_EPOCH_BYTES)
		return -ERR_PROTOCOL;
	for (uint32_t i = 0; i < count; i++) {
		ret[i].epoch = get_epoch(c);
		ret[i].first.v = get_u64(c);
		if (i > 0 && (ret[i].epoch.number <= ret[i - 1].epoch.number ||
			      ret[i].first.v <= ret[i - 1].first.v))
			return -ERR_PROTOCOL;
	}
	return 0;
}

static inline uint32_t used(const struct cursor *c, const uint8_t *out)
{
	assert(cursor_ok(c)); /* F1 */
	return (uint32_t)(c->at - out);
}

static inline int whole(const struct cursor *c)
{
	return cursor_ok(c) && cursor_left(c) == 0 ? 0 : -ERR_PROTOCOL;
}

#endif
