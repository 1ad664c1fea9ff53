/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/os/aio/ring.h: the requests of engine/os/uring carried out without io_uring, which container
 * runtimes forbid: sockets by epoll, disks by libaio, the rest by a few threads.  Same results.
 */
#ifndef TS_AIO_RING_H
#define TS_AIO_RING_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"

struct aio_ring;
struct io_uring_sqe;

/*
 * Room for in_flight_max requests.  With `libaio` disks are asked by libaio, without it by threads.
 * -ERR_NOMEM; with libaio also -ERR_UNSUPPORTED (the kernel has none), -ERR_PERMISSION (forbidden)
 * and -ERR_FULL (fs.aio-max-nr is used up).
 */
MUST_CHECK int aio_ring_open(uint32_t in_flight_max, bool libaio, struct aio_ring **ret_ring);

/* Requests that wait are forgotten; those at work are waited for. */
void aio_ring_close(struct aio_ring **ring);

/* Copy one entry, prepared as for io_uring; at most in_flight_max are in flight. */
void aio_ring_submit(struct aio_ring *ring, const struct io_uring_sqe *sqe);

/* Start what was submitted, then wait until something completes, at most wait_ns. */
void aio_ring_wait(struct aio_ring *ring, uint64_t wait_ns);

/* Stop watching a socket that has no request in flight. */
void aio_ring_forget(struct aio_ring *ring, int fd);
/* The next completion, false if there is none. */
bool aio_ring_next(struct aio_ring *ring, uint64_t *ret_user_data, int *ret_res);

#endif
