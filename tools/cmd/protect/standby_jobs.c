/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The job and the task of a paired group.
 *
 * The primary's agent runs one job per interval, or at once for a request.  A request is another job, so
 * it ends the one that is running.  Owners, standbys and requests have separate queues, so that long
 * copies delay neither a failover nor the old owner's stop.
 */
#include "tools/cmd/protect/standby_jobs.h"

#include "engine/base/crc.h"
#include "engine/base/size.h"

#define GRACE_S 120
#define UNSCHEDULED_PERIOD_S 86400

struct standby standby_of(const struct context *c, const struct group_view *g)
{
	return (struct standby){c->client,
				(char *)g->name,
				standby_state_of(g->labels, g->id),
				g->labels,
				.nbd_socket = c->nbd_socket,
				.policy = ""};
}

bool view_is_standby(const struct group_view *g)
{
	return g->id[0] != '\0' && starts_with(member_text(g->labels, STANDBY_LOCK), g->id);
}

bool standby_policy(const struct group_view *g, const char *target, struct policy *ret)
{
	struct ts_error ignored;
	bool found = false;
	struct policy p;

	for (const char *name = NULL;
	     (name = label_next(g->labels, PROTECT_POLICY, name)) != NULL;) {
		if (policy_load(g->labels, name, &p, &ignored) < 0 ||
		    strcmp(p.backup, target) != 0 ||
		    (found && p.schedule.period_s >= ret->schedule.period_s))
			continue;
		*ret = p;
		found = true;
	}
	return found;
}

int standby_pair(struct standby *s, const struct standby_state *wanted, struct ts_error *error)
{
	int count = standby_volume_count(s, error);
	struct standby_state state = *wanted;

	if (count < 0)
		return -1;
	if (state.role == STANDBY_FOLLOWER && count != 0)
		return FAIL_HINT(error, "exists",
				 "Rename it, and create an empty group in its place.",
				 "cannot make %s a standby: it has volumes", s->group);
	COPY(state.id, s->state.id);
	COPY(state.group, s->group);
	state.since_s = wall_s();
	s->state = state;
	return standby_lock(s, error);
}

static void announce_role(const struct context *c, const struct standby *s)
{
	struct standby_state state = standby_state_of(s->labels, s->state.id);

	if (state.role == STANDBY_FOLLOWER && state.released == 0)
		context_event(
			c, s->group, OWNERSHIP_TASK, true,
			"cluster %s has taken over %s; this cluster's writes are kept in snapshot %s",
			state.owner, s->group, state.kept);
	else
		context_event(c, s->group, OWNERSHIP_TASK, false, "the role of %s is now '%s'",
			      s->group, standby_role_name(state.role));
}

static int standby_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	struct standby s = standby_of(c, JOB_VIEW(job));
	struct standby_request request = standby_request_of(s.labels);
	enum standby_role role = s.state.role;
	struct ts_error failure;
	struct policy p;
	int rc = 0;

	if (standby_policy(JOB_VIEW(job), s.state.target, &p))
		s.policy = p.name;
	if (request.action != STANDBY_DISABLE)
		rc = context_open_target(c, s.state.target, &s.repo, &failure);
	if (rc == 0)
		rc = standby_run(&s, &request, &failure);
	backup_close(s.repo);
	if (standby_state_of(s.labels, s.state.id).role != role)
		announce_role(c, &s);
	if (rc < 0 && ts_error_is(&failure, "stale"))
		return FAIL(error, "stale", "%s", failure.message);
	if (standby_answer(&s, rc < 0 ? &failure : NULL, error) < 0)
		return -1;
	return rc < 0 && request.action == STANDBY_POLL
		       ? FAIL(error, failure.code, "%s", failure.message)
		       : 0;
}

void standby_offer_job(struct jobs *j, const struct group_view *g)
{
	struct standby_state state = standby_state_of(g->labels, g->id);
	const char *request = member_text(g->labels, STANDBY_REQUEST);
	struct job job = {state.role == STANDBY_OWNER ? QUEUE_OWNERSHIP : QUEUE_STANDBY,
			  STANDBY_TASK,
			  g->name,
			  "poll",
			  .run = standby_job,
			  .group_data = g,
			  .target = state.target};

	if (state.role == STANDBY_UNPAIRED && (request[0] == '\0' || state.target[0] == '\0'))
		return;
	job.version = monotonic_ns() / SEC_NS / (uint64_t)state.interval_s;
	if (request[0] != '\0') {
		job.queue = QUEUE_TAKEOVER;
		job.name = "request";
		job.version = job.lane = crc64(0, request, strlen(request));
	}
	jobs_keep(j, &job);
	if (g->current)
		jobs_offer(j, &job);
}

bool standby_task(const struct group_view *g, const struct jobs *j, struct task *ret)
{
	struct standby_state state = standby_state_of(g->labels, g->id);
	const char *error = member_text(g->labels, STANDBY_ERROR);
	struct policy p = {.schedule.period_s = UNSCHEDULED_PERIOD_S};

	if (state.role == STANDBY_UNPAIRED)
		return false;
	*ret = (struct task){state.role == STANDBY_FOLLOWER ? STANDBY_TASK : OWNERSHIP_TASK};
	COPY(ret->target, name_is_valid(state.target) ? state.target : "");
	if (error[0] == '\0' && j != NULL)
		error = jobs_error(j, STANDBY_TASK, g->name, "poll");
	outcome_set_error(&ret->outcome, error);
	if (state.role != STANDBY_FOLLOWER) {
		ret->outcome.success_s =
			state.role == STANDBY_OWNER && state.generation != 0 ? state.since_s : 0;
		return true;
	}
	standby_policy(g, state.target, &p);
	ret->outcome.success_s = state.applied_s;
	ret->outcome.point_s = state.point_s;
	ret->overdue_s = state.point_s != 0 ? state.point_s : state.since_s;
	ret->overdue_s += state.max_age_s != 0
				  ? state.max_age_s
				  : 2 * p.schedule.period_s + state.interval_s + GRACE_S;
	return true;
}
