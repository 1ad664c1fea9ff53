/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two messages between a site and a shard.
 *
 * A shard that has something for the site posts its bell and carries on; it never waits for the site.  The
 * site sends a call and waits, for a bounded time, while the shard's thread runs it between two steps.  Every
 * call begins with an exchange: it advances the shard's life cycle, takes its proposals, events and notices,
 * and refreshes its copies of the authority, the map and the configuration.  Calls do no I/O themselves.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/log.h"
#include "engine/daemon/site/shard_state.h"
#include "engine/store/admission.h"
#include "engine/store/failure.h"

struct call {
	struct shard *shard;
	shard_function *function;
	void *arg;
};

static void notify(struct shard_view *v, struct shard_notice *notice)
{
	struct shard_local *l = container_of(v, struct shard_local, view);

	if (!list_linked(&notice->link))
		list_push_back(&l->notices, &notice->link);
	op_wake(&l->op);
}

void shard_init(struct shard *s)
{
	op_init(&s->local.op, s->host->env->ready, shard_step);
	s->local.view = (struct shard_view){.env = s->host->env, .notify = notify};
	list_init(&s->local.notices);
	list_link_init(&s->bell.link);
	authority_mirror_init(&s->mirror, &s->local.op);
}

static void begin_opening(struct shard *s)
{
	s->local.opts = *s->set->opts;
	s->local.stage = STAGE_OPEN_DISK;
	s->sites_seen = s->set->sites_version;
	s->replicas_seen = s->event_seen = 0;
	s->problem[0] = '\0';
	s->phase = SHARD_OPENING;
	op_wake(&s->local.op);
}

static void note_failure(struct shard *s)
{
	const struct shard_local *l = &s->local;

	if (l->failed_step != NULL)
		snprintf(s->problem, sizeof(s->problem), "%s failed: %s", l->failed_step,
			 err_text(l->rc));
	else
		snprintf(s->problem, sizeof(s->problem), "cannot open it: %s", err_text(l->rc));
	s->must_close = true;
	s->must_reopen = l->rc == -ERR_STALE; /* as a new disk (older.c) */
}

static void advance_open(struct shard *s)
{
	struct shard_local *l = &s->local;

	if (s->phase == SHARD_OPENING && l->rc == 0) {
		s->phase = SHARD_READY;
		placement_admit(s, l->view.store);
	}
	if (s->phase == SHARD_READY && !s->must_close && !s->set->stopping &&
	    s->set->authority != NULL) {
		shard_start(s);
		s->phase = SHARD_RUNNING;
	}
	if (l->rc < 0 && s->set->opts->sharded)
		note_failure(s);
	else if (l->rc < 0)
		site_fail(s->set->site, l->rc, l->failed_step);
	if (s->must_close || s->set->stopping) {
		s->phase = SHARD_STOPPING;
		l->stage = STAGE_STOP_GROUPS;
		op_wake(&l->op);
	}
}

static void advance(struct shard *s)
{
	if (s->phase == SHARD_NEW) {
		begin_opening(s);
	} else if (s->local.stage == STAGE_OPEN) {
		advance_open(s);
	} else if (s->local.stage == STAGE_STOPPED) {
		shard_free(&s->local);
		s->local.stage = STAGE_IDLE;
		s->failed = s->draining = false;
		s->phase = SHARD_CLOSED;
	}
}

static void take_events(struct shard *s, const struct event_history *from)
{
	struct event_history *to = &s->set->events.history;

	for (const struct event *e; (e = event_history_after(from, s->event_seen)) != NULL;) {
		struct event copy = *e;

		s->event_seen = e->seq;
		if (e->kind == EVENT_PEER && e->group[0] == '\0' &&
		    strcmp(e->to, "duplicate") != 0 && s != shard_set_first(s->set))
			continue; /* every shard reports this */
		if (e->kind == EVENT_STORE && e->group[0] == '\0' && s->set->opts->sharded)
			snprintf(copy.reason, sizeof(copy.reason), "%.200s: %.300s", s->path,
				 e->reason);
		copy.seq = to->last_seq + 1;
		event_history_add(to, &copy);
	}
}

static void synchronize(struct shard *s, bool thorough)
{
	struct shard_local *l = &s->local;
	struct shard_set *set = s->set;

	s->failed = set->opts->sharded && store_is_failed(l->view.store);
	if (s->failed)
		snprintf(
			s->problem, sizeof(s->problem), "%s",
			store_has_timed_out(l->view.store)
				? "its disk has timed out; it will be reopened once the disk responds"
				: store_failure_text(l->view.store));
	store_reopen_progress(s);
	s->writable_bytes = store_writable_bytes(l->view.store);
	s->draining = store_is_draining(l->view.store);
	conductor_exchange_rates(l->view.conductor, &set->reports);
	if (l->repl != NULL)
		repl_exchange_limits(l->repl, &set->uplinks);
	placement_claim(s, l->view.store);
	if (thorough)
		placement_release(s);
	if (l->map.version != set->map.version) {
		shard_map_copy(&l->map, &set->map);
		conductor_map_changed(l->view.conductor);
	}
	if (set->opts->nbd_allow != NULL)
		snprintf(l->nbd_allow, sizeof(l->nbd_allow), "%s", set->opts->nbd_allow);
	if (s->sites_seen == set->sites_version)
		return;
	l->opts = *set->opts;
	if (shard_configure(s) == 0)
		s->sites_seen = set->sites_version;
}

static void exchange(void *arg)
{
	const struct call *call = arg;
	struct shard *s = call->shard;
	struct shard_local *l = &s->local;

	l->rung = l->rung && !s->bell_taken;
	s->bell_taken = s->stalled = false;
	while (!list_empty(&l->notices)) {
		struct shard_notice *n =
			container_of(list_pop_front(&l->notices), struct shard_notice, link);

		n->arrived = true;
		op_wake(n->op);
	}
	if (l->view.authority != NULL)
		authority_mirror_exchange(l->view.authority, s->set->authority);
	if (l->conductor != NULL)
		take_events(s, conductor_events(l->conductor));
	advance(s);
	l->view.conductor = s->phase == SHARD_RUNNING && l->rc == 0 ? l->conductor : NULL;
	if (l->view.conductor != NULL)
		synchronize(s, call->function == NULL);
	if (call->function != NULL)
		call->function(&l->view, call->arg);
}

static void report_phase(struct shard *s, enum shard_phase was)
{
	if (s->phase == SHARD_CLOSED && !s->set->stopping && !s->must_reopen && !s->must_remove) {
		log_error(s->set->env->log, "node", "store %s is unavailable: %s", s->path,
			  s->problem);
		shard_report(s, "opening", "unavailable");
	} else if (s->phase == SHARD_STOPPING && s->must_reopen) {
		shard_report(s, "failed", "opening");
	} else if (s->phase == SHARD_RUNNING && was == SHARD_OPENING) {
		shard_report(s, "opening", "ok");
	}
}

int shard_call(struct shard *s, shard_function *f, void *arg)
{
	struct call call = {s, f, arg};
	struct shard_set *set = s->set;
	uint64_t last_event = set->events.history.last_seq;
	enum shard_phase was = s->phase;
	bool was_stalled = s->stalled;
	int rc;

	placement_update(set);
	rc = s->host->call(s->host, exchange, &call);
	s->stalled = rc < 0;
	if (s->stalled != was_stalled)
		shard_report(s, was_stalled ? "not responding" : "ok",
			     was_stalled ? "ok" : "not responding");
	if (s->phase != was)
		report_phase(s, was);
	if (set->events.history.last_seq != last_event)
		event_log_changed(&set->events);
	if (s->phase != was || set->shared_map != set->map.version)
		op_wake(&set->poll);
	return rc;
}
