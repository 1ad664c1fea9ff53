/* SPDX-License-Identifier: Apache-2.0 */
/* engine/store/common/stall.h: a disk that neither answers nor fails. */
#ifndef TS_STORE_STALL_H
#define TS_STORE_STALL_H

#include <stdbool.h>
#include <stdint.h>

/* What is looked at: whether something is in flight, and how many have ended so far. */
struct stall {
	uint64_t ended;
	uint32_t looks; /* in a row that found in flight what the look before them had found */
	bool busy;
};

static inline uint32_t stall_look(struct stall *st, bool busy, uint64_t ended)
{
	st->looks = busy && st->busy && ended == st->ended ? st->looks + 1 : 0;
	st->ended = ended;
	st->busy = busy;
	return st->looks;
}

#endif
