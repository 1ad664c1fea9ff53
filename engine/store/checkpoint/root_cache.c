/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The contents of the group and volume tables, kept between checkpoints.
 *
 * A capture reads only the active replicas (state/dormant.c) and keeps what it has of the others.
 * The volume table lists the volumes of all groups in order and without gaps, followed by the ghosts.
 * Its entries are replaced in place up to the first group whose number of volumes has changed, and
 * are rebuilt from there on.
 */
#include "engine/store/checkpoint/root_cache.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/checkpoint/limits.h"
#include "engine/store/checkpoint/root_codec.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot/past_state.h"
#include "engine/store/state/store_state.h"

/* Resize the array whose pointer is at `array`. */
static bool resize(void *array, size_t count, size_t element_bytes)
{
	void *old, *resized;

	memcpy((void *)&old, array, sizeof(old));
	resized = realloc(old, (count + 1) * element_bytes);
	if (resized != NULL)
		memcpy(array, (const void *)&resized, sizeof(resized));
	return resized != NULL;
}

static int reserve_roots(struct root_cache *c, uint32_t count)
{
	uint32_t max = count + count / 8 + 1;

	if (count < c->root_max)
		return 0;
	if (!resize((void *)&c->roots, max, sizeof(*c->roots)) ||
	    !resize((void *)&c->digests, max, sizeof(*c->digests)) ||
	    !resize((void *)&c->first_volume, max, sizeof(*c->first_volume)) ||
	    !resize((void *)&c->captured, max, sizeof(*c->captured)))
		return -ERR_NOMEM;
	c->first_volume[0] = 0;
	for (; c->root_max < max; c->root_max++) {
		c->roots[c->root_max].r = NULL;
		c->roots[c->root_max].root.volumes = NULL;
	}
	return 0;
}

static uint32_t cached_volume_count(const struct root_cache *c, uint32_t index)
{
	return c->first_volume[index + 1] - c->first_volume[index];
}

static bool volumes_equal(const struct volume_root *a, const struct volume_root *b)
{
	struct disk_volume x, y;

	root_volume_encode(a, 0, &x);
	root_volume_encode(b, 0, &y);
	return memcmp((const uint8_t *)&x, (const uint8_t *)&y, sizeof(x)) == 0;
}

/* 1 if a capture would store the same for this replica, 0 if not, or -ERR_NOMEM. */
static int is_current(const struct root_cache *c, const struct replica_entry *e)
{
	struct replica_root now;
	bool same;
	int rc = replica_to_root(e->r, e->folded, &now);

	if (rc < 0)
		return rc;
	same = e->index < c->root_count && root_group_digest(&now) == c->digests[e->index] &&
	       now.volume_count == cached_volume_count(c, e->index);
	for (uint32_t k = 0; same && k < now.volume_count; k++)
		same = volumes_equal(&now.volumes[k],
				     &c->volumes[c->first_volume[e->index] + k].root);
	free(now.volumes);
	return same;
}

static int verify_dormant(const struct root_cache *c, struct store *s)
{
	for (uint32_t i = 0; i < s->entry_count; i++) {
		struct replica_entry *e = s->by_index[i];
		int rc = list_linked(&e->activity.link) ? 1
			 : replica_may_be_dormant(e->r) ? is_current(c, e)
							: 0;

		if (rc < 0)
			return rc;
		if (rc == 0)
			replica_activate_late(e->r);
	}
	return 0;
}

/* Trees without an owner: being given back, or in the making (past.c PA2). */
static uint32_t ghosts_count(const struct store *s)
{
	uint32_t n = 0;

	LIST_FOR_EACH(link, &s->ghosts)
		n += container_of(link, struct ghost, link)->map->root.address != DISK_NONE;
	for (uint32_t i = 0; i < PAST_MAPS; i++)
		n += past_map(s->past, i) != NULL &&
		     past_map(s->past, i)->root.address != DISK_NONE;
	return n;
}

static bool capture_ghost(struct cached_volume *to, const struct map *m)
{
	if (m == NULL || m->root.address == DISK_NONE)
		return false;
	to->group = VOLUME_GROUP_NONE;
	map_root_get(m, &to->root);
	return true;
}

static void forget_volumes(struct root_cache *c)
{
	for (uint32_t i = 0; i < c->captured_count; i++) {
		struct replica_root *root = &c->roots[c->captured[i]].root;

		free(root->volumes);
		root->volumes = NULL;
	}
}

/* Returns the first index whose volumes have to move, or an error. */
static int capture_active(struct root_cache *c, struct store *s)
{
	uint32_t moved = (uint32_t)min_u64(c->root_count, s->entry_count);

	for (; c->captured_count > 0; c->captured_count--)
		c->roots[c->captured[c->captured_count - 1]].r = NULL;
	/* One that is leaving is captured until its maps are ghosts: checkpoint.c K5. */
	FOR_EACH_ACTIVE(e, s) {
		struct cached_root *to = &c->roots[e->index];
		int rc = replica_to_root(e->r, e->folded, &to->root);

		if (rc < 0)
			return rc;
		assert(to->root.volume_count <= VOLUMES_MAX && to->root.epoch_count <= EPOCHS_MAX);
		to->r = e->r;
		c->digests[e->index] = root_group_digest(&to->root);
		c->captured[c->captured_count++] = e->index;
		if (e->index < moved && to->root.volume_count != cached_volume_count(c, e->index))
			moved = e->index;
	}
	c->root_count = s->entry_count;
	return (int)moved;
}

static void replace_volumes(struct root_cache *c, uint32_t index)
{
	const struct replica_root *root = &c->roots[index].root;

	for (uint32_t k = 0, at = c->first_volume[index]; k < root->volume_count; k++, at++) {
		c->volumes[at].root = root->volumes[k];
		c->page_crcs[at / VOLUMES_PER_PAGE] = 0;
	}
}

/* Write the volumes of the groups from `index` on, and the ghosts, to `to`.  Returns how many. */
static uint32_t list_volumes(struct root_cache *c, const struct store *s, uint32_t index,
			     struct cached_volume *to)
{
	uint32_t begin = c->first_volume[index], n = 0;

	for (uint32_t i = index; i < c->root_count; i++) {
		const struct replica_root *root = &c->roots[i].root;
		uint32_t first = begin + n;

		for (uint32_t k = 0; k < root->volume_count; k++) {
			to[n].group = i;
			to[n++].root = root->volumes != NULL
					       ? root->volumes[k]
					       : c->volumes[c->first_volume[i] + k].root;
		}
		c->first_volume[i] = first;
	}
	c->first_volume[c->root_count] = begin + n;
	LIST_FOR_EACH(link, &s->ghosts)
		n += capture_ghost(&to[n], container_of(link, struct ghost, link)->map);
	for (uint32_t i = 0; i < PAST_MAPS; i++)
		n += capture_ghost(&to[n], past_map(s->past, i));
	return n;
}

static int rebuild_volumes(struct root_cache *c, const struct store *s, uint32_t index)
{
	uint32_t begin = c->first_volume[index], count = ghosts_count(s), pages;
	struct cached_volume *tail;

	for (uint32_t i = index; i < c->root_count; i++)
		count += c->roots[i].root.volume_count;
	tail = calloc(count + 1, sizeof(*tail));
	if (tail == NULL)
		return -ERR_NOMEM;
	if (list_volumes(c, s, index, tail) != count)
		UNREACHABLE("the volumes were counted");
	c->volume_count = begin + count;
	pages = c->volume_count / VOLUMES_PER_PAGE + 1;
	if (!resize((void *)&c->volumes, c->volume_count, sizeof(*c->volumes)) ||
	    !resize((void *)&c->page_crcs, pages, sizeof(*c->page_crcs))) {
		free(tail);
		return -ERR_NOMEM;
	}
	memcpy(c->volumes + begin, tail, count * sizeof(*tail));
	free(tail);
	for (uint32_t page = begin / VOLUMES_PER_PAGE; page < pages; page++)
		c->page_crcs[page] = 0;
	return 0;
}

int root_cache_capture(struct root_cache *c, struct store *s)
{
	int rc = reserve_roots(c, s->entry_count), moved;

	if (rc == 0 && s->entry_count <= DORMANT_VERIFY_MAX)
		rc = verify_dormant(c, s);
	moved = rc < 0 ? rc : capture_active(c, s);
	for (uint32_t i = 0; moved >= 0 && i < c->captured_count; i++)
		if (c->captured[i] < (uint32_t)moved)
			replace_volumes(c, c->captured[i]);
	rc = moved < 0 ? moved : rebuild_volumes(c, s, (uint32_t)moved);
	forget_volumes(c);
	return rc;
}

void root_cache_durable(struct root_cache *c, struct store *s)
{
	for (uint32_t i = 0; i < c->captured_count; i++) {
		const struct cached_root *captured = &c->roots[c->captured[i]];
		struct replica_entry *e = captured->r == NULL ? NULL : store_entry(s, captured->r);

		if (e == NULL)
			continue; /* it went away since */
		e->commit_durable = lsn_max(e->commit_durable, captured->root.commit);
		(void)limits_attach(s, e, &captured->root, c->captured[i]);
		replica_checkpointed(e->r, &captured->root);
		if (e->index == c->captured[i] && replica_may_be_dormant(e->r) &&
		    is_current(c, e) > 0)
			replica_make_dormant(e->r);
	}
}

void root_cache_replica_gone(struct root_cache *c, const struct replica *r)
{
	for (uint32_t i = 0; i < c->captured_count; i++)
		if (c->roots[c->captured[i]].r == r)
			c->roots[c->captured[i]].r = NULL;
}

void root_cache_encode_volumes(const struct root_cache *c, uint32_t page, struct disk_volumes *ret)
{
	memset(ret, 0, sizeof(*ret));
	for (uint32_t k = 0; k < VOLUMES_PER_PAGE; k++) {
		uint32_t i = page * VOLUMES_PER_PAGE + k;

		if (i < c->volume_count)
			root_volume_encode(&c->volumes[i].root, c->volumes[i].group,
					   &ret->volumes[k]);
	}
}

void root_cache_free(struct root_cache *c)
{
	free(c->roots);
	free(c->digests);
	free(c->first_volume);
	free(c->captured);
	free(c->volumes);
	free(c->page_crcs);
	*c = (struct root_cache){0};
}
