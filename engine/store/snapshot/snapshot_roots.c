/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The volumes of a snapshot in memory.
 *
 * A store can hold a million of them, so a pinned snapshot keeps only 48 bytes for each: the root of
 * its map, and a pointer to the name, size and options.  Those rarely change between snapshots, so
 * equal ones are stored once and counted.  The full array `volumes` exists only until the snapshot is
 * pinned, and while it is open.  Packing is optional: without memory the full array stays.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

struct snapshot_member {
	struct snapshot_member *next; /* in its bucket */
	uint32_t references;
	uint32_t depth;
	bool merged;
	struct replica_volume volume; /* without used_bytes */
};

struct packed_root {
	uint64_t root, root_crc, root_digest, used_bytes, reserved_blocks;
	struct snapshot_member *member;
};

static struct snapshot_member **bucket_of(struct store *s, const struct replica_volume *v)
{
	uint64_t x;

	memcpy(&x, v->uuid.b, sizeof(x));
	x = (x ^ v->bytes) * 0x9e3779b97f4a7c15ull;
	return &s->snapshots.members[(x >> 32) % MEMBER_BUCKETS];
}

static bool member_is(const struct snapshot_member *m, const struct volume_root *root)
{
	const struct replica_volume *a = &m->volume, *b = &root->volume;

	return uuid_equal(&a->uuid, &b->uuid) && m->depth == root->depth &&
	       m->merged == root->usage.merged && a->slot == b->slot && a->bytes == b->bytes &&
	       a->block_bytes == b->block_bytes && strcmp(a->name, b->name) == 0 &&
	       a->options.iops == b->options.iops && a->options.bandwidth == b->options.bandwidth &&
	       a->options.exclusive == b->options.exclusive &&
	       a->options.reserve == b->options.reserve;
}

static struct snapshot_member *member_get(struct store *s, const struct volume_root *root)
{
	struct snapshot_member **bucket = bucket_of(s, &root->volume), *m = *bucket;

	while (m != NULL && !member_is(m, root))
		m = m->next;
	if (m == NULL && (m = malloc(sizeof(*m))) != NULL) {
		*m = (struct snapshot_member){.next = *bucket,
					      .depth = root->depth,
					      .merged = root->usage.merged,
					      .volume = root->volume};
		m->volume.used_bytes = 0;
		*bucket = m;
		s->snapshots.memory_bytes += sizeof(*m) + ALLOCATION_BYTES;
	}
	if (m != NULL)
		m->references++;
	return m;
}

static void member_put(struct store *s, struct snapshot_member *m)
{
	struct snapshot_member **at;

	if (--m->references > 0)
		return;
	for (at = bucket_of(s, &m->volume); *at != m;)
		at = &(*at)->next;
	*at = m->next;
	s->snapshots.memory_bytes -= sizeof(*m) + ALLOCATION_BYTES;
	free(m);
}

static void packed_free(struct store *s, struct packed_root *packed, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		member_put(s, packed[i].member);
	free(packed);
}

void snapshot_pack(struct store *s, struct snapshot *snap)
{
	struct packed_root *packed;

	if (!snap->pinned || snap->packed != NULL || snap->volume_count == 0)
		return;
	snap->used_bytes = 0;
	for (uint32_t i = 0; i < snap->volume_count; i++)
		snap->used_bytes += snap->volumes[i].volume.used_bytes;
	packed = malloc(snap->volume_count * sizeof(*packed));
	for (uint32_t i = 0; i < snap->volume_count && packed != NULL; i++) {
		const struct volume_root *v = &snap->volumes[i];

		packed[i] = (struct packed_root){.root = v->root,
						 .root_crc = v->root_crc,
						 .root_digest = v->root_digest,
						 .used_bytes = v->volume.used_bytes,
						 .reserved_blocks = v->usage.reserved_blocks,
						 .member = member_get(s, v)};
		if (packed[i].member == NULL) {
			packed_free(s, packed, i);
			return;
		}
	}
	snap->packed = packed;
	snapshot_collapse(snap);
}

void snapshot_packed_free(struct store *s, struct snapshot *snap)
{
	if (snap->packed != NULL)
		packed_free(s, snap->packed, snap->volume_count);
	snap->packed = NULL;
}

int snapshot_expand(struct snapshot *snap)
{
	struct volume_root *volumes;

	if (snap->volumes != NULL)
		return 0;
	assert(snap->packed != NULL || snap->volume_count == 0);
	volumes = malloc((snap->volume_count + 1) * sizeof(*volumes));
	if (volumes == NULL)
		return -ERR_NOMEM;
	for (uint32_t i = 0; i < snap->volume_count; i++)
		volumes[i] = snapshot_root(snap, i);
	snap->volumes = volumes;
	return 0;
}

void snapshot_collapse(struct snapshot *snap)
{
	if (snap->packed == NULL)
		return;
	free(snap->volumes);
	snap->volumes = NULL;
}

const struct replica_volume *snapshot_member(const struct snapshot *snap, uint32_t i)
{
	assert(i < snap->volume_count);
	return snap->packed != NULL ? &snap->packed[i].member->volume : &snap->volumes[i].volume;
}

struct volume_root snapshot_root(const struct snapshot *snap, uint32_t i)
{
	const struct packed_root *p;
	struct volume_root root;

	assert(i < snap->volume_count);
	if (snap->packed == NULL)
		return snap->volumes[i];
	p = &snap->packed[i];
	root = (struct volume_root){
		.volume = p->member->volume,
		.root = p->root,
		.root_crc = p->root_crc,
		.root_digest = p->root_digest,
		.depth = p->member->depth,
		.usage = {.reserved_blocks = p->reserved_blocks, .merged = p->member->merged}};
	root.volume.used_bytes = p->used_bytes;
	return root;
}

uint64_t snapshot_memory_bytes(uint32_t volume_count)
{
	return sizeof(struct snapshot) + volume_count * sizeof(struct packed_root) +
	       2 * ALLOCATION_BYTES;
}
