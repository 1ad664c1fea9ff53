/* SPDX-License-Identifier: Apache-2.0 */
/* engine/os/aio/req.h: one request on its way; for this room only. */
#ifndef TS_AIO_REQ_H
#define TS_AIO_REQ_H

#include <libaio.h>
#include <liburing.h>
#include <stdbool.h>
#include <stdint.h>

#include "engine/base/list.h"

struct aio_req {
	struct list_link link;
	struct io_uring_sqe sqe;
	int res;
	/* of sockets and timeouts (ring.c) */
	uint32_t events;   /* EPOLLIN or EPOLLOUT; 0: only time helps */
	bool connecting;   /* connect began, its end is awaited */
	uint64_t until_ns; /* of a timeout or a retry */
	/* of files (files.c) */
	struct iocb iocb;
};

#endif
