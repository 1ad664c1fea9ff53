/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replicas of a store.  Each has an entry in a list that is sorted by UUID (ST2 in
 * core/store.c) and in a hash bucket.  A removed replica is hidden from lookups, but checkpoints
 * list it until it is forgotten.
 */
#include <stdlib.h>

#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

struct replica_entry *store_entry(struct store *s, const struct replica *r)
{
	struct replica_entry *e = replica_entry(r);

	(void)s;
	return e == NULL || e->leaving ? NULL : e;
}

struct replica *store_find_replica(struct store *s, const struct uuid *group, bool staging)
{
	LIST_FOR_EACH(link, &s->buckets[uuid_bucket(group)]) {
		struct replica_entry *e = container_of(link, struct replica_entry, bucket);

		if (uuid_equal(&e->group, group) && !e->leaving && e->r->staging == staging)
			return e->r;
	}
	return NULL;
}

const struct change_log *store_replica_changes(const struct store *s)
{
	return &s->entry_changes;
}

static int entry_compare(const struct replica_entry *a, const struct replica_entry *b)
{
	int c = uuid_compare(&a->group, &b->group);

	return c != 0 ? c : (int)replica_is_staging(a->r) - (int)replica_is_staging(b->r);
}

/* Before the first that is greater.  ST2 */
static void entry_insert(struct store *s, struct replica_entry *e)
{
	LIST_FOR_EACH(link, &s->entries) {
		if (entry_compare(container_of(link, struct replica_entry, link), e) > 0) {
			list_insert_between_(&e->link, link->prev, link);
			return;
		}
	}
	list_push_back(&s->entries, &e->link);
}

static void indexes_exchange(struct store *s, struct replica_entry *a, struct replica_entry *b)
{
	uint32_t index = a->index;

	replica_activate(a->r);
	replica_activate(b->r);
	a->index = b->index;
	b->index = index;
	s->by_index[a->index] = a;
	s->by_index[b->index] = b;
	s->snapshots_changed = true;
}

void store_exchange_indexes(struct store *s, struct replica *a, struct replica *b)
{
	indexes_exchange(s, replica_entry(a), replica_entry(b));
}

void store_add_replica(struct store *s, struct replica *r)
{
	struct replica_entry *e = calloc(1, sizeof(*e));

	assert(e != NULL && replica_entry(r) == NULL); /* a few words, control plane */
	if (s->entry_count == s->by_index_max) {
		s->by_index_max = 2 * s->by_index_max + 8;
		s->by_index = reallocarray(s->by_index, s->by_index_max, sizeof(*s->by_index));
		assert(s->by_index != NULL);
	}
	e->r = r;
	e->group = r->group;
	e->index = s->entry_count;
	s->by_index[e->index] = e;
	replica_set_entry(r, e);
	replica_activate(r);
	e->folded = e->commit_durable = replica_fold_lsn(r);
	entry_insert(s, e);
	list_push_back(&s->buckets[uuid_bucket(replica_uuid(r))], &e->bucket);
	s->entry_count++;
	change_log_add(&s->entry_changes, replica_uuid(r));
	s->snapshots_changed = true;
	space_set_replicas(s->space, s->entry_count);
}

void store_resort_replica(struct store *s, struct replica *r)
{
	struct replica_entry *e = replica_entry(r);

	replica_activate(r);
	list_remove(&e->link);
	entry_insert(s, e);
	change_log_add(&s->entry_changes, replica_uuid(r));
	s->snapshots_changed = true;
}

void store_remove_replica(struct store *s, struct replica *r)
{
	struct replica_entry *e = store_entry(s, r);

	if (e == NULL)
		return;
	replica_activate(r);
	e->leaving = true;
	change_log_add(&s->entry_changes, replica_uuid(r));
	s->events->replica_removed(s, e);
}

void store_forget_replica(struct store *s, struct replica *r)
{
	struct replica_entry *e = replica_entry(r);

	if (e == NULL)
		return;
	store_remove_replica(s, r);
	s->events->replica_forgotten(s, r);
	list_remove(&e->link);
	list_remove(&e->bucket);
	list_remove(&e->activity.link);
	s->activity.active_count--;
	replica_set_entry(r, NULL);
	indexes_exchange(s, e, s->by_index[--s->entry_count]);
	space_set_replicas(s->space, s->entry_count);
	free(e->waits);
	free(e);
}

static struct replica *first_from(const struct store *s, struct list_link *link)
{
	for (; link != NULL; link = list_next(&s->entries, link)) {
		struct replica_entry *e = container_of(link, struct replica_entry, link);

		if (!e->leaving)
			return e->r;
	}
	return NULL;
}

struct replica *store_first_replica(struct store *s)
{
	return first_from(s, list_first(&s->entries));
}

struct replica *store_next_replica(struct store *s, struct replica *r)
{
	struct replica_entry *e = replica_entry(r);

	return e == NULL ? NULL : first_from(s, list_next(&s->entries, &e->link));
}

struct replica *replica_find(struct store *s, const struct uuid *group)
{
	return store_find_replica(s, group, false);
}

struct replica *replica_staging(struct store *s, const struct uuid *group)
{
	return store_find_replica(s, group, true);
}

struct replica *replica_next(struct store *s, struct replica *prev)
{
	struct replica *r = prev == NULL ? store_first_replica(s) : store_next_replica(s, prev);

	while (r != NULL && r->staging)
		r = store_next_replica(s, r);
	return r;
}

struct replica *replica_next_staging(struct store *s, struct replica *prev)
{
	const struct replica_entry *e = prev != NULL ? prev->entry : NULL;

	if (prev != NULL && e == NULL)
		return NULL;
	while ((e = active_next(s, e)) != NULL) /* a staging replica is never dormant */
		if (!e->leaving && e->r->staging)
			return e->r;
	return NULL;
}
