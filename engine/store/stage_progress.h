/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How far a restore into a staging replica has come.
 *
 * Each checkpoint stores the progress together with the replica's maps, and the next staging replica
 * that begins with those maps inherits it.  The store does not interpret it.
 */
#ifndef TS_STORE_STAGE_PROGRESS_H
#define TS_STORE_STAGE_PROGRESS_H

#include <stdint.h>

#define STAGE_POSITION_MAX ((1ull << 56) - 1)

struct completion;
struct replica;

struct stage_progress {
	uint64_t token;	   /* names the restore; 0: the replica is not that of a resumable one */
	uint64_t position; /* in the client's unit; all data before it is in the maps */
};

/* Not for a replica that is to become a snapshot (replica_stage_spec.aside). */
void replica_stage_progress_set(struct replica *staging, struct stage_progress progress);
struct stage_progress replica_stage_progress(const struct replica *staging);
/* Completes when a checkpoint has stored the present progress. */
void replica_stage_progress_save(struct replica *staging, struct completion *done);

#endif
