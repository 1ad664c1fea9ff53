/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The daemon's side of unattended protection.
 *
 * The agent (tools/cmd/protect) does the work and reports each group's tasks whenever they change.  We
 * keep the latest report for status and metrics.  Whether a task is overdue is decided here, when it
 * is read, so an agent that hangs does not leave its tasks looking healthy.
 */
#include "engine/daemon/admin/protect.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/daemon/admin/server_state.h"
#include "proto/protect.h"
#include "proto/standby.h"

#define REPORT_BYTES_MAX (64u << 10)
#define REPORTS_MAX 16384u

struct protect_entry {
	struct protect_entry *next;
	Adm__ProtectReport *report;
};

static void entry_remove(struct protect_entry **link)
{
	struct protect_entry *e = *link;

	*link = e->next;
	adm__protect_report__free_unpacked(e->report, NULL);
	free(e);
}

void protect_free(struct admin_server *s)
{
	while (s->protect != NULL)
		entry_remove(&s->protect);
}

/* Names become metric labels without escaping. */
static bool report_is_valid(const Adm__ProtectReport *m)
{
	for (size_t i = 0; i < m->n_tasks; i++) {
		const Adm__ProtectTask *t = m->tasks[i];
		const char *names[] = {t->kind, t->policy, t->target, t->site};

		for (size_t k = 0; k < ARRAY_COUNT(names); k++)
			if (names[k][0] != '\0' && !name_is_valid(names[k]))
				return false;
	}
	return name_is_valid(m->group) &&
	       adm__protect_report__get_packed_size(m) <= REPORT_BYTES_MAX;
}

static bool entry_insert(struct protect_entry **link, const Adm__ProtectReport *m)
{
	struct protect_entry *e = calloc(1, sizeof(*e));
	uint8_t *packed = malloc(REPORT_BYTES_MAX);

	if (e != NULL && packed != NULL)
		e->report = adm__protect_report__unpack(NULL, adm__protect_report__pack(m, packed),
							packed);
	free(packed);
	if (e == NULL || e->report == NULL) {
		free(e);
		return false;
	}
	e->next = *link;
	*link = e;
	return true;
}

int protect_store(struct admin_server *s, const Adm__ProtectReport *m)
{
	struct protect_entry **link = &s->protect;
	uint32_t position = 0;

	if (s->protect == NULL)
		op_wake(&s->op); /* task_health_step */
	if (m->group[0] == '\0' && m->n_tasks == 0) {
		protect_free(s);
		return 0;
	}
	for (; *link != NULL && strcmp((*link)->report->group, m->group) != 0; position++)
		link = &(*link)->next;
	if (!report_is_valid(m) || position >= REPORTS_MAX)
		return -ERR_INVALID;
	if (*link != NULL)
		entry_remove(link);
	return m->n_tasks == 0 || entry_insert(link, m) ? 0 : -ERR_NOMEM;
}

bool protect_site_status(struct arena *a, const struct admin_server *s, Adm__StatusReply *m)
{
	const struct agent_settings *o = s->o.agent;

	if (o == NULL)
		return true;
	m->protect = arena_message(a, &adm__protect_settings__descriptor);
	if (m->protect == NULL)
		return false;
	m->protect->state = (char *)o->state;
	m->protect->hooks = (char *)o->hooks;
	m->protect->hook_timeout_ms = o->hook_timeout_ms;
	m->protect->nbd_socket = (char *)o->nbd_socket;
	return true;
}

static const char *task_state(const struct admin_server *s, const Adm__ProtectTask *t)
{
	if (t->paused && t->error[0] == '\0')
		return "paused";
	return protect_task_state(t->error, t->last_success_s, t->overdue_s,
				  (int64_t)(clock_wall(s->env->clock).v / SEC_NS));
}

uint32_t protect_each_troubled(const struct admin_server *s, protect_visitor *visit, void *arg)
{
	uint32_t count = 0;

	for (const struct protect_entry *e = s->protect; e != NULL; e = e->next) {
		bool troubled = false;

		for (size_t i = 0; i < e->report->n_tasks; i++) {
			const char *state = task_state(s, e->report->tasks[i]);

			troubled |= strcmp(state, "ok") != 0 && strcmp(state, "pending") != 0;
		}
		count += troubled;
		if (troubled && visit != NULL)
			visit(e->report, arg);
	}
	return count;
}

bool protect_group_status(struct arena *a, const struct admin_server *s, Adm__Group *m)
{
	const struct protect_entry *e = s->protect;

	while (e != NULL && strcmp(e->report->uuid, m->uuid) != 0)
		e = e->next;
	if (e == NULL)
		return true;
	m->tasks = arena_take(a, e->report->n_tasks * sizeof(*m->tasks));
	for (; m->tasks != NULL && m->n_tasks < e->report->n_tasks; m->n_tasks++) {
		Adm__ProtectTask *t = arena_take(a, sizeof(*t));

		if (t == NULL)
			return false;
		*t = *e->report->tasks[m->n_tasks];
		t->state = (char *)task_state(s, t);
		m->tasks[m->n_tasks] = t;
	}
	return m->tasks != NULL;
}

static void task_sample(const struct admin_server *s, enum protect_metric metric, const char *name,
			const char *group, const Adm__ProtectTask *t, struct text *out)
{
	bool backup = strcmp(t->kind, "backup") == 0, drill = strcmp(t->kind, "drill") == 0;
	bool scheduled = t->policy[0] != '\0' && (drill || strcmp(t->kind, "snapshot") == 0);
	const struct {
		bool applies;
		double value;
	} samples[PROTECT_METRIC_COUNT] = {
		[PROTECT_POLICY_NEXT] = {scheduled, (double)t->next_run_s},
		[PROTECT_POLICY_SUCCESS] = {scheduled, (double)t->last_success_s},
		[PROTECT_BACKUP_SUCCESS] = {backup, (double)t->last_success_s},
		[PROTECT_BACKUP_POINT] = {backup, (double)t->point_s},
		[PROTECT_STANDBY_POINT] = {strcmp(t->kind, STANDBY_TASK) == 0, (double)t->point_s},
		[PROTECT_DRILL_SUCCESS] = {drill, (double)t->last_success_s},
		[PROTECT_DRILL_RPO] = {drill && t->last_success_s != 0, (double)t->rpo_ms / 1e3},
		[PROTECT_DRILL_RTO] = {drill && t->last_success_s != 0, (double)t->rto_ms / 1e3},
		[PROTECT_TASK_FAILING] = {true, t->error[0] != '\0' ||
							strcmp(task_state(s, t), "overdue") == 0},
	};

	if (!samples[metric].applies)
		return;
	text_add(out, "%s{group=\"%s\",policy=\"%s\"", name, group, t->policy);
	if (metric > PROTECT_POLICY_SUCCESS)
		text_add(out, ",target=\"%s\",site=\"%s\"", t->target, t->site);
	if (metric == PROTECT_TASK_FAILING)
		text_add(out, ",kind=\"%s\"", t->kind);
	text_add(out, "} %.15g\n", samples[metric].value);
}

void protect_samples(const struct admin_server *s, enum protect_metric metric, const char *name,
		     struct text *out)
{
	if (metric == PROTECT_AGENT_FAILING)
		text_add(out, "%s %d\n", name, s->o.agent != NULL && s->o.agent->fault[0] != '\0');
	for (const struct protect_entry *e = s->protect; e != NULL; e = e->next)
		for (size_t i = 0; i < e->report->n_tasks; i++)
			task_sample(s, metric, name, e->report->group, e->report->tasks[i], out);
}
