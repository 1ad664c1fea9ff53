/* SPDX-License-Identifier: Apache-2.0 */
/* Gathering queued writes into a record; see batch.c. */
#ifndef TS_VOLUME_BATCH_H
#define TS_VOLUME_BATCH_H

#include "engine/base/checksum.h"
#include "engine/shard/volume/write_turn.h"

struct batch {
	struct record_extent extents[RECORD_EXTENTS_MAX];
	uint32_t checksums[RECORD_PAYLOAD_BLOCKS_MAX];
	enum checksum_kind checksum_kind;
	uint32_t extent_count, blocks;
	uint64_t range_blocks; /* of extents without data */
	bool waiting;	       /* an operation was passed over because it waits for space */
};

/* Fill the flight's record, and move the operations that it completes to the flight. */
void batch_gather(struct group *g, const struct write_turn *turn, struct flight *f,
		  struct batch *ret);
/* The same with only the rest of the split write. */
void batch_gather_rest(struct group *g, struct flight *f, struct batch *ret);
/* The rest of the split write, if there is one, will not be written. */
void batch_abandon_split(struct group *g);

#endif
