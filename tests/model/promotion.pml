/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Demotion and promotion without a quorum (R14).
 *
 * Site 0 is the primary, and sites 1 and 2 are asynchronous replicas that can promote themselves unseen.
 * Links fail and return at any time.  An operator runs `demote` at the primary and `promote` anywhere,
 * one command at a time.  A promotion is one step with its news to the connected sites, so a link that fails
 * in between is left out.
 *
 * The properties: at most one site accepts writes, and a promoted site has every acknowledged write.
 */
#ifndef WRITES
#define WRITES 2
#endif
#ifndef CHANGES
#define CHANGES 5 /* of the view */
#endif

/* rules taken away */
#define R14_DEMOTED 1	/* a demoted primary accepts writes */
#define R14_DRAINED 2	/* a replica that was not recorded as drained is promoted */
#define R14_RIVAL 3	/* a site is promoted while another drained replica is unreachable */
#define R14_REVERT 4	/* the same for the demoted primary itself */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

/* each site's view; `number` orders the views, and `drained` is a set of sites */
byte number[3], primary[3], drained[3];
bool demoted[3];
byte has[3], acknowledged, changes;
bool cut[3]; /* the site reaches nobody */

#define LINKED(a, b) (!cut[a] && !cut[b])
#define WRITABLE(s) (primary[s] == s && (!demoted[s] || IS(R14_DEMOTED)))
#define IS_DRAINED(s, o) ((drained[s] >> o & 1) != 0)
/* Site o may have been promoted, unless it answers with the same view.  The old primary needs that check itself. */
#define CLEARED(s, o) (o == s || o == primary[s] || !IS_DRAINED(s, o) || (LINKED(s, o) && number[o] == number[s]) || \
	(primary[s] == s -> IS(R14_REVERT) : IS(R14_RIVAL)))
#define NEXT(s) ((s + 1) % 3)
#define LAST(s) ((s + 2) % 3)

inline change(s)
{
	changes++;
	number[s]++
}

inline tell(from, to)
{
	number[to] = number[from];
	primary[to] = primary[from];
	drained[to] = drained[from];
	demoted[to] = demoted[from]
}

proctype site(byte s)
{
	do
	:: d_step { WRITABLE(s) && has[s] < WRITES ->
		assert(has[s] == acknowledged);
		has[s]++;
		acknowledged++
	}
	:: d_step { primary[s] == s && !demoted[s] && changes < CHANGES -> demoted[s] = true; drained[s] = 0; change(s) }
	:: d_step { demoted[s] && changes < CHANGES && (primary[s] == s || IS_DRAINED(s, s) || IS(R14_DRAINED)) &&
		    CLEARED(s, NEXT(s)) && CLEARED(s, LAST(s)) &&
		    (primary[s] == s || !LINKED(s, primary[s]) || number[primary[s]] == number[s]) ->
		assert(has[s] == acknowledged && (IS(R14_DEMOTED) || (!WRITABLE(NEXT(s)) && !WRITABLE(LAST(s)))));
		number[s] = number[s] + (primary[s] == s -> 0 : CHANGES); /* it outranks the old primary */
		primary[s] = s;
		demoted[s] = false;
		drained[s] = 0;
		change(s);
		if :: LINKED(s, NEXT(s)) -> tell(s, NEXT(s)) :: else fi;
		if :: LINKED(s, LAST(s)) -> tell(s, LAST(s)) :: else fi
	}
	:: d_step { cut[s] = !cut[s] }
	od
}

proctype link(byte from, to)
{
	do
	:: d_step { LINKED(from, to) && number[from] > number[to] -> tell(from, to) }
	:: d_step { LINKED(from, to) && primary[from] == from && primary[to] == from && has[to] < has[from] -> has[to]++ }
	:: d_step { LINKED(from, to) && primary[from] == from && demoted[from] && !IS_DRAINED(from, to) &&
		    has[to] == has[from] && primary[to] == from && changes < CHANGES ->
		drained[from] = drained[from] | 1 << to;
		change(from)
	}
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		run site(0); run site(1); run site(2);
		run link(0, 1); run link(0, 2); run link(1, 0); run link(1, 2); run link(2, 0); run link(2, 1)
	}
}
