/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/errand.h: what was asked and not answered yet, in order, so that all of it can be sent again.
 *
 * An errand lives in the private part of its volume_io.
 */
#ifndef TS_ATTACH_ERRAND_H
#define TS_ATTACH_ERRAND_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/list.h"
#include "engine/base/types.h"
#include "engine/port/bdev.h"

#define ERRANDS_MAX 4096u

enum errand_state {
	ERRAND_HELD,  /* an earlier change of the same bytes is not answered */
	ERRAND_READY, /* may be sent */
	ERRAND_SENT,
};

struct errand {
	struct list_link all;	 /* in order of number */
	struct list_link change; /* the same, of those that change something */
	struct list_link turn;	 /* held or ready */
	enum errand_state state;
	uint64_t number; /* also the cookie */
	struct mono_ns sent;
	uint64_t covered; /* READ: bytes that have come */
	bool forsaken;	  /* its client has gone */
	int rc;		  /* what its answer said so far */
};
_Static_assert(sizeof(struct errand) <= sizeof(((struct volume_io *)0)->private),
	       "an errand fits the private part");

struct errands {
	struct list all, changes, held, ready;
	struct errand *slots[ERRANDS_MAX]; /* by number % ERRANDS_MAX */
	uint64_t next;
	uint32_t count, change_count;
};

static inline struct volume_io *errand_io(struct errand *e)
{
	return container_of(e, struct volume_io, private);
}

void errands_init(struct errands *q);
void errands_add(struct errands *q, struct volume_io *io); /* fewer than ERRANDS_MAX are there */

/* The next to be sent, which is SENT from now on; NULL: none. */
struct errand *errands_send(struct errands *q, struct mono_ns now);
/* The one that was sent under this number, or NULL. */
struct errand *errands_find(const struct errands *q, uint64_t number);
/* Answered: forget e.  What it held back may be READY now. */
void errands_remove(struct errands *q, struct errand *e);
/* The connection is gone: all that was sent is READY again, in order. */
void errands_again(struct errands *q);
/* Completes and forgets every one. */
void errands_answer_all(struct errands *q, int rc);

/* When the oldest unanswered one was sent; UINT64_MAX: nothing is on its way. */
struct mono_ns errands_oldest(const struct errands *q);

#endif
