/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A log of the objects that changed most recently, by UUID.
 *
 * The owner of a table logs each change, and each reader keeps a cursor, so that it can visit the
 * changed objects instead of the whole table.  The log is a ring.  A reader that has fallen behind
 * by more than its length, or whose cursor is still 0, must scan the table once.  All zero is an
 * empty log, and a copy of a log accepts the cursors of the original.
 */
#ifndef TS_BASE_CHANGE_LOG_H
#define TS_BASE_CHANGE_LOG_H

#include "engine/base/uuid.h"

#define CHANGE_LOG_LENGTH 128U

struct change_log {
	uint64_t count;
	struct uuid ring[CHANGE_LOG_LENGTH];
};

/* The cursor of a reader that has seen every change. */
static inline uint64_t change_log_end(const struct change_log *log)
{
	return log->count + 2 * (uint64_t)CHANGE_LOG_LENGTH;
}

static inline void change_log_add(struct change_log *log, const struct uuid *object)
{
	log->ring[log->count++ % CHANGE_LOG_LENGTH] = *object;
}

/* Any object may have changed. */
static inline void change_log_add_all(struct change_log *log)
{
	log->count += CHANGE_LOG_LENGTH + 1;
}

/* Whether the reader must scan the table.  If so, its cursor moves to the end. */
static inline bool change_log_overran(const struct change_log *log, uint64_t *cursor)
{
	if (change_log_end(log) - *cursor <= CHANGE_LOG_LENGTH)
		return false;
	*cursor = change_log_end(log);
	return true;
}

/* Take the next change, which may repeat an object.  False at the end, and after an overrun. */
static inline bool change_log_next(const struct change_log *log, uint64_t *cursor, struct uuid *ret)
{
	uint64_t behind = change_log_end(log) - *cursor;

	if (behind == 0 || behind > CHANGE_LOG_LENGTH)
		return false;
	*ret = log->ring[(*cursor)++ % CHANGE_LOG_LENGTH];
	return true;
}

#endif
