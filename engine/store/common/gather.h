/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a disk request from blocks that are adjacent on the disk but scattered in memory. */
#ifndef TS_STORE_GATHER_H
#define TS_STORE_GATHER_H

#include "engine/base/types.h"
#include "engine/port/disk.h"

static inline void gather_begin(struct disk_req *q, struct iovec *iov, enum disk_kind kind,
				uint64_t off)
{
	q->kind = kind;
	q->flags = 0;
	q->off = off;
	q->bytes = 0;
	q->iov = iov;
	q->iov_count = 0;
}

/* Append one block.  `iov` must have space for another element. */
static inline void gather_block(struct disk_req *q, struct iovec *iov, void *data)
{
	struct iovec *last = q->iov_count == 0 ? NULL : &iov[q->iov_count - 1];

	q->bytes += BLOCK_BYTES;
	if (last != NULL && (uint8_t *)last->iov_base + last->iov_len == data)
		last->iov_len += BLOCK_BYTES;
	else
		iov[q->iov_count++] = (struct iovec){.iov_base = data, .iov_len = BLOCK_BYTES};
}

#endif
