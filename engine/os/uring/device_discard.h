/* SPDX-License-Identifier: Apache-2.0 */
/* Discards on a block device. */
#ifndef TS_URING_DEVICE_DISCARD_H
#define TS_URING_DEVICE_DISCARD_H

#include "engine/os/uring/offload.h"
#include "engine/port/disk.h"

typedef void discard_done_fn(struct disk_req *req, int rc);

/*
 * Discard the request's range on the thread of `helper`, and call `finish` in the loop with 0,
 * -ERR_UNSUPPORTED if the device cannot discard, -ERR_IO or -ERR_NOMEM.
 */
void device_discard(struct uring_offload *helper, int fd, struct disk_req *req,
		    discard_done_fn *finish);

#endif
