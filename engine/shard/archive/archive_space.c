/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The admission of an import.
 *
 * An archive states how much data its volumes have, so we decide before the first write.  But an import shares the
 * blocks that the store already has, and only the data can show how many those are.  An import that fits only by
 * sharing is therefore tried.  It stops short of the store's headroom, as does one beside a spared entry, because
 * clients of a full store would purge that entry.
 *
 * Kept data is claimed when the import reaches it, and only if all that remains will then fit.
 */
#include "engine/shard/archive/archive_space.h"

#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/size.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot_catalog.h"

#define TIGHT_BYTES (8u << 20) /* more than an import has in flight */

void archive_space_init(struct archive_space *s, struct conductor *c, struct store *store,
			const struct archive_begin *begin, bool may_purge)
{
	*s = (struct archive_space){
		.source = {.time_s = begin->time.v / SEC_NS, .group = begin->group},
		.c = c,
		.store = store,
		.begin = begin,
		.may_purge = may_purge};
	memcpy(s->source.group_name, begin->group_name, sizeof(s->source.group_name));
	for (uint32_t i = 0; i < begin->volume_count; i++)
		s->source.data_bytes =
			add_or_max(s->source.data_bytes, begin->volumes[i].used_bytes);
}

/* Other versions of a volume have its UUID or name, and clones usually have its size. */
static void note_relative(const struct archive_begin *b, const struct replica_volume *v,
			  uint64_t shareable[VOLUMES_MAX])
{
	for (uint32_t i = 0; i < b->volume_count; i++)
		if (uuid_equal(&v->uuid, &b->volumes[i].uuid) || v->bytes == b->volumes[i].bytes ||
		    strcmp(v->name, b->volumes[i].name) == 0)
			shareable[i] = max_u64(shareable[i], v->used_bytes);
}

/* What the import needs if it shares all it can with related volumes, in the store and in the archive. */
static uint64_t least_bytes(const struct archive_space *s)
{
	struct replica_volume *volumes = calloc(VOLUMES_MAX, sizeof(*volumes));
	uint64_t shareable[VOLUMES_MAX] = {0}, bytes = 0;
	const struct archive_begin *b = s->begin;
	struct snapshot_info info;

	if (volumes == NULL)
		return 0;
	for (struct replica *r = replica_next(s->store, NULL); r != NULL;
	     r = replica_next(s->store, r)) {
		for (uint32_t i = replica_volumes(r, volumes, VOLUMES_MAX); i-- > 0;)
			note_relative(b, &volumes[i], shareable);
		for (uint32_t cursor = 0; replica_snapshot_next(r, &cursor, &info);)
			for (uint32_t i =
				     replica_snapshot_volumes(r, &info.uuid, volumes, VOLUMES_MAX);
			     i-- > 0;)
				note_relative(b, &volumes[i], shareable);
	}
	free(volumes);
	for (uint32_t i = 0; i < b->volume_count; i++) {
		const struct replica_volume v = {.bytes = b->volumes[i].bytes,
						 .used_bytes = b->volumes[i].used_bytes};

		bytes = add_or_max(bytes, sub_or_zero(v.used_bytes, shareable[i]));
		note_relative(b, &v, shareable);
	}
	return bytes;
}

/* An import can use a part of the margin that clients cannot. */
static uint64_t margin_bytes(const struct archive_space *s)
{
	return sub_or_zero(store_import_bytes(s->store, &s->begin->group),
			   store_writable_bytes(s->store));
}

static int admit_whole(struct archive_space *s, const struct restore_offer *offer, uint64_t bytes)
{
	uint64_t available = add_or_max(offer->writable_bytes, offer->reclaimable_bytes);
	uint64_t free_bytes = offer->writable_bytes + margin_bytes(s);
	bool fits = bytes <= add_or_max(available, margin_bytes(s));

	if (bytes > free_bytes && offer->is_pending)
		return -ERR_AGAIN;
	if (!fits && sub_or_zero(least_bytes(s), s->source.data_bytes - bytes) > available)
		return offer->is_freeing ? -ERR_AGAIN : -ERR_FULL;
	if (!fits || offer->spares)
		s->floor_bytes = min_u64(store_room_threshold(s->store, STORE_ROOM_LITTLE),
					 fits ? sub_or_zero(available, bytes) / 2 : available / 2);
	s->is_admitted = true;
	return 0;
}

int archive_space_admit(struct archive_space *s, const struct replica *staging, bool is_full)
{
	uint64_t writable = store_writable_bytes(s->store), bytes, missing;
	struct restore_offer offer;
	struct replica_usage staged;

	if (s->is_admitted && !is_full && writable >= s->floor_bytes)
		return 0;
	restore_space_offer(s->c, &s->source, &offer);
	if (!s->may_purge)
		offer.reclaimable_bytes = 0;
	replica_usage(staging, &staged);
	bytes = sub_or_zero(s->source.data_bytes, staged.live_bytes);
	snprintf(s->refusal, sizeof(s->refusal),
		 "cannot import %s: it needs %s%s, but the store has only %s of writable space; %s",
		 s->source.group_name, bytes != 0 ? SIZE_SHORT(bytes) : "some",
		 staged.live_bytes != 0 ? " more" : "",
		 SIZE_SHORT(sub_or_zero(offer.writable_bytes, s->floor_bytes)),
		 offer.advice[0] != '\0' ? offer.advice : "grow the store or delete snapshots");
	if (!s->is_admitted)
		return admit_whole(s, &offer, bytes);
	missing = sub_or_zero(add_or_max(bytes, s->floor_bytes),
			      writable + (s->floor_bytes == 0 ? margin_bytes(s) : 0));
	return (s->may_purge && restore_space_claim(s->c, max_u64(missing, 1))) || offer.is_freeing
		       ? -ERR_AGAIN
		       : -ERR_FULL;
}

bool archive_space_is_tight(const struct archive_space *s)
{
	return !s->is_admitted || (s->floor_bytes != 0 &&
				   store_writable_bytes(s->store) < s->floor_bytes + TIGHT_BYTES);
}
