/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From the status of a site to its causes.
 *
 * The facts are messages of the admin API, which status and the dashboard both have.
 */
#include "engine/shard/diagnosis/site.h"

#include <stdio.h>
#include <string.h>

#include "engine/shard/diagnosis/private.h"
#include "proto/protect.h"
#include "proto/standby.h"

#define CERTIFICATE_WARNING_DAYS 30U
#define LONG_STEP_NS (500 * MS_NS)
#define QUORUM(state) ADM__QUORUM_STATE__CODE__##state
#define TASK(state) ADM__TASK_STATE__CODE__##state

static bool is_set(const char *text)
{
	return text != NULL && text[0] != '\0';
}

static void check_readiness(const struct context *x, const Adm__Quorum *q)
{
	for (size_t i = 0; i < q->n_members; i++) {
		const Adm__Member *m = q->members[i];

		REPORT_IF(x, is_set(m->disk_fault), CAUSE_QUORUM_DISK_FAULT, .site = m->name,
			  .detail = m->disk_fault);
		REPORT_IF(x, is_set(m->restart_fault), CAUSE_MEMBER_RESTART_AT_RISK,
			  .site = m->name, .detail = m->restart_fault);
	}
	for (size_t i = 0; i < q->n_followers; i++)
		REPORT_IF(x, is_set(q->followers[i]->disk_fault), CAUSE_QUORUM_DISK_FAULT,
			  .site = q->followers[i]->name, .detail = q->followers[i]->disk_fault);
	REPORT_IF(x, is_set(q->weak_zone), CAUSE_QUORUM_WEAK_ZONE, .name = q->weak_zone);
}

static enum cause lost_quorum_cause(const Adm__Quorum *q)
{
	size_t voters = 0, lost = 0;

	for (size_t i = 0; i < q->n_members; i++) {
		voters += !q->members[i]->joining;
		lost += !q->members[i]->joining && q->members[i]->state_lost;
	}
	if (lost != 0 && q->state_code == QUORUM(FORMING))
		return CAUSE_QUORUM_OWN_STATE_LOST;
	return lost != 0 && voters - lost <= voters / 2 ? CAUSE_QUORUM_STATE_LOST
							: CAUSE_QUORUM_LOST;
}

static void check_quorum(const struct context *x, const Adm__Quorum *q)
{
	bool failed = q->state_code == QUORUM(FAILED);

	if (q->state_code == QUORUM(ALONE) || q->state_code == QUORUM(NONE))
		return;
	REPORT_IF(x, failed, CAUSE_QUORUM_FAILED, .evidence = q->error);
	REPORT_IF(x, !failed && q->state_code != QUORUM(OK), lost_quorum_cause(q),
		  .detail = q->state);
	REPORT_IF(x, q->n_members == 2 && strcmp(q->authority, "etcd") != 0,
		  CAUSE_QUORUM_TWO_VOTERS);
	check_readiness(x, q);
	REPORT_IF(x, q->notice[0] != '\0', CAUSE_QUORUM_NOTICE, .evidence = q->notice);
	for (size_t i = 0; i < q->n_members; i++)
		REPORT_IF(x, !q->members[i]->reachable,
			  q->members[i]->state_lost && q->state_code == QUORUM(OK)
				  ? CAUSE_QUORUM_MEMBER_EMPTY
				  : CAUSE_QUORUM_MEMBER_DOWN,
			  .site = q->members[i]->name, .evidence = q->members[i]->note);
	for (size_t i = 0; i < q->n_followers; i++)
		REPORT_IF(x, q->followers[i]->linked && !q->followers[i]->reachable,
			  CAUSE_QUORUM_MEMBER_DOWN, .site = q->followers[i]->name,
			  .evidence = q->followers[i]->address);
}

static void check_stores(const struct context *x, const Adm__StatusReply *status)
{
	const Adm__Store *total = status->store, *worst = total;
	char evidence[FINDING_TEXT_BYTES];
	size_t drained = 0;

	for (size_t i = 0; i < status->n_stores; i++) {
		drained += status->stores[i]->draining && status->stores[i]->groups == 0;
		if (status->stores[i]->state_code != ADM__STORE_STATE__CODE__OK)
			worst = status->stores[i];
	}
	snprintf(evidence, sizeof(evidence), "%s: %s", worst->path,
		 worst->problem[0] != '\0' ? worst->problem : worst->state);
	REPORT_IF(x, worst->state_code != ADM__STORE_STATE__CODE__OK, CAUSE_STORE_OUT_OF_SERVICE,
		  .evidence = evidence);
	/* A drain needs another store, so that one is gone. */
	REPORT_IF(
		x, drained != 0 && drained == status->n_stores, CAUSE_STORE_OUT_OF_SERVICE,
		.evidence =
			"it has only drained stores, so an old disk may have taken the name of the new one");
	REPORT_IF(x, total->size != 0 && strcmp(total->room, "ok") != 0, CAUSE_STORE_LOW,
		  .site = status->site);
	for (size_t i = 0; i < status->n_store_moves; i++)
		REPORT_IF(x, status->store_moves[i]->blocked, CAUSE_STORE_MOVE_BLOCKED,
			  .name = status->store_moves[i]->group,
			  .evidence = status->store_moves[i]->note);
}

void diagnose_site(const Adm__StatusReply *status, struct wall_ns now, struct diagnosis *d)
{
	const Adm__Store *store = status->store;
	const struct context x = {{.self = status->site,
				   .audit_percent = store != NULL && store->audit_keeps_space
							    ? store->audit_percent
							    : 0},
				  d};
	bool expired = status->certificate_end_ns <= now.v;

	check_quorum(&x, status->quorum);
	if (store != NULL)
		check_stores(&x, status);
	if (status->certificate_end_ns == 0)
		return;
	REPORT_IF(&x, expired, CAUSE_CERTIFICATE_EXPIRED);
	REPORT_IF(&x, !expired && status->certificate_days < CERTIFICATE_WARNING_DAYS,
		  CAUSE_CERTIFICATE_EXPIRING, .n = status->certificate_days);
}

void diagnose_event_loops(const char *site, uint64_t longest_step_ns, uint32_t starved_percent,
			  struct diagnosis *d)
{
	const struct context x = {{.self = site}, d};

	REPORT_IF(&x, longest_step_ns >= LONG_STEP_NS, CAUSE_EVENT_LOOP_BLOCKED,
		  .n = longest_step_ns / MS_NS);
	REPORT_IF(&x, starved_percent != 0, CAUSE_CPU_STARVED, .n = starved_percent);
}

void diagnose_tasks(const Adm__Group *group, struct diagnosis *d)
{
	const struct context x = {{.group = group->name, .primary = group->primary}, d};

	for (size_t i = 0; i < group->n_tasks; i++) {
		const Adm__ProtectTask *t = group->tasks[i];
		enum cause cause = CAUSE_PROTECTION_FAILING;
		char task[FINDING_TEXT_BYTES];

		if (t->state_code == TASK(OK) || t->state_code == TASK(PENDING))
			continue;
		if (strcmp(t->kind, STANDBY_TASK) == 0)
			cause = t->state_code == TASK(OVERDUE) ? CAUSE_STANDBY_STALE
							       : CAUSE_STANDBY_FAILING;
		else if (strcmp(t->kind, OWNERSHIP_TASK) == 0)
			cause = CAUSE_OWNERSHIP_UNKNOWN;
		else if (strcmp(t->kind, STANDBY_ACCESS_TASK) == 0)
			cause = CAUSE_STANDBY_UNRESTRICTED;
		else if (strcmp(t->kind, RECOVERY_TASK) == 0)
			cause = CAUSE_RECOVERY_INCOMPLETE;
		else if (t->state_code == TASK(PAUSED))
			cause = CAUSE_PROTECTION_PAUSED;
		else if (t->state_code == TASK(OVERDUE))
			cause = CAUSE_PROTECTION_OVERDUE;
		snprintf(task, sizeof(task), "%s%s%s%s%s", t->kind,
			 t->site[0] != '\0' ? " at " : "", t->site,
			 t->policy[0] != '\0' ? " of policy " : "", t->policy);
		REPORT(&x, cause, .name = t->policy, .detail = task, .evidence = t->error);
	}
}

Adm__Problem finding_message(const struct finding *f)
{
	Adm__Problem m = ADM__PROBLEM__INIT;

	m.cause = (char *)f->name;
	m.severity = (Adm__Problem__Severity)f->severity;
	m.text = (char *)f->text;
	m.advice = (char *)f->advice;
	m.evidence = (char *)f->evidence;
	m.site = (char *)f->site;
	m.remedies = (char *)f->remedies.words;
	m.remedy_site = (char *)f->remedies.site;
	m.remedy_bytes = f->remedies.missing_bytes;
	return m;
}
