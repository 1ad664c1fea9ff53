/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to the audit, and the lost ranges of live volumes.
 *
 * A lost range belongs to its map, so it ends when a deletion, a rollback or a new copy replaces
 * that map.  The new map or a recent snapshot may share the damage, so another audit follows.  A
 * map with too many ranges merges the two closest ones: everything that is lost stays listed.
 */
#include "engine/store/state/audit_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/saturate.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define HURRY_NS (2 * SEC_NS)

bool audit_is_first(const struct store *s)
{
	return (s->audit_state.saved.flags & AUDIT_TRUSTED) == 0;
}

void store_audit_request(struct store *s)
{
	s->audit_state.saved.flags |= AUDIT_REQUESTED;
	fold_kick(&s->fold_queue);
}

bool store_holds_space_back(const struct store *s)
{
	return audit_is_first(s) && store_gives_back(s);
}

void store_audit_hurry(struct store *s)
{
	if (!store_holds_space_back(s))
		return;
	s->audit_state.hurry_until.v = clock_now(s->env->clock).v + HURRY_NS;
	fold_kick(&s->fold_queue);
}

static struct map_loss *loss_of(const struct replica *r, uint32_t volume)
{
	const struct map *m = volume < r->volume_count ? r->volumes[volume].map : NULL;

	return m != NULL && !r->volumes[volume].v.deleted ? m->loss : NULL;
}

bool replica_lost_seek(const struct replica *r, struct lost_range *at)
{
	if (r->s->audit_state.maps_with_loss == 0)
		return false;
	for (; at->volume < r->volume_count; at->volume++, at->begin = 0) {
		const struct map_loss *loss = loss_of(r, at->volume);

		for (uint32_t i = 0; loss != NULL && i < loss->count; i++) {
			if (loss->ranges[i].end <= at->begin)
				continue;
			*at = loss->ranges[i];
			return true;
		}
	}
	return false;
}

bool store_has_lost_data(const struct store *s)
{
	return s->audit_state.maps_with_loss > 0;
}

bool replica_has_lost_data(const struct replica *r)
{
	return replica_lost_seek(r, &(struct lost_range){0});
}

uint64_t replica_lost_bytes(const struct replica *r)
{
	uint64_t blocks = 0;

	for (struct lost_range at = {0}; replica_lost_seek(r, &at); at.begin = at.end)
		blocks += at.end - at.begin;
	return blocks * BLOCK_BYTES;
}

static void labels_touch(struct replica *r)
{
	if (r->s->opts.read_only)
		return;
	replica_activate(r);
	r->labels.version = ++r->s->labels.version;
	r->s->labels.changed = true;
	fold_want_space(&r->s->fold_queue);
}

static void merge_with_next(struct map_loss *l, uint32_t i)
{
	l->ranges[i].end = max_u64(l->ranges[i].end, l->ranges[i + 1].end);
	l->count--;
	memmove(&l->ranges[i + 1], &l->ranges[i + 2], (l->count - i - 1) * sizeof(*l->ranges));
}

static bool range_insert(struct map_loss *l, struct lost_range range)
{
	uint32_t i = l->count, closest = 0;

	while (i > 0 && l->ranges[i - 1].begin > range.begin)
		i--;
	if (i > 0 && l->ranges[i - 1].end >= range.end)
		return false;
	memmove(&l->ranges[i + 1], &l->ranges[i], (l->count++ - i) * sizeof(*l->ranges));
	l->ranges[i] = range;
	for (i = 0; i + 1 < l->count;) {
		if (l->ranges[i + 1].begin <= l->ranges[i].end) {
			merge_with_next(l, i);
			continue;
		}
		if (l->ranges[i + 1].begin - l->ranges[i].end <
		    l->ranges[closest + 1].begin - l->ranges[closest].end)
			closest = i;
		i++;
	}
	if (l->count > LOST_RANGES_MAX)
		merge_with_next(l, closest);
	return true;
}

static bool loss_add(struct replica *r, struct lost_range range)
{
	struct map *m = range.volume < r->volume_count ? r->volumes[range.volume].map : NULL;

	if (m == NULL)
		return false;
	range.end = min_u64(range.end, (m->bytes + BLOCK_BYTES - 1) / BLOCK_BYTES);
	if (range.begin >= range.end)
		return false;
	if (m->loss == NULL) {
		m->loss = calloc(1, sizeof(*m->loss));
		if (m->loss == NULL)
			return false; /* the next read or audit finds it again */
		r->s->audit_state.maps_with_loss++;
	}
	m->loss->is_confirmed = true;
	return range_insert(m->loss, range);
}

bool replica_loss_add(struct replica *r, struct lost_range range)
{
	if (!loss_add(r, range))
		return false;
	labels_touch(r);
	return true;
}

void map_loss_forget(struct map *m)
{
	free(m->loss);
	m->loss = NULL;
	m->store->audit_state.maps_with_loss--;
	LIST_FOR_EACH(link, &m->store->entries) /* a map does not know its replica */
		labels_touch(container_of(link, struct replica_entry, link)->r);
}

static void losses_review(struct store *s, bool prune)
{
	LIST_FOR_EACH(link, &s->entries) {
		struct replica *r = container_of(link, struct replica_entry, link)->r;

		for (uint32_t i = 0; s->audit_state.maps_with_loss > 0 && i < r->volume_count;
		     i++) {
			struct map_loss *loss = loss_of(r, i);

			if (loss != NULL && !prune)
				loss->is_confirmed = false;
			else if (loss != NULL && !loss->is_confirmed)
				map_loss_forget(r->volumes[i].map);
		}
	}
}

void store_losses_doubt(struct store *s)
{
	losses_review(s, false);
}

void store_losses_prune(struct store *s)
{
	losses_review(s, true);
}

int losses_to_labels(const struct replica *r, const char *prefix, struct label_set *set)
{
	int rc = 0;

	for (struct lost_range at = {0}; rc == 0 && replica_lost_seek(r, &at); at.begin = at.end) {
		char key[LABEL_KEY_BYTES_MAX + 1];

		(void)snprintf(key, sizeof(key), "%s%u %" PRIu64 " %" PRIu64, prefix, at.volume,
			       at.begin, at.end);
		rc = label_set_add(set, &(struct label){.key = key, .value = ""});
	}
	return rc;
}

void loss_from_label(struct replica *r, const char *text)
{
	struct lost_range range;
	char *rest;

	range.volume = (uint32_t)strtoul(text, &rest, 10);
	range.begin = strtoull(rest, &rest, 10);
	range.end = strtoull(rest, &rest, 10);
	(void)loss_add(r, range);
}
