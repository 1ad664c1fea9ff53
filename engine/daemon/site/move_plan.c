/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deciding which group moves to which store: `group move --store`, drains, and their dry runs.
 *
 * A drain is only a mark in the store.  While it is set, we start moves for a few of the store's groups at a
 * time, so the queue needs no state.  A group goes to the store with the most space per group.  A clone
 * follows its origin, and moves after it, so that the new store can share their blocks again.
 */
#include <stdarg.h>
#include <stdio.h>

#include "engine/base/plural.h"
#include "engine/base/saturate.h"
#include "engine/base/shell_word.h"
#include "engine/base/size.h"
#include "engine/daemon/site/shard_state.h"
#include "engine/quorum/rules/move.h"
#include "engine/shard/controller/capacity.h"

#define DRAIN_PASS_NS SEC_NS
#define ORIGIN_WAIT_NS (5 * SEC_NS) /* as after a restart, when groups get in sync one by one */

/* What each store can still take, after the moves that are under way or planned. */
struct room {
	uint64_t bytes[SHARDS_MAX];
	uint32_t groups[SHARDS_MAX];
};

struct candidate {
	struct uuid group;
	uint32_t from, to;
	struct move_assessment assessment;
	struct store_move_status *status;
};

static struct shard_set *set_of(struct shard_directory *d)
{
	return container_of(d, struct shard_set, directory);
}

PRINTF_LIKE(3, 4)
static int block(struct store_move_status *status, int rc, const char *format, ...)
{
	va_list ap;

	va_start(ap, format);
	vsnprintf(status->note, sizeof(status->note), format, ap);
	va_end(ap);
	status->blocked = true;
	return rc;
}

static bool is_usable(const struct shard *s)
{
	return shard_answers(s) && !s->failed && !s->draining;
}

static void measure_here(struct shard_view *v, void *ret)
{
	*(uint64_t *)ret = v->conductor != NULL ? capacity_for_replicas(v->conductor) : 0;
}

static void promise(struct room *room, uint32_t shard, uint64_t bytes)
{
	room->bytes[shard] = sub_or_zero(room->bytes[shard], bytes);
	room->groups[shard]++;
}

static void measure_room(struct shard_set *set, struct room *ret)
{
	*ret = (struct room){0};
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		ret->groups[s->number] = placement_count(s);
		if (is_usable(s))
			(void)shard_call(s, measure_here, &ret->bytes[s->number]);
	}
	LIST_FOR_EACH(n, &set->moves.list) {
		const struct move *m = container_of(n, struct move, node);

		if (!m->cancelled && !move_has_switched(m))
			promise(ret, m->to, m->has_replica ? 0 : m->bytes);
	}
}

static void assess_here(struct shard_view *v, void *arg)
{
	struct candidate *c = arg;

	if (v->conductor == NULL)
		return;
	move_assess(v->conductor, &c->group, &c->assessment);
	c->status->bytes = capacity_of_group(v->conductor, &c->group);
	if (c->status->group[0] == '\0')
		snprintf(c->status->group, sizeof(c->status->group), "%s", c->assessment.name);
}

/* Whether the group can leave its store now. */
static int assess(struct shard_set *set, struct candidate *c)
{
	const struct vg_view *v = authority_view(set->authority, &c->group);
	struct shard *from = &set->shards[c->from];

	*c->status = (struct store_move_status){
		.from = from->path, .to = "", .state = STORE_MOVE_PLANNED};
	if (v != NULL)
		memcpy(c->status->group, v->name, sizeof(v->name));
	c->assessment.obstacle = "its store is out of service";
	if (shard_answers(from))
		(void)shard_call(from, assess_here, c);
	if (authority_status(set->authority)->told)
		return block(
			c->status, -ERR_UNSUPPORTED,
			"this site is not in the quorum, which must record the move; remove "
			"the replica with 'twinshore group set %s --remove %s' and add it again",
			c->status->group, set->opts->name);
	return c->assessment.obstacle != NULL
		       ? block(c->status, -ERR_BUSY, "%s", c->assessment.obstacle)
		       : 0;
}

static void has_group_here(struct shard_view *v, void *arg)
{
	struct candidate *c = arg;

	if (v->conductor == NULL || conductor_has_group(v->conductor, &c->group))
		c->to = SHARD_NONE;
}

static int check_target(struct shard_set *set, const struct room *room, struct candidate *c)
{
	struct shard *to = &set->shards[c->to];

	if (!is_usable(to))
		return block(c->status, -ERR_SUSPENDED, "store %s is %s", to->path,
			     to->draining ? "being drained" : "out of service");
	if (room->bytes[to->number] <= c->status->bytes)
		return block(c->status, -ERR_FULL,
			     "store %s has %s free for new groups, and it needs %s; add a store or "
			     "run 'twinshore store grow'",
			     to->path, SIZE_SHORT(room->bytes[to->number]),
			     SIZE_SHORT(c->status->bytes));
	if (shard_call(to, has_group_here, c) < 0 || c->to == SHARD_NONE)
		return block(c->status, -ERR_EXISTS,
			     "store %s has a second copy of it; choose another store", to->path);
	c->status->blocked = false;
	c->status->note[0] = '\0';
	c->status->to = to->path;
	return 0;
}

/* Where the group is, or is going. */
static uint32_t destination(const struct shard_set *set, const struct uuid *group)
{
	const struct move *m = move_find(set, group);

	return m != NULL && !m->cancelled ? m->to : shard_map_owner(&set->map, group);
}

/* The stores are tried in the order of preference.  A refusal is that of the last one. */
static int choose_target(struct shard_set *set, const struct room *room, struct candidate *c)
{
	uint32_t tried = 1u << c->from, origin = destination(set, &c->assessment.origin);
	int rc = block(c->status, -ERR_FULL, "this site has no other store; add one to 'stores'");

	while (rc < 0) {
		uint64_t most = 0;

		c->to = SHARD_NONE;
		for (uint32_t i = 0; i < set->map.shard_count; i++) {
			uint64_t rank = i == origin ? UINT64_MAX
						    : 1 + shard_space_per_group(room->bytes[i],
										room->groups[i]);

			if ((tried >> i & 1u) == 0 && set->shards[i].phase != SHARD_UNUSED &&
			    rank > most) {
				most = rank;
				c->to = i;
			}
		}
		if (c->to == SHARD_NONE)
			break;
		tried |= 1u << c->to;
		rc = check_target(set, room, c);
	}
	return rc;
}

static void describe_sharing(const struct shard_set *set, struct candidate *c)
{
	const struct move_assessment *a = &c->assessment;
	const struct vg_view *origin = authority_view(set->authority, &a->origin);
	struct store_move_status *s = c->status;
	char relatives[NAME_BYTES_MAX + 16];

	if (a->clones != 0)
		snprintf(relatives, sizeof(relatives), "%u clone%s", a->clones, plural(a->clones));
	else if (origin != NULL && destination(set, &a->origin) != c->to)
		snprintf(relatives, sizeof(relatives), "its origin %s", origin->name);
	else
		return;
	s->shared_bytes = a->shared_bytes;
	if (s->shared_bytes != 0)
		snprintf(
			s->note, sizeof(s->note),
			"it shares blocks with %s; while they are on different stores, up to %s is "
			"stored twice",
			relatives, SIZE_SHORT(s->shared_bytes));
}

static void describe_history(const struct shard_set *set, struct candidate *c)
{
	const struct vg_view *v = authority_view(set->authority, &c->group);
	size_t used = strlen(c->status->note);

	if (v != NULL && vg_keeps_history(v))
		snprintf(c->status->note + used, sizeof(c->status->note) - used,
			 "%s" VG_HISTORY_WARNING, used != 0 ? "; " : "");
}

static struct move *add_move(struct shard_set *set, const struct candidate *c)
{
	struct move *m = move_add(set, &c->group, c->to);

	if (m == NULL)
		return NULL;
	m->from = c->from;
	m->bytes = c->status->bytes;
	memcpy(m->name, c->status->group, sizeof(m->name));
	return m;
}

/* --- status --- */

static enum store_move_state state_of(const struct move *m, const struct move_progress *p)
{
	if (move_has_switched(m))
		return STORE_MOVE_FINISHING;
	if (m->cancelled)
		return STORE_MOVE_CANCELLING;
	if (m->record.stage == MOVE_NONE)
		return STORE_MOVE_RECORDING;
	return p == NULL      ? STORE_MOVE_QUEUED
	       : p->switching ? STORE_MOVE_SWITCHING
			      : STORE_MOVE_COPYING;
}

static void describe(const struct move *m, struct store_move_status *ret)
{
	const struct move_progress *p = m->link != NULL ? move_link_progress(m->link) : NULL;
	const struct shard *shards = m->set->shards;

	*ret = (struct store_move_status){.from = m->from != SHARD_NONE ? shards[m->from].path : "",
					  .to = shards[m->to].path,
					  .state = state_of(m, p),
					  .bytes = m->bytes,
					  .left_bytes = p != NULL ? p->left_bytes : 0};
	snprintf(ret->group, sizeof(ret->group), "%s",
		 m->name[0] != '\0' ? m->name : UUID_TEXT(&m->group));
	if (m->problem[0] != '\0')
		(void)block(ret, 0, "%s", m->problem);
	else if (p != NULL && p->caught_up && p->snapshots_left != 0)
		snprintf(ret->note, sizeof(ret->note), "%u snapshot%s to copy", p->snapshots_left,
			 plural(p->snapshots_left));
	else if (ret->left_bytes != 0)
		snprintf(ret->note, sizeof(ret->note), "%s to copy", SIZE_SHORT(ret->left_bytes));
}

static void list(struct shard_directory *d, store_move_visitor *visit, void *arg)
{
	struct store_move_status status;

	LIST_FOR_EACH(n, &set_of(d)->moves.list) {
		describe(container_of(n, struct move, node), &status);
		visit(arg, &status);
	}
}

/* --- one group --- */

static int find_group(struct shard_set *set, const char *name, struct candidate *c)
{
	const struct vg_view *v = authority_resolve_name(set->authority, name);

	*c->status = (struct store_move_status){.from = "", .to = "", .state = STORE_MOVE_PLANNED};
	snprintf(c->status->group, sizeof(c->status->group), "%s", name);
	if (v == NULL || vg_site_index(v, set->opts->id) < 0)
		return block(c->status, -ERR_NOT_FOUND, "this site has no replica of it");
	c->group = v->vg;
	c->from = shard_map_owner(&set->map, &v->vg);
	return 0;
}

static int start(struct shard_directory *d, const char *group, uint32_t to, bool dry_run,
		 struct store_move_status *ret)
{
	struct shard_set *set = set_of(d);
	struct candidate c = {.to = to, .status = ret};
	int rc = find_group(set, group, &c);
	const struct move *m = rc == 0 ? move_find(set, &c.group) : NULL;
	struct room room;

	if (rc < 0)
		return rc;
	if (m != NULL) {
		describe(m, ret);
		if (m->to == to && (!m->cancelled || move_has_switched(m)))
			return 0;
		return block(ret, -ERR_BUSY, "its move to store %s is still %s; wait, or cancel it",
			     ret->to, store_move_state_word(ret->state));
	}
	if (c.from == SHARD_NONE)
		return block(ret, -ERR_SUSPENDED, "its store is out of service");
	if (c.from == to) {
		ret->from = ret->to = set->shards[to].path;
		ret->state = STORE_MOVE_DONE;
		return 0;
	}
	measure_room(set, &room);
	if ((rc = assess(set, &c)) < 0 || (rc = check_target(set, &room, &c)) < 0)
		return rc;
	describe_sharing(set, &c);
	if (dry_run)
		return 0;
	ret->state = STORE_MOVE_RECORDING;
	return add_move(set, &c) != NULL ? 0 : block(ret, -ERR_NOMEM, "out of memory");
}

static int cancel(struct shard_directory *d, const char *group, bool dry_run,
		  struct store_move_status *ret)
{
	struct shard_set *set = set_of(d);
	struct candidate c = {.status = ret};
	struct move *m = find_group(set, group, &c) == 0 ? move_find(set, &c.group) : NULL;

	if (m == NULL)
		return -ERR_NOT_FOUND;
	describe(m, ret);
	if (move_has_switched(m))
		return block(ret, -ERR_BUSY, "store %s has taken over already; move it back",
			     ret->to);
	if (m->by_drain && !m->cancelled)
		return block(ret, -ERR_INVALID,
			     "it would start again; run 'twinshore store drain %s --cancel'",
			     SHELL_WORD(ret->from));
	m->cancelled |= !dry_run;
	op_wake(&set->moves.op);
	describe(m, ret);
	return 0;
}

/* --- drains --- */

static void write_draining(struct store *store, void *draining, struct completion *done)
{
	store_set_draining(store, *(bool *)draining, done);
}

static int set_draining(struct shard_directory *d, uint32_t shard, bool draining, char *note)
{
	struct shard_set *set = set_of(d);
	struct shard *s = &set->shards[shard];
	struct store_job *job = &set->moves.drain_jobs[shard];
	const char *cause = NULL;
	uint32_t others = 0;

	for (const struct shard *o = set->shards; o < set->shards + set->map.shard_count; o++)
		others += o != s && is_usable(o);
	if (store_job_is_running(job))
		return -ERR_AGAIN;
	if (!shard_answers(s) || s->failed)
		cause = "it is out of service; to give it up, remove it from 'stores' and reload";
	else if (s->draining == draining)
		return 0;
	else if (draining && others == 0)
		cause = "this site has no other working store that is not being drained; add one "
			"to 'stores' and reload, or run 'twinshore site drain'";
	else if (job->done.rc < 0)
		cause = err_text(job->done.rc);
	else if (!store_job_start(job, s, &set->moves.op, write_draining, &draining))
		cause = "it is not responding";
	set->moves.drain_at.v = 0;
	if (cause == NULL) {
		move_event(set, "", draining ? "drain" : "normal", "store %s is %s", s->path,
			   draining ? "being drained" : "no longer being drained");
		return -ERR_AGAIN;
	}
	job->done.rc = 0;
	snprintf(note, STORE_MOVE_NOTE_BYTES, "%s", cause);
	return -ERR_SUSPENDED;
}

static int plan_drain_of(struct shard_set *set, const struct room *room, struct candidate *c)
{
	int rc = assess(set, c);

	return rc < 0 ? rc : choose_target(set, room, c);
}

static void list_drain(struct shard_directory *d, uint32_t shard, store_move_visitor *visit,
		       void *arg)
{
	struct shard_set *set = set_of(d);
	struct store_move_status status;
	struct room room;

	measure_room(set, &room);
	LIST_FOR_EACH(n, &set->moves.list) {
		const struct move *m = container_of(n, struct move, node);

		if (m->from != shard && m->to != shard && m->from != SHARD_NONE)
			continue;
		describe(m, &status);
		visit(arg, &status);
	}
	for (uint32_t i = 0; i < set->map.count; i++) {
		struct candidate c = {set->map.entries[i].group, shard, .status = &status};

		if (set->map.entries[i].shard != shard || move_find(set, &c.group) != NULL)
			continue;
		if (plan_drain_of(set, &room, &c) == 0) {
			promise(&room, c.to, status.bytes);
			describe_sharing(set, &c);
			describe_history(set, &c);
			status.state =
				set->shards[shard].draining ? STORE_MOVE_QUEUED : status.state;
		}
		if (status.group[0] != '\0') /* else it has been deleted */
			visit(arg, &status);
	}
}

static uint32_t count_moves_from(const struct shard *s)
{
	uint32_t count = 0;

	LIST_FOR_EACH(n, &s->set->moves.list) {
		const struct move *m = container_of(n, struct move, node);

		count += m->from == s->number && m->problem[0] == '\0';
	}
	return count;
}

/* An origin that cannot begin to move holds its clones back only until `despite_origin`. */
static bool awaits_origin(const struct shard *s, const struct candidate *c, bool despite_origin)
{
	return shard_map_owner(&s->set->map, &c->assessment.origin) == s->number &&
	       (!despite_origin || move_find(s->set, &c->assessment.origin) != NULL);
}

static void start_drain_moves(struct shard *s, bool despite_origin)
{
	struct shard_set *set = s->set;
	struct store_move_status status;
	struct room room;

	measure_room(set, &room);
	for (uint32_t i = 0; i < set->map.count && count_moves_from(s) < MOVES_AT_ONCE; i++) {
		struct candidate c = {set->map.entries[i].group, s->number, .status = &status};
		struct move *m;

		if (set->map.entries[i].shard != s->number || move_find(set, &c.group) != NULL ||
		    plan_drain_of(set, &room, &c) < 0 || awaits_origin(s, &c, despite_origin))
			continue;
		m = add_move(set, &c);
		if (m == NULL)
			return;
		m->by_drain = true;
		promise(&room, c.to, m->bytes);
	}
}

void drains_progress(struct shard_set *set)
{
	uint64_t now = clock_now(set->env->clock).v;

	if (now < set->moves.drain_at.v)
		return;
	set->moves.drain_at.v = now + DRAIN_PASS_NS;
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		struct mono_ns *busy_at = &set->moves.drain_busy_at[s->number];

		if (!s->draining || !shard_answers(s) || s->failed) {
			busy_at->v = 0;
			continue;
		}
		start_drain_moves(s, false);
		if (count_moves_from(s) != 0 || busy_at->v == 0)
			busy_at->v = now;
		else if (now >= busy_at->v + ORIGIN_WAIT_NS)
			start_drain_moves(s, true);
	}
}

const struct store_move_ops site_store_move_ops = {.start = start,
						   .cancel = cancel,
						   .set_draining = set_draining,
						   .list = list,
						   .list_drain = list_drain};
