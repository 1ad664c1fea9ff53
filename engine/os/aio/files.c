/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/os/aio/files.c
 * Purpose.     Reads and writes of files opened with O_DIRECT go to the kernel by libaio, a batch in
 *              one call.  What libaio cannot do without blocking its caller is done by WORKERS
 *              threads: buffered files, fallocate, and every request that it refuses.
 * Invariants.  A1  A request is in exactly one place: the batch, the kernel, queued (under lock), at
 *                  a worker, finished (under lock).
 *              A2  The loop's thread never waits for a disk: each transfer says RWF_NOWAIT, and one
 *                  that would have to wait (-EAGAIN) goes to a worker, which may.
 *              A3  Each request completes once, with what io_uring would have said.
 * Ownership.   Requests are the ring's, ours until taken back.
 * Failure.     A refusal of io_submit sends the request to a worker, which gets the true error.
 * Limits.      EVENTS_MAX requests in the kernel; more go to the workers.
 * Locks.       One mutex guards the two lists that workers share; it is held over no system call
 *              but the wake of an eventfd.
 */
#include "engine/os/aio/files.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "engine/os/aio/req.h"
#include "engine/base/err.h"

#define WORKERS 4u
#define EVENTS_MAX 512u /* all processes of a machine share 65536 by default */
#define BATCH_MAX 64u

struct files {
	int wake_fd;
	io_context_t context; /* NULL: without libaio */
	uint32_t in_kernel;
	struct iocb *batch[BATCH_MAX];
	uint32_t batch_count;
	pthread_t workers[WORKERS];
	uint32_t worker_count;
	pthread_mutex_t lock;
	pthread_cond_t work;
	struct list queued, finished; /* under lock */
	bool stopping;		      /* under lock */
};

static int context_open(struct files *f);
static bool is_direct(const struct aio_req *q, bool *ret_file);
static bool batch_add(struct files *f, struct aio_req *q);
static void events_take(struct files *f, struct list *done);
static void work_add(struct files *f, struct aio_req *q);
static void *worker_main(void *arg);
static int work_run(const struct io_uring_sqe *sqe);

int files_open(bool libaio, int wake_fd, struct files **ret_files)
{
	struct files *f = calloc(1, sizeof(*f));
	sigset_t all, before;
	int rc = 0;

	if (f == NULL)
		return -ERR_NOMEM;
	f->wake_fd = wake_fd;
	list_init(&f->queued);
	list_init(&f->finished);
	pthread_mutex_init(&f->lock, NULL);
	pthread_cond_init(&f->work, NULL);
	if (libaio)
		rc = context_open(f);
	if (rc < 0)
		goto err_after_alloc;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	while (f->worker_count < WORKERS &&
	       pthread_create(&f->workers[f->worker_count], NULL, worker_main, f) == 0)
		f->worker_count++;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	rc = -ERR_NOMEM;
	if (f->worker_count == 0)
		goto err_after_alloc;
	*ret_files = f;
	return 0;

err_after_alloc:
	files_close(&f);
	assert(rc < 0);
	return rc;
}

void files_close(struct files **files)
{
	struct files *f = *files;

	if (f == NULL)
		return;
	pthread_mutex_lock(&f->lock);
	f->stopping = true;
	pthread_cond_broadcast(&f->work);
	pthread_mutex_unlock(&f->lock);
	for (uint32_t i = 0; i < f->worker_count; i++)
		pthread_join(f->workers[i], NULL);
	if (f->context != NULL)
		io_destroy(f->context);
	pthread_cond_destroy(&f->work);
	pthread_mutex_destroy(&f->lock);
	free(f);
	*files = NULL;
}

bool files_start(struct files *files, struct aio_req *q)
{
	bool file, direct = is_direct(q, &file);

	if (!file)
		return false;
	if (!direct || !batch_add(files, q))
		work_add(files, q);
	return true;
}

void files_take(struct files *files, struct list *done)
{
	struct list_link *n;

	if (files->in_kernel > 0)
		events_take(files, done);
	pthread_mutex_lock(&files->lock);
	while ((n = list_pop_front(&files->finished)) != NULL)
		list_push_back(done, n);
	pthread_mutex_unlock(&files->lock);
}

/* --- libaio --- */

static int context_open(struct files *f)
{
	int rc = io_setup((int)EVENTS_MAX, &f->context);

	if (rc == 0)
		return 0;
	f->context = NULL;
	return rc == -ENOSYS ? -ERR_UNSUPPORTED : rc == -EAGAIN ? -ERR_FULL : err_from_errno(-rc);
}

/* May libaio have it?  *ret_file: it is of a file or a block device at all. */
static bool is_direct(const struct aio_req *q, bool *ret_file)
{
	struct stat st;
	int flags;

	*ret_file = true;
	switch (q->sqe.opcode) {
	case IORING_OP_FSYNC:
	case IORING_OP_FALLOCATE:
		return false;
	case IORING_OP_READ: /* of an eventfd or a signalfd too */
	case IORING_OP_READV:
	case IORING_OP_WRITE:
	case IORING_OP_WRITEV:
		flags = fcntl(q->sqe.fd, F_GETFL);
		if (flags >= 0 && (flags & O_DIRECT) != 0)
			return true;
		*ret_file = q->sqe.opcode != IORING_OP_READ ||
			    (fstat(q->sqe.fd, &st) == 0 &&
			     (S_ISREG(st.st_mode) || S_ISBLK(st.st_mode)));
		return false;
	default:
		*ret_file = false;
		return false;
	}
}

static bool batch_add(struct files *f, struct aio_req *q)
{
	const struct io_uring_sqe *sqe = &q->sqe;
	void *addr = (void *)(uintptr_t)sqe->addr;
	long long off = (long long)sqe->off;

	if (f->context == NULL || f->in_kernel + f->batch_count == EVENTS_MAX)
		return false;
	if (sqe->opcode == IORING_OP_READ)
		io_prep_pread(&q->iocb, sqe->fd, addr, sqe->len, off);
	else if (sqe->opcode == IORING_OP_WRITE)
		io_prep_pwrite(&q->iocb, sqe->fd, addr, sqe->len, off);
	else if (sqe->opcode == IORING_OP_READV)
		io_prep_preadv(&q->iocb, sqe->fd, addr, (int)sqe->len, off);
	else
		io_prep_pwritev(&q->iocb, sqe->fd, addr, (int)sqe->len, off);
	q->iocb.aio_rw_flags = (unsigned)sqe->rw_flags | RWF_NOWAIT; /* A2 */
	io_set_eventfd(&q->iocb, f->wake_fd);
	f->batch[f->batch_count++] = &q->iocb;
	if (f->batch_count == BATCH_MAX)
		files_flush(f);
	return true;
}

void files_flush(struct files *files)
{
	uint32_t at = 0;

	while (at < files->batch_count) {
		int n = io_submit(files->context, (long)(files->batch_count - at),
				  files->batch + at);

		if (n > 0) {
			files->in_kernel += (uint32_t)n;
			at += (uint32_t)n;
		} else { /* the first one was refused */
			work_add(files, container_of(files->batch[at], struct aio_req, iocb));
			at++;
		}
	}
	files->batch_count = 0;
}

static void events_take(struct files *f, struct list *done)
{
	struct io_event events[BATCH_MAX];
	struct timespec none = {0, 0};
	int n;

	do {
		n = io_getevents(f->context, 0, BATCH_MAX, events, &none);
		for (int i = 0; i < n; i++) {
			struct aio_req *q = container_of(events[i].obj, struct aio_req, iocb);

			assert(f->in_kernel > 0);
			f->in_kernel--;
			q->res = (int)(long)events[i].res;
			/* Linux 6.1 tells only now that a device, such as dm-crypt, lacks RWF_NOWAIT. */
			if (q->res == -EAGAIN || q->res == -EOPNOTSUPP)
				work_add(f, q); /* A2 */
			else
				list_push_back(done, &q->link); /* A3 */
		}
	} while (n == (int)BATCH_MAX);
}

/* --- what workers do --- */

static void work_add(struct files *f, struct aio_req *q)
{
	pthread_mutex_lock(&f->lock);
	list_push_back(&f->queued, &q->link);
	pthread_cond_signal(&f->work);
	pthread_mutex_unlock(&f->lock);
}

static int work_run(const struct io_uring_sqe *sqe)
{
	struct iovec one = {(void *)(uintptr_t)sqe->addr, sqe->len}, *iov = &one;
	int count = 1, rc;
	ssize_t n = -1;

	if (sqe->opcode == IORING_OP_READV || sqe->opcode == IORING_OP_WRITEV) {
		iov = one.iov_base;
		count = (int)sqe->len;
	}
	switch (sqe->opcode) {
	case IORING_OP_READ:
	case IORING_OP_READV:
		n = preadv2(sqe->fd, iov, count, (off_t)sqe->off, sqe->rw_flags);
		return n < 0 ? -errno : (int)n;
	case IORING_OP_WRITE:
	case IORING_OP_WRITEV:
		n = pwritev2(sqe->fd, iov, count, (off_t)sqe->off, sqe->rw_flags);
		return n < 0 ? -errno : (int)n;
	case IORING_OP_FSYNC:
		rc = fdatasync(sqe->fd);
		return rc < 0 ? -errno : 0;
	case IORING_OP_FALLOCATE: /* the ring has the length in addr and the mode in len */
		rc = fallocate(sqe->fd, (int)sqe->len, (off_t)sqe->off, (off_t)sqe->addr);
		return rc < 0 ? -errno : 0;
	default:
		UNREACHABLE("work of another kind");
	}
}

static void *worker_main(void *arg)
{
	struct files *f = arg;
	const uint64_t one = 1;

	pthread_mutex_lock(&f->lock);
	for (;;) {
		struct list_link *n = list_pop_front(&f->queued);
		struct aio_req *q;

		if (n == NULL && f->stopping)
			break;
		if (n == NULL) {
			pthread_cond_wait(&f->work, &f->lock);
			continue;
		}
		pthread_mutex_unlock(&f->lock);
		q = container_of(n, struct aio_req, link);
		q->res = work_run(&q->sqe);
		pthread_mutex_lock(&f->lock);
		if (list_empty(&f->finished))
			(void)!write(f->wake_fd, &one, sizeof(one));
		list_push_back(&f->finished, &q->link);
	}
	pthread_mutex_unlock(&f->lock);
	return NULL;
}
