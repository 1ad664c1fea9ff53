/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/fsm/heads.h: the last head that anybody was told of each group (QUORUM P6): so that a loss can be
 * stated before it happens, also when the primary is dead and everybody else was restarted.
 *
 * Every member keeps the newest head of each group, tells the others, and writes them down now and then: nothing is
 * decided by them, and what was not written yet may be lost.
 */
#ifndef TS_QUORUM_HEADS_H
#define TS_QUORUM_HEADS_H

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"

#define HEADS_MAX 4096u
#define HEADS_BYTES(count) (16u + (count) * 72u)
#define HEADS_BYTES_MAX HEADS_BYTES(HEADS_MAX)
#define HEADS_SAVED_MAX 3639u /* what fits in the notes of a file */

struct head {
	struct uuid vg;
	uint64_t epoch;	       /* in which it was primary */
	struct lsn head;       /* where its history ended then */
	struct lsn commit;     /* what of it was acknowledged */
	struct wall_ns newest; /* time of its newest record; 0: not known */
	struct wall_ns told;   /* when it said so, by the clock of whoever heard it first */
	struct wall_ns synced; /* when the other sync site last had all of it; 0: not known */
	uint32_t site;	       /* the primary */
	bool final;	       /* it served nothing after it: head is the end */
};

struct heads;

MUST_CHECK int heads_open(struct heads **ret_h); /* -ERR_NOMEM */
void heads_copy(struct heads *h, const struct heads *from);
void heads_close(struct heads **h);

/* Take it if it is newer than what is known of that group: a later epoch, a longer history, or the last word of this one.
 * True: it was. */
bool heads_learn(struct heads *h, const struct head *head);
const struct head *heads_find(const struct heads *h, const struct uuid *vg); /* NULL: never heard */
void heads_forget(struct heads *h, const struct uuid *vg);
uint32_t heads_count(const struct heads *h);
const struct head *heads_at(const struct heads *h, uint32_t index);
uint64_t heads_version(const struct heads *h); /* grows with each change */
uint64_t heads_final_version(const struct heads *h); /* of the last change to a final head */

/* Layout: proto/quorum.md, "heads".  Of the changes after version `since`, all of them with 0; the bytes used, 0 if there are none. */
uint32_t heads_encode(const struct heads *h, uint64_t since, uint8_t *out); /* HEADS_BYTES of all */
uint32_t heads_encode_first(const struct heads *h, uint64_t since, uint32_t max, uint8_t *out);
/* The same from *index on, which is advanced, and is 0 again after the last head. */
uint32_t heads_encode_next(const struct heads *h, uint64_t since, uint32_t max, uint32_t *index,
			   uint8_t *out);
uint32_t heads_encode_list(const struct head *head, uint32_t count, uint8_t *out); /* HEADS_BYTES */
bool heads_is(const void *data, uint32_t bytes); /* is it heads at all? */
/* Learns what is new in it: how many, or -ERR_CORRUPT (then nothing). */
int heads_decode(struct heads *h, const void *data, uint32_t bytes);

#endif
