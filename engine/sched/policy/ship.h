/* SPDX-License-Identifier: Apache-2.0 */
/* engine/sched/policy/ship.h: when a snapshot is sent to a distant site, and which of those sent are kept. */
#ifndef TS_POLICY_SHIP_H
#define TS_POLICY_SHIP_H

#include <stdbool.h>
#include <stdint.h>

/* Times in ns, of one clock. */
struct ship_facts {
	uint64_t now;
	uint64_t newest;   /* when the newest complete copy there was taken; 0: there is none */
	uint64_t every_ns; /* wanted between two */
	uint64_t rpo_ns;   /* the newest copy there is never to be older; 0: nothing is promised */
	uint64_t
		took_ns; /* from taking one to its being there, the longest of late; 0: not known */
	uint64_t begun;	 /* when the one under way was taken; 0: none is */
};

/* When the next is to be taken: `every` after the newest, but early enough to be there, with a quarter of its time to
 * spare, before that is too old.  0: now, there is none.  Never before the newest. */
uint64_t ship_next(const struct ship_facts *f);

enum ship_word {
	SHIP_IN_TIME,
	SHIP_LATE, /* it will be missed: what is under way, or could be begun now, comes too late */
	SHIP_MISSED, /* the newest copy there is older than promised */
};
enum ship_word ship_judge(const struct ship_facts *f);

enum ship_room {
	SHIP_ROOM_OK,
	SHIP_ROOM_LOW,	  /* only the newest, and what is needed */
	SHIP_ROOM_LITTLE, /* nothing that is not being read: the next shipment compares */
};
/* Is a shipped snapshot kept?  newer: how many shipped ones are newer; keep: wanted, at least 1 counts; needed: the next
 * shipment to some site is what differs from it. */
bool ship_is_kept(uint32_t newer, uint32_t keep, bool needed, enum ship_room room);
/* What a site that was not heard of since this primary opened may have of the snapshots shipped before: older, newer: how
 * many of those there are beside this one; keep: as above.  Bounded, however many there are. */
bool ship_may_be_there(uint32_t older, uint32_t newer, uint32_t keep);

#endif
