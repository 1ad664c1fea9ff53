/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The bookkeeping of deleted volumes and groups (proto/deleted.h).
 *
 * The primary runs the group's retention clock on its monotonic clock, from the last reading that is in the
 * journal.  It writes a reading with each deletion, and now and then while anything is kept.  A failover
 * therefore extends the retention a little, and no step of a wall clock shortens it.
 *
 * An undeleted volume (request_undelete.c) may need several records for its labels, so the entry stays
 * until the last one, and any primary can finish the work.
 */
#include "engine/shard/ops/deleted.h"

#include <inttypes.h>

#include "engine/base/seeded_bug.h"
#include "proto/label_catalog.h"

#define CLOCK_SAVE_S 900u
#define FINAL_LABELS_BYTES 192u /* of the changes that end or postpone an inheritance */

static uint64_t number_label(const struct replica *replica, const char *key, uint64_t absent)
{
	const char *text = replica != NULL ? replica_label(replica, NULL, key) : NULL;

	return text != NULL ? strtoull(text, NULL, 10) : absent;
}

bool deleted_volume_next(const struct replica *replica, uint32_t *cursor,
			 struct deleted_volume *ret)
{
	const struct label_set *set = replica_labels(replica);

	if (replica_label(replica, NULL, LABEL_RETENTION_CLOCK) == NULL)
		return false;
	while (*cursor < set->count) {
		const struct label *l = set->items[(*cursor)++];

		if (l->kind == OBJECT_SNAPSHOT && strcmp(l->key, LABEL_DELETED) == 0 &&
		    deletion_parse(l->value, &ret->deletion) &&
		    replica_label(replica, &l->owner, LABEL_UNDELETED_AS) == NULL &&
		    replica_snapshot_by_uuid(replica, &l->owner, &ret->snapshot) == 0 &&
		    replica_snapshot_volumes(replica, &l->owner, &ret->volume, 1) == 1)
			return true;
	}
	return false;
}

uint32_t deleted_volume_count(const struct replica *replica)
{
	struct deleted_volume entry;
	uint32_t count = 0;

	for (uint32_t cursor = 0; deleted_volume_next(replica, &cursor, &entry);)
		count++;
	return count;
}

uint32_t deleted_keep_s(const struct replica *replica, uint32_t cluster_keep_s)
{
	return (uint32_t)number_label(replica, LABEL_KEEP_DELETED,
				      keep_deleted_effective_s(cluster_keep_s));
}

uint64_t deleted_clock_s(const struct group *g)
{
	const struct group_sweep *s = &g->ops->sweep;

	if (g->open_phase != OPEN_DONE || s->clock_epoch != g->open_epoch)
		return number_label(group_replica(g), LABEL_RETENTION_CLOCK, 0);
	return s->clock_base_s + (clock_now(g->c->env->clock).v - s->clock_since.v) / SEC_NS;
}

uint64_t deleted_deadline_s(const struct group *g, const struct uuid *owner,
			    const struct deletion *d)
{
	const struct replica *replica = group_replica(g);
	const char *text =
		replica != NULL ? replica_label(replica, owner, LABEL_DELETED_EPOCH) : NULL;
	uint64_t epoch = text != NULL ? strtoull(text, NULL, 10) : 0;

	return epoch < g->view.last_forced_epoch ? UINT64_MAX : d->deadline_s;
}

void deleted_step(struct group *g)
{
	struct group_sweep *s = &g->ops->sweep;

	if (g->open_phase == OPEN_DONE && s->clock_epoch != g->open_epoch) {
		s->clock_base_s = deleted_clock_s(g);
		s->clock_since = clock_now(g->c->env->clock);
		s->clock_epoch = g->open_epoch;
	}
	if (group_is_deleted(g))
		volume_revoke_all(g);
}

static void put(struct record_draft *d, enum object_kind kind, const struct uuid *owner,
		const char *key, const char *value)
{
	struct label label = {.kind = kind, .key = key, .value = value != NULL ? value : ""};

	if (owner != NULL)
		label.owner = *owner;
	label_put(&d->cursor, value != NULL ? LABEL_SET : LABEL_REMOVE, &label);
	d->extended = true;
}

static void draft_clock(struct record_draft *d, const struct group *g)
{
	char text[24];

	snprintf(text, sizeof(text), "%" PRIu64, deleted_clock_s(g));
	put(d, OBJECT_GROUP, NULL, LABEL_RETENTION_CLOCK, text);
}

void deleted_draft_entry(struct record_draft *d, const struct group *g, const struct uuid *owner,
			 const char *name, uint32_t cluster_keep_s)
{
	uint32_t keep_s = deleted_keep_s(group_replica(g), cluster_keep_s);
	char text[NAME_BYTES_MAX + 48];

	/* The clock is rounded down, so one more second makes keep_s a minimum. */
	snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 " %s", clock_wall(g->c->env->clock).v,
		 deleted_clock_s(g) + keep_s + 1, name);
	draft_clock(d, g);
	put(d, owner != NULL ? OBJECT_SNAPSHOT : OBJECT_GROUP, owner, LABEL_DELETED, text);
	snprintf(text, sizeof(text), "%" PRIu64, g->open_epoch);
	put(d, owner != NULL ? OBJECT_SNAPSHOT : OBJECT_GROUP, owner, LABEL_DELETED_EPOCH, text);
	if (cluster_keep_s == KEEP_DELETED_UNSET && deleted_keep_s(group_replica(g), 0) == 0)
		put(d, owner != NULL ? OBJECT_SNAPSHOT : OBJECT_GROUP, owner,
		    LABEL_DELETED_BY_DEFAULT, "");
	else if (owner == NULL)
		put(d, OBJECT_GROUP, NULL, LABEL_DELETED_BY_DEFAULT,
		    NULL); /* of an earlier deletion */
	if (owner != NULL && !SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_SWEEP_DELETED))
		put(d, OBJECT_SNAPSHOT, owner, LABEL_DEFERRED, NULL);
}

struct clone_time deleted_clone_time(const struct group *g)
{
	struct clone_time t;

	snprintf(t.text, sizeof(t.text), "%" PRIu64,
		 (uint64_t)(clock_wall(g->c->env->clock).v / SEC_NS));
	return t;
}

void deleted_draft_inheritance(struct record_draft *d, const struct replica *replica,
			       const struct uuid *snapshot, const struct uuid *heir)
{
	const struct label_set *set = replica_labels(replica);
	struct label_range range = {0};
	struct replica_volume volume;

	if (replica_snapshot_volumes(replica, snapshot, &volume, 1) == 1)
		range = label_set_range(set, &volume.uuid, "");
	for (uint32_t i = range.begin; i < range.end; i++) {
		const struct label *l = set->items[i];

		if (!label_follows(l, LABEL_COPY_UNDELETE) ||
		    label_set_get(set, heir, l->key) != NULL)
			continue;
		if (LABEL_OVERHEAD_BYTES + strlen(l->key) + strlen(l->value) + FINAL_LABELS_BYTES >
		    (size_t)(d->cursor.end - d->cursor.at)) {
			put(d, OBJECT_SNAPSHOT, snapshot, LABEL_UNDELETED_AS, UUID_TEXT(heir));
			return;
		}
		put(d, OBJECT_VOLUME, heir, l->key, l->value);
	}
	put(d, OBJECT_SNAPSHOT, snapshot, LABEL_UNDELETED_AS, NULL);
	put(d, OBJECT_SNAPSHOT, snapshot, LABEL_DELETED, NULL);
	put(d, OBJECT_SNAPSHOT, snapshot, LABEL_DEFERRED, "");
}

static bool draft_pending_inheritance(struct record_draft *d, const struct replica *replica)
{
	const struct label_set *set = replica_labels(replica);
	struct snapshot_info info;
	struct uuid heir;

	for (uint32_t i = 0; i < set->count; i++) {
		const struct label *l = set->items[i];

		if (strcmp(l->key, LABEL_UNDELETED_AS) == 0 && uuid_parse(l->value, &heir) == 0 &&
		    replica_snapshot_by_uuid(replica, &l->owner, &info) == 0) {
			deleted_draft_inheritance(d, replica, &l->owner, &heir);
			return true;
		}
	}
	return false;
}

bool deleted_maintain(struct group *g)
{
	const struct replica *replica = group_replica(g);
	uint64_t saved_s = number_label(replica, LABEL_RETENTION_CLOCK, UINT64_MAX);
	struct record_draft d;
	struct lsn end;

	if (saved_s == UINT64_MAX)
		return false;
	draft_begin(&d, RECORD_LABEL, OBJECT_GROUP, NULL);
	if (!group_is_deleted(g) && replica_label(replica, NULL, LABEL_DELETED) != NULL &&
	    !g->c->o.ops->has_request(g)) {
		draft_label(&d, LABEL_DELETED, NULL);
		draft_label(&d, LABEL_DELETED_EPOCH, NULL);
	} else if (deleted_clock_s(g) >= saved_s + CLOCK_SAVE_S &&
		   (group_is_deleted(g) || deleted_volume_count(replica) != 0)) {
		draft_clock(&d, g);
	} else if (!draft_pending_inheritance(&d, replica)) {
		return false;
	}
	return draft_append(NULL, g, &d, &end) == 0;
}
