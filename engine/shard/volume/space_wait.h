/* SPDX-License-Identifier: Apache-2.0 */
/* Client writes that wait for space; see space_wait.c. */
#ifndef TS_VOLUME_SPACE_WAIT_H
#define TS_VOLUME_SPACE_WAIT_H

#include "engine/port/bdev.h"

/* Seeded bugs, numbered apart from enum rules_mutant. */
enum {
	SPACE_WAIT_MUTANT_UNORDERED = 7300, /* a later write passes an overlapping one that waits */
	SPACE_WAIT_MUTANT_OUTLIVES_CLIENT,  /* a write keeps waiting after its client has closed */
};

struct group;
struct volume;

struct space_waiters {
	struct list ios;	  /* struct io_state.wait_link, in order of arrival */
	struct list_link *cursor; /* the next to retry; NULL: the first */
	uint64_t bytes;		  /* of their ranges */
	uint32_t full_site;	  /* whose store refused the last write; 0: the quota did */
};

/* Whether a write that lacks space waits instead of failing with ENOSPC. */
bool space_wait_applies(const struct volume_io *io);
/* Whether the write must wait behind an earlier one to the same blocks. */
bool space_wait_is_blocked(struct volume_io *io);
/* Suspend a write that is neither queued nor in a record. */
void space_wait_enter(struct volume_io *io);
/* The write was admitted or has ended.  Does nothing if it did not wait. */
void space_wait_leave(struct volume_io *io);
/* End the waiting writes of clients that are closing or have been revoked. */
void space_wait_drop(struct volume *v);
/* Call at least every 50 ms while the group has waiting writes. */
void space_wait_progress(struct group *g);
/* Implements `must_limit_writes` of struct bdev_ops. */
bool space_wait_must_limit(const struct volume *v);
/* The volume, the missing space and the remedy in one sentence; "" if no write waits. */
void space_wait_describe(const struct volume *v, char ret[WAITING_TEXT_BYTES]);

#endif
