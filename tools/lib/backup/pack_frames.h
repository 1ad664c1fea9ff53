/* SPDX-License-Identifier: Apache-2.0 */
/* Reading parts of a pack with ranged requests.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_PACK_FRAMES_H
#define TS_BACKUP_PACK_FRAMES_H

#include "tools/lib/backup/block_pack.h"

#define FRAME_BLOCKS 32u
#define PACK_FRAMES (PACK_BLOCKS / FRAME_BLOCKS)
#define FRAME_SALT_BYTES 16u
#define FRAME_TAG_BYTES 16u

/* What a reader must know about a pack before it can fetch single frames. */
struct pack_head {
	uint8_t header[OBJECT_HEADER_BYTES];
	bool seekable; /* false: it can only be read whole */
	uint8_t salt[FRAME_SALT_BYTES], tags[PACK_FRAMES][FRAME_TAG_BYTES];
	uint32_t offsets[PACK_FRAMES + 1]; /* of the frames in the object, and of their end */
	uint32_t crcs[PACK_BLOCKS];
	uint32_t block_count, run_count;
	struct pack_run runs[];
};

/* Append the frame directory and the compressed blocks of t->pack to t->blob. */
MUST_CHECK int pack_frames_encode(struct transfer *t);

/* These read the pack t->entry.key and set t->error. */

/* Download and decode all of it into t->pack. */
MUST_CHECK int pack_read_whole(struct transfer *t);
/* Fill in t->pack except for its data.  Returns a head that the caller frees, or NULL. */
struct pack_head *pack_read_head(struct transfer *t);
/* Put at least the frames [*begin, *end) in their places in t->pack->data, and widen the range to
 * the frames that are there. */
MUST_CHECK int pack_read_frames(struct transfer *t, const struct pack_head *head, uint32_t *begin,
				uint32_t *end);

#endif
