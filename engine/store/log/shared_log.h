/* SPDX-License-Identifier: Apache-2.0 */
/* One durable write for the small journal writes of many groups; see shared_log.c. */
#ifndef TS_STORE_SHARED_LOG_H
#define TS_STORE_SHARED_LOG_H

#include "engine/port/disk.h"
#include "proto/store.h"

struct shared_log;
struct store;

/* Sets s->disk, through which every request of the store must then reach s->device. */
MUST_CHECK int shared_log_open(struct store *s, struct shared_log **ret);
void shared_log_close(struct shared_log **log); /* it is idle, or the store is abandoned */

/* After the superblock, and before any journal is read.  done: 0, -ERR_IO, -ERR_CORRUPT, -ERR_NOMEM. */
void shared_log_load(struct shared_log *log, struct completion *done);
/* The store has become ready, or has failed. */
void shared_log_wake(struct shared_log *log);
/* For a store that is closing.  If not yet, `closer` is woken later. */
bool shared_log_is_idle(struct shared_log *log, struct op *closer);
/* Sets or clears the feature in the superblock of a checkpoint. */
void shared_log_describe(const struct shared_log *log, struct disk_super *super);

#endif
