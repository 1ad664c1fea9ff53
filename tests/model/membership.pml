/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who counts as a copy: process binding (R12), watermarks and the wait after a restart (J4), and the
 * loss policies (R13).
 *
 * Process 0 is site A and process 1 is site B.  Process 2 is a clone of B's machine, which has B's
 * identity, disk and floor, and runs beside the original.  A journal is only a length here, because
 * authority.pml checks histories and leases.  Proposals are compare-and-set steps on the register.
 *
 * The properties: a new primary has every acknowledged write, and no write is acknowledged with fewer
 * copies than the policy demands.
 *
 * Three cases are left out, because RULES.md lists them as limits: the only in-sync copy is lost or
 * cloned, two copies are damaged, and the original restarts while its clone runs.
 */
#ifndef WRITES
#define WRITES 1
#endif
#ifndef CFGS
#define CFGS 5
#endif
#ifndef RESTARTS
#define RESTARTS 0
#endif
#ifndef RELOADS
#define RELOADS 0 /* of the configuration: sessions end, and the processes stay */
#endif
#ifndef POLICIES
#define POLICIES 0 /* changes of the loss policy */
#endif

/* rules taken away */
#define R12_TRUST 1	/* a new process of the peer counts before the register records it */
#define R12_ADVANCE 2	/* it is recorded with a number that its predecessor may have earned */
#define R12_STALE 3	/* a process below `joined` claims */
#define J4_WAIT 4	/* a site without a watermark claims without its peer */
#define J4_WATERMARK 5	/* a journal that ends before its watermark claims */
#define J4_RAISE 6	/* the secondary acknowledges before it raises its watermark */
#define J4_EARNED 7	/* a restart creates a watermark for a journal that nobody has confirmed */
#define R13_STOP 8	/* `stop` ends with the drop of the peer */
#define R13_MIN_ISR 9	/* --min-isr 2 has the exception of `stop` */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

#define CONTINUE 0
#define STOP 1
#define MIN_ISR 2
#define NOBODY 3

/* the register */
byte cfg = 2, primary = 0, policy = CONTINUE, joined[2];
bool both = true;

/* each process */
bool up[3], serves[3], stale[3];
bool whole[3];		/* it has served, or has followed up to the head */
byte has[3];		/* durable writes */
byte watermark[3];	/* 1 + a number of writes; 0: none */
byte floor[3], earned[3], view[3], view_primary[3];
/* as primary */
bool view_both[3], redundant[3], peer_is_new[3];
byte view_policy[3], partner[3], trusted[3], told[3], shared[3], peer_floor[3];

/* the observer */
byte acknowledged, restarts, reloads, policies;
bool cloned, damaged, was_redundant = true;

#define SITE(p) (p != 0)
#define IN_SYNC(p) (both || SITE(primary) == SITE(p))
#define CURRENT(p) (view[p] == cfg)
#define MAY_PROPOSE(p) (CURRENT(p) && cfg < CFGS)
#define LACKS_COPIES(p) (!view_both[p] && \
	((view_policy[p] == MIN_ISR && (redundant[p] || !IS(R13_MIN_ISR))) || \
	 (view_policy[p] == STOP && redundant[p] && !IS(R13_STOP))))
#define COUNTS(p) (!peer_is_new[p] || IS(R12_TRUST))
#define IS_SHORT(p) (watermark[p] > has[p] + 1 && !IS(J4_WATERMARK))

inline learn(p)
{
	view[p] = cfg;
	view_primary[p] = primary;
	view_both[p] = both;
	view_policy[p] = policy;
	serves[p] = serves[p] && primary == p;
	redundant[p] = serves[p] && (redundant[p] || both);
	stale[p] = stale[p] || (!serves[p] && IN_SYNC(p) && earned[p] < joined[SITE(p)] && !IS(R12_STALE));
	floor[p] = (stale[p] -> floor[p] : cfg);
	earned[p] = (serves[p] -> cfg : earned[p])
}

inline advance(p)
{
	cfg++;
	learn(p)
}

inline end_session(p)
{
	partner[p] = NOBODY;
	told[p] = 0
}

inline end_sessions_of(p)
{
	end_session(p);
	if :: partner[0] == p -> end_session(0) :: else fi;
	if :: partner[1] == p -> end_session(1) :: else fi;
	if :: partner[2] == p -> end_session(2) :: else fi
}

inline claim(p)
{
	assert(has[p] >= acknowledged);
	end_sessions_of(p);
	joined[SITE(p)] = cfg;
	joined[1 - SITE(p)] = cfg + 1;
	primary = p;
	both = false;
	was_redundant = false;
	serves[p] = true;
	whole[p] = true;
	redundant[p] = false;
	watermark[p] = has[p] + 1;
	trusted[p] = NOBODY;
	advance(p)
}

#define MAY_CLAIM(p) (up[p] && !serves[p] && !stale[p] && MAY_PROPOSE(p) && IN_SYNC(p) && (both || primary == p))

/* What process p does on its own. */
proctype process(byte p)
{
	do
	:: d_step { up[p] && !CURRENT(p) -> learn(p) }
	:: d_step { serves[p] && has[p] < WRITES && !LACKS_COPIES(p) -> has[p]++; watermark[p] = has[p] + 1 }
	:: d_step { serves[p] && has[p] > acknowledged && !LACKS_COPIES(p) && (!view_both[p] || told[p] >= has[p]) ->
		assert(primary == p || has[primary] >= has[p]);
		assert(view_both[p] || policy == CONTINUE || (policy == STOP && !was_redundant));
		acknowledged = has[p]
	}
	/* The peer is dropped for any reason, under any policy. */
	:: d_step { serves[p] && both && MAY_PROPOSE(p) -> both = false; joined[1 - SITE(p)] = cfg + 1; advance(p) }
	:: d_step { serves[p] && peer_is_new[p] && view[p] <= shared[p] && MAY_PROPOSE(p) -> advance(p) /* TOUCH */ }
	/* ADD, or the record of a new process that never left the set */
	:: d_step { serves[p] && partner[p] != NOBODY && MAY_PROPOSE(p) && peer_floor[p] != 0 &&
		    (!peer_is_new[p] || peer_floor[p] > shared[p] || IS(R12_ADVANCE)) &&
		    (both -> peer_is_new[p] : told[p] >= has[p] && whole[partner[p]]) ->
		both = true;
		was_redundant = true;
		joined[1 - SITE(p)] = peer_floor[p];
		peer_is_new[p] = false;
		advance(p)
	}
	:: d_step { serves[p] && policies < POLICIES && MAY_PROPOSE(p) -> policies++; policy = (policy + 1) % 3; advance(p) }
	:: d_step { serves[p] && policies < POLICIES && MAY_PROPOSE(p) -> policies++; policy = (policy + 2) % 3; advance(p) }
	/* Without an answer from the peer, a restarted site needs a watermark that its journal reaches. */
	:: d_step { MAY_CLAIM(p) && !IS_SHORT(p) && (whole[p] || !both || watermark[p] != 0 || IS(J4_WAIT)) -> claim(p) }
	:: d_step { up[p] && reloads < RELOADS -> reloads++; end_sessions_of(p) }
	:: atomic { up[p] && restarts < RESTARTS && !(cloned && p == 1) ->
		restarts++;
		end_sessions_of(p);
		serves[p] = false;
		whole[p] = false;
		if :: trusted[0] == p -> trusted[0] = NOBODY :: else fi;
		if :: trusted[1] == p -> trusted[1] = NOBODY :: else fi;
		if :: trusted[2] == p -> trusted[2] = NOBODY :: else fi;
		earned[p] = floor[p];
		if
		:: watermark[p] = 0 /* a reboot */
		:: watermark[p] = (watermark[p] == 0 && IS(J4_EARNED) -> has[p] + 1 : watermark[p])
		fi;
		if
		:: both && !damaged && !cloned && has[p] > 0 -> damaged = true; has[p]-- /* its last record is lost */
		:: true
		fi
	}
	od
}

/* What process p does with process q of the other site. */
proctype pair(byte p, q)
{
	do
	:: d_step { serves[p] && partner[p] == NOBODY && up[q] && !serves[q] && !stale[q] && view_primary[q] == p ->
		partner[p] = q;
		told[p] = 0;
		if
		:: trusted[p] != q -> trusted[p] = q; peer_is_new[p] = true; shared[p] = view[p]; peer_floor[p] = 0
		:: else
		fi
	}
	/* a ping */
	:: d_step { serves[p] && partner[p] == q && !stale[q] && view[q] >= view[p] && peer_floor[p] < view[p] ->
		earned[q] = (earned[q] > view[p] -> earned[q] : view[p]);
		peer_floor[p] = earned[q]
	}
	/* records and their acknowledgement */
	:: d_step { serves[p] && partner[p] == q && !stale[q] && (!view_both[p] || COUNTS(p)) &&
		    (told[p] != has[p] || !whole[q]) ->
		has[q] = has[p];
		watermark[q] = (IS(J4_RAISE) && watermark[q] != 0 -> watermark[q] : has[q] + 1);
		whole[q] = true;
		told[p] = has[q]
	}
	/* J4: the peer answers, unless it has a session with another process, and the claimer fetches what it lacks. */
	:: d_step { MAY_CLAIM(p) && both && up[q] && !stale[q] && (partner[q] == NOBODY || partner[q] == p) ->
		trusted[q] = (trusted[q] == p -> p : NOBODY);
		has[p] = (has[q] > has[p] -> has[q] : has[p]);
		claim(p)
	}
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		joined[0] = 1; joined[1] = 2;
		up[0] = true; up[1] = true; serves[0] = true; whole[0] = true; whole[1] = true;
		watermark[0] = 1; watermark[1] = 1; earned[1] = 2;
		partner[0] = 1; trusted[0] = 1; peer_floor[0] = 2;
		partner[1] = NOBODY; partner[2] = NOBODY; trusted[1] = NOBODY; trusted[2] = NOBODY;
		learn(0);
		learn(1);
		run process(0); run process(1); run pair(0, 1); run pair(1, 0)
#ifdef CLONE
		; run process(2); run pair(0, 2); run pair(2, 0)
#endif
	}
#ifdef CLONE
	d_step { !damaged && !stale[1] ->
		cloned = true; up[2] = true; has[2] = has[1]; floor[2] = floor[1]; earned[2] = floor[1] }
#endif
}
