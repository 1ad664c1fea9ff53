/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moving groups between the stores of this site (rules SM1 to SM6 of README.md).
 *
 * The next step of a move follows from three things: its record in the new store, the group's view, and the
 * map.  A restart therefore needs no recovery of its own.  While the record says "copying", a link between the
 * two shards copies the group and in the end proposes the view that names the new store.  Once the view does,
 * the record says "arrived", the map gives the group to the new shard, and the old copy is deleted.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/daemon/site/shard_state.h"

#define POLL_NS (10 * MS_NS)
#define IDLE_POLL_NS (100 * MS_NS)
#define RETRY_NS SEC_NS
#define SETTLE_NS (10 * SEC_NS)
#define LINKS_MAX 8u /* with those that wait */

static uint64_t now_ns(const struct shard_set *set)
{
	return clock_now(set->env->clock).v;
}

void move_event(struct shard_set *set, const char *group, const char *state, const char *format,
		...)
{
	struct event e = {.kind = EVENT_POLICY};
	va_list ap;

	va_start(ap, format);
	vsnprintf(e.reason, sizeof(e.reason), format, ap);
	va_end(ap);
	event_log_publish(&set->events, &e, group, "store", state);
}

struct move *move_find(const struct shard_set *set, const struct uuid *group)
{
	LIST_FOR_EACH(n, &set->moves.list) {
		struct move *m = container_of(n, struct move, node);

		if (!m->forgotten && uuid_equal(&m->group, group))
			return m;
	}
	return NULL;
}

static void raise_wakeup(struct move_signal *signal)
{
	struct move_wakeup *w = container_of(signal, struct move_wakeup, signal);

	w->view->notify(w->view, &w->notice);
}

struct move *move_add(struct shard_set *set, const struct uuid *group, uint32_t to)
{
	struct move *m = calloc(1, sizeof(*m));

	if (m == NULL)
		return NULL;
	m->set = set;
	m->group = *group;
	m->from = SHARD_NONE;
	m->to = to;
	for (uint32_t i = 0; i < ARRAY_COUNT(m->wakeups); i++) {
		m->wakeups[i].signal.raise = raise_wakeup;
		m->wakeups[i].notice.op = &set->moves.op;
		list_link_init(&m->wakeups[i].notice.link);
	}
	list_push_back(&set->moves.list, &m->node);
	op_wake(&set->moves.op);
	return m;
}

static void move_free(struct move *m)
{
	list_remove(&m->node);
	move_link_free(&m->link);
	free(m);
}

static void read_target(struct move *m, struct store *store)
{
	m->record = move_record_get(store, &m->group);
	m->has_replica = replica_find(store, &m->group) != NULL;
}

/* Two stores have a record for one group only if one of them was away.  Each is resolved by the view. */
void moves_load(struct shard *s, struct store *store)
{
	struct uuid group;

	for (uint32_t cursor = 0; move_record_next(store, &cursor, &group);) {
		struct move *m = NULL;

		LIST_FOR_EACH(n, &s->set->moves.list) {
			struct move *known = container_of(n, struct move, node);

			if (!known->forgotten && known->to == s->number &&
			    uuid_equal(&known->group, &group))
				m = known;
		}
		if (m == NULL) {
			bool second = move_find(s->set, &group) != NULL;

			m = move_add(s->set, &group, s->number);
			if (m == NULL)
				continue;
			m->cancelled = second;
		}
		read_target(m, store);
		m->by_drain = m->record.by_drain;
	}
}

void moves_forget(const struct shard *s)
{
	LIST_FOR_EACH(n, &s->set->moves.list) {
		struct move *m = container_of(n, struct move, node);

		m->forgotten |= m->to == s->number;
	}
}

void moves_mark_proposals(struct shard_set *set)
{
	LIST_FOR_EACH(n, &set->moves.list) {
		const struct move *m = container_of(n, struct move, node);
		const struct shard_map_entry *known = shard_map_find(&set->map, &m->group);
		struct shard_map_entry e;

		if (known == NULL || m->record.stage == MOVE_ARRIVED)
			continue;
		e = *known;
		e.switch_cfg = m->record.switch_cfg;
		shard_map_put(&set->map, &e);
	}
}

/* --- the view and the map --- */

static bool view_names_target(const struct move *m)
{
	const struct vg_view *v = authority_view(m->set->authority, &m->group);
	int self = v != NULL ? vg_site_index(v, m->set->opts->id) : -1;

	return self >= 0 && v->cfg > m->record.switch_cfg &&
	       uuid_equal(&v->site[self].replica, &m->set->map.stores[m->to]);
}

/* SM1 */
bool move_has_switched(const struct move *m)
{
	return m->record.stage == MOVE_ARRIVED ||
	       (m->record.switch_cfg != 0 && m->has_replica && view_names_target(m));
}

static bool views_are_current(const struct shard_set *set)
{
	const struct authority_status *as = authority_status(set->authority);

	return as->alone || as->told || as->session != 0 || as->forgot;
}

struct assignment {
	struct shard_set *set;
	struct shard_map_entry entry;
};

static void release_here(struct shard_view *v, void *arg)
{
	struct assignment *a = arg;

	shard_map_put(&a->set->map, &a->entry);
	if (v->conductor == NULL)
		return;
	shard_map_copy(&container_of(v, struct shard_local, view)->map, &a->set->map);
	move_release(v->conductor, &a->entry.group);
}

static void arrive_here(struct shard_view *v, void *arg)
{
	const struct assignment *a = arg;
	const struct vg_view *view = authority_view(a->set->authority, &a->entry.group);

	if (v->conductor != NULL && view != NULL && vg_site_index(view, a->set->opts->id) >= 0)
		move_arrive(v->conductor, &view->vg, view->name);
}

bool move_assign(struct shard_set *set, const struct uuid *group, uint32_t to)
{
	struct assignment a = {set, {.group = *group, .shard = to}};
	uint32_t owner = shard_map_owner(&set->map, group);

	if (owner == SHARD_NONE || set->shards[owner].phase != SHARD_RUNNING)
		shard_map_put(&set->map, &a.entry);
	else if (shard_call(&set->shards[owner], release_here, &a) < 0)
		return false;
	(void)shard_call(&set->shards[to], arrive_here, &a);
	return true;
}

/* --- the link --- */

static void exchange_source(struct shard_view *v, void *arg)
{
	struct move *m = arg;

	m->wakeups[0].view = v;
	move_source_exchange(m->link, v->conductor, &m->wakeups[0].signal);
}

static void exchange_target(struct shard_view *v, void *arg)
{
	struct move *m = arg;

	m->wakeups[1].view = v;
	move_target_exchange(m->link, v->conductor, &m->wakeups[1].signal);
	if (v->conductor != NULL)
		read_target(m, v->store);
}

static void run_link(struct move *m)
{
	struct shard_set *set = m->set;
	const struct move_progress *p = move_link_progress(m->link);
	bool switched = move_has_switched(m), answered;

	if (switched || m->cancelled || m->forgotten ||
	    shard_map_owner(&set->map, &m->group) != m->from)
		move_link_close(m->link);
	answered = shard_call(&set->shards[m->from], exchange_source, m) == 0;
	answered = shard_call(&set->shards[m->to], exchange_target, m) == 0 && answered;
	snprintf(m->problem, sizeof(m->problem), "%s",
		 !answered  ? "one of the two stores is not responding"
		 : switched ? ""
			    : p->problem);
	if (p->source_open || p->target_open || !p->broken)
		return;
	move_link_free(&m->link);
	m->retry_at.v = now_ns(set) + RETRY_NS;
}

static void assess_here(struct shard_view *v, void *arg)
{
	struct move *m = arg;
	struct move_assessment a = {.obstacle = "its store is out of service"};

	if (v->conductor != NULL)
		move_assess(v->conductor, &m->group, &a);
	snprintf(m->problem, sizeof(m->problem), "%s", a.obstacle != NULL ? a.obstacle : "");
}

static void open_link(struct move *m)
{
	struct moves *all = &m->set->moves;
	struct shard *from = &m->set->shards[m->from];

	if (all->advancing >= MOVES_AT_ONCE || all->links >= LINKS_MAX ||
	    now_ns(m->set) < m->retry_at.v)
		return;
	m->retry_at.v = now_ns(m->set) + RETRY_NS;
	snprintf(m->problem, sizeof(m->problem), "its store is out of service");
	if (!shard_answers(from) || shard_call(from, assess_here, m) < 0 || m->problem[0] != '\0')
		return;
	m->link = move_link_new(&m->group);
	if (m->link == NULL)
		return;
	all->advancing++;
	all->links++;
	run_link(m);
}

/* --- the record --- */

struct stage_change {
	struct move *move;
	enum move_stage stage;
};

static void write_stage(struct store *store, void *arg, struct completion *done)
{
	const struct stage_change *change = arg;
	const struct move *m = change->move;
	const struct replica *r = replica_find(store, &m->group);
	struct move_record record = {.stage = change->stage, .by_drain = m->by_drain};
	struct lsn commit;

	if (change->stage == MOVE_ARRIVED && r != NULL)
		replica_head(r, &record.arrived_tail, &commit);
	move_record_set(store, &m->group, &record, done);
}

static void set_stage(struct move *m, enum move_stage stage)
{
	(void)store_job_start(&m->job, &m->set->shards[m->to], &m->set->moves.op, write_stage,
			      &(struct stage_change){m, stage});
}

static void read_target_here(struct shard_view *v, void *arg)
{
	if (v->conductor != NULL)
		read_target(arg, v->store);
}

/* Returns false if the move is over. */
static bool take_job_result(struct move *m)
{
	struct shard *to = &m->set->shards[m->to];
	enum move_stage was = m->record.stage;
	int rc = m->job.done.rc;

	if (rc == 0 && m->job_ends_move)
		return false;
	if (rc == -ERR_FULL && was == MOVE_NONE) {
		move_event(m->set, m->name, "abandoned",
			   "cannot move it to store %s: that store has too many groups", to->path);
		return false;
	}
	if (!shard_answers(to) || shard_call(to, read_target_here, m) < 0)
		return true;
	m->job.view = NULL;
	m->job_ends_move = false;
	if (rc < 0)
		m->retry_at.v = now_ns(m->set) + RETRY_NS;
	else if (was == MOVE_NONE)
		move_event(m->set, m->name, "copying", "it is moving to store %s", to->path);
	else if (was != m->record.stage)
		m->retry_at.v = 0;
	return true;
}

/* --- steps --- */

/* The old store was given up.  The copy may be the last one, so it stands in as a replaced disk (J15). */
static void step_without_owner(struct move *m, const struct vg_view *v)
{
	int self = v != NULL ? vg_site_index(v, m->set->opts->id) : -1;

	snprintf(m->problem, sizeof(m->problem), "its store is out of service");
	if (self >= 0 && uuid_is_nil(&v->site[self].replica) && vg_in_isr(v, v->site[self].id))
		return; /* the copy would pass for the replica */
	(void)move_assign(m->set, &m->group, m->to);
}

static void step_before_switch(struct move *m, uint32_t owner)
{
	struct shard_set *set = m->set;
	const struct vg_view *v = authority_view(set->authority, &m->group);
	bool member = v != NULL && vg_site_index(v, set->opts->id) >= 0;
	bool unwanted = v != NULL ? !member : authority_was_deleted(set->authority, &m->group);

	if (owner == m->to || move_has_switched(m)) {
		set_stage(m, MOVE_ARRIVED);
	} else if (owner == SHARD_NONE && m->has_replica && !set->map.incomplete && !unwanted) {
		if (views_are_current(set))
			step_without_owner(m, v);
	} else if (m->record.stage == MOVE_CANCELLED) {
		if (views_are_current(set))
			move_discard(m);
	} else if (m->cancelled || (views_are_current(set) && !member && !set->map.incomplete) ||
		   (owner == SHARD_NONE && !set->map.incomplete && !m->has_replica)) {
		set_stage(m, MOVE_CANCELLED);
	} else if (owner == SHARD_NONE) {
		snprintf(m->problem, sizeof(m->problem), "its store is out of service");
	} else {
		m->from = owner;
		open_link(m);
	}
}

static void step_arrived(struct move *m, uint32_t owner)
{
	const struct vg_view *v = authority_view(m->set->authority, &m->group);
	bool member = v != NULL && vg_site_index(v, m->set->opts->id) >= 0;

	if (m->settle_until.v == 0)
		m->settle_until.v = now_ns(m->set) + SETTLE_NS;
	if (owner == m->to) {
		move_clean_up(m);
	} else if (view_names_target(m) && m->has_replica) {
		(void)move_assign(m->set, &m->group, m->to);
	} else if (views_are_current(m->set)) {
		move_end_record(m);
		if (m->job_ends_move && member)
			move_event(m->set, m->name, "abandoned",
				   "cannot move it to store %s: another store has taken its place",
				   m->set->shards[m->to].path);
	}
}

/* A drain takes its moves along when it ends, and a store that is drained receives nothing. */
static void follow_drains(struct move *m, uint32_t owner)
{
	const struct shard *shards = m->set->shards;

	if (move_has_switched(m))
		return;
	m->cancelled |= shards[m->to].draining || m->record.stage == MOVE_CANCELLED ||
			(m->by_drain && owner != SHARD_NONE && shard_answers(&shards[owner]) &&
			 !shards[owner].draining);
}

/* Returns false if the move is over. */
static bool step_move(struct move *m)
{
	struct shard_set *set = m->set;
	const struct shard *to = &set->shards[m->to];
	const struct vg_view *v = authority_view(set->authority, &m->group);
	uint32_t owner = shard_map_owner(&set->map, &m->group);

	if (v != NULL)
		memcpy(m->name, v->name, sizeof(m->name));
	follow_drains(m, owner);
	if (m->link != NULL)
		run_link(m);
	if (m->link != NULL || store_job_is_running(&m->job))
		return true;
	if (m->forgotten || (m->job.view != NULL && !take_job_result(m)))
		return false;
	if (!shard_answers(to) || to->failed || m->job.view != NULL) {
		snprintf(
			m->problem, sizeof(m->problem),
			"store %s is out of service; repair it or remove it from 'stores', and reload",
			to->path);
		return true;
	}
	if (m->record.stage == MOVE_NONE && m->cancelled)
		return false;
	if (m->record.stage == MOVE_NONE)
		set_stage(m, MOVE_COPYING);
	else if (!set->opts->sharded)
		move_end_record(m);
	else if (m->record.stage == MOVE_ARRIVED)
		step_arrived(m, owner);
	else
		step_before_switch(m, owner);
	return true;
}

static void arm_timer(struct shard_set *set)
{
	struct moves *all = &set->moves;

	if (list_empty(&all->list) || completion_armed(&all->timer.done))
		return; /* the poll of the shards also wakes us */
	all->timer.deadline.v = now_ns(set) + (all->advancing != 0 ? POLL_NS : IDLE_POLL_NS);
	completion_arm(&all->timer.done, &all->op, 1);
	clock_timer_arm(set->env->clock, &all->timer);
}

static void moves_step(struct op *op)
{
	struct shard_set *set = container_of(op, struct shard_set, moves.op);
	struct moves *all = &set->moves;

	if (set->stopping || set->authority == NULL || !authority_is_loaded(set->authority))
		return;
	all->links = all->advancing = 0;
	LIST_FOR_EACH(n, &all->list) {
		const struct move *m = container_of(n, struct move, node);

		all->links += m->link != NULL;
		all->advancing += m->link != NULL && m->problem[0] == '\0';
	}
	LIST_FOR_EACH_SAFE(n, &all->list) {
		struct move *m = container_of(n, struct move, node);

		if (step_move(m))
			continue;
		for (uint32_t i = 0; i < set->map.shard_count;
		     i++) /* it has hidden second copies */
			set->shards[i].must_rescan |= (m->cleaned >> i & 1u) == 0;
		move_free(m);
		all->drain_at.v = 0;
	}
	drains_progress(set);
	rebuilds_progress(set);
	arm_timer(set);
}

void moves_init(struct shard_set *set)
{
	op_init(&set->moves.op, set->env->ready, moves_step);
	list_init(&set->moves.list);
}

/* The ends of the links close themselves when their shards stop. */
void moves_stop(struct shard_set *set)
{
	if (timer_armed(&set->moves.timer))
		clock_timer_disarm(set->env->clock, &set->moves.timer);
}

void moves_free(struct shard_set *set)
{
	LIST_FOR_EACH_SAFE(n, &set->moves.list)
		move_free(container_of(n, struct move, node));
	op_unqueue(&set->moves.op);
}
