/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The end of a move between stores: deleting the copy that is not needed.
 *
 * After a cancellation that is the new copy, once no proposal can name it any more (SM5).  After the switch
 * it is the old copy, if the new one has everything in it (SM6).  The move's record goes last, so a restart
 * continues here.  After a restart nothing says which store the group came from, so we look at all of them.
 */
#include <stdio.h>

#include "engine/base/seeded_bug.h"
#include "engine/daemon/site/shard_state.h"

#define TOUCH_NS (100 * MS_NS)
#define LOOK_NS (50 * MS_NS)

struct look {
	struct move *move;
	bool open, has_group, has_floor, yes;
	struct move_catalog *catalog;
};

static uint64_t now_ns(const struct move *m)
{
	return clock_now(m->set->env->clock).v;
}

static void delete_replica(struct store *store, void *move, struct completion *done)
{
	replica_delete(store, &((struct move *)move)->group, done);
}

/* Also what is left of a replica that has been deleted, or was never complete. */
static void delete_traces(struct store *store, void *move, struct completion *done)
{
	const struct uuid *group = &((struct move *)move)->group;

	(void)replica_stage_drop(store, group);
	store_floor_forget(store, group);
	move_record_delete(store, group, done);
}

static void delete_record(struct store *store, void *move, struct completion *done)
{
	move_record_delete(store, &((struct move *)move)->group, done);
}

static bool start(struct move *m, uint32_t shard, store_job_function *f)
{
	return store_job_start(&m->job, &m->set->shards[shard], &m->set->moves.op, f, m);
}

void move_end_record(struct move *m)
{
	m->job_ends_move = start(m, m->to, delete_record);
}

void move_discard(struct move *m)
{
	struct shard_set *set = m->set;
	const struct vg_view *v = authority_view(set->authority, &m->group);
	uint32_t self = set->opts->id;

	if (now_ns(m) < m->retry_at.v)
		return;
	m->problem[0] = '\0';
	if (v != NULL && v->cfg <= m->record.switch_cfg &&
	    !SEEDED_BUG(set->opts->rules_mutant, MOVE_MUTANT_DISCARD_EARLY)) {
		const struct vg_cmd touch = {
			.kind = VG_TOUCH, .vg = v->vg, .cfg = v->cfg, .from = self, .site = self};

		m->retry_at.v = now_ns(m) + TOUCH_NS;
		if (!authority_may_decide(set->authority, &m->group))
			snprintf(m->problem, sizeof(m->problem),
				 "the cancellation is waiting for the quorum");
		else
			(void)!authority_propose(set->authority, &touch, 1);
	} else if (m->has_replica) {
		(void)start(m, m->to, delete_replica);
	} else if (start(m, m->to, delete_traces)) {
		m->job_ends_move = true;
		move_event(set, m->name, "cancelled", "the move to store %s is cancelled",
			   set->shards[m->to].path);
	}
}

static void look_at_old(struct shard_view *v, void *arg)
{
	struct look *look = arg;
	const struct uuid *group = &look->move->group;
	struct store_floor floor;

	look->open = v->conductor != NULL;
	if (!look->open)
		return;
	store_floor_get(v->store, group, &floor);
	look->has_floor = floor.cfg != 0;
	look->has_group = conductor_has_group(v->conductor, group);
	look->catalog = move_catalog_of_old_copy(v->conductor, group);
	look->yes = move_record_get(v->store, group).stage != MOVE_NONE;
}

static void compare_here(struct shard_view *v, void *arg)
{
	struct look *look = arg;

	look->open = v->conductor != NULL;
	look->yes = look->open && move_supersedes(v->conductor, &look->move->group, look->catalog);
}

static void settled_here(struct shard_view *v, void *arg)
{
	struct look *look = arg;

	look->yes = v->conductor != NULL && move_has_settled(v->conductor, &look->move->group);
}

static void judge_old_copy(struct move *m, struct shard *old, struct look *look)
{
	if (shard_call(&m->set->shards[m->to], compare_here, look) < 0 || !look->open)
		return;
	if (look->yes) {
		(void)start(m, old->number, delete_replica);
	} else if (now_ns(m) >= m->settle_until.v) {
		m->kept |= 1u << old->number;
		move_event(
			m->set, m->name, "kept",
			"its old copy stays on store %s, because it has data that the new one lacks",
			old->path);
	}
}

static void clean_store(struct move *m, struct shard *old)
{
	struct look look = {.move = m};

	if (!shard_answers(old) || old->failed || shard_call(old, look_at_old, &look) < 0 ||
	    !look.open) {
		snprintf(m->problem, sizeof(m->problem),
			 "it has moved, but store %s may have its old copy and is out of service; "
			 "repair it or remove it from 'stores', and reload",
			 old->path);
	} else if (look.yes || (!look.has_group && !look.has_floor)) {
		m->cleaned |= 1u << old->number; /* if it has a record, that move deals with it */
		m->retry_at.v = 0;
	} else if (!look.has_group) {
		(void)start(m, old->number, delete_traces);
	} else if (look.catalog != NULL) {
		judge_old_copy(m, old, &look);
	} else if (now_ns(m) >= m->settle_until.v) {
		snprintf(m->problem, sizeof(m->problem),
			 "it has moved, but a client is still reading a snapshot of its old copy");
	}
	move_catalog_free(&look.catalog);
}

void move_clean_up(struct move *m)
{
	struct shard_set *set = m->set;
	struct look look = {.move = m};

	if (now_ns(m) < m->retry_at.v)
		return;
	m->retry_at.v = now_ns(m) + LOOK_NS;
	m->problem[0] = '\0';
	if (now_ns(m) < m->settle_until.v &&
	    (shard_call(&set->shards[m->to], settled_here, &look) < 0 || !look.yes))
		return;
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		if (s->number == m->to || s->phase == SHARD_UNUSED ||
		    (m->from != SHARD_NONE && s->number != m->from) ||
		    ((m->cleaned | m->kept) >> s->number & 1u) != 0)
			continue;
		clean_store(m, s);
		if (((m->cleaned | m->kept) >> s->number & 1u) == 0)
			return;
	}
	move_end_record(m);
	if (m->job_ends_move)
		move_event(set, m->name, "done", "it has moved to store %s",
			   set->shards[m->to].path);
}
