/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The problems of tasks in the health of the cluster.
 *
 * Other sites ask a group's store for its health, but the agent reports to the admin server, which runs in
 * another thread.  The stores therefore get a list of the problems once a second, since a task can become
 * overdue without a report.
 */
#include "engine/daemon/admin/task_health.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/daemon/admin/problems.h"
#include "engine/daemon/admin/protect.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/site/directory.h"
#include "engine/shard/ops/task_problems.h"
#include "proto/admin/frame.h"

struct publication {
	const struct admin_server *server;
	struct task_problem *items;
	uint32_t count, capacity;
	bool failed;
};

static void add_problem(const Adm__ProtectReport *report, void *arg)
{
	struct publication *p = arg;
	struct task_problem *item = &p->items[p->count];
	Adm__Group group = ADM__GROUP__INIT;
	const struct finding *worst;
	struct diagnosis d;
	struct arena arena;

	group.uuid = report->uuid;
	group.name = report->group;
	diagnosis_init(&d);
	arena_init(&arena, FRAME_ARENA_BYTES);
	p->failed |= !diagnose_reported_tasks(&arena, p->server, &group, &d);
	arena_fini(&arena);
	worst = diagnosis_worst(&d);
	if (worst == NULL || p->count == p->capacity || uuid_parse(report->uuid, &item->group) < 0)
		return;
	item->health.severity = (uint8_t)worst->severity;
	snprintf(item->health.cause, sizeof(item->health.cause), "%s", worst->name);
	snprintf(item->health.text, sizeof(item->health.text), "%s", worst->text);
	p->count++;
}

static void store_list(struct shard_view *v, void *arg)
{
	struct publication *p = arg;

	p->failed |= v->conductor != NULL && !task_problems_set(v->conductor, p->items, p->count);
}

static void publish(struct admin_server *s)
{
	uint32_t count = protect_each_troubled(s, NULL, NULL);
	struct shard_directory *d = s->o.shards;
	struct publication p = {s};
	struct shard_summary shard;

	if (count == 0 && !s->task_health.published)
		return;
	p.items = calloc(count + 1, sizeof(*p.items));
	if (p.items == NULL)
		return;
	p.capacity = count;
	(void)protect_each_troubled(s, add_problem, &p);
	for (uint32_t i = 0; i < SHARDS_MAX; i++)
		if (d->describe(d, i, &shard) &&
		    (!shard.answers || d->call(d, i, store_list, &p) < 0))
			p.failed = true;
	s->task_health.published = p.count != 0 || p.failed;
	free(p.items);
}

void task_health_step(struct admin_server *s, uint32_t wait)
{
	struct task_health *h = &s->task_health;

	if (s->stopping && timer_armed(&h->timer))
		clock_timer_disarm(s->env->clock, &h->timer);
	if (s->stopping || (s->op.waits & wait) != 0 || s->o.shards == NULL ||
	    (s->protect == NULL && !h->published))
		return;
	publish(s);
	h->timer.deadline.v = clock_now(s->env->clock).v + SEC_NS;
	completion_arm(&h->timer.done, &s->op, wait);
	clock_timer_arm(s->env->clock, &h->timer);
}
