/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Accounting for blocks that exist twice.
 *
 * When merging moves a block of a live volume, the snapshots that share it keep the old copy.  We charge
 * that copy to the newest snapshot.  When a snapshot is freed, its charge passes to the previous one,
 * unless that is older than the blocks.  The sum over a store is limited to less than the headroom that
 * purging maintains, so purging can count it as free.
 *
 * A clone would keep the old copy for good, so the shared blocks of related volumes never move.
 * Clones that 0.7.0 or an earlier version made have no family label, and are recognized by their origin's name.
 */
#include "engine/store/snapshot/duplicates.h"

#include <string.h>

#include "engine/base/saturate.h"
#include "engine/store/family.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot/names.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define LIMIT_PART 20U	 /* of the store */
#define WRITABLE_PART 4U /* of the store remains writable */

uint64_t duplicates_allowance(const struct store *s)
{
	uint64_t bytes = space_segment_count(s->space) * space_segment_bytes(s->space);
	uint64_t spare = sub_or_zero(store_writable_bytes(s),
				     bytes / WRITABLE_PART + s->ledger.blocks * BLOCK_BYTES);

	return min_u64(sub_or_zero(bytes / LIMIT_PART / BLOCK_BYTES, s->snapshots.duplicate_blocks),
		       spare / BLOCK_BYTES);
}

/* The newest snapshot with blocks that precedes `end`, or the newest of all if that is NULL. */
static struct snapshot *pinned_before(struct replica *r, struct snapshot *end)
{
	const struct list *list = &r->snaps.list;

	for (struct list_link *link = end != NULL ? &end->link : list_last(list); link != NULL;
	     link = link == list_first(list) ? NULL : link->prev) {
		struct snapshot *snap = container_of(link, struct snapshot, link);

		if (snap != end && snap->pinned)
			return snap;
	}
	return NULL;
}

static void charge(struct snapshot *snap, struct snapshot_duplicates more)
{
	struct snapshot_duplicates *own = &snap->duplicates;

	own->since = own->blocks == 0 ? more.since : lsn_min(own->since, more.since);
	own->blocks += more.blocks;
	snap->r->s->snapshots.duplicate_blocks += more.blocks;
	snapshot_changed(snap);
}

void duplicates_charge(struct replica *r, struct snapshot_duplicates more)
{
	struct snapshot *newest = more.blocks > 0 ? pinned_before(r, NULL) : NULL;

	if (newest != NULL)
		charge(newest, more);
}

void duplicates_release(struct snapshot *snap)
{
	struct snapshot *heir = snap->duplicates.blocks > 0 ? pinned_before(snap->r, snap) : NULL;

	if (heir != NULL && heir->lsn.v >= snap->duplicates.since.v)
		charge(heir, snap->duplicates);
}

struct uuid replica_volume_family(const struct replica *r, const struct uuid *volume)
{
	const char *label = replica_label(r, volume, LABEL_FAMILY);
	struct uuid family;

	return label != NULL && uuid_parse(label, &family) == 0 ? family : *volume;
}

static bool starts_with_volume(const char *text, const char *name)
{
	return strcspn(text, "@") == strlen(name) && memcmp(text, name, strlen(name)) == 0;
}

/* `origin` is the value of LABEL_ORIGIN, or NULL.  It can be from before or after a volume's rename. */
static bool origin_names(const char *origin, const struct replica *r,
			 const struct replica_volume *v)
{
	size_t group = strlen(r->name);

	return origin != NULL && strncmp(origin, r->name, group) == 0 && origin[group] == '/' &&
	       (starts_with_volume(origin + group + 1, v->name) ||
		starts_with_volume(origin + group + 1, volume_current_name(r, v)));
}

static bool origins_are_equal(const char *a, const char *b)
{
	return a != NULL && b != NULL && strcspn(a, "@") == strcspn(b, "@") &&
	       memcmp(a, b, strcspn(a, "@")) == 0;
}

static bool has_relative_in(const struct replica *r, const struct replica_volume *v,
			    const struct replica *other)
{
	const char *origin = replica_label(r, &v->uuid, LABEL_ORIGIN);
	struct uuid family = replica_volume_family(r, &v->uuid);

	for (uint32_t i = 0; i < other->volume_count; i++) {
		const struct replica_volume *w = &other->volumes[i].v;
		struct uuid their_family;
		const char *theirs;

		if (!other->volumes[i].used || w->deleted || w == v)
			continue;
		their_family = replica_volume_family(other, &w->uuid);
		if (uuid_equal(&family, &their_family))
			return true;
		theirs = replica_label(other, &w->uuid, LABEL_ORIGIN);
		/* The volumes of a cloned group keep their UUIDs. */
		if (uuid_equal(&v->uuid, &w->uuid) || origin_names(origin, other, w) ||
		    origin_names(theirs, r, v) || origins_are_equal(origin, theirs))
			return true;
	}
	return false;
}

bool duplicates_are_temporary(struct replica *r, uint32_t slot)
{
	if (pinned_before(r, NULL) == NULL)
		return false;
	for (struct replica *other = replica_next(r->s, NULL); other != NULL;
	     other = replica_next(r->s, other))
		if (has_relative_in(r, &r->volumes[slot].v, other))
			return false;
	return true;
}
