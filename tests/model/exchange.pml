/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The exchange of an in-sync replica for a newcomer (R15).
 *
 * Site 0 is the primary, site 1 its peer, and site 2 the newcomer, which receives committed records only.
 * The quorum is a compare-and-set register.  Each site learns of it late, and a proposal may be applied at
 * any later time, or never.  Either other site may claim whenever its view allows and its grant has lapsed.
 * The primary may restart, and then has forgotten its proposal.  Drops, joins and cloned stores are in the
 * other models.
 *
 * The properties: every member of the in-sync set has every acknowledged write, each write is acknowledged
 * with two copies, and the first primary serves no read after another site has claimed.
 */
#ifndef WRITES
#define WRITES 2
#endif
#ifndef CFGS
#define CFGS 4
#endif

/* rules taken away */
#define R15_BEHIND 1 /* the exchange is proposed before the newcomer has everything */
#define R15_DRAIN 2  /* ... or while a write is in flight */
#define R15_WRITES 3 /* the primary accepts writes while the outcome is unknown */
#define R15_READS 4  /* ... or serves reads */
#define R15_LEASE 5  /* the old peer's lease still counts after the exchange */
#define R15_ATOMIC 6 /* the old peer leaves before the newcomer joins */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

/* the register, at index 3, and each site's copy of it; `peer` is the other in-sync site, or NOBODY */
#define NOBODY 9
#define QUORUM 3
byte cfg[4], primary[4], peer[4];
byte has[3], committed;
bool granted[3];  /* its grace period is running */
byte claiming[3]; /* the cfg of its CLAIM */
byte lease = NOBODY;
bool paused, restarted;
byte proposed, in_transit; /* the cfg of the exchange, as the primary knows it and as the quorum may get it */

#define SERVING (primary[0] == 0 && !restarted)
#define UNRESOLVED (proposed == cfg[0])
#define IS_MEMBER(s, at) (primary[at] == s || peer[at] == s)
#define HAS_ALL(s) (!IS_MEMBER(s, QUORUM) || has[s] >= committed)

proctype first()
{
	do
	:: d_step { SERVING && !paused && (!UNRESOLVED || IS(R15_WRITES)) && has[0] < WRITES -> has[0]++ }
	:: d_step { SERVING && committed < has[0] && (peer[0] == NOBODY || has[peer[0] % 3] > committed) ->
		committed++;
		assert(peer[0] != NOBODY && HAS_ALL(1) && HAS_ALL(2))
	}
	:: d_step { SERVING && lease != NOBODY && (!UNRESOLVED || IS(R15_READS)) -> assert(primary[QUORUM] == 0) }
	:: d_step { lease != NOBODY -> lease = NOBODY }
	:: d_step { SERVING && peer[0] == 1 && !UNRESOLVED -> paused = !paused }
	:: d_step { SERVING && peer[0] == 1 && paused && (committed == has[0] || IS(R15_DRAIN)) &&
		    (has[2] == committed || IS(R15_BEHIND)) ->
		proposed = cfg[0];
		in_transit = cfg[0];
		paused = false
	}
	:: d_step { cfg[0] < cfg[QUORUM] ->
		lease = (peer[0] == peer[QUORUM] || IS(R15_LEASE) -> lease : NOBODY);
		cfg[0] = cfg[QUORUM];
		primary[0] = primary[QUORUM];
		peer[0] = peer[QUORUM];
		paused = false
	}
	:: d_step { !restarted -> restarted = true; proposed = 0; paused = false; lease = NOBODY }
	:: d_step { restarted && IS_MEMBER(0, 0) && claiming[0] != cfg[0] -> claiming[0] = cfg[0] }
	od
}

proctype other(byte s)
{
	do
	:: d_step { cfg[s] < cfg[QUORUM] ->
		cfg[s] = cfg[QUORUM];
		primary[s] = primary[QUORUM];
		peer[s] = peer[QUORUM]
	}
	:: d_step { SERVING && primary[s] == 0 && claiming[s] != cfg[s] &&
		    has[s] < (peer[0] == s -> has[0] : committed) ->
		has[s]++
	}
	:: d_step { SERVING && peer[0] == s && peer[s] == s && claiming[s] != cfg[s] ->
		granted[s] = true;
		lease = s
	}
	:: d_step { granted[s] && lease != s -> granted[s] = false }
	:: d_step { peer[s] == s && !granted[s] && claiming[s] != cfg[s] -> claiming[s] = cfg[s] }
	od
}

inline apply_claim(s)
{
	assert(IS_MEMBER(s, QUORUM) && has[s] >= committed);
	cfg[QUORUM]++;
	primary[QUORUM] = s;
	peer[QUORUM] = NOBODY
}

proctype quorum()
{
	do
	:: d_step { in_transit == cfg[QUORUM] ->
		cfg[QUORUM]++;
		peer[QUORUM] = (IS(R15_ATOMIC) -> NOBODY : 2);
		assert(HAS_ALL(2))
	}
	:: d_step { cfg[QUORUM] < CFGS -> cfg[QUORUM]++ }
	:: d_step { claiming[0] == cfg[QUORUM] && cfg[QUORUM] <= CFGS -> apply_claim(0) }
	:: d_step { claiming[1] == cfg[QUORUM] -> apply_claim(1) }
	:: d_step { claiming[2] == cfg[QUORUM] -> apply_claim(2) }
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		cfg[0] = 1; cfg[1] = 1; cfg[2] = 1; cfg[QUORUM] = 1;
		peer[0] = 1; peer[1] = 1; peer[2] = 1; peer[QUORUM] = 1;
		run first(); run other(1); run other(2); run quorum()
	}
}
