/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/os/uring/listener.c
 * Purpose.     Accept connections on a unix or TCP address.
 * Invariants.  A1  At most one accept is in flight.
 *              A2  Only a unix socket that nobody answers on is removed to take its place, and at
 *                  the end only the one that we made.
 * States.      OPEN -> CLOSING [close]: a pending accept is canceled, fires -ERR_CANCELED, and the
 *              listener goes with the last of its requests.
 * Ownership.   The socket is ours; a request is borrowed until done.
 * Failure.     Out of descriptors or memory: wait PAUSE_MS and accept again, or the caller would
 *              spin on an error that only time heals.
 */
#include "engine/os/uring/listener.h"

#include <errno.h>
#include <liburing.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/types.h"
#include "engine/port/net.h"
#include "engine/os/posix/address.h"
#include "engine/os/posix/bind.h"
#include "engine/os/uring/net.h"
#include "engine/os/posix/rebind.h"
#include "engine/os/uring/req.h"
#include "engine/os/uring/socket.h"

#define PAUSE_MS 100u

struct listener {
	struct net_listener listener;
	struct uring_loop *loop;
	struct bound_socket bound;
	struct rebind *rebind; /* until the address is bound */
	struct net_accept_req *user; /* A1 */
	struct uring_req req;
	struct uring_cancel cancel;
	struct __kernel_timespec pause;
	bool pausing, accepting, canceling, closing;
};

static void accept_prep(struct uring_req *r, struct io_uring_sqe *sqe);
static void accept_done(struct uring_req *r, int res);
static void accept_finish(struct listener *l, int fd);
static void cancel_done(struct uring_req *r, int res);
static void listener_free_if_idle(struct listener *l);

int listener_open(struct uring_loop *loop, const char *address, uint32_t unix_mode,
		  struct rebind_list *retries, struct net_listener **ret_listener)
{
	struct listener *l;
	int rc;

	l = calloc(1, sizeof(*l));
	if (l == NULL)
		return -ERR_NOMEM;
	l->listener.ops = &uring_net_ops;
	l->loop = loop;
	l->pause.tv_nsec = (long long)(PAUSE_MS * MS_NS);
	l->req.prep = accept_prep;
	l->req.done = accept_done;
	rc = bind_listen(address, unix_mode, uring_log(loop), &l->bound);
	if (rc < 0 && retries != NULL) {
		l->bound.fd = -1;
		l->rebind = rebind_start(retries, address, rc, uring_log(loop));
	}
	if (rc < 0 && l->rebind == NULL) {
		log_debug(uring_log(loop), "net", "cannot listen on %s: %s", address, err_text(rc));
		free(l);
		return rc;
	}
	*ret_listener = &l->listener;
	return 0;
}

void listener_address(struct net_listener *listener, char *text, uint32_t bytes)
{
	struct listener *l = container_of(listener, struct listener, listener);
	struct address_socket s;
	socklen_t n = sizeof(s.storage);

	memset(&s, 0, sizeof(s));
	(void)getsockname(l->bound.fd, (struct sockaddr *)(void *)s.storage, &n);
	s.bytes = n;
	address_format(&s, text, bytes);
}

void listener_accept(struct net_listener *listener, struct net_accept_req *req)
{
	struct listener *l = container_of(listener, struct listener, listener);

	assert(!l->closing);
	assert(l->user == NULL); /* A1 */
	assert(completion_armed(&req->done));
	req->conn = NULL;
	l->user = req;
	l->accepting = true;
	uring_submit(l->loop, &l->req);
}

void listener_close(struct net_listener **listener)
{
	struct listener *l = container_of(*listener, struct listener, listener);

	*listener = NULL;
	assert(!l->closing);
	l->closing = true;
	rebind_cancel(&l->rebind);
	bind_unlink(&l->bound); /* A2 */
	(void)shutdown(l->bound.fd,
		       SHUT_RDWR); /* the address is free for others now, not when accept returns */
	if (l->accepting) {
		l->canceling = true;
		l->cancel.target = &l->req;
		l->cancel.req.done = cancel_done;
		uring_submit_cancel(l->loop, &l->cancel);
	}
	listener_free_if_idle(l);
}

static void accept_prep(struct uring_req *r, struct io_uring_sqe *sqe)
{
	struct listener *l = container_of(r, struct listener, req);

	if (l->rebind != NULL)
		rebind_collect(&l->rebind, &l->bound);
	l->pausing |= l->bound.fd < 0;
	if (l->pausing)
		io_uring_prep_timeout(sqe, &l->pause, 0, 0);
	else
		io_uring_prep_accept(sqe, l->bound.fd, NULL, NULL, SOCK_CLOEXEC);
}

static void accept_done(struct uring_req *r, int res)
{
	struct listener *l = container_of(r, struct listener, req);
	bool pausing = l->pausing;

	l->pausing = false;
	if (l->closing) {
		if (!pausing && res >= 0)
			close(res);
		accept_finish(l, -ERR_CANCELED);
		listener_free_if_idle(l);
		return;
	}
	if (!pausing && res >= 0) {
		accept_finish(l, res);
		return;
	}
	if (!pausing && (res == -EMFILE || res == -ENFILE || res == -ENOBUFS || res == -ENOMEM)) {
		log_warn(uring_log(l->loop), "net", "cannot accept a connection: %s; retrying",
			 strerror(-res));
		l->pausing = true;
	} else if (!pausing && res != -EINTR && res != -EAGAIN && res != -ECONNABORTED &&
		   res != -EPROTO && res != -EPERM) {
		accept_finish(l, err_from_errno(-res));
		return;
	}
	uring_submit(l->loop, &l->req);
}

/* fd is a socket or a negative code. */
static void accept_finish(struct listener *l, int fd)
{
	struct net_accept_req *user = l->user;
	int rc = fd;

	assert(user != NULL);
	if (fd >= 0) {
		rc = socket_open(l->loop, fd, &user->conn);
		if (rc < 0)
			close(fd);
	}
	l->user = NULL;
	l->accepting = false;
	completion_fire(&user->done, rc);
}

static void cancel_done(struct uring_req *r, int res)
{
	struct uring_cancel *cancel = container_of(r, struct uring_cancel, req);
	struct listener *l = container_of(cancel, struct listener, cancel);

	l->canceling = false;
	listener_free_if_idle(l);
}

static void listener_free_if_idle(struct listener *l)
{
	if (l->accepting || l->canceling)
		return;
	if (l->bound.fd >= 0)
		close(l->bound.fd);
	free(l);
}
