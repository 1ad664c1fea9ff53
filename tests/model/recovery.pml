/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resuming a group in a recovered quorum (R20).
 *
 * A group has two of three sites.  Under the old quorum it writes, drops, adds and replaces its peer
 * and fails over, and each site learns of that late or never.  At any time an operator recovers the
 * quorum and fences any sites.  The others join one by one, and can use the old quorum until then.
 * They answer at different times, and may restart.  A fenced site may return and join too.
 *
 * Left out: forming the quorum (R19), damaged or restored stores, and forced failovers.  A view is
 * durable when it is acted on.  A lease is a peer that follows the epoch, and a proposal is committed
 * at once, which its proposer does not know.
 *
 * The properties: without consent the group resumes with every acknowledged write, with consent a
 * loss is recorded as one, and no site has a floor above the new epoch.
 */
#ifndef CFGS
#define CFGS 6
#endif

/* rules taken away */
#define R20_FENCED 1	 /* a fenced site is assumed to have nothing newer */
#define R20_ISR 2	 /* only the in-sync set is asked */
#define R20_COMPARE 3	 /* journals are not compared */
#define R20_GENERATION 4 /* a site answers before it has left the old quorum */
#define R20_VIEW 5	 /* the sites of an outdated view are enough */
#define R20_LEASE 6	 /* a primary continues without its lease */
#define R20_EPOCH 7	 /* the new epoch is only above the reported floors */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

#define WRITES 1
#define OPEN 7 /* the tail of the process that holds the epoch */
#define Q 3    /* the index of the old quorum's view */
#define A ((me + 1) % 3)
#define B ((me + 2) % 3)
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* views */
byte cfg[4], epoch[4], primary[4], peer[4];
bool paired[4];
/* sites */
byte journal[3], tail[3]; /* the epoch in which it ends, and its writes */
bool holds[3], claiming[3], adding[3], fenced[3], joined[3];
/* their answers */
byte said_rank[3], said_cfg[3], said_epoch[3], said_outsider[3];
bool answered[3];

byte acknowledged;
bool recovered, registered;

#define RANK(s) (journal[s] * 8 + (holds[s] -> OPEN : tail[s]))
#define UP (!fenced[me] && !registered)
#define DECIDES (UP && !joined[me] && cfg[me] == cfg[Q] && cfg[Q] < CFGS)
#define FOLLOWS(s) (!fenced[s] && !claiming[s] && epoch[s] == epoch[me])
#define WAITS (paired[me] || adding[me])
#define SERVES (holds[me] && (!WAITS || FOLLOWS(peer[me])))

/* recovery_decide */
#define TOP_EPOCH MAX(epoch[me], MAX(said_epoch[A], said_epoch[B]))
#define CONTINUES ((SERVES || (IS(R20_LEASE) && holds[me])) && TOP_EPOCH == epoch[me])
#define NAMES(by, s) (said_cfg[by] > cfg[me] && said_outsider[by] != s && !IS(R20_VIEW))
#define IN_VIEW(s) (primary[me] == s || (peer[me] == s && (paired[me] || !IS(R20_ISR))))
#define MISSING(s) (!answered[s] && (IN_VIEW(s) || (!CONTINUES && NAMES(3 - me - s, s))))
#define BLOCKS(s) ((said_rank[s] > RANK(me) && !IS(R20_COMPARE)) || (MISSING(s) && !fenced[s]))
#define CONSENT (!CONTINUES && (MISSING(A) || MISSING(B)) && !IS(R20_FENCED))
#define NEW_EPOCH (CONTINUES -> epoch[me] : TOP_EPOCH + (IS(R20_EPOCH) -> 1 : CFGS))

inline learn(s)
{
	holds[s] = primary[Q] == s && (claiming[s] || holds[s]);
	journal[s] = (holds[s] -> epoch[Q] : journal[s]);
	cfg[s] = cfg[Q]; epoch[s] = epoch[Q]; primary[s] = primary[Q]; peer[s] = peer[Q]; paired[s] = paired[Q];
	claiming[s] = false; adding[s] = false
}

proctype site(byte me)
{
	do
	:: d_step { UP && !joined[me] && cfg[me] < cfg[Q] -> learn(me) }
	:: d_step { UP && SERVES && acknowledged < WRITES ->
		    acknowledged++; tail[me] = acknowledged;
		    tail[peer[me]] = (WAITS -> acknowledged : tail[peer[me]]) }
	/* DROP, a new peer, ADD and CLAIM */
	:: d_step { DECIDES && holds[me] && paired[me] -> cfg[Q]++; paired[Q] = false }
	:: d_step { DECIDES && holds[me] && !paired[me] -> cfg[Q]++; peer[Q] = 3 - me - peer[me] }
	:: d_step { DECIDES && holds[me] && !paired[me] && FOLLOWS(peer[me]) && peer[peer[me]] == peer[me] ->
		    journal[peer[me]] = journal[me]; tail[peer[me]] = tail[me];
		    adding[me] = true; cfg[Q]++; paired[Q] = true }
	:: d_step { DECIDES && !holds[me] && (primary[me] == me || (peer[me] == me && paired[me])) ->
		    claiming[me] = true; cfg[Q]++; epoch[Q]++; paired[Q] = false;
		    peer[Q] = (primary[Q] == me -> peer[Q] : primary[Q]); primary[Q] = me }
	/* a restart */
	:: d_step { UP && holds[me] -> holds[me] = false; adding[me] = false }
	/* the recovery */
	:: d_step { UP && !recovered -> fenced[me] = true; holds[me] = false; adding[me] = false }
	:: d_step { !registered && !joined[me] && (recovered || !fenced[me]) ->
		    recovered = true; joined[me] = true; fenced[me] = false }
	:: d_step { UP && (joined[me] || (recovered && IS(R20_GENERATION))) ->
		    answered[me] = true; said_rank[me] = RANK(me); said_cfg[me] = cfg[me]; said_epoch[me] = epoch[me];
		    said_outsider[me] = 3 - primary[me] - peer[me] }
	:: d_step { UP && joined[me] && journal[me] != 0 && (primary[me] == me || peer[me] == me) &&
		    !BLOCKS(A) && !BLOCKS(B) ->
		    registered = true;
		    assert(CONSENT || tail[me] == acknowledged);
		    assert(NEW_EPOCH + CONTINUES > MAX(epoch[A], epoch[B])) }
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		cfg[Q] = 1; epoch[Q] = 1; peer[Q] = 1; paired[Q] = true;
		holds[0] = true; journal[1] = 1;
		learn(0); learn(1); learn(2);
		run site(0); run site(1); run site(2)
	}
}
