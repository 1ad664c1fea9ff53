/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Space figures of a store, its groups and their volumes.
 *
 * A reservation is a number, not an allocation.  A thick volume reserves its size less the blocks
 * that it can overwrite in place; a thin volume reserves the blocks that were zeroed with NO_HOLE.
 * Writable space is what remains after all reservations and a margin.  Followers can use half of
 * the margin, so that a secondary accepts whatever a primary with an equal store has accepted.  The
 * map pages of a resync can use three quarters, and writes to reserved space seven eighths.
 */
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/headroom.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/state/ledger.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define MARGIN_SEGMENTS 2u
#define MARGIN_PART 256u  /* of the store */
#define METADATA_PART 64u /* of new data, for its maps and their headroom */
#define LOW_PART 8u	  /* of the store; with less writable, snapshots are not copied to it */
#define LITTLE_PART 16u
#define SPARE_PAGES_MIN 96u

void replica_volume_usage(const struct replica *r, uint32_t slot, uint64_t bytes, bool thick,
			  struct replica_usage *ret)
{
	const struct map *m = slot < r->volume_count ? r->volumes[slot].map : NULL;
	struct map_usage u = m != NULL ? m->usage : (struct map_usage){0};

	*ret = (struct replica_usage){.live_bytes = m != NULL ? map_used_bytes(m) : 0,
				      .reserved_bytes = u.reserved_blocks * BLOCK_BYTES,
				      .provisioned_bytes = bytes};
	ret->unshared_bytes = min_u64(u.owned_blocks * BLOCK_BYTES, ret->live_bytes);
	ret->quota_bytes = thick ? bytes : ret->live_bytes + ret->reserved_bytes;
	if (thick) {
		ret->reserved_bytes = sub_or_zero(bytes, u.owned_blocks * BLOCK_BYTES);
		ret->snapshot_bytes = bytes - ret->reserved_bytes;
	}
}

static void usage_add(struct replica_usage *sum, const struct replica_usage *u)
{
	sum->live_bytes += u->live_bytes;
	sum->unshared_bytes += u->unshared_bytes;
	sum->snapshot_bytes += u->snapshot_bytes;
	sum->reserved_bytes = add_or_max(sum->reserved_bytes, u->reserved_bytes);
	sum->provisioned_bytes = add_or_max(sum->provisioned_bytes, u->provisioned_bytes);
	sum->quota_bytes = add_or_max(sum->quota_bytes, u->quota_bytes);
}

void replica_usage(const struct replica *r, struct replica_usage *ret)
{
	uint64_t thick_bytes = 0;

	*ret = (struct replica_usage){0};
	for (uint32_t i = 0; i < r->volume_count; i++) {
		const struct replica_volume *v = &r->volumes[i].v;
		struct replica_usage u;

		if (!r->volumes[i].used || v->deleted)
			continue;
		replica_volume_usage(r, i, v->bytes, v->options.reserve, &u);
		usage_add(ret, &u);
		thick_bytes = add_or_max(thick_bytes, v->options.reserve ? v->bytes : 0);
	}
	for (uint32_t i = 0; i < r->ledger.count;
	     i++) /* what is still in the journal counts, too */
		ret->snapshot_bytes += r->ledger.entries[i].charge.blocks * BLOCK_BYTES;
	ret->snapshot_bytes = min_u64(ret->snapshot_bytes, thick_bytes);
}

static uint64_t saturate(usage_sum sum)
{
	return sum < UINT64_MAX ? (uint64_t)sum : UINT64_MAX;
}

struct replica_usage replicas_usage(const struct store *s)
{
	struct replica_usage u,
		sum = {.live_bytes = saturate(s->activity.live_bytes),
		       .unshared_bytes = saturate(s->activity.unshared_bytes),
		       .reserved_bytes = saturate(s->activity.reserved_bytes),
		       .provisioned_bytes = saturate(s->activity.provisioned_bytes)};

	FOR_EACH_ACTIVE(e, s) {
		if (e->leaving || e->r->staging)
			continue;
		replica_usage(e->r, &u);
		usage_add(&sum, &u);
	}
	return sum;
}

void usage_refresh(struct store *s)
{
	s->ledger.reserved_bytes = replicas_usage(s).reserved_bytes;
}

uint64_t usage_margin_bytes(const struct store *s)
{
	return max_u64(MARGIN_SEGMENTS, space_segment_count(s->space) / MARGIN_PART) *
	       space_segment_bytes(s->space);
}

uint64_t usage_less_metadata(uint64_t free_bytes)
{
	return free_bytes - free_bytes / METADATA_PART;
}

static uint64_t room_bytes(const struct store *s, uint32_t margin_shift)
{
	uint64_t room =
		sub_or_zero(space_capacity_bytes(s->space), usage_margin_bytes(s) >> margin_shift);

	if (space_spare_pages(s->space) < SPARE_PAGES_MIN >> margin_shift)
		return 0;
	return usage_less_metadata(room) / BLOCK_BYTES * BLOCK_BYTES;
}

uint64_t usage_room_bytes(const struct store *s, bool follower)
{
	return room_bytes(s, follower);
}

uint64_t usage_reserved_room_bytes(const struct store *s)
{
	return room_bytes(s, 3);
}

uint64_t store_writable_bytes(const struct store *s)
{
	return sub_or_zero(usage_room_bytes(s, false), s->ledger.reserved_bytes);
}

/* A copy will take over the reservations of its own group. */
static uint64_t reserved_for_others_bytes(struct store *s, const struct uuid *group)
{
	const struct replica *visible = replica_find(s, group);
	struct replica_usage own = {0};

	if (visible != NULL && s->ledger.reserved_bytes != 0)
		replica_usage(visible, &own);
	return sub_or_zero(s->ledger.reserved_bytes, own.reserved_bytes);
}

uint64_t store_import_bytes(struct store *s, const struct uuid *group)
{
	return sub_or_zero(usage_room_bytes(s, true), reserved_for_others_bytes(s, group));
}

/* Pages may go further than data, because a full replica rejoins by importing holes. */
int usage_import_leaf_own(const struct replica *staging, struct leaf *l)
{
	struct store *s = staging->s;
	bool has_page = l->page.address != DISK_NONE || l->page.promised;

	if ((!has_page || !leaf_is_private(l)) &&
	    (space_spare_pages(s->space) < s->ledger.pages + SPARE_PAGES_MIN ||
	     room_bytes(s, 2) < reserved_for_others_bytes(s, &staging->group)))
		return -ERR_FULL;
	return leaf_own(l);
}

uint64_t store_provision_limit(const struct store *s)
{
	uint64_t bytes = super_disk_bytes(supers_content(s->supers)),
		 percent = s->opts.overcommit_percent;

	return percent != 0 ? bytes / 100 * percent + bytes % 100 * percent / 100
			    : s->opts.overcommit_bytes;
}

void store_set_overcommit(struct store *s, uint64_t bytes, uint32_t percent)
{
	s->opts.overcommit_bytes = bytes;
	s->opts.overcommit_percent = percent;
}

void store_usage(const struct store *s, struct store_usage *ret)
{
	struct replica_usage volumes = replicas_usage(s);
	uint64_t data = space_data_bytes(s->space), rest;

	*ret = (struct store_usage){.bytes = super_disk_bytes(supers_content(s->supers)),
				    .live_bytes = min_u64(volumes.live_bytes, data),
				    .metadata_bytes = space_meta_bytes(s->space),
				    .writable_bytes = store_writable_bytes(s),
				    .provisioned_bytes = volumes.provisioned_bytes};
	ret->snapshot_bytes = data - ret->live_bytes;
	rest = ret->bytes - data - ret->metadata_bytes;
	ret->journal_bytes = space_journal_used_bytes(s->space) + space_small_bytes(s->space);
	rest -= ret->journal_bytes;
	/* Busy journals borrow from the writable space, and return it when data needs it. */
	ret->writable_bytes =
		min_u64(ret->writable_bytes, sub_or_zero(rest, volumes.reserved_bytes));
	ret->reserved_bytes = rest - ret->writable_bytes;
	ret->provision_limit_bytes = store_provision_limit(s);
}

uint64_t store_room_threshold(const struct store *s, enum store_room level)
{
	return super_disk_bytes(supers_content(s->supers)) /
	       (level == STORE_ROOM_LOW ? LOW_PART : LITTLE_PART);
}

uint64_t store_spare_bytes(const struct store *s)
{
	return sub_or_zero(store_writable_bytes(s), store_room_threshold(s, STORE_ROOM_LOW));
}

uint64_t store_missing_headroom(const struct store *s)
{
	return sub_or_zero(store_room_threshold(s, STORE_ROOM_LITTLE),
			   store_writable_bytes(s) + s->snapshots.duplicate_blocks * BLOCK_BYTES);
}

enum store_room store_room(const struct store *s)
{
	uint64_t free_bytes = store_writable_bytes(s);

	return free_bytes < store_room_threshold(s, STORE_ROOM_LITTLE) ? STORE_ROOM_LITTLE
	       : free_bytes < store_room_threshold(s, STORE_ROOM_LOW)  ? STORE_ROOM_LOW
								       : STORE_ROOM_OK;
}
