/* SPDX-License-Identifier: Apache-2.0 */
/* How far the LSN stamps in a replica's maps can be trusted; see stamps.c. */
#ifndef TS_STORE_STAMPS_H
#define TS_STORE_STAMPS_H

#include "engine/base/types.h"

struct replica;

struct replica_stamps {
	struct lsn floor; /* a record that begins below it may have left no stamp */
	bool unverified;  /* unverified.h */
};

/* `stored` is disk_volume.stamp_floor, from a checkpoint with this commit LSN. */
void stamps_load(struct replica *r, uint64_t stored, struct lsn commit);
uint64_t stamps_encode(const struct replica *r);
/* The replica has received maps with the content at `lsn`, but not the records that led to it. */
void stamps_raise_floor(struct replica *r, struct lsn lsn);

/* A chunk may have been written from `since` on if its stamp is at least the result. */
struct lsn stamps_since(const struct replica *r, struct lsn since);
/* No record that begins after the result has written a chunk with this stamp. */
struct lsn stamps_last_write(const struct replica *r, struct lsn stamp);

#endif
