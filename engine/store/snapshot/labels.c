/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The labels of a replica.
 *
 * The whole set is in memory.  Committing a record with an extension applies its changes, and each
 * checkpoint stores the set as of its commit LSN (label_table.c).  A snapshot's labels are removed
 * with it.  A deleted volume loses only its holder, because a rollback can bring the volume back;
 * the primary removes the rest once no snapshot contains it.
 */
#include "engine/store/labels.h"

#include <stdlib.h>

#include "engine/port/clock.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "proto/holders.h"

const struct label_set *replica_labels(const struct replica *r)
{
	return &r->labels.set;
}

const char *replica_label(const struct replica *r, const struct uuid *owner, const char *key)
{
	return label_set_get(&r->labels.set, owner, key);
}

uint64_t replica_labels_version(const struct replica *r)
{
	return r->labels.version;
}

struct wall_ns replica_snapshot_held_until(const struct replica *r, const struct uuid *snapshot)
{
	const char *value = replica_label(r, snapshot, LABEL_HOLD);
	uint64_t until = value != NULL ? strtoull(value, NULL, 10) : 0;

	return (struct wall_ns){until > clock_wall(r->env->clock).v ? until : 0};
}

static void note_change(struct replica *r)
{
	replica_activate(r);
	r->labels.version = ++r->s->labels.version;
	r->s->labels.changed = true;
	r->labels.renamed = replica_label(r, NULL, LABEL_RENAMED) != NULL;
}

int labels_commit(struct replica *r, const struct record_extension *x)
{
	int rc = label_set_apply(&r->labels.set, x->labels, x->label_bytes);

	if (rc == 0 && replica_label(r, NULL, LABEL_EXTENDED) == NULL)
		rc = label_set_add(&r->labels.set,
				   &(struct label){.key = LABEL_EXTENDED, .value = ""});
	note_change(r);
	return rc;
}

void labels_remove(struct replica *r, const struct uuid *owner, const char *key)
{
	if (r->labels.set.count == 0)
		return;
	label_set_remove(&r->labels.set, owner, key);
	note_change(r);
}

int replica_stage_labels(struct replica *staging, const struct label_set *labels)
{
	int rc = label_set_merge(&staging->labels.set, labels);

	note_change(staging);
	return rc;
}

int replica_label_inconsistent(struct replica *r)
{
	note_change(r);
	return label_set_add(&r->labels.set, &(struct label){.key = LABEL_INCONSISTENT,
							     .value = "corrupt-journal"});
}

int labels_keep_local(const struct replica *from, struct replica *to)
{
	int rc = 0;

	LIST_FOR_EACH(link, &from->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);
		struct label_range range;

		if (!snap->listed || (snap->flags & RECORD_SNAP_BRANCH) == 0)
			continue;
		range = label_set_range(&from->labels.set, &snap->uuid, "");
		for (uint32_t i = range.begin; i < range.end && rc == 0; i++)
			rc = label_set_add(&to->labels.set, from->labels.set.items[i]);
	}
	note_change(to);
	return rc;
}

static void mark_owned(const struct label_set *set, const struct uuid *volume, bool *owned)
{
	struct label_range range = label_set_range(set, volume, "");

	for (uint32_t i = range.begin; i < range.end; i++)
		owned[i] = true;
}

uint32_t replica_labels_unowned(const struct replica *r, struct uuid *ret, uint32_t max)
{
	const struct label_set *set = &r->labels.set;
	bool *owned = calloc(set->count + 1, sizeof(*owned));
	uint32_t count = 0;
	bool any = false;

	if (owned == NULL)
		return 0;
	for (uint32_t i = 0; i < r->volume_count; i++)
		if (r->volumes[i].used && !r->volumes[i].v.deleted)
			mark_owned(set, &r->volumes[i].v.uuid, owned);
	for (uint32_t i = 0; i < set->count; i++)
		any |= !owned[i] && set->items[i]->kind == OBJECT_VOLUME;
	LIST_FOR_EACH(link, &r->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		for (uint32_t i = 0;
		     any && i < snap->volume_count && (snap->listed || snap->anchor); i++)
			mark_owned(set, &snapshot_member(snap, i)->uuid, owned);
	}
	for (uint32_t i = 0; i < set->count && count < max; i++) {
		if (owned[i] || set->items[i]->kind != OBJECT_VOLUME)
			continue;
		ret[count++] = set->items[i]->owner;
		mark_owned(set, &set->items[i]->owner, owned);
	}
	free(owned);
	return count;
}
