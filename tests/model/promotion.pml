/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Demotion and promotion without a quorum (R14).
 *
 * Site 0 is the primary, and sites 1 and 2 are asynchronous replicas that can promote themselves unseen.
 * An operator runs `demote` at the primary and `promote` anywhere, also at several sites at once.  Each
 * question, decision and piece of news is a step of its own that may never happen, which covers every
 * failure of a link.  A command may end at any moment, as in a crash.  A promoted replica is not demoted again.
 *
 * The properties: at most one site accepts writes, and a promoted site has every acknowledged write.
 */
#ifndef WRITES
#define WRITES 2
#endif
#ifndef CHANGES
#define CHANGES 6 /* of the view, by site 0 */
#endif

/* rules taken away */
#define R14_DEMOTED 1	/* a demoted primary accepts writes */
#define R14_DRAINED 2	/* a replica that was not recorded as drained is promoted */
#define R14_RIVAL 3	/* a replica is promoted without asking another drained replica */
#define R14_REVERT 4	/* the same for the demoted primary itself */
#define R14_RECALL 5	/* the primary asks a drained replica, but leaves it its mark */
#define R14_ARRIVED 6	/* a recall counts before the replica has stored it */
#define R14_INTENT 7	/* a replica ignores that its rival is being promoted */
#define R14_INFORMED 8	/* the answer of a rival counts although its view does not mark the asker */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

/* each site's stored view; `number` orders the views, and `drained` and `recalled` are sets of sites */
byte number[3], primary[3], drained[3], recalled[3];
bool demoted[3];
byte has[3], acknowledged;
/* each site's `promote`, and at [3 * s + o] the number that o has reported to s; 0: none that counts */
bool intent[3];
byte answer[9];

#define IN(set, o) ((set >> o & 1) != 0)
#define NEXT(s) ((s + 1) % 3)
#define LAST(s) ((s + 2) % 3)
#define WRITABLE(s) (primary[s] == s && (!demoted[s] || IS(R14_DEMOTED)))
#define MAY_CHANGE (primary[0] == 0 && number[0] < CHANGES)
#define IS_RIVAL(s, o) (IN(drained[s], o) || (IN(recalled[s], o) && !IS(R14_ARRIVED)))
#define HAS_CONFIRMED(s, o) (answer[3 * s + o] >= (IS(R14_INFORMED) && s != 0 -> 1 : number[s]))
#define CLEARED(s, o) (!IS_RIVAL(s, o) || (s == 0 -> IS(R14_REVERT) : IS(R14_RIVAL)) || \
	(HAS_CONFIRMED(s, o) && (s != 0 || !IN(drained[s], o) || IS(R14_RECALL))))

inline end_command(s)
{
	intent[s] = false;
	answer[3 * s + NEXT(s)] = 0;
	answer[3 * s + LAST(s)] = 0
}

proctype site(byte s)
{
	do
	:: d_step { WRITABLE(s) && has[s] < WRITES ->
		assert(has[s] == acknowledged);
		has[s]++;
		acknowledged++
	}
	:: d_step { s == 0 && MAY_CHANGE && !demoted[0] -> demoted[0] = true; number[0]++ }
	:: d_step { !intent[s] && demoted[s] -> intent[s] = true }
	:: d_step { intent[s] -> end_command(s) }
	:: d_step { s == 0 && MAY_CHANGE && intent[0] && drained[0] != 0 ->
		recalled[0] = recalled[0] | drained[0];
		drained[0] = 0;
		number[0]++
	}
	:: d_step { intent[s] && demoted[s] && (s == 0 -> MAY_CHANGE : IN(drained[s], s) || IS(R14_DRAINED)) &&
		    CLEARED(s, NEXT(s)) && CLEARED(s, LAST(s)) ->
		assert(has[s] == acknowledged && (IS(R14_DEMOTED) || (!WRITABLE(NEXT(s)) && !WRITABLE(LAST(s)))));
		number[s] = (s == 0 -> number[s] + 1 : CHANGES + 1); /* a replica outranks the old primary */
		primary[s] = s;
		demoted[s] = false;
		drained[s] = 0;
		recalled[s] = 0;
		end_command(s)
	}
	od
}

proctype link(byte from, to)
{
	do
	:: d_step { number[from] > number[to] ->
		number[to] = number[from];
		primary[to] = primary[from];
		drained[to] = drained[from];
		recalled[to] = recalled[from];
		demoted[to] = demoted[from]
	}
	:: d_step { primary[from] == from && primary[to] == from && has[to] < has[from] -> has[to]++ }
	/* The primary marks a replica, or restores its mark. */
	:: d_step { from == 0 && MAY_CHANGE && demoted[0] && !IN(drained[0], to) && has[to] == has[0] ->
		drained[0] = drained[0] | 1 << to;
		recalled[0] = recalled[0] & ~(1 << to);
		number[0]++
	}
	/* `from` asks after it has announced its intent.  An answer from another epoch does not count. */
	:: d_step { intent[from] && to != 0 && primary[to] == primary[from] &&
		    (from == 0 || !intent[to] || IS(R14_INTENT)) ->
		answer[3 * from + to] = number[to]
	}
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		number[0] = 1; number[1] = 1; number[2] = 1;
		run site(0); run site(1); run site(2);
		run link(0, 1); run link(0, 2); run link(1, 0); run link(1, 2); run link(2, 0); run link(2, 1)
	}
}
