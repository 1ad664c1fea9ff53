/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/nbd/nbd_chunk.h: how what was read is cut into chunks of data and holes, and extents are put on
 * the wire.  Pure.
 */
#ifndef TS_NBD_CHUNK_H
#define TS_NBD_CHUNK_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/port/bdev.h"

#define NBD_RUNS_MAX 6u /* of one piece */
#define NBD_HOLE_BYTES_MIN \
	(32u << 10) /* a shorter hole is sent as zeroes, unless it is the whole piece */

struct nbd_run {
	uint32_t bytes;
	bool hole;
};

/*
 * Runs of the piece [off, off + bytes), in order: their sum is `bytes`.  `holes` has a bit for each
 * block of 4 KiB from the one off lies in: it has no data and reads as zeroes.  Returns 1..NBD_RUNS_MAX.
 */
uint32_t nbd_runs(const uint64_t *holes, uint64_t off, uint32_t bytes,
		  struct nbd_run ret[NBD_RUNS_MAX]);

/* Extents as the client gets them, in their own place: {u32 bytes, u32 flags} each, or, extended,
 * {u64, u64}.  Returns the bytes. */
uint32_t nbd_put_extents(struct volume_extent *extents, uint32_t count, bool extended);

#endif
