/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state machine's table of views.
 *
 * Views are large, so searches use a parallel array of short keys that stays in the processor's
 * cache.  Every change is logged, which lets copies and readers of the table follow it at a cost
 * that does not depend on the number of groups.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/quorum/fsm/fsm_state.h"

#define CAPACITY_MIN 16U

struct fsm_key {
	uint32_t uuid_prefix; /* in the order of the UUIDs */
	uint32_t name_hash;
};

static uint32_t uuid_prefix(const struct uuid *u)
{
	return (uint32_t)u->b[0] << 24 | (uint32_t)u->b[1] << 16 | (uint32_t)u->b[2] << 8 | u->b[3];
}

/* FNV-1a */
static uint32_t name_hash(const char *name)
{
	uint32_t hash = 2166136261U;

	for (; *name != '\0'; name++)
		hash = (hash ^ (uint8_t)*name) * 16777619U;
	return hash;
}

static struct fsm_key key_of(const struct vg_view *v)
{
	return (struct fsm_key){uuid_prefix(&v->vg), name_hash(v->name)};
}

uint32_t fsm_table_search(const struct fsm *f, const struct uuid *vg)
{
	uint32_t low = 0, high = f->count, prefix = uuid_prefix(vg);

	while (low < high) {
		uint32_t mid = (low + high) / 2, other = f->keys[mid].uuid_prefix;

		if (other != prefix ? other < prefix : uuid_compare(&f->vg[mid].vg, vg) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

const struct vg_view *fsm_find(const struct fsm *f, const struct uuid *vg)
{
	uint32_t i = fsm_table_search(f, vg);

	return i < f->count && uuid_equal(&f->vg[i].vg, vg) ? &f->vg[i] : NULL;
}

const struct vg_view *fsm_find_name(const struct fsm *f, const char *name)
{
	uint32_t hash = name_hash(name);

	for (uint32_t i = 0; i < f->count; i++)
		if (f->keys[i].name_hash == hash && strcmp(f->vg[i].name, name) == 0)
			return &f->vg[i];
	return NULL;
}

static void reserve(struct fsm *f, uint32_t count)
{
	struct vg_view *views;
	struct fsm_key *keys;

	if (count <= f->capacity)
		return;
	f->capacity = count + count / 2 + CAPACITY_MIN;
	views = realloc(f->vg, f->capacity * sizeof(*views));
	keys = realloc(f->keys, f->capacity * sizeof(*keys));
	assert(views != NULL && keys != NULL); /* members must not diverge for lack of memory */
	f->vg = views;
	f->keys = keys;
}

void fsm_table_put(struct fsm *f, const struct vg_view *v)
{
	uint32_t i = fsm_table_search(f, &v->vg);

	if (i == f->count || !uuid_equal(&f->vg[i].vg, &v->vg)) {
		reserve(f, f->count + 1);
		memmove(&f->vg[i + 1], &f->vg[i], (f->count - i) * sizeof(*f->vg));
		memmove(&f->keys[i + 1], &f->keys[i], (f->count - i) * sizeof(*f->keys));
		f->count++;
	}
	f->vg[i] = *v;
	f->keys[i] = key_of(v);
	change_log_add(&f->changes, &v->vg);
}

void fsm_table_remove(struct fsm *f, uint32_t index)
{
	change_log_add(&f->changes, &f->vg[index].vg);
	f->count--;
	memmove(&f->vg[index], &f->vg[index + 1], (f->count - index) * sizeof(*f->vg));
	memmove(&f->keys[index], &f->keys[index + 1], (f->count - index) * sizeof(*f->keys));
}

int fsm_table_replace(struct fsm *f, const struct fsm *with)
{
	struct fsm_key *keys = with->capacity != 0 ? calloc(with->capacity, sizeof(*keys)) : NULL;
	uint64_t changes = f->changes.count;
	bool large = f->large;

	if (keys == NULL && with->capacity != 0)
		return -ERR_NOMEM;
	free(f->vg);
	free(f->keys);
	if (f->roster != with->roster)
		free(f->roster);
	*f = *with;
	f->keys = keys;
	f->large = large;
	for (uint32_t i = 0; keys != NULL && i < f->count; i++)
		keys[i] = key_of(&f->vg[i]);
	f->changes.count = changes;
	change_log_add_all(&f->changes);
	return 0;
}

void fsm_copy(struct fsm *f, const struct fsm *from)
{
	uint64_t cursor = change_log_end(&f->changes);
	struct fsm copy = *from;
	struct uuid group;

	if (change_log_overran(&from->changes, &cursor)) {
		reserve(f, from->count);
		for (f->count = 0; f->count < from->count; f->count++) {
			f->vg[f->count] = from->vg[f->count];
			f->keys[f->count] = from->keys[f->count];
		}
	}
	while (change_log_next(&from->changes, &cursor, &group)) {
		const struct vg_view *v = fsm_find(from, &group);

		if (v != NULL)
			fsm_table_put(f, v);
		else if (fsm_find(f, &group) != NULL)
			fsm_table_remove(f, fsm_table_search(f, &group));
	}
	assert(f->count == from->count);
	if (from->roster != NULL && roster_version(f->roster) != from->roster->version)
		fsm_mirror_roster(f, from->roster);
	copy.roster = f->roster;
	copy.vg = f->vg;
	copy.keys = f->keys;
	copy.capacity = f->capacity;
	*f = copy;
}

const struct change_log *fsm_changes(const struct fsm *f)
{
	return &f->changes;
}
