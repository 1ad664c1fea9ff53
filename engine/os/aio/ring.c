/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/os/aio/ring.c
 * Purpose.     Reads the submission entries of engine/os/uring and carries them out with older system
 *              calls: sockets, eventfds and signalfds without blocking and by epoll, files and
 *              devices in files.c.
 * Invariants.  R1  A request is in exactly one place: free, fresh, waiting, timed, done, or files.c.
 *              R2  The loop's thread never blocks except in epoll.
 *              R3  Each request completes once, with what io_uring would have said.
 *              R4  A descriptor is registered edge-triggered each time a request found it not
 *                  ready.  Whoever closes descriptors need not tell us: a closed one leaves epoll by
 *                  itself, and an event that nobody waits for is dropped, since every request tries
 *                  first and waits afterwards.
 * Ownership.   Copies of entries in a fixed pool; what they point to is borrowed until done.
 * Failure.     Errors of system calls become results.
 * Limits.      in_flight_max requests.  Only the operations that engine/os/uring uses.
 */
#include "engine/os/aio/ring.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "engine/os/aio/files.h"
#include "engine/os/aio/req.h"
#include "engine/base/err.h"
#include "engine/base/types.h"

#define RETRY_NS (20 * MS_NS) /* of a connect to a unix socket whose queue is full */
#define EVENTS_MAX 128
#define WAITING_LISTS 256u /* a power of two; by descriptor */

struct aio_ring {
	struct aio_req *reqs;
	struct files *files;
	struct list free, fresh, timed, done;
	struct list waiting[WAITING_LISTS];
	int epoll_fd;
	int wake_fd; /* files.c says that something completed */
	bool coarse; /* epoll_pwait2 is forbidden too: whole milliseconds */
};

static void fresh_start(struct aio_ring *s, struct aio_req *q);
static void cancel_run(struct aio_ring *s, struct aio_req *q);
static bool cancel_in(struct aio_ring *s, struct list *list, uint64_t user_data);
static bool socket_try(struct aio_req *q);
static void socket_wait(struct aio_ring *s, struct aio_req *q);
static void events_wait(struct aio_ring *s, uint64_t wait_ns);
static void timed_run(struct aio_ring *s);

static uint64_t now_ns(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_BOOTTIME, &ts);
	return (uint64_t)ts.tv_sec * SEC_NS + (uint64_t)ts.tv_nsec;
}

static struct list *waiting_of(struct aio_ring *s, int fd)
{
	return &s->waiting[(uint32_t)fd % WAITING_LISTS];
}

int aio_ring_open(uint32_t in_flight_max, bool libaio, struct aio_ring **ret_ring)
{
	struct aio_ring *s = calloc(1, sizeof(*s));
	struct epoll_event wake = {.events = EPOLLIN | EPOLLET};
	int rc = -ERR_NOMEM;

	if (s == NULL)
		return -ERR_NOMEM;
	list_init(&s->free);
	list_init(&s->fresh);
	list_init(&s->timed);
	list_init(&s->done);
	for (uint32_t i = 0; i < WAITING_LISTS; i++)
		list_init(&s->waiting[i]);
	s->reqs = calloc(in_flight_max, sizeof(struct aio_req));
	s->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	s->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	wake.data.fd = s->wake_fd;
	if (s->reqs == NULL || s->wake_fd < 0 || s->epoll_fd < 0 ||
	    epoll_ctl(s->epoll_fd, EPOLL_CTL_ADD, s->wake_fd, &wake) < 0)
		goto err_after_alloc;
	for (uint32_t i = 0; i < in_flight_max; i++)
		list_push_back(&s->free, &s->reqs[i].link);
	rc = files_open(libaio, s->wake_fd, &s->files);
	if (rc < 0)
		goto err_after_alloc;
	*ret_ring = s;
	return 0;

err_after_alloc:
	aio_ring_close(&s);
	assert(rc < 0);
	return rc;
}

void aio_ring_close(struct aio_ring **ring)
{
	struct aio_ring *s = *ring;

	if (s == NULL)
		return;
	files_close(&s->files);
	if (s->epoll_fd >= 0)
		close(s->epoll_fd);
	if (s->wake_fd >= 0)
		close(s->wake_fd);
	free(s->reqs);
	free(s);
	*ring = NULL;
}

void aio_ring_submit(struct aio_ring *ring, const struct io_uring_sqe *sqe)
{
	struct list_link *n = list_pop_front(&ring->free);
	struct aio_req *q;

	assert(n != NULL); /* the loop counts */
	q = container_of(n, struct aio_req, link);
	q->sqe = *sqe;
	q->res = 0;
	q->events = 0;
	q->connecting = false;
	q->until_ns = 0;
	list_push_back(&ring->fresh, &q->link);
}

void aio_ring_wait(struct aio_ring *ring, uint64_t wait_ns)
{
	struct list_link *n;

	while ((n = list_pop_front(&ring->fresh)) != NULL)
		fresh_start(ring, container_of(n, struct aio_req, link));
	files_flush(ring->files);
	events_wait(ring, list_empty(&ring->done) ? wait_ns : 0);
	timed_run(ring);
	files_take(ring->files, &ring->done);
}

bool aio_ring_next(struct aio_ring *ring, uint64_t *ret_user_data, int *ret_res)
{
	struct list_link *n = list_pop_front(&ring->done);
	struct aio_req *q;

	if (n == NULL)
		return false;
	q = container_of(n, struct aio_req, link);
	*ret_user_data = q->sqe.user_data;
	*ret_res = q->res;
	list_push_back(&ring->free, &q->link);
	return true;
}

static void req_done(struct aio_ring *s, struct aio_req *q, int res)
{
	q->res = res;
	list_push_back(&s->done, &q->link); /* R3 */
}

static void fresh_start(struct aio_ring *s, struct aio_req *q)
{
	const struct __kernel_timespec *ts;

	if (files_start(s->files, q))
		return;
	if (q->sqe.opcode == IORING_OP_ASYNC_CANCEL) {
		cancel_run(s, q);
	} else if (q->sqe.opcode == IORING_OP_TIMEOUT) {
		ts = (const struct __kernel_timespec *)(uintptr_t)q->sqe.addr;
		q->until_ns = now_ns() + (uint64_t)ts->tv_sec * SEC_NS + (uint64_t)ts->tv_nsec;
		list_push_back(&s->timed, &q->link);
	} else if (socket_try(q)) {
		list_push_back(&s->done, &q->link);
	} else {
		socket_wait(s, q);
	}
}

static void cancel_run(struct aio_ring *s, struct aio_req *q)
{
	bool found = cancel_in(s, &s->timed, q->sqe.addr);

	for (uint32_t i = 0; i < WAITING_LISTS && !found; i++)
		found = cancel_in(s, &s->waiting[i], q->sqe.addr);
	req_done(s, q, found ? 0 : -ENOENT);
}

static bool cancel_in(struct aio_ring *s, struct list *list, uint64_t user_data)
{
	LIST_FOR_EACH(n, list) {
		struct aio_req *q = container_of(n, struct aio_req, link);

		if (q->sqe.user_data != user_data)
			continue;
		list_remove(&q->link);
		req_done(s, q, -ECANCELED);
		return true;
	}
	return false;
}

/* --- what is waited for --- */

/* Ask for it without blocking (R2).  true: q->res is its result; false: q->events says what for. */
static bool socket_try(struct aio_req *q)
{
	const struct io_uring_sqe *sqe = &q->sqe;
	void *addr = (void *)(uintptr_t)sqe->addr;
	int fd = sqe->fd, flags = (int)sqe->msg_flags | MSG_DONTWAIT, rc, error = 0;
	struct pollfd ready = {.fd = fd, .events = POLLIN};
	socklen_t bytes = sizeof(error);
	ssize_t n = -1;

	q->events = EPOLLIN;
	q->until_ns = 0;
	switch (sqe->opcode) {
	case IORING_OP_READ: /* of an eventfd or a signalfd, which have one reader */
		n = poll(&ready, 1, 0) > 0 ? read(fd, addr, sqe->len) : (errno = EAGAIN, -1);
		break;
	case IORING_OP_RECV:
		n = recv(fd, addr, sqe->len, flags);
		break;
	case IORING_OP_RECVMSG:
		n = recvmsg(fd, addr, flags);
		break;
	case IORING_OP_SEND:
		q->events = EPOLLOUT;
		n = send(fd, addr, sqe->len, flags & ~MSG_WAITALL);
		break;
	case IORING_OP_SENDMSG:
		q->events = EPOLLOUT;
		n = sendmsg(fd, addr, flags & ~MSG_WAITALL);
		break;
	case IORING_OP_ACCEPT:
		(void)fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
		n = accept4(fd, NULL, NULL, (int)sqe->accept_flags);
		break;
	case IORING_OP_CONNECT:
		q->events = EPOLLOUT;
		if (q->connecting) {
			ready.events = POLLOUT;
			if (poll(&ready, 1, 0) <= 0)
				return false;
			rc = getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &bytes);
			q->res = rc < 0 ? -errno : -error;
			return true;
		}
		(void)fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
		n = connect(fd, addr, (socklen_t)sqe->off);
		if (n < 0 && errno == EINPROGRESS) {
			q->connecting = true;
			return false;
		}
		if (n < 0 && errno == EAGAIN) {
			q->events = 0;
			q->until_ns = now_ns() + RETRY_NS;
			return false;
		}
		break;
	default:
		UNREACHABLE("an operation that this room does not use");
	}
	if (n < 0 && errno == EINTR) { /* no event would come of what is there already */
		q->events = 0;
		q->until_ns = now_ns();
	}
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return false;
	q->res = n < 0 ? -errno : (int)n;
	return true;
}

/* Not ready when it was tried.  What came since then is an event too (R4). */
static void socket_wait(struct aio_ring *s, struct aio_req *q)
{
	struct epoll_event e = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.fd = q->sqe.fd};

	if (q->events == 0) {
		list_push_back(&s->timed, &q->link);
		return;
	}
	if (epoll_ctl(s->epoll_fd, EPOLL_CTL_ADD, q->sqe.fd, &e) < 0 && errno != EEXIST)
		req_done(s, q, -errno);
	else
		list_push_back(waiting_of(s, q->sqe.fd), &q->link);
}

void aio_ring_forget(struct aio_ring *s, int fd)
{
	(void)epoll_ctl(s->epoll_fd, EPOLL_CTL_DEL, fd, NULL); /* it may never have waited */
}

static int events_get(struct aio_ring *s, struct epoll_event *events, uint64_t wait_ns)
{
	struct __kernel_timespec ts = {(int64_t)(wait_ns / SEC_NS), (int64_t)(wait_ns % SEC_NS)};
	int n;

	if (!s->coarse) {
		/* glibc has no wrapper before 2.35. */
		n = (int)syscall(SYS_epoll_pwait2, s->epoll_fd, events, EVENTS_MAX, &ts, NULL, 0UL);
		if (n >= 0 || errno == EINTR)
			return n;
		s->coarse = true;
	}
	return epoll_wait(s->epoll_fd, events, EVENTS_MAX, (int)((wait_ns + MS_NS - 1) / MS_NS));
}

static void event_run(struct aio_ring *s, const struct epoll_event *e)
{
	LIST_FOR_EACH_SAFE(n, waiting_of(s, e->data.fd)) {
		struct aio_req *q = container_of(n, struct aio_req, link);

		if (q->sqe.fd != e->data.fd || (e->events & (q->events | EPOLLERR | EPOLLHUP)) == 0)
			continue;
		if (socket_try(q)) {
			list_remove(&q->link);
			list_push_back(&s->done, &q->link);
		} else if (q->events == 0) {
			list_remove(&q->link);
			list_push_back(&s->timed, &q->link);
		}
	}
}

/* Sleep until a descriptor, files.c or wait_ns; then try what is ready. */
static void events_wait(struct aio_ring *s, uint64_t wait_ns)
{
	struct epoll_event events[EVENTS_MAX];
	uint64_t now = list_empty(&s->timed) ? 0 : now_ns();
	int n;

	LIST_FOR_EACH(l, &s->timed) {
		uint64_t until = container_of(l, struct aio_req, link)->until_ns;

		if (until <= now || until - now < wait_ns)
			wait_ns = until <= now ? 0 : until - now;
	}
	n = events_get(s, events, wait_ns);
	for (int i = 0; i < n; i++)
		event_run(s, &events[i]);
}

/* Timeouts that are over, and what is tried again after a while. */
static void timed_run(struct aio_ring *s)
{
	uint64_t now = list_empty(&s->timed) ? 0 : now_ns();

	LIST_FOR_EACH_SAFE(n, &s->timed) {
		struct aio_req *q = container_of(n, struct aio_req, link);

		if (q->until_ns > now)
			continue;
		list_remove(&q->link);
		if (q->sqe.opcode == IORING_OP_TIMEOUT)
			req_done(s, q, -ETIME);
		else if (socket_try(q))
			list_push_back(&s->done, &q->link);
		else
			socket_wait(s, q);
	}
}
