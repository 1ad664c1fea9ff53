/* SPDX-License-Identifier: Apache-2.0 */
/*
 * proto/volume_options.c
 * Purpose.     Bytes of a volume's options.
 * Invariants.  VO1 A note that is longer than known here is of a later version: what is known of it counts.
 */
#include "proto/volume_options.h"

#include "engine/base/assert.h"

#define NOTE_MAGIC 0x4f565354u /* "TSVO" */

static const uint32_t exclusive_flags[] = {[EXCLUSIVE_ON] = VOLUME_OPTIONS_FLAG_EXCLUSIVE,
					   [EXCLUSIVE_OFF] = VOLUME_OPTIONS_FLAG_SHARED,
					   [EXCLUSIVE_AUTO] = VOLUME_OPTIONS_FLAG_AUTO};

uint32_t volume_options_flags(const struct volume_options *o)
{
	assert(o->exclusive <= EXCLUSIVE_AUTO);
	return exclusive_flags[o->exclusive] | (o->reserve ? VOLUME_OPTIONS_FLAG_RESERVE : 0);
}

void volume_options_take_flags(struct volume_options *o, uint32_t flags)
{
	o->reserve = (flags & VOLUME_OPTIONS_FLAG_RESERVE) != 0;
	o->exclusive = EXCLUSIVE_UNSET;
	for (uint8_t i = EXCLUSIVE_AUTO; i > EXCLUSIVE_UNSET; i--)
		if ((flags & exclusive_flags[i]) != 0)
			o->exclusive = i;
}

void volume_options_put(struct cursor *c, const struct volume_options *o)
{
	put_u32(c, o->iops);
	put_u32(c, volume_options_flags(o));
	put_u64(c, o->bandwidth);
}

struct volume_options volume_options_get(struct cursor *c)
{
	struct volume_options o = {.iops = get_u32(c)};

	volume_options_take_flags(&o, get_u32(c));
	o.bandwidth = get_u64(c);
	return o;
}

uint32_t volume_note_encode(const struct volume_note *n, uint8_t body[VOLUME_NOTE_BYTES])
{
	struct cursor c;

	cursor_init(&c, body, VOLUME_NOTE_BYTES);
	put_u32(&c, NOTE_MAGIC);
	put_u32(&c, n->slot);
	put_bytes(&c, n->uuid.b, sizeof(n->uuid.b));
	volume_options_put(&c, &n->options);
	assert(cursor_ok(&c) && cursor_left(&c) == 0);
	return VOLUME_NOTE_BYTES;
}

bool volume_note_decode(const uint8_t *body, uint32_t bytes, struct volume_note *ret)
{
	struct cursor c;
	struct volume_note n;

	cursor_init_read(&c, body, bytes);
	if (bytes < VOLUME_NOTE_BYTES || get_u32(&c) != NOTE_MAGIC) /* VO1 */
		return false;
	n.slot = get_u32(&c);
	get_bytes(&c, n.uuid.b, sizeof(n.uuid.b));
	n.options = volume_options_get(&c);
	if (n.slot >= VOLUMES_MAX)
		return false;
	*ret = n;
	return true;
}
