/* SPDX-License-Identifier: Apache-2.0 */
/* Which sites should vote in the built-in quorum; see voters.c. */
#ifndef TS_QUORUM_VOTERS_H
#define TS_QUORUM_VOTERS_H

#include "engine/quorum/fsm/roster.h"

#define VOTERS_MIN 3U
#define VOTERS_LARGE 5U

/* In ascending order of fitness for a vote. */
enum voter_health {
	VOTER_LOST,	/* absent for the vote timeout */
	VOTER_ABSENT,	/* for a shorter time, or it has only just returned */
	VOTER_YIELDING, /* in maintenance, or being drained */
	VOTER_READY,
	VOTER_STABLE, /* ready for the vote timeout */
};

struct voter_facts {
	enum voter_health health[CLUSTER_SITES_MAX]; /* by index in the roster */
	uint32_t witnesses;
	bool witness_lost;
	bool witness_unstable; /* some witness is not VOTER_STABLE */
};

enum vote_cause {
	VOTE_UNCHANGED,
	VOTE_LOST,
	VOTE_YIELDED,
	VOTE_SPREAD,	   /* the loss of one zone would have left no majority */
	VOTE_WITNESS_LOST, /* two sites get a vote; `from` and `to` are NULL */
	VOTE_WITNESS_BACK, /* that growth is undone; the same */
};

struct vote_change {
	enum vote_cause cause;
	const struct roster_site *from, *to;
};

uint32_t voters_count(const struct roster *r, const struct voter_facts *f);
/* Make the most urgent change to the voters of `r`, if any is due. */
struct vote_change voters_repair(struct roster *r, const struct voter_facts *f);
/* Give or take votes until there are `count`.  Returns NULL, or the obstacle with `r` unchanged. */
const char *voters_resize(struct roster *r, const struct voter_facts *f, uint32_t count);
/* A zone whose loss would leave no majority, although it would with three voters; or NULL. */
const char *voters_weak_zone(const struct roster *r, uint32_t witnesses);
/* The best site of at least that health for a vote that has left `zone`; NULL: none. */
struct roster_site *voters_successor(struct roster *r, const struct voter_facts *f,
				     const char *zone, enum voter_health least);

#endif
