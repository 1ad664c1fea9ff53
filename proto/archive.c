/* SPDX-License-Identifier: Apache-2.0 */
/*
 * proto/archive.c
 * Purpose.     The archive of a snapshot, between bytes and structs.
 * Invariants.  AR1 What decodes is within every limit that an import relies on: names, slots, order, sizes.
 *              AR2 No byte of a frame is without meaning: what is reserved is zero, or the frame is refused.
 * Failure.     -ERR_CORRUPT; -ERR_VERSION for a later format.
 */
#include "proto/archive.h"

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/pack.h"
#include "proto/cursor.h"
#include "proto/labels.h"
#include "proto/record.h"
#include "proto/record_snap.h"

#define HEADER_SUMMED_BYTES 32u /* by the CRC32C behind them */
#define BLOCKS_MAX (1ull << 48) /* of a volume */

_Static_assert(ARCHIVE_PAYLOAD_BYTES_MAX <= PACK_BYTES_MAX, "a frame's blocks can be packed");

/* --- frames --- */

static uint16_t version_of(const struct archive_header *h)
{
	if (h->kind == ARCHIVE_BEGIN && h->xxh3)
		return ARCHIVE_XXH3_VERSION;
	return h->kind == ARCHIVE_LABELS ? ARCHIVE_LABELS_VERSION : ARCHIVE_VERSION;
}

uint32_t archive_frame_encode(uint8_t *frame, const struct archive_header *h, uint64_t *sum)
{
	uint32_t body = h->head_bytes + h->payload_bytes;
	struct cursor c;

	*sum = crc64(*sum, frame + ARCHIVE_HEADER_BYTES, body);
	cursor_init(&c, frame, ARCHIVE_HEADER_BYTES);
	put_u32(&c, ARCHIVE_MAGIC);
	put_u16(&c, version_of(h));
	put_u16(&c, (uint16_t)h->kind);
	put_u32(&c, h->head_bytes);
	put_u32(&c, h->payload_bytes);
	put_u64(&c, h->number);
	put_u64(&c, *sum);
	put_u32(&c, crc32c(frame, HEADER_SUMMED_BYTES));
	put_u32(&c, 0);
	assert(cursor_ok(&c) && cursor_left(&c) == 0);
	return ARCHIVE_HEADER_BYTES + body;
}

static bool sizes_fit(const struct archive_header *h)
{
	switch (h->kind) {
	case ARCHIVE_BEGIN:
		return h->head_bytes <= ARCHIVE_BEGIN_BYTES_MAX && h->payload_bytes == 0;
	case ARCHIVE_DATA:
		return h->head_bytes <= ARCHIVE_DATA_BYTES_MAX &&
		       h->payload_bytes <= ARCHIVE_PAYLOAD_BYTES_MAX;
	case ARCHIVE_HOLE:
		return h->head_bytes == ARCHIVE_HOLE_BYTES && h->payload_bytes == 0;
	case ARCHIVE_LABELS:
		return h->head_bytes <= LABEL_CHUNK_BYTES && h->payload_bytes == 0;
	case ARCHIVE_END:
		return h->head_bytes == ARCHIVE_END_BYTES && h->payload_bytes == 0;
	}
	return false;
}

int archive_header_decode(const uint8_t in[ARCHIVE_HEADER_BYTES], struct archive_header *ret)
{
	struct archive_header h;
	uint32_t version, crc;
	struct cursor c;

	cursor_init_read(&c, in, ARCHIVE_HEADER_BYTES);
	if (get_u32(&c) != ARCHIVE_MAGIC)
		return -ERR_CORRUPT;
	version = get_u16(&c);
	h.kind = (enum archive_kind)get_u16(&c);
	h.head_bytes = get_u32(&c);
	h.payload_bytes = get_u32(&c);
	h.number = get_u64(&c);
	h.sum = get_u64(&c);
	crc = get_u32(&c);
	if (crc != crc32c(in, HEADER_SUMMED_BYTES) || get_u32(&c) != 0)
		return -ERR_CORRUPT;
	h.xxh3 = version == ARCHIVE_XXH3_VERSION;
	if (version != version_of(&h))
		return -ERR_VERSION;
	if (!sizes_fit(&h))
		return -ERR_CORRUPT;
	*ret = h;
	return 0;
}

int archive_frame_check(const uint8_t *frame, const struct archive_header *h, uint64_t number,
			uint64_t *sum)
{
	uint64_t own = crc64(*sum, frame + ARCHIVE_HEADER_BYTES, h->head_bytes + h->payload_bytes);

	if (h->number != number || h->sum != own)
		return -ERR_CORRUPT;
	*sum = own;
	return 0;
}

/* --- BEGIN --- */

static void put_name(struct cursor *c, const char name[NAME_BYTES_MAX + 1])
{
	size_t n = strnlen(name, NAME_BYTES_MAX);

	put_bytes(c, name, n);
	put_zeroes(c, NAME_BYTES_MAX + 1 - n);
}

static bool get_name(struct cursor *c, char ret[NAME_BYTES_MAX + 1])
{
	get_bytes(c, ret, NAME_BYTES_MAX + 1);
	return record_name_is_valid(ret);
}

uint32_t archive_begin_encode(uint8_t *out, const struct archive_begin *m)
{
	struct cursor c;

	assert(m->epoch_count <= ARCHIVE_EPOCHS_MAX && m->volume_count <= VOLUMES_MAX);
	cursor_init(&c, out, ARCHIVE_BEGIN_BYTES_MAX);
	put_bytes(&c, m->group.b, sizeof(m->group.b));
	put_bytes(&c, m->snapshot.b, sizeof(m->snapshot.b));
	put_name(&c, m->group_name);
	put_name(&c, m->snapshot_name);
	put_u32(&c, m->snapshot_flags);
	put_u32(&c, m->is_delta);
	put_u64(&c, m->lsn.v);
	put_u64(&c, m->time.v);
	put_u64(&c, m->chain);
	put_u64(&c, m->content_generation);
	put_u64(&c, m->last_forced_epoch);
	if (m->is_delta) {
		put_bytes(&c, m->base.b, sizeof(m->base.b));
		put_name(&c, m->base_name);
		put_u64(&c, m->base_lsn.v);
	}
	put_u32(&c, m->epoch_count);
	put_u32(&c, m->volume_count);
	for (uint32_t i = 0; i < m->epoch_count; i++) {
		put_u64(&c, m->epochs[i].epoch.number);
		put_u64(&c, m->epochs[i].epoch.incarnation);
		put_u64(&c, m->epochs[i].epoch.site);
		put_u64(&c, m->epochs[i].first.v);
	}
	for (uint32_t i = 0; i < m->volume_count; i++) {
		const struct archive_volume *v = &m->volumes[i];

		put_u32(&c, v->slot | (v->deleted ? 1u << 31 : 0));
		put_u32(&c, v->block_bytes);
		put_bytes(&c, v->uuid.b, sizeof(v->uuid.b));
		put_u64(&c, v->bytes);
		put_u64(&c, v->used_bytes);
		put_name(&c, v->name);
	}
	assert(cursor_ok(&c));
	return (uint32_t)(ARCHIVE_BEGIN_BYTES_MAX - cursor_left(&c));
}

static bool begin_epochs(struct cursor *c, struct archive_begin *m)
{
	for (uint32_t i = 0; i < m->epoch_count; i++) {
		struct archive_epoch *e = &m->epochs[i];
		uint64_t site;

		e->epoch.number = get_u64(c);
		e->epoch.incarnation = get_u64(c);
		site = get_u64(c);
		e->epoch.site = (uint32_t)site;
		e->first.v = get_u64(c);
		if (site > UINT32_MAX || e->first.v >= m->lsn.v || e->first.v % BLOCK_BYTES != 0 ||
		    (i > 0 && (e->epoch.number <= m->epochs[i - 1].epoch.number ||
			       e->first.v <= m->epochs[i - 1].first.v)))
			return false;
	}
	return cursor_ok(c);
}

/* Whether an earlier volume has the same name, and neither is deleted. */
static bool volume_repeats(const struct archive_begin *m, const struct archive_volume *v)
{
	for (const struct archive_volume *other = m->volumes; other < v; other++)
		if (!other->deleted && !v->deleted && strcmp(other->name, v->name) == 0)
			return true;
	return false;
}

static bool begin_volumes(struct cursor *c, struct archive_begin *m)
{
	for (uint32_t i = 0; i < m->volume_count; i++) {
		struct archive_volume *v = &m->volumes[i];
		uint32_t slot = get_u32(c);
		bool named;

		v->deleted = slot >> 31 != 0;
		v->slot = slot & ~(1u << 31);
		v->block_bytes = get_u32(c);
		get_bytes(c, v->uuid.b, sizeof(v->uuid.b));
		v->bytes = get_u64(c);
		v->used_bytes = get_u64(c);
		named = get_name(c, v->name);
		if (!named || v->slot >= VOLUMES_MAX || uuid_is_nil(&v->uuid) ||
		    (v->block_bytes != 512 && v->block_bytes != 4096) || v->bytes == 0 ||
		    v->bytes % v->block_bytes != 0 || v->bytes > BLOCKS_MAX * BLOCK_BYTES ||
		    (i > 0 && v->slot <= m->volumes[i - 1].slot) || volume_repeats(m, v))
			return false;
	}
	return cursor_ok(c);
}

int archive_begin_decode(const uint8_t *in, uint32_t bytes, struct archive_begin *ret)
{
	struct cursor c;
	uint32_t delta;
	bool named;

	memset(ret, 0, sizeof(*ret));
	cursor_init_read(&c, in, bytes);
	get_bytes(&c, ret->group.b, sizeof(ret->group.b));
	get_bytes(&c, ret->snapshot.b, sizeof(ret->snapshot.b));
	named = get_name(&c, ret->group_name);
	named = get_name(&c, ret->snapshot_name) && named;
	ret->snapshot_flags = get_u32(&c);
	delta = get_u32(&c);
	ret->is_delta = delta == 1;
	ret->lsn.v = get_u64(&c);
	ret->time.v = get_u64(&c);
	ret->chain = get_u64(&c);
	ret->content_generation = get_u64(&c);
	ret->last_forced_epoch = get_u64(&c);
	if (ret->is_delta) {
		get_bytes(&c, ret->base.b, sizeof(ret->base.b));
		named = get_name(&c, ret->base_name) && named;
		ret->base_lsn.v = get_u64(&c);
	}
	ret->epoch_count = get_u32(&c);
	ret->volume_count = get_u32(&c);
	if (!cursor_ok(&c) || !named || delta > 1 || uuid_is_nil(&ret->group) ||
	    uuid_is_nil(&ret->snapshot) || (ret->snapshot_flags & ~RECORD_SNAP_FLAGS) != 0 ||
	    ret->lsn.v == 0 || ret->lsn.v > INT64_MAX || ret->lsn.v % BLOCK_BYTES != 0 ||
	    ret->epoch_count > ARCHIVE_EPOCHS_MAX || ret->volume_count > VOLUMES_MAX)
		return -ERR_CORRUPT;
	if (!begin_epochs(&c, ret) || !begin_volumes(&c, ret) || cursor_left(&c) != 0)
		return -ERR_CORRUPT;
	return 0;
}

/* --- DATA, HOLE, END --- */

uint32_t archive_data_encode(uint8_t *out, const struct archive_data *m)
{
	struct cursor c;

	assert(m->count > 0 && m->count <= ARCHIVE_BLOCKS_MAX);
	cursor_init(&c, out, ARCHIVE_DATA_BYTES_MAX);
	put_u32(&c, m->volume);
	put_u32(&c, m->count);
	put_u32(&c, m->packed_bytes);
	put_u32(&c, 0);
	for (uint32_t i = 0; i < m->count; i++)
		put_u64(&c, m->blocks[i]);
	for (uint32_t i = 0; i < m->count; i++)
		put_u32(&c, m->crcs[i]);
	assert(cursor_ok(&c));
	return (uint32_t)(ARCHIVE_DATA_BYTES_MAX - cursor_left(&c));
}

int archive_data_decode(const uint8_t *in, uint32_t bytes, uint32_t payload_bytes,
			struct archive_data *ret)
{
	struct cursor c;
	uint32_t plain;

	memset(ret, 0, sizeof(*ret));
	cursor_init_read(&c, in, bytes);
	ret->volume = get_u32(&c);
	ret->count = get_u32(&c);
	ret->packed_bytes = get_u32(&c);
	if (get_u32(&c) != 0 || !cursor_ok(&c) || ret->volume >= VOLUMES_MAX || ret->count == 0 ||
	    ret->count > ARCHIVE_BLOCKS_MAX)
		return -ERR_CORRUPT;
	plain = ret->count * BLOCK_BYTES;
	if (ret->packed_bytes >= plain ||
	    payload_bytes != (ret->packed_bytes != 0 ? ret->packed_bytes : plain))
		return -ERR_CORRUPT;
	for (uint32_t i = 0; i < ret->count; i++) {
		ret->blocks[i] = get_u64(&c);
		if (ret->blocks[i] >= BLOCKS_MAX || (i > 0 && ret->blocks[i] <= ret->blocks[i - 1]))
			return -ERR_CORRUPT;
	}
	for (uint32_t i = 0; i < ret->count; i++)
		ret->crcs[i] = get_u32(&c);
	return cursor_ok(&c) && cursor_left(&c) == 0 ? 0 : -ERR_CORRUPT;
}

uint32_t archive_hole_encode(uint8_t *out, const struct archive_hole *m)
{
	struct cursor c;

	cursor_init(&c, out, ARCHIVE_HOLE_BYTES);
	put_u32(&c, m->volume);
	put_u32(&c, 0);
	put_u64(&c, m->block);
	put_u64(&c, m->count);
	assert(cursor_ok(&c) && cursor_left(&c) == 0);
	return ARCHIVE_HOLE_BYTES;
}

int archive_hole_decode(const uint8_t *in, uint32_t bytes, struct archive_hole *ret)
{
	struct cursor c;
	uint32_t zero;

	cursor_init_read(&c, in, bytes);
	ret->volume = get_u32(&c);
	zero = get_u32(&c);
	ret->block = get_u64(&c);
	ret->count = get_u64(&c);
	return cursor_ok(&c) && cursor_left(&c) == 0 && zero == 0 && ret->volume < VOLUMES_MAX &&
			       ret->count > 0 && ret->count <= BLOCKS_MAX &&
			       ret->block <= BLOCKS_MAX - ret->count
		       ? 0
		       : -ERR_CORRUPT;
}

uint32_t archive_end_encode(uint8_t *out, const struct archive_end *m)
{
	struct cursor c;

	cursor_init(&c, out, ARCHIVE_END_BYTES);
	put_u64(&c, m->data_blocks);
	put_u64(&c, m->hole_blocks);
	put_u64(&c, m->digest);
	assert(cursor_ok(&c) && cursor_left(&c) == 0);
	return ARCHIVE_END_BYTES;
}

int archive_end_decode(const uint8_t *in, uint32_t bytes, struct archive_end *ret)
{
	struct cursor c;

	cursor_init_read(&c, in, bytes);
	ret->data_blocks = get_u64(&c);
	ret->hole_blocks = get_u64(&c);
	ret->digest = get_u64(&c);
	return cursor_ok(&c) && cursor_left(&c) == 0 ? 0 : -ERR_CORRUPT;
}
