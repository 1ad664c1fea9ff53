/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/admin/admin_server.c
 * Purpose.     The admin socket, with a bounded number of clients.
 * Invariants.  D1  At ADMIN_SESSIONS_MAX no accept is started: clients wait in the
 *                  listener's backlog.
 *              D2  done fires only when no accept, retry or client is left.
 * States.      open -> stopping [admin_server_stop] -> quiet [done fired] -> closed.
 * Ownership.   Owns doors and clients; borrows everything of its options.
 * Failure.     A failed accept (too many files) is tried again after RETRY_NS.
 */
#include "engine/daemon/admin/admin_server.h"

#include <stdlib.h>
#include <string.h>

#include "engine/daemon/admin/protect.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/session.h"
#include "engine/daemon/admin/shards.h"
#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/port/clock.h"

#define WAIT_RETRY (1u << DOOR_COUNT) /* below: bit i for the accept of door i */
#define WAIT_TASKS (WAIT_RETRY << 1)
#define RETRY_NS (200 * MS_NS)

static void server_step(struct op *op);

int admin_server_open(struct env *env, const struct admin_server_opts *opts,
		      struct admin_server **ret_server, const char **ret_which)
{
	const char *addresses[DOOR_COUNT] = {opts->admin_address, opts->remote_address};
	struct admin_server *s = calloc(1, sizeof(*s));
	int rc;

	*ret_which = "";
	if (s == NULL)
		return -ERR_NOMEM;
	assert(admin_is_site(opts) || opts->admin_address == NULL);
	op_init(&s->op, env->ready, server_step);
	s->env = env;
	s->o = *opts;
	list_init(&s->sessions);
	for (uint32_t i = 0; i < DOOR_COUNT; i++) {
		if (addresses[i] == NULL)
			continue;
		rc = net_listen(i == REMOTE_DOOR ? opts->remote_net : env->net, addresses[i],
				&s->doors[i].listener);
		if (rc < 0) {
			*ret_which = addresses[i];
			goto err_after_listen;
		}
	}
	admin_watch_events(s, &s->op);
	op_wake(&s->op);
	*ret_server = s;
	return 0;

err_after_listen:
	assert(rc < 0);
	for (uint32_t i = 0; i < DOOR_COUNT; i++)
		net_unlisten(&s->doors[i].listener);
	free(s);
	return rc;
}

static void server_reap(struct admin_server *s)
{
	for (uint32_t i = 0; i < DOOR_COUNT; i++) {
		struct admin_door *d = &s->doors[i];
		int rc;

		if (!d->accepting || (s->op.waits & 1u << i) != 0)
			continue;
		d->accepting = false;
		rc = d->req.done.rc;
		if (rc < 0) {
			d->failed = true;
			if (!s->stopping && rc != -ERR_CANCELED)
				log_warn(s->env->log, "admin",
					 "cannot accept a client: %s; retrying", err_text(rc));
			continue;
		}
		if (s->stopping)
			net_close(&d->req.conn);
		else if (session_new(s, d->req.conn, i) < 0)
			log_warn(s->env->log, "admin", "cannot accept a client: out of memory");
	}
	if (s->retrying && (s->op.waits & WAIT_RETRY) == 0) {
		s->retrying = false;
		for (uint32_t i = 0; i < DOOR_COUNT; i++)
			s->doors[i].failed = false;
	}
}

static void server_accept(struct admin_server *s)
{
	bool retry = false;

	for (uint32_t i = 0; i < DOOR_COUNT; i++) {
		struct admin_door *d = &s->doors[i];
		bool full = d->session_count >=
			    (i == REMOTE_DOOR ? ADMIN_REMOTE_SESSIONS_MAX : ADMIN_SESSIONS_MAX);

		retry |= d->failed;
		if (d->listener == NULL || d->accepting || d->failed || full) /* D1 */
			continue;
		d->accepting = true;
		completion_arm(&d->req.done, &s->op, 1u << i);
		net_accept(d->listener, &d->req);
	}
	if (!retry || s->retrying)
		return;
	s->retrying = true;
	s->retry.deadline.v = clock_now(s->env->clock).v + RETRY_NS;
	completion_arm(&s->retry.done, &s->op, WAIT_RETRY);
	clock_timer_arm(s->env->clock, &s->retry);
}

/* An event, or the end: every client looks for itself. */
static void server_wake_clients(struct admin_server *s)
{
	LIST_FOR_EACH(n, &s->sessions)
		op_wake(&container_of(n, struct session, link)->channel.op);
}

static void server_step(struct op *op)
{
	struct admin_server *s = container_of(op, struct admin_server, op);
	struct completion *done = s->done;

	server_reap(s);
	server_wake_clients(s);
	task_health_step(s, WAIT_TASKS);
	if (!s->stopping) {
		server_accept(s);
		return; /* wait: clients, events, stop */
	}
	if (op->waits != 0 || s->session_count != 0)
		return; /* wait: canceled accepts, ends of connections */
	s->done = NULL;
	if (done != NULL)
		completion_fire(done, 0); /* D2; s may be closed from now on */
}

void admin_server_recheck(struct admin_server *s)
{
	LIST_FOR_EACH(n, &s->sessions)
		container_of(n, struct session, link)->access.recheck_at.v = 0;
	op_wake(&s->op);
}

void admin_server_set_remote(struct admin_server *s, struct net_listener *listener,
			     admin_identify *identify)
{
	net_unlisten(&s->doors[REMOTE_DOOR].listener);
	s->doors[REMOTE_DOOR].listener = listener;
	s->o.identify = identify;
	admin_server_recheck(s);
}

void admin_server_stop(struct admin_server *s, struct completion *done)
{
	assert(!s->stopping);
	s->stopping = true;
	s->done = done;
	admin_watch_events(s, NULL);
	if (s->retrying && (s->op.waits & WAIT_RETRY) != 0)
		clock_timer_disarm(s->env->clock, &s->retry);
	for (uint32_t i = 0; i < DOOR_COUNT; i++)
		net_unlisten(&s->doors[i].listener);
	op_wake(&s->op);
}

void admin_server_close(struct admin_server **sp)
{
	struct admin_server *s = *sp;

	*sp = NULL;
	assert(s->stopping && s->done == NULL);
	assert(s->op.waits == 0 && s->session_count == 0); /* D2 */
	op_unqueue(&s->op);
	protect_free(s);
	free(s);
}

void admin_server_abandon(struct admin_server **sp)
{
	struct admin_server *s = *sp;

	*sp = NULL;
	LIST_FOR_EACH_SAFE(n, &s->sessions)
		session_abandon(container_of(n, struct session, link));
	op_unqueue(&s->op);
	protect_free(s);
	free(s);
}
