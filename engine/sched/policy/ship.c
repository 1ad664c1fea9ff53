/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/sched/policy/ship.c
 * Purpose.     The deadline of snapshots for a distant site, and what is kept of them.
 * Invariants.  PS1 A copy taken at t is there at t + took.  So that the one before, taken at n, is no older than the RPO
 *                  until then, t is at most n + rpo - took.
 *              PS2 The last snapshot that two sites have in common is kept at both: without it the next shipment
 *                  would have to compare.  That is still better than a primary without room.
 *              PS3 A primary leaves to the next one the newest, and of each site the last common one and the one on its
 *                  way.  What a silent site has is among the oldest, if it was silent before, too; else among the
 *                  newest of those.
 */
#include "engine/sched/policy/ship.h"

#define SITES_LEAVE 6u /* PS3: three sites, two each */

/* With a quarter to spare: shipments are not all alike. */
static uint64_t need_ns(const struct ship_facts *f)
{
	return f->took_ns + f->took_ns / 4;
}

uint64_t ship_next(const struct ship_facts *f)
{
	uint64_t wait = f->every_ns;

	if (f->newest == 0)
		return 0;
	if (f->rpo_ns != 0 && f->rpo_ns < need_ns(f) + wait)
		wait = f->rpo_ns > need_ns(f) ? f->rpo_ns - need_ns(f) : 0; /* PS1 */
	return f->newest + wait;
}

enum ship_word ship_judge(const struct ship_facts *f)
{
	uint64_t due = f->newest + f->rpo_ns;
	uint64_t there = (f->begun != 0 ? f->begun : f->now) + f->took_ns;

	if (f->rpo_ns == 0 || f->newest == 0)
		return SHIP_IN_TIME;
	if (f->now > due)
		return SHIP_MISSED;
	return there > due ? SHIP_LATE : SHIP_IN_TIME;
}

bool ship_is_kept(uint32_t newer, uint32_t keep, bool needed, enum ship_room room)
{
	if (room == SHIP_ROOM_LITTLE)
		return false;
	if (room == SHIP_ROOM_LOW || keep == 0)
		keep = 1;
	return needed || newer < keep; /* PS2 */
}

bool ship_may_be_there(uint32_t older, uint32_t newer, uint32_t keep)
{
	uint32_t most = keep + SITES_LEAVE;

	return older < most || newer < most; /* PS3 */
}
