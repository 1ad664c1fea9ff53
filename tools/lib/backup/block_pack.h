/* SPDX-License-Identifier: Apache-2.0 */
/* A pack: the blocks and holes that one data object holds, all from one zone of one volume. */
#ifndef TS_BACKUP_BLOCK_PACK_H
#define TS_BACKUP_BLOCK_PACK_H

#include "tools/lib/backup/repo.h"

#define ZONE_BLOCKS (1u << 26) /* 256 GiB, for which a bitmap takes 8 MiB */
#define PACK_BLOCKS 1024u
#define PACK_RUNS 4096u

struct pack_run {
	uint32_t first, count; /* blocks, from the start of the zone */
	bool is_hole;
};

struct block_pack {
	uint8_t data[PACK_BLOCKS * BLOCK_BYTES]; /* the blocks of the runs, in their order */
	uint32_t crcs[PACK_BLOCKS];
	struct pack_run runs[PACK_RUNS];
	uint32_t run_count, block_count;
	uint8_t fingerprint[FINGERPRINT_BYTES]; /* of the object's name, the runs and the CRCs */
};

/* Append a run, or extend the last one.  False if the table is full. */
bool block_pack_add_run(struct block_pack *p, struct pack_run run);

/* These convert between t->pack and the plaintext in t->blob.  Encoding takes both steps. */
void block_pack_encode_table(struct transfer *t); /* also sets the fingerprint */
MUST_CHECK int block_pack_encode_data(struct transfer *t);
MUST_CHECK int block_pack_decode(struct transfer *t);
size_t block_pack_decode_table(struct transfer *t); /* returns its size; 0 if it is malformed */

/* Add the pack to an order-independent checksum of its layer. */
void block_pack_sum(const struct block_pack *pack, uint8_t sum[FINGERPRINT_BYTES]);

#endif
