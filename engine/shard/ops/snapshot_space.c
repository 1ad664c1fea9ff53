/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The space that deleting a snapshot, or all snapshots of a group, would free.
 *
 * The store does not keep these figures, so they take a walk through the snapshots' own map pages.  We
 * measure only while somebody asks, and one figure at a time.  A figure holds while the store's reference
 * counts are unchanged.  On a busy store it rests for many times as long as it took.
 */
#include "engine/shard/ops/snapshot_space.h"

#include <stdlib.h>
#include <string.h>

#include "engine/shard/ops/private.h"
#include "engine/store/release_size.h"
#include "engine/store/snapshot_catalog.h"

#define WANTED_NS (30 * SEC_NS)
#define REST_FACTOR 20u
#define REST_NS (2 * SEC_NS)
#define REST_PER_GROUP_NS (20 * MS_NS)
#define CHEAP_NS SEC_NS
#define LOOK_NS (20 * MS_NS)
#define GROUPS_PER_STEP 64u
#define SINGLES_MAX 512u

struct snapshot_space {
	struct mono_ns wanted, forced, look_at;
	uint32_t cursor, group_count;
	struct single {
		struct uuid group, snapshot;
		struct mono_ns wanted;
		struct space_figure figure;
	} singles[SINGLES_MAX];

	/* The measurement in progress. */
	struct release_size *measurement;
	struct release_item *items;
	uint32_t item_count;
	struct single *single; /* NULL: it is of a whole group */
	struct space_figure next;
};

static struct snapshot_space *state_of(struct conductor *c)
{
	if (c->snapshot_space == NULL)
		c->snapshot_space = calloc(1, sizeof(*c->snapshot_space));
	return c->snapshot_space;
}

static bool is_wanted(const struct conductor *c, struct mono_ns wanted)
{
	return wanted.v != 0 && clock_now(c->env->clock).v < wanted.v + WANTED_NS;
}

static bool is_due(const struct conductor *c, const struct space_figure *f)
{
	const struct snapshot_space *s = c->snapshot_space;
	uint64_t took_ns = f->ended.v - f->began.v;
	uint64_t rest_ns = REST_NS + REST_FACTOR * took_ns + s->group_count * REST_PER_GROUP_NS;

	return !f->known || (f->store_version != release_size_version(c->store) &&
			     (clock_now(c->env->clock).v >= f->ended.v + rest_ns ||
			      (took_ns < CHEAP_NS && f->began.v < s->forced.v)));
}

static bool has_snapshots(const struct group *g)
{
	struct snapshot_info info;

	return group_replica(g) != NULL && replica_snapshot_at(group_replica(g), 0, &info);
}

void snapshot_space_want(struct conductor *c, bool at_once)
{
	struct snapshot_space *s = state_of(c);

	if (s == NULL)
		return;
	s->wanted = clock_now(c->env->clock);
	if (at_once)
		s->forced = s->wanted;
	op_wake(&c->op);
}

bool snapshot_space_own(struct conductor *c, const struct uuid *group, const struct uuid *snapshot,
			uint64_t *ret_bytes)
{
	struct snapshot_space *s = state_of(c);
	struct single *found = NULL, *oldest = NULL;

	for (uint32_t i = 0; s != NULL && found == NULL && i < SINGLES_MAX; i++) {
		struct single *x = &s->singles[i];

		if (uuid_equal(&x->snapshot, snapshot) && uuid_equal(&x->group, group))
			found = x;
		else if (x != s->single && (oldest == NULL || x->wanted.v < oldest->wanted.v))
			oldest = x;
	}
	if (found == NULL && (found = oldest) != NULL)
		*found = (struct single){*group, *snapshot};
	if (found == NULL)
		return false;
	found->wanted = s->wanted = clock_now(c->env->clock);
	*ret_bytes = found->figure.bytes;
	return found->figure.known;
}

void snapshot_space_status(const struct group *g, struct group_usage *usage)
{
	const struct space_figure *f = &g->ops->snapshot_space;
	const struct snapshot_space *s = g->c->snapshot_space;

	if (!has_snapshots(g)) {
		usage->snapshots_known = group_replica(g) != NULL;
	} else if (s != NULL && is_wanted(g->c, s->wanted)) {
		usage->snapshot_bytes = f->bytes;
		usage->snapshots_known = f->known;
		usage->snapshots_pending = is_due(g->c, f);
	}
}

static void begin(struct conductor *c, struct single *single)
{
	struct snapshot_space *s = c->snapshot_space;

	s->single = single;
	s->next = (struct space_figure){true, 0, release_size_version(c->store),
					clock_now(c->env->clock)};
	s->measurement = release_size_start(c->store, s->items, s->item_count, &c->op);
}

static bool make_room(struct snapshot_space *s, uint32_t count)
{
	free(s->items);
	s->items = calloc(count, sizeof(*s->items));
	s->item_count = count;
	return s->items != NULL;
}

static void measure_group(struct group *g)
{
	struct snapshot_space *s = g->c->snapshot_space;
	struct snapshot_info info;
	uint32_t count = 0, cursor = 0;

	while (replica_snapshot_next(group_replica(g), &cursor, &info))
		count++;
	if (count == 0 || !make_room(s, count))
		return;
	for (count = cursor = 0; replica_snapshot_next(group_replica(g), &cursor, &info);)
		s->items[count++] = (struct release_item){g->uuid, info.uuid};
	begin(g->c, NULL);
}

static void measure_next(struct conductor *c)
{
	struct snapshot_space *s = c->snapshot_space;

	for (uint32_t i = 0; i < GROUPS_PER_STEP && s->measurement == NULL; i++) {
		const char *name = conductor_group_name(c, s->cursor++);
		struct group *g = name != NULL
					  ? conductor_group_named(c, name, (uint32_t)strlen(name))
					  : NULL;

		if (name == NULL) {
			s->group_count = s->cursor - 1;
			s->cursor = 0;
		} else if (g != NULL && has_snapshots(g) && is_due(c, &g->ops->snapshot_space)) {
			measure_group(g);
		}
	}
	for (struct single *x = s->singles; x < s->singles + SINGLES_MAX && s->measurement == NULL;
	     x++) {
		if (is_wanted(c, x->wanted) && is_due(c, &x->figure) && make_room(s, 1)) {
			s->items[0] = (struct release_item){x->group, x->snapshot};
			begin(c, x);
		}
	}
}

static void finish(struct conductor *c)
{
	struct snapshot_space *s = c->snapshot_space;
	struct group *g = conductor_group(c, &s->items[0].group);

	release_size_free(&s->measurement);
	for (uint32_t i = 0; i < s->item_count; i++)
		s->next.bytes += s->items[i].bytes;
	s->next.ended = clock_now(c->env->clock);
	if (s->single != NULL)
		s->single->figure = s->next;
	else if (g != NULL)
		g->ops->snapshot_space = s->next;
}

void snapshot_space_progress(struct conductor *c)
{
	struct snapshot_space *s = c->snapshot_space;
	bool must_end = c->stopping || c->store_failed;
	struct release_result result;

	if (s == NULL)
		return;
	if (s->measurement != NULL && must_end)
		release_size_cancel(s->measurement);
	if (s->measurement != NULL && release_size_result(s->measurement, &result))
		finish(c);
	if (s->measurement == NULL && !must_end && is_wanted(c, s->wanted) &&
	    clock_now(c->env->clock).v >= s->look_at.v) {
		measure_next(c);
		s->look_at.v = s->measurement != NULL ? 0 : clock_now(c->env->clock).v + LOOK_NS;
	}
}

bool snapshot_space_is_idle(const struct conductor *c)
{
	return c->snapshot_space == NULL || c->snapshot_space->measurement == NULL;
}

void snapshot_space_free(struct conductor *c)
{
	if (c->snapshot_space == NULL)
		return;
	release_size_free(&c->snapshot_space->measurement);
	free(c->snapshot_space->items);
	free(c->snapshot_space);
}
