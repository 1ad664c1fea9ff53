/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/os/uring/connect.c
 * Purpose.     Connect to an address within CONNECT_NS, trying each address that its name has.
 * Invariants.  K1  The user's request fires once, at the latest CONNECT_NS after it was submitted.
 *              K2  A connect_op is given back only when the ring, the timer and the resolver's
 *                  thread are done with it.
 * States.      RESOLVE -> TRY -> END.  RESOLVE only for names, for as long as resolver.c advises.
 *              TRY again for each address.
 * Ownership.   connect_ops are ours; the user's request is borrowed until it fires.
 * Failure.     Refused, no route: -ERR_UNREACHABLE; no such name: -ERR_UNRESOLVED;
 *              too late: -ERR_TIMEOUT.
 */
#include "engine/os/uring/connect.h"

#include <errno.h>
#include <liburing.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/types.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/port/mailbox.h"
#include "engine/port/net.h"
#include "engine/os/posix/address.h"
#include "engine/os/uring/loop.h"
#include "engine/os/uring/mailbox.h"
#include "engine/os/uring/req.h"
#include "engine/os/posix/resolver.h"
#include "engine/os/uring/socket.h"

#define CONNECT_NS (5 * SEC_NS)
#define TRY_NS (1200 * MS_NS) /* for an address that is not the last; allows one lost SYN */

enum connect_phase { CONNECT_RESOLVE, CONNECT_TRY, CONNECT_END };
enum connect_wait { WAIT_TIMER = 1, WAIT_TRY = 2 };

struct connector {
	struct uring_loop *loop;
	struct env *env;
	struct op mail_op;	 /* takes the resolvers' mail */
	struct mailbox *mailbox; /* opened with the first name */
	struct list connects;
	struct resolver *resolver;
};

struct connect_op {
	struct op op;
	struct list_link link; /* connector->connects */
	struct connector *connector;
	enum connect_phase phase;
	struct net_connect_req *user; /* NULL: it was told */
	struct timer timer, try_timer;
	struct uring_req req;
	struct uring_cancel cancel;
	bool in_ring, canceling, late;
	int fd; /* being connected, or -1 */
	int rc; /* the last reason */
	/* the resolver's */
	struct mail mail;
	struct resolver_waiter waiter;
	struct mailbox *home;
	bool resolving;
	struct address address;
	struct resolver_answer answer;
	int socket_next;
};

static void mail_op_step(struct op *op);
static void connect_op_step(struct op *op);
static void connect_start(struct connect_op *c);
static int resolve_start(struct connect_op *c);
static void try_next(struct connect_op *c);
static void try_prep(struct uring_req *r, struct io_uring_sqe *sqe);
static void try_done(struct uring_req *r, int res);
static void try_cancel(struct connect_op *c);
static void cancel_done(struct uring_req *r, int res);
static void connect_tell(struct connect_op *c, int rc);
static void connect_give(struct connect_op *c);

int connector_open(struct uring_loop *loop, struct connector **ret_connector)
{
	struct connector *k = calloc(1, sizeof(*k));

	if (k == NULL || resolver_open(&k->resolver) < 0) {
		free(k);
		return -ERR_NOMEM;
	}
	k->loop = loop;
	k->env = uring_loop_env(loop);
	list_init(&k->connects);
	*ret_connector = k;
	return 0;
}

void connector_stop(struct connector *connector)
{
	LIST_FOR_EACH(n, &connector->connects) {
		struct connect_op *c = container_of(n, struct connect_op, link);

		c->user = NULL;
		if (c->resolving)
			(void)resolver_cancel(connector->resolver, &c->waiter);
		c->resolving = false;
		if (c->in_ring && !c->canceling)
			try_cancel(c);
	}
	if (connector->mailbox != NULL) {
		while (connector->mailbox->take(connector->mailbox) != NULL)
			;
		uring_mailbox_close(&connector->mailbox);
	}
}

void connector_close(struct connector **connector)
{
	struct connector *k = *connector;

	if (k == NULL)
		return;
	LIST_FOR_EACH_SAFE(n, &k->connects)
		connect_give(container_of(n, struct connect_op, link));
	resolver_close(&k->resolver);
	free(k);
	*connector = NULL;
}

void connector_connect(struct connector *connector, struct net_connect_req *req)
{
	struct connect_op *c;
	int rc;

	assert(completion_armed(&req->done));
	req->conn = NULL;
	req->address[sizeof(req->address) - 1] = '\0';
	c = calloc(1, sizeof(*c));
	if (c == NULL) {
		completion_fire(&req->done, -ERR_NOMEM);
		return;
	}
	c->connector = connector;
	c->user = req;
	c->fd = -1;
	c->rc = -ERR_UNREACHABLE;
	rc = address_parse_for_port(req->address, &c->address);
	if (rc < 0) {
		free(c);
		completion_fire(&req->done, rc);
		return;
	}
	connect_start(c);
}

static void connect_start(struct connect_op *c)
{
	struct connector *k = c->connector;

	op_init(&c->op, k->env->ready, connect_op_step);
	list_link_init(&c->link);
	list_push_back(&k->connects, &c->link);
	c->timer.deadline.v = clock_now(k->env->clock).v + CONNECT_NS;
	completion_arm(&c->timer.done, &c->op, WAIT_TIMER);
	clock_timer_arm(k->env->clock, &c->timer);
	c->phase = CONNECT_TRY;
	if (c->address.numeric) {
		resolver_get(k->resolver, &c->address, &c->answer);
		try_next(c);
		return;
	}
	c->phase = CONNECT_RESOLVE;
	c->rc = resolve_start(c);
	if (c->rc < 0) {
		connect_tell(c, c->rc);
		op_wake(&c->op);
	}
}

static void connect_op_step(struct op *op)
{
	struct connect_op *c = container_of(op, struct connect_op, op);

	if ((op->waits & WAIT_TIMER) == 0 && c->user != NULL) {
		c->late = true;
		connect_tell(c, c->phase == CONNECT_RESOLVE ? -ERR_UNRESOLVED : -ERR_TIMEOUT); /* K1 */
	}
	for (;;) {
		switch (c->phase) {
		case CONNECT_RESOLVE:
			if (c->resolving && (c->late || (op->waits & WAIT_TRY) == 0))
				c->resolving = !resolver_cancel(c->connector->resolver, &c->waiter);
			if (c->resolving)
				return; /* wait: the resolver's mail */
			resolver_get(c->connector->resolver, &c->address, &c->answer);
			c->phase = c->user == NULL ? CONNECT_END : CONNECT_TRY;
			if (c->phase == CONNECT_TRY)
				try_next(c);
			continue;
		case CONNECT_TRY:
			if ((c->late || (op->waits & WAIT_TRY) == 0) && c->in_ring && !c->canceling)
				try_cancel(c);
			if (c->in_ring || c->canceling)
				return; /* wait: the connect, or its cancellation */
			if (c->user != NULL)
				try_next(c);
			else
				c->phase = CONNECT_END;
			continue;
		case CONNECT_END:
			if (c->canceling)
				return; /* wait: the cancellation's own answer */
			connect_give(c);
			return;
		}
	}
}

/* --- names --- */

/* In the resolver's thread: touches nothing after the post. */
static void resolve_done(struct resolver_waiter *waiter)
{
	struct connect_op *c = container_of(waiter, struct connect_op, waiter);

	c->home->post(c->home, &c->mail);
}

static int resolve_start(struct connect_op *c)
{
	struct connector *k = c->connector;
	uint64_t wait_ns;

	if (k->mailbox == NULL) {
		int rc = uring_mailbox_open(k->loop, &k->mailbox);

		if (rc < 0)
			return rc;
		op_init(&k->mail_op, k->env->ready, mail_op_step);
		k->mailbox->receiver = &k->mail_op;
	}
	c->home = k->mailbox;
	list_link_init(&c->mail.link);
	c->waiter.done = resolve_done;
	wait_ns = resolver_refresh(k->resolver, &c->address, &c->waiter);
	c->resolving = wait_ns > 0;
	c->try_timer.deadline.v = clock_now(k->env->clock).v + wait_ns;
	completion_arm(&c->try_timer.done, &c->op, WAIT_TRY);
	clock_timer_arm(k->env->clock, &c->try_timer);
	return 0;
}

void connector_prefetch(struct connector *connector, const char *text)
{
	struct address address;

	if (address_parse(text, &address) == 0)
		(void)resolver_refresh(connector->resolver, &address, NULL);
}

static void mail_op_step(struct op *op)
{
	struct connector *k = container_of(op, struct connector, mail_op);
	struct mail *mail;

	if (k->mailbox == NULL)
		return;
	while ((mail = k->mailbox->take(k->mailbox)) != NULL) {
		struct connect_op *c = container_of(mail, struct connect_op, mail);

		assert(c->resolving);
		c->resolving = false;
		op_wake(&c->op);
	}
	/* wait: mail */
}

/* --- one address after the other --- */

/* A silent address gets only its share of the remaining time. */
static void try_set_deadline(struct connect_op *c)
{
	struct clock *clock = c->connector->env->clock;
	uint64_t now = clock_now(clock).v, end = c->timer.deadline.v;
	uint64_t left = (uint64_t)(c->answer.count - c->socket_next);
	uint64_t share = end > now ? (end - now) / left : 0;

	if (timer_armed(&c->try_timer))
		clock_timer_disarm(clock, &c->try_timer);
	c->try_timer.deadline.v = now + (left > 1 && share > TRY_NS ? TRY_NS : share);
	completion_arm(&c->try_timer.done, &c->op, WAIT_TRY);
	clock_timer_arm(clock, &c->try_timer);
}

static void try_next(struct connect_op *c)
{
	assert(!c->in_ring);
	while (c->socket_next < c->answer.count && !c->late) {
		const struct address_socket *s = &c->answer.sockets[c->socket_next];
		const struct sockaddr *sa = (const struct sockaddr *)(const void *)s->storage;

		c->fd = socket(sa->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
		if (c->fd >= 0) {
			try_set_deadline(c);
			c->in_ring = true;
			c->req.prep = try_prep;
			c->req.done = try_done;
			uring_submit(c->connector->loop, &c->req);
			return;
		}
		c->rc = err_from_errno(errno);
		c->socket_next++;
	}
	connect_tell(c, c->answer.count < 0 || c->answer.stale ? -ERR_UNRESOLVED : c->rc);
	op_wake(&c->op);
}

static void try_prep(struct uring_req *r, struct io_uring_sqe *sqe)
{
	struct connect_op *c = container_of(r, struct connect_op, req);
	const struct address_socket *s = &c->answer.sockets[c->socket_next];

	io_uring_prep_connect(sqe, c->fd, (const struct sockaddr *)(const void *)s->storage,
			      (socklen_t)s->bytes);
}

static int connect_error(int res)
{
	if (res == -EACCES || res == -EPERM)
		return -ERR_PERMISSION;
	if (res == -ETIMEDOUT || res == -ECANCELED)
		return -ERR_TIMEOUT;
	if (res == -EMFILE || res == -ENFILE || res == -ENOMEM || res == -ENOBUFS)
		return err_from_errno(-res);
	return -ERR_UNREACHABLE;
}

static void try_done(struct uring_req *r, int res)
{
	struct connect_op *c = container_of(r, struct connect_op, req);

	c->in_ring = false;
	op_wake(&c->op);
	if (res == 0 && c->user != NULL) {
		int rc = socket_open(c->connector->loop, c->fd, &c->user->conn);

		if (rc == 0)
			c->fd = -1;
		connect_tell(c, rc);
		return;
	}
	close(c->fd);
	c->fd = -1;
	if (c->user == NULL)
		return;
	c->rc = connect_error(res);
	c->socket_next++;
}

static void try_cancel(struct connect_op *c)
{
	c->canceling = true;
	c->cancel.target = &c->req;
	c->cancel.req.done = cancel_done;
	uring_submit_cancel(c->connector->loop, &c->cancel);
}

static void cancel_done(struct uring_req *r, int res)
{
	struct uring_cancel *cancel = container_of(r, struct uring_cancel, req);
	struct connect_op *c = container_of(cancel, struct connect_op, cancel);

	c->canceling = false;
	op_wake(&c->op);
}

/* --- endings --- */

static void connect_tell(struct connect_op *c, int rc)
{
	struct net_connect_req *user = c->user;

	if (user == NULL)
		return;
	c->user = NULL;
	completion_fire(&user->done, rc);
}

static void connect_give(struct connect_op *c)
{
	assert(!c->resolving); /* K2 */
	if (timer_armed(&c->timer))
		clock_timer_disarm(c->connector->env->clock, &c->timer);
	if (timer_armed(&c->try_timer))
		clock_timer_disarm(c->connector->env->clock, &c->try_timer);
	if (c->fd >= 0)
		close(c->fd);
	op_unqueue(&c->op);
	list_remove(&c->link);
	free(c);
}
