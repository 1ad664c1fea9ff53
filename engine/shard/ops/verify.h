/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/verify.h: what two sites say about the content of one snapshot, private to the room.
 *
 * A question is about the whole snapshot, or about one row of a volume's tree: 32 children of a page of level 1 to 6 (64 of
 * them, so two rows), or 64 blocks of a leaf (level 0, eight rows).  It goes in a link message, with its answer.
 */
#ifndef TS_VOLUME_VERIFY_H
#define TS_VOLUME_VERIFY_H

#include "engine/shard/ops/private.h"
#include "engine/shard/ops/request_store.h"
#include "engine/store/snapshot.h"

#define VERIFY_ROOT 255u /* as a level: the digest of the whole snapshot */
/* More levels, of a deep comparison.  In a row of hashes, `present` marks what is unreadable, and
 * `known` is 1 if the site is idle and has no scrub.bandwidth. */
#define VERIFY_HASH_LEAF 254u
#define VERIFY_HASH_CHUNK 253u /* `row` is the chunk in the leaf */
#define VERIFY_CONFIRM 252u    /* all sites have matched */
#define VERIFY_CHILDREN 32u
#define VERIFY_BLOCKS 64u

struct verify_ask {
	uint64_t question;
	struct uuid group, snapshot;
	uint32_t volume; /* slot */
	uint32_t level, row;
	uint64_t index; /* of the page or leaf */
};

struct verify_row {
	uint64_t question;
	int32_t rc; /* negative: nothing else is told */
	uint64_t
		present; /* a bit for each child or block that holds something; ROOT: 1 if damaged */
	uint64_t known;	 /* children: their digest is known; ROOT: 1 if the replica is unverified */
	union {
		uint64_t digests[VERIFY_CHILDREN]; /* ROOT: the first */
		uint32_t crcs[VERIFY_BLOCKS];
	};
};

uint32_t verify_ask_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct verify_ask *m);
MUST_CHECK int verify_ask_decode(const uint8_t *in, uint32_t bytes, struct verify_ask *ret);
uint32_t verify_row_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct verify_row *m);
MUST_CHECK int verify_row_decode(const uint8_t *in, uint32_t bytes, struct verify_row *ret);

/* One question to this site's own store.  It holds the site while it runs. */
struct verify_query {
	struct completion *done;
	struct verify_ask ask;
	struct verify_row row; /* out */
	uint64_t read_bytes;   /* out: of data */
	/* fields below are private */
	struct op op;
	struct conductor *c;
	struct snapshot *snap;
	struct completion opened;
	struct replica_page page;
	struct replica_sums sums;
	uint32_t phase;
	struct replica_read read;
	uint8_t *data; /* kept from one row of hashes to the next; the owner frees it */
	bool is_hashing;
	uint32_t next_block;
};
/* done fires 0; the answer, or why there is none, is in `row`. */
void verify_query(struct conductor *c, struct verify_query *q, struct completion *done);

/* What differs in one row: a bit for each child or block. */
uint64_t verify_row_differs(const struct verify_row *a, const struct verify_row *b, uint32_t level);

/* verify_hash.c: continue a query whose `sums` are known.  Returns 0, 1 while it waits, or an error. */
int verify_hash_step(struct verify_query *q, uint32_t wait_bit);
void verify_hash_release(struct verify_query *q); /* its buffer, unless that is in use */

/* verify_upgrade.c */
bool verify_difference_is_kept(const struct replica *r);
bool verify_upgrade_is_pending(const struct group *g);
bool verify_upgrade_is_due(struct group *g);
void verify_upgrade_begin(struct group *g);

#endif
