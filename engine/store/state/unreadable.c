/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The list of unreadable blocks.
 *
 * A block is unreadable because it does not match its checksum, and no read depends on this list.  It
 * serves status and the background repair (engine/shard/ops/unreadable.c), which also removes the blocks that
 * were overwritten or deleted.  What does not fit is found again by a read or a scrub.
 *
 * The list belongs to the store, so it outlives the replacement of a replica.  A checkpoint stores each
 * range as a label of its group, which is never sent to another site.
 */
#include "engine/store/state/unreadable_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define RANGES_MAX 2048u
#define LABEL_PREFIX ".unreadable/"
#define LOST_PREFIX LABEL_PREFIX "lost "

static int compare_volumes(const struct unreadable_range *a, const struct unreadable_range *b)
{
	int order = uuid_compare(&a->group, &b->group);

	if (order == 0)
		order = uuid_compare(&a->snapshot, &b->snapshot);
	return order != 0 ? order : (int)a->volume - (int)b->volume;
}

/* The index of the first range that ends after the block. */
static uint32_t find(const struct unreadable_list *l, const struct unreadable_range *at)
{
	uint32_t low = 0, high = l->count;

	while (low < high) {
		uint32_t middle = (low + high) / 2;
		int order = compare_volumes(&l->ranges[middle], at);

		if (order < 0 || (order == 0 && l->ranges[middle].end <= at->begin))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool starts_before(const struct unreadable_list *l, uint32_t index,
			  const struct unreadable_range *at, uint64_t block)
{
	return index < l->count && compare_volumes(&l->ranges[index], at) == 0 &&
	       l->ranges[index].begin < block;
}

static void erase(struct unreadable_list *l, uint32_t index)
{
	l->count--;
	memmove(&l->ranges[index], &l->ranges[index + 1], (l->count - index) * sizeof(*l->ranges));
}

/* A group keeps its first ranges, so those of live volumes displace those of snapshots. */
static bool insert(struct unreadable_list *l, const struct unreadable_range *range)
{
	uint32_t index = find(l, range);
	uint32_t last = find(l, &(struct unreadable_range){.group = range->group}) +
			UNREADABLE_GROUP_RANGES_MAX - 1;

	if (l->ranges == NULL)
		l->ranges = calloc(RANGES_MAX, sizeof(*l->ranges));
	if (l->ranges == NULL || l->count == RANGES_MAX || index > last)
		return false;
	if (last < l->count && uuid_equal(&l->ranges[last].group, &range->group))
		erase(l, last);
	memmove(&l->ranges[index + 1], &l->ranges[index], (l->count - index) * sizeof(*l->ranges));
	l->ranges[index] = *range;
	l->count++;
	return true;
}

static void note_change(struct store *s, const struct uuid *group)
{
	struct replica *r = store_find_replica(s, group, false);

	s->unreadable.version++;
	if (r == NULL || s->opts.read_only)
		return;
	replica_activate(r);
	r->labels.version = ++s->labels.version;
	s->labels.changed = true;
	fold_want_space(&s->fold_queue); /* a checkpoint */
}

bool store_unreadable_add(struct store *s, const struct unreadable_range *at)
{
	struct unreadable_list *l = &s->unreadable;
	struct unreadable_range range = *at;
	uint32_t index = find(l, at);

	range.end = at->begin + 1;
	if (starts_before(l, index, at, range.end)) {
		l->ranges[index].staged |= at->staged;
		return false;
	}
	if (starts_before(l, index, at, range.end + 1)) {
		range.end = l->ranges[index].end;
		range.staged |= l->ranges[index].staged;
		erase(l, index);
	}
	if (index > 0 && starts_before(l, index - 1, at, at->begin) &&
	    l->ranges[index - 1].end == at->begin) {
		range.begin = l->ranges[index - 1].begin;
		range.staged |= l->ranges[index - 1].staged;
		erase(l, index - 1);
	}
	if (insert(l, &range))
		note_change(s, &at->group);
	return true;
}

void store_unreadable_remove(struct store *s, const struct unreadable_range *at)
{
	struct unreadable_list *l = &s->unreadable;
	uint32_t index = find(l, at);
	struct unreadable_range rest;

	if (!starts_before(l, index, at, at->begin + 1))
		return;
	rest = l->ranges[index];
	rest.begin = at->begin + 1;
	l->ranges[index].end = at->begin;
	if (l->ranges[index].begin == at->begin)
		erase(l, index);
	if (rest.begin < rest.end)
		(void)insert(l, &rest);
	note_change(s, &at->group);
}

bool replica_has_unreadable(const struct replica *r)
{
	struct unreadable_range at = {.group = r->group};

	return store_unreadable_seek(r->s, &at) && uuid_equal(&at.group, &r->group);
}

bool store_unreadable_seek(const struct store *s, struct unreadable_range *at)
{
	const struct unreadable_list *l = &s->unreadable;
	uint32_t index = find(l, at);
	uint64_t block;

	if (index == l->count)
		return false;
	block = starts_before(l, index, at, at->begin) ? at->begin : l->ranges[index].begin;
	*at = l->ranges[index];
	at->begin = block;
	return true;
}

uint64_t store_unreadable_version(const struct store *s)
{
	return s->unreadable.version;
}

void unreadable_note_write(struct replica *r, const uint8_t *header, const struct record_view *view)
{
	struct unreadable_list *l = &r->s->unreadable;

	for (uint32_t i = 0; l->count > 0 && i < view->extent_count; i++) {
		struct record_extent e = record_extent_at(header, view, i);
		struct unreadable_range at = {
			.group = r->group, .volume = e.volume, .begin = e.block};

		l->version += starts_before(l, find(l, &at), &at, e.block + e.count);
	}
}

int unreadable_to_labels(const struct replica *r, struct label_set *set)
{
	const struct unreadable_list *l = &r->s->unreadable;
	int rc = 0;

	for (uint32_t i = find(l, &(struct unreadable_range){.group = r->group});
	     rc == 0 && i < l->count && uuid_equal(&l->ranges[i].group, &r->group); i++) {
		const struct unreadable_range *range = &l->ranges[i];
		char key[LABEL_KEY_BYTES_MAX + 1];

		(void)snprintf(key, sizeof(key), LABEL_PREFIX "%u %" PRIu64 " %" PRIu64 " %s",
			       range->volume, range->begin, range->end,
			       UUID_TEXT(&range->snapshot));
		rc = label_set_add(set, &(struct label){.key = key, .value = ""});
	}
	return rc < 0 ? rc : losses_to_labels(r, LOST_PREFIX, set);
}

static bool parse(const char *text, struct unreadable_range *ret)
{
	char *rest;

	ret->volume = (uint32_t)strtoul(text, &rest, 10);
	ret->begin = strtoull(rest, &rest, 10);
	ret->end = strtoull(rest, &rest, 10);
	return *rest == ' ' && uuid_parse(rest + 1, &ret->snapshot) == 0 &&
	       ret->volume < VOLUMES_MAX && ret->begin < ret->end;
}

void unreadable_from_labels(struct replica *r)
{
	struct label_range found = label_set_range(&r->labels.set, NULL, LABEL_PREFIX);
	struct unreadable_list *l = &r->s->unreadable;

	for (uint32_t i = found.end; i-- > found.begin;) {
		struct unreadable_range range = {.group = r->group};
		char key[LABEL_KEY_BYTES_MAX + 1];

		(void)snprintf(key, sizeof(key), "%s", r->labels.set.items[i]->key);
		label_set_remove(&r->labels.set, NULL, key);
		if (strncmp(key, LOST_PREFIX, strlen(LOST_PREFIX)) == 0)
			loss_from_label(r, key + strlen(LOST_PREFIX));
		else if (parse(key + strlen(LABEL_PREFIX), &range) &&
			 !starts_before(l, find(l, &range), &range, range.end))
			l->version += insert(l, &range);
	}
}
