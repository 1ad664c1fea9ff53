/* SPDX-License-Identifier: Apache-2.0 */
/*
 * proto/archive.h: a snapshot, or what changed since another one, as a file.  Byte by byte in proto/archive.md.
 *
 * Frames follow each other without a gap: BEGIN, DATA and HOLE in order, END.  Each has a header with a checksum of
 * its own and a sum over head and payload that goes on from the sums of all frames before, so that a frame that is
 * changed, left out, moved, or of another archive is found where it stands.
 */
#ifndef TS_PROTO_ARCHIVE_H
#define TS_PROTO_ARCHIVE_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"

#define ARCHIVE_MAGIC 0x31415354u /* "TSA1" */
#define ARCHIVE_VERSION 1u
#define ARCHIVE_LABELS_VERSION 2u /* of LABELS frames only, so that other archives stay readable */
#define ARCHIVE_XXH3_VERSION 3u	  /* of BEGIN, if blocks can have XXH3 checksums */
#define ARCHIVE_HEADER_BYTES 40u
#define ARCHIVE_BLOCKS_MAX 32u /* of one DATA frame: 128 KiB */
#define ARCHIVE_EPOCHS_MAX 120u
#define ARCHIVE_BEGIN_BYTES_MAX (384u + ARCHIVE_EPOCHS_MAX * 32u + VOLUMES_MAX * 104u)
#define ARCHIVE_PAYLOAD_BYTES_MAX (ARCHIVE_BLOCKS_MAX * BLOCK_BYTES)
/* Any frame. */
#define ARCHIVE_FRAME_BYTES_MAX \
	(ARCHIVE_HEADER_BYTES + ARCHIVE_BEGIN_BYTES_MAX + ARCHIVE_PAYLOAD_BYTES_MAX)

enum archive_kind {
	ARCHIVE_BEGIN = 1,
	ARCHIVE_DATA = 2,
	ARCHIVE_HOLE = 3,
	ARCHIVE_END = 4,
	ARCHIVE_LABELS = 5
};

struct archive_header {
	enum archive_kind kind;
	uint32_t head_bytes, payload_bytes;
	uint64_t number; /* of the frame: 0, 1, 2... */
	uint64_t sum;
	bool xxh3; /* only in BEGIN: blocks can have XXH3 checksums */
};

/* The frame at `frame`: head and payload stand behind room for the header, which is filled in.  `sum`: of the frame
 * before, 0 for the first; becomes this one's.  Returns the bytes of the frame. */
uint32_t archive_frame_encode(uint8_t *frame, const struct archive_header *h, uint64_t *sum);
/* 0; -ERR_CORRUPT; -ERR_VERSION: a later format.  Sizes are within the limits of the kind. */
MUST_CHECK int archive_header_decode(const uint8_t in[ARCHIVE_HEADER_BYTES],
				     struct archive_header *ret);
/* Is the whole frame right, as the one behind the frame with `sum`?  Then *sum becomes its own.  -ERR_CORRUPT. */
MUST_CHECK int archive_frame_check(const uint8_t *frame, const struct archive_header *h,
				   uint64_t number, uint64_t *sum);

struct archive_epoch {
	struct epoch epoch;
	struct lsn first;
};

struct archive_volume {
	uint32_t slot;
	uint32_t block_bytes;
	struct uuid uuid;
	uint64_t bytes, used_bytes;
	char name[NAME_BYTES_MAX + 1];
	bool deleted; /* its slot was taken once */
};

struct archive_begin {
	struct uuid group, snapshot;
	char group_name[NAME_BYTES_MAX + 1], snapshot_name[NAME_BYTES_MAX + 1];
	uint32_t snapshot_flags; /* enum record_snap_flag */
	struct lsn lsn;
	struct wall_ns time;
	/* The group's history just below `lsn`: 0 when it was not known (a comparison finds what differs). */
	uint64_t chain, content_generation, last_forced_epoch;
	bool is_delta; /* since this snapshot, without which it is of no use: */
	struct uuid base;
	char base_name[NAME_BYTES_MAX + 1];
	struct lsn base_lsn;
	uint32_t epoch_count, volume_count;
	struct archive_epoch epochs[ARCHIVE_EPOCHS_MAX]; /* oldest first */
	struct archive_volume volumes[VOLUMES_MAX];	 /* ascending slots */
};
/* Heads are encoded behind the room for their frame's header; these return the bytes of the head. */
uint32_t archive_begin_encode(uint8_t *out, const struct archive_begin *m);
MUST_CHECK int archive_begin_decode(const uint8_t *in, uint32_t bytes, struct archive_begin *ret);

/* Blocks of one volume in ascending order, not necessarily one behind the other. */
struct archive_data {
	uint32_t volume;       /* slot */
	uint32_t count;	       /* 1..ARCHIVE_BLOCKS_MAX */
	uint32_t packed_bytes; /* by zstd (engine/base/pack.h); 0: the payload is the blocks */
	uint64_t blocks[ARCHIVE_BLOCKS_MAX];
	uint32_t crcs[ARCHIVE_BLOCKS_MAX]; /* checksums of either kind */
};
#define ARCHIVE_DATA_BYTES_MAX (16u + ARCHIVE_BLOCKS_MAX * 12u)
uint32_t archive_data_encode(uint8_t *out, const struct archive_data *m);
MUST_CHECK int archive_data_decode(const uint8_t *in, uint32_t bytes, uint32_t payload_bytes,
				   struct archive_data *ret);

/* Only in a delta: these blocks are zeroes now. */
struct archive_hole {
	uint32_t volume;
	uint64_t block, count;
};
#define ARCHIVE_HOLE_BYTES 24u
uint32_t archive_hole_encode(uint8_t *out, const struct archive_hole *m);
MUST_CHECK int archive_hole_decode(const uint8_t *in, uint32_t bytes, struct archive_hole *ret);

struct archive_end {
	uint64_t data_blocks, hole_blocks; /* of all frames */
	uint64_t digest;		   /* of the snapshot's content (proto/store.md) */
};
#define ARCHIVE_END_BYTES 24u
uint32_t archive_end_encode(uint8_t *out, const struct archive_end *m);
MUST_CHECK int archive_end_decode(const uint8_t *in, uint32_t bytes, struct archive_end *ret);

#endif
