/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/earlier_msg.c
 * Purpose.     The bytes of SNAPS_ASK and SNAPS_TOLD (proto/repl.md).
 * Invariants.  EM1 What is encoded here is accepted by the decoder and is equal.
 * Failure.     Bytes from outside: -ERR_PROTOCOL.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/shard/group/earlier.h"
#include "proto/cursor.h"

#define ASK_HEAD_BYTES (16u + 4u * 4u)
#define TOLD_HEAD_BYTES (16u + 3u * 4u)
#define ONE_BYTES (16u + 8u + 8u + 4u + 4u + 4u) /* and its name */

_Static_assert(ASK_HEAD_BYTES + EARLIER_NAMED_MAX * 16u <= LINK_VIEW_BYTES_MAX, "a question fits");
_Static_assert(TOLD_HEAD_BYTES + ONE_BYTES + NAME_BYTES_MAX <= LINK_VIEW_BYTES_MAX,
	       "an answer tells one at least");

uint32_t earlier_ask_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct earlier_ask *m)
{
	struct cursor c;

	assert(m->lacks.named <= EARLIER_NAMED_MAX && m->lacks.named <= m->lacks.count);
	cursor_init(&c, out, LINK_VIEW_BYTES_MAX);
	put_bytes(&c, m->group.b, sizeof(m->group.b));
	put_u32(&c, m->from);
	put_u32(&c, m->known ? 1 : 0);
	put_u32(&c, m->lacks.count);
	put_u32(&c, m->lacks.named);
	for (uint32_t i = 0; i < m->lacks.named; i++)
		put_bytes(&c, m->lacks.snaps[i].b, sizeof(m->lacks.snaps[i].b));
	assert(cursor_ok(&c)); /* EM1 */
	return (uint32_t)(c.at - out);
}

int earlier_ask_decode(const uint8_t *in, uint32_t bytes, struct earlier_ask *ret)
{
	struct cursor c;
	uint32_t known;

	memset(ret, 0, sizeof(*ret));
	cursor_init_read(&c, in, bytes);
	get_bytes(&c, ret->group.b, sizeof(ret->group.b));
	ret->from = get_u32(&c);
	known = get_u32(&c);
	ret->known = known == 1;
	ret->lacks.count = get_u32(&c);
	ret->lacks.named = get_u32(&c);
	if (known > 1 || ret->lacks.named > EARLIER_NAMED_MAX ||
	    ret->lacks.named > ret->lacks.count)
		return -ERR_PROTOCOL;
	for (uint32_t i = 0; i < ret->lacks.named; i++)
		get_bytes(&c, ret->lacks.snaps[i].b, sizeof(ret->lacks.snaps[i].b));
	return cursor_ok(&c) && cursor_left(&c) == 0 ? 0 : -ERR_PROTOCOL;
}

bool earlier_told_fits(const struct earlier_told *m, const struct earlier_one *one)
{
	size_t bytes = TOLD_HEAD_BYTES + ONE_BYTES + strlen(one->s.name);

	for (uint32_t i = 0; i < m->count; i++)
		bytes += ONE_BYTES + strlen(m->snaps[i].s.name);
	return m->count < EARLIER_TOLD_MAX && bytes <= LINK_VIEW_BYTES_MAX;
}

uint32_t earlier_told_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct earlier_told *m)
{
	struct cursor c;

	cursor_init(&c, out, LINK_VIEW_BYTES_MAX);
	put_bytes(&c, m->group.b, sizeof(m->group.b));
	put_u32(&c, m->from);
	put_u32(&c, m->next);
	put_u32(&c, m->count);
	for (uint32_t i = 0; i < m->count; i++) {
		const struct earlier_one *one = &m->snaps[i];
		uint32_t name = (uint32_t)strlen(one->s.name);

		put_bytes(&c, one->s.uuid.b, sizeof(one->s.uuid.b));
		put_u64(&c, one->lsn.v);
		put_u64(&c, one->s.time.v);
		put_u32(&c, one->s.flags);
		put_u32(&c, one->whole ? 1 : 0);
		put_u32(&c, name);
		put_bytes(&c, one->s.name, name);
	}
	assert(cursor_ok(&c)); /* EM1 */
	return (uint32_t)(c.at - out);
}

static int one_get(struct cursor *c, struct earlier_one *one)
{
	uint32_t name, whole;

	get_bytes(c, one->s.uuid.b, sizeof(one->s.uuid.b));
	one->lsn.v = get_u64(c);
	one->s.time.v = get_u64(c);
	one->s.flags = get_u32(c);
	whole = get_u32(c);
	one->whole = whole == 1;
	name = get_u32(c);
	if (name > NAME_BYTES_MAX || whole > 1)
		return -ERR_PROTOCOL;
	get_bytes(c, one->s.name, name);
	return name_is_valid(one->s.name) && strlen(one->s.name) == name &&
			       one->lsn.v % BLOCK_BYTES == 0 &&
			       (one->s.flags & ~SNAPSHOT_FLAGS) == 0
		       ? 0
		       : -ERR_PROTOCOL;
}

int earlier_told_decode(const uint8_t *in, uint32_t bytes, struct earlier_told *ret)
{
	struct cursor c;

	memset(ret, 0, sizeof(*ret));
	cursor_init_read(&c, in, bytes);
	get_bytes(&c, ret->group.b, sizeof(ret->group.b));
	ret->from = get_u32(&c);
	ret->next = get_u32(&c);
	ret->count = get_u32(&c);
	if (ret->count > EARLIER_TOLD_MAX || (ret->next != 0 && ret->next <= ret->from))
		return -ERR_PROTOCOL;
	for (uint32_t i = 0; i < ret->count; i++)
		if (one_get(&c, &ret->snaps[i]) < 0)
			return -ERR_PROTOCOL;
	return cursor_ok(&c) && cursor_left(&c) == 0 ? 0 : -ERR_PROTOCOL;
}
