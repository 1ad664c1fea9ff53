/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of `assess`.
 *
 * The RPO is that of the best copy outside the primary.  For a scheduled copy it is the worse of its
 * present age and its interval, so a daily backup does not pass a one-hour target just after it has
 * run.  The RTO comes only from drills.  A target that cannot be shown to be met is missed.
 */
#include "tools/cmd/protect/assess.h"

#include <math.h>
#include <stdarg.h>

#include "tools/cmd/protect/site_health.h"
#include "tools/cmd/protect/standby_jobs.h"
#include "tools/lib/common/double_failure.h"

#define STREAM_RPO_S 0.001 /* an idle asynchronous replica has no lag, but cannot promise that */

enum verdict { OK, WARNING, MISS };

struct exposure {
	double seconds;
	char source[2 * NAME_BYTES];
};

PRINTF_LIKE(4, 5)
static void add_check(struct assessment *a, const char *name, enum verdict verdict, const char *fmt,
		      ...)
{
	static const char *const words[] = {"ok", "warning", "miss"};
	va_list ap;

	va_start(ap, fmt);
	json_array_append_new(a->checks,
			      json_pack("{ss ss so?}", "check", name, "result", words[verdict],
					"detail", json_vsprintf(fmt, ap)));
	va_end(ap);
	a->missed |= verdict == MISS;
}

static const char *span_text(double seconds, char ret[UTC_BYTES])
{
	if (seconds < 120)
		format_into(ret, UTC_BYTES, "%.3g s", seconds);
	else if (seconds < 7200)
		format_into(ret, UTC_BYTES, "%.3g min", seconds / 60);
	else if (seconds < 172800)
		format_into(ret, UTC_BYTES, "%.3g h", seconds / 3600);
	else
		format_into(ret, UTC_BYTES, "%.1f days", seconds / 86400);
	return ret;
}

const char *replica_name(const struct assessment *a, const Adm__Peer *peer)
{
	return strcmp(peer->site, a->status->primary) == 0 ? a->context->site : peer->site;
}

static bool has_second_copy(const Adm__Group *g)
{
	return ts_group_state(g) == TS_GROUP_IN_SYNC ||
	       (g->three_copies && g->n_in_sync > 1 && ts_group_is_available(g));
}

static bool is_in_sync(const struct assessment *a, const Adm__Peer *peer)
{
	for (size_t i = 0; i < a->status->n_in_sync; i++)
		if (strcmp(a->status->in_sync[i], replica_name(a, peer)) == 0)
			return has_second_copy(a->status);
	return false;
}

bool fails_over_automatically(const struct assessment *a)
{
	size_t reachable = 0;

	if (ts_quorum_state(a->quorum) != TS_QUORUM_OK || !has_second_copy(a->status) ||
	    a->status->taken)
		return false;
	for (size_t i = 0; i < a->quorum->n_members; i++)
		reachable += a->quorum->members[i]->reachable &&
			     a->quorum->members[i]->disk_fault[0] == '\0' &&
			     strcmp(a->quorum->members[i]->name, a->status->primary) != 0;
	return strcmp(a->quorum->authority, "etcd") == 0 || 2 * reachable > a->quorum->n_members;
}

static void check_topology(struct assessment *a)
{
	const Adm__Group *g = a->status;
	const struct double_failure two = double_failure_of(g, a->quorum);

	if (!ts_group_is_available(g) || g->split_brain)
		add_check(a, "topology", MISS, "the group is %s; run 'twinshore explain %s'",
			  g->split_brain ? "in split brain" : g->state, g->name);
	else if (g->n_peers == 0)
		add_check(a, "topology", WARNING, "the group has no replica");
	else if (fails_over_automatically(a))
		add_check(a, "topology", OK, "%s, with automatic failover",
			  ts_group_state(g) == TS_GROUP_IN_SYNC ? "in sync"
								: "two copies are in sync");
	else
		add_check(a, "topology", ts_group_state(g) == TS_GROUP_ASYNC ? OK : WARNING,
			  "the group is %s; a failover needs an operator%s", g->state,
			  has_second_copy(g) && !g->taken ? ", because too few voters would remain"
							  : "");
	if (two.text != NULL)
		add_check(a, "two failures", two.survives ? OK : WARNING, "%s", two.text);
}

/* check_tasks covers the tasks, including those that the agent has not reported yet. */
static void check_health(struct assessment *a)
{
	for (size_t i = 0; i < a->status->n_problems; i++) {
		const Adm__Problem *p = a->status->problems[i];

		if (p->severity >= ADM__PROBLEM__SEVERITY__WARNING &&
		    strncmp(p->cause, "protection-", strlen("protection-")) != 0)
			add_check(a, "health",
				  p->severity == ADM__PROBLEM__SEVERITY__WARNING ? WARNING : MISS,
				  "%s; %s", p->text, p->advice);
	}
}

static void consider(struct exposure *best, double seconds, const char *kind, const char *name)
{
	if (seconds >= best->seconds)
		return;
	best->seconds = seconds;
	FORMAT(best->source, "%s %s", kind, name);
}

static void compare(struct assessment *a, const char *name, const struct exposure *e,
		    int64_t target_s)
{
	char actual[UTC_BYTES], target[UTC_BYTES];

	span_text(e->seconds, actual);
	if (target_s == NO_TARGET)
		add_check(a, name, WARNING, "%s (%s); set a target with 'group set --%s'", actual,
			  e->source, name);
	else
		add_check(a, name, e->seconds <= (double)target_s ? OK : MISS,
			  "%s (%s); the target is %s", actual, e->source,
			  span_text((double)target_s, target));
}

/* The replicas of a standby say nothing about the age of its data. */
static void check_standby_rpo(struct assessment *a)
{
	struct standby_state s = standby_state_of(a->view->labels, a->view->id);
	struct exposure e = {INFINITY};

	consider(&e, (double)llabs(wall_s() - s.point_s), "standby of cluster", s.owner);
	if (s.point_s == 0)
		add_check(a, "rpo", MISS, "the standby has not applied a backup yet");
	else
		compare(a, "rpo", &e, a->rpo_s);
}

static void check_rpo(struct assessment *a)
{
	struct exposure best = {INFINITY};

	for (size_t i = 0; i < a->status->n_peers; i++) {
		const Adm__Peer *p = a->status->peers[i];
		double interval_s = replica_mode(a->status, p) == TS_MODE_SNAPSHOT
					    ? a->status->ship_every_seconds
					    : STREAM_RPO_S;

		if (a->status->rpo_seconds != 0) /* shipments start early to meet it */
			interval_s = fmin(interval_s, a->status->rpo_seconds);
		if (is_in_sync(a, p))
			consider(&best, 0, "replica at", replica_name(a, p));
		else if (p->recovery_time_ns != 0)
			consider(&best, fmax(p->recovery_age_seconds, interval_s), "replica at",
				 replica_name(a, p));
		if (strcmp(p->rpo, "missed") == 0)
			add_check(a, "replica", MISS, "%s is behind the group's RPO",
				  replica_name(a, p));
	}
	for (size_t i = 0; i < a->tasks.count; i++) {
		const struct task *t = &a->tasks.items[i];

		if (strcmp(t->kind, "backup") == 0 && t->outcome.point_s != 0)
			consider(&best,
				 fmax((double)llabs(wall_s() - t->outcome.point_s),
				      (double)t->period_s),
				 "backup in", t->target);
	}
	if (isinf(best.seconds))
		add_check(a, "rpo", MISS, "no replica or backup has a known recovery point");
	else
		compare(a, "rpo", &best, a->rpo_s);
}

/* A drill of a replica counts only at a site that survives the primary and still has the group. */
static bool drill_counts(const struct assessment *a, const struct task *t)
{
	bool survives = t->target[0] != '\0' || view_is_standby(a->view);

	for (size_t i = 0; i < a->status->n_peers; i++)
		survives |= strcmp(t->site, replica_name(a, a->status->peers[i])) == 0;
	return strcmp(t->kind, "drill") == 0 && survives && t->outcome.error[0] == '\0' &&
	       t->outcome.success_s != 0 &&
	       llabs(wall_s() - t->outcome.success_s) <= a->drill_age_s;
}

static void check_rto(struct assessment *a)
{
	const struct task *newest[2] = {NULL, NULL}; /* of a replica, and of a backup */
	struct exposure best = {INFINITY};
	char age[UTC_BYTES];

	for (size_t i = 0; i < a->tasks.count; i++) {
		const struct task *t = &a->tasks.items[i], **slot = &newest[t->target[0] != '\0'];

		if (drill_counts(a, t) &&
		    (*slot == NULL || t->outcome.success_s > (*slot)->outcome.success_s))
			*slot = t;
	}
	for (size_t i = 0; i < ARRAY_COUNT(newest); i++)
		if (newest[i] != NULL)
			consider(&best, (double)newest[i]->outcome.rto_ms / 1e3,
				 i == 0 ? "drill at" : "restore drill at", newest[i]->site);
	if (isinf(best.seconds))
		add_check(a, "rto", a->rto_s != NO_TARGET ? MISS : WARNING,
			  "unknown: no drill has passed at a recovery site in the last %s",
			  span_text((double)a->drill_age_s, age));
	else
		compare(a, "rto", &best, a->rto_s);
}

static void report_task(struct assessment *a, const struct task *t)
{
	const char *error = t->outcome.error;

	if (t->policy[0] != '\0')
		add_check(a, t->kind, MISS, "policy %s is %s%s%s", t->policy, task_state(t),
			  error[0] != '\0' ? ": " : "", error);
	else if (strcmp(t->kind, "site") == 0)
		add_check(a, t->kind, MISS, "at %s: %s", t->site, error);
	else if (strcmp(t->kind, "drill") == 0)
		add_check(a, t->kind, MISS, "the last drill at %s%s%s failed; repeat it there: %s",
			  t->site, t->target[0] != '\0' ? " from " : "", t->target, error);
	else
		add_check(a, t->kind, MISS, "%s%s%s", t->target, t->target[0] != '\0' ? ": " : "",
			  error[0] != '\0' ? error : task_state(t));
}

static void check_tasks(struct assessment *a)
{
	const struct task *backup = NULL;
	char age[UTC_BYTES];

	for (size_t i = 0; i < a->tasks.count; i++) {
		const struct task *t = &a->tasks.items[i];

		if (task_needs_attention(t))
			report_task(a, t);
		else if (t->paused && t->period_s != 0)
			add_check(a, t->kind, WARNING,
				  "policy %s is paused; run 'twinshore policy resume %s %s'",
				  t->policy, a->view->name, t->policy);
		if ((strcmp(t->kind, "backup") == 0 || strcmp(t->kind, STANDBY_TASK) == 0) &&
		    t->outcome.point_s > (backup != NULL ? backup->outcome.point_s : 0))
			backup = t;
	}
	if (backup == NULL)
		add_check(a, "backup", WARNING,
			  "none is known to be intact; replicas do not protect against deletion");
	else
		add_check(a, "backup", OK, "the newest, in %s, is %s old", backup->target,
			  span_text((double)(wall_s() - backup->outcome.point_s), age));
}

static void check_sites(struct assessment *a)
{
	if (a->agent_fault != NULL && a->tasks.count > 0)
		add_check(a, "site", MISS, "at %s: %s", a->context->site, a->agent_fault);
	for (size_t i = 0; i < a->status->n_peers; i++)
		if (site_health_is_unknown(a->view, a->status->peers[i]->site))
			add_check(
				a, "site", WARNING,
				"%s has not confirmed that it has the policies' targets and hooks",
				a->status->peers[i]->site);
}

static void check_undelete(struct assessment *a)
{
	char period[UTC_BYTES];

	if (a->status->keep_deleted_seconds == 0)
		add_check(
			a, "undelete", WARNING,
			"a deletion is final; run 'twinshore group set %s --keep-deleted 3d', or use 'settings set' for all groups",
			a->view->name);
	else
		add_check(a, "undelete", OK, "deletions can be undone for %s, while space lasts",
			  span_text(a->status->keep_deleted_seconds, period));
}

static void check_services(struct assessment *a)
{
	for (size_t i = 0; i < a->status->n_services; i++) {
		const Adm__Service *s = a->status->services[i];
		bool runs = strcmp(s->state, "running") == 0;

		add_check(a, "service", runs && s->standbys != 0 ? OK : WARNING,
			  "%s is %s%s%s%s%s; machines that stand by: %u", s->name, s->state,
			  s->machine[0] != '\0' ? " on " : "", s->machine,
			  s->reason[0] != '\0' ? ": " : "", s->reason, s->standbys);
	}
}

void assess_group(struct assessment *a)
{
	a->checks = json_array();
	check_topology(a);
	check_health(a);
	(view_is_standby(a->view) ? check_standby_rpo : check_rpo)(a);
	check_rto(a);
	check_tasks(a);
	check_sites(a);
	check_undelete(a);
	check_services(a);
}
