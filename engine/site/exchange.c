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
#include "engine/site/shard_state.h"
#include "engine/store/admission.h"

enum { WAIT_STOP = 1 };

struct call {
	struct shard *shard;
	shard_function *function;
	void *arg;
};

static void local_step(struct op *op)
{
	struct shard *s = container_of(op, struct shard, local.op);
	struct shard_local *l = &s->local;

	if (l->must_open) {
		l->must_open = false;
		l->open_rc = s->host->open_disk(s->host, s->path, &l->opts.store, &l->disk);
		if (l->open_rc == 0)
			l->open_rc = site_open(s->host->env, l->disk, &l->opts, op, &l->engine);
	}
	if (l->engine != NULL && l->disk != NULL && op->waits == 0 &&
	    site_state(l->engine) == SITE_STOPPED)
		s->host->close_disk(s->host, &l->disk);
	if (!l->rung)
		s->set->inbox->post(s->set->inbox, &s->bell);
	l->rung = true;
}

static void notify(struct shard_view *v, struct shard_notice *notice)
{
	struct shard_local *l = container_of(v, struct shard_local, view);

	if (!list_linked(&notice->link))
		list_push_back(&l->notices, &notice->link);
	op_wake(&l->op);
}

void shard_init(struct shard *s)
{
	op_init(&s->local.op, s->host->env->ready, local_step);
	s->local.view = (struct shard_view){.env = s->host->env, .notify = notify};
	list_init(&s->local.notices);
	list_link_init(&s->bell.link);
	authority_mirror_init(&s->mirror, &s->local.op);
}

static void derive_opts(struct shard *s)
{
	struct site_opts *o = &s->local.opts;

	*o = *s->set->opts;
	o->shards = NULL;
	o->map = &s->local.map;
	o->shard = s->number;
	o->replication_listen = o->peer_count != 0 ? "" : NULL;
	o->links = s->host->replication.encrypted;
	o->nbd_listen_count = 0;
	o->nbd_sealer = NULL;
	o->nbd_allow = s->local.nbd_allow;
}

static void begin_opening(struct shard *s)
{
	derive_opts(s);
	s->sites_seen = s->set->sites_version;
	s->replicas_seen = s->event_seen = 0;
	s->problem[0] = '\0';
	s->local.must_open = true;
	s->phase = SHARD_OPENING;
	op_wake(&s->local.op);
}

static void start(struct shard *s)
{
	struct shard_local *l = &s->local;
	struct authority *copy;

	if (authority_mirror_open(&s->mirror, s->host->env, s->set->authority, &copy) < 0)
		return; /* at the next exchange */
	site_start_shard(l->engine, copy);
	if (site_conductor(l->engine) == NULL)
		return;
	conductor_watch_events(site_conductor(l->engine), &l->op);
	s->phase = SHARD_RUNNING;
}

static void advance_open(struct shard *s)
{
	struct shard_local *l = &s->local;

	if (s->phase == SHARD_OPENING && site_store_is_open(l->engine)) {
		s->phase = SHARD_READY;
		placement_admit(s, site_store(l->engine));
	}
	if (site_state(l->engine) == SITE_FAILED) {
		snprintf(s->problem, sizeof(s->problem), "%s", site_error(l->engine));
		s->must_close = true;
		s->must_reopen = site_rc(l->engine) == -ERR_STALE; /* as a new disk (older.c) */
	}
	if (s->must_close || s->set->stopping) {
		s->phase = SHARD_STOPPING;
		completion_arm(&l->stopped, &l->op, WAIT_STOP);
		site_stop(l->engine, &l->stopped);
	} else if (s->phase == SHARD_READY && s->set->authority != NULL) {
		start(s);
	}
}

static void advance(struct shard *s)
{
	struct shard_local *l = &s->local;

	if (s->phase == SHARD_NEW) {
		begin_opening(s);
	} else if (s->phase == SHARD_OPENING && l->engine == NULL && !l->must_open) {
		snprintf(s->problem, sizeof(s->problem), "cannot open it: %s",
			 err_text(l->open_rc));
		if (l->disk != NULL)
			s->host->close_disk(s->host, &l->disk);
		s->phase = SHARD_CLOSED;
	} else if (s->phase == SHARD_STOPPING && l->disk == NULL) {
		site_close(&l->engine);
		s->failed = false;
		s->phase = SHARD_CLOSED;
	} else if (s->phase != SHARD_STOPPING && l->engine != NULL) {
		advance_open(s);
	}
}

static void take_events(struct shard *s, const struct event_history *from)
{
	struct event_history *to = &s->set->events.history;

	for (const struct event *e;
	     from != NULL && (e = event_history_after(from, s->event_seen)) != NULL;) {
		struct event copy = *e;

		s->event_seen = e->seq;
		if (e->kind == EVENT_PEER && e->group[0] == '\0' &&
		    strcmp(e->to, "duplicate") != 0 && s != shard_set_first(s->set))
			continue; /* every shard reports this */
		if (e->kind == EVENT_STORE && e->group[0] == '\0')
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
	char text[REQUEST_TEXT_BYTES];

	l->view.store = site_store(l->engine);
	l->view.authority = site_authority(l->engine);
	l->view.nbd = site_nbd(l->engine);
	s->failed = store_is_failed(l->view.store);
	if (s->failed)
		snprintf(s->problem, sizeof(s->problem),
			 "a write or flush has failed or timed out, or the disk has gone");
	s->writable_bytes = store_writable_bytes(l->view.store);
	s->has_older_peer = conductor_has_older_peer(l->view.conductor);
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
	derive_opts(s);
	if (site_set_sites(l->engine, &l->opts, text) == 0)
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
	if (l->engine != NULL && site_authority(l->engine) != NULL) {
		authority_mirror_exchange(site_authority(l->engine), s->set->authority);
		take_events(s, site_events(l->engine));
	}
	advance(s);
	l->view.conductor = s->phase == SHARD_RUNNING ? site_conductor(l->engine) : NULL;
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
