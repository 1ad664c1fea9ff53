/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A transition (R7) among three members: one of them moves its replica to another store.
 *
 * Site 0 is the primary, and any of the three is the mover.  It pauses, drains, waits until the other store
 * has everything, and proposes the view that names that store.  The quorum is a compare-and-set register
 * that may apply the proposal at any later time, or refuse it.  The mover learns of the register late, may
 * give up a pause or a proposal, and as a secondary may restart and forget both.  A primary's restart ends its
 * epoch, which the other models cover.  exchange.pml has the same steps with a replica at another site.
 *
 * The properties: each store that the register names has every acknowledged write, and the old store of a
 * primary serves no read after the move.
 */
#ifndef WRITES
#define WRITES 2
#endif
#ifndef CFGS
#define CFGS 4
#endif

/* rules taken away */
#define R7_PAUSE 1   /* the replica keeps changing after the proposal */
#define R7_EQUAL 2   /* the other store needs only what is committed */
#define R7_READS 3   /* a primary serves reads while the outcome is unknown */
#define R7_ABANDON 4 /* a proposal is given up after a time, without advancing cfg */
#define R7_RESTART 5 /* a restarted secondary follows although its predecessor may have proposed */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

byte cfg = 1, known_cfg = 1; /* the register, and the mover's copy of it */
bool moved, knows_moved, paused;
byte mover, has[3], target, committed;
byte proposed, recorded, in_transit; /* the cfg of the proposal: in memory, on disk, and on its way */

#define UNRESOLVED (proposed == known_cfg)
#define MAY_CHANGE(s) (s != mover || (!paused && !knows_moved && (!UNRESOLVED || IS(R7_PAUSE))))
#define SAFE (!moved || target >= committed)

proctype group()
{
	do
	:: d_step { MAY_CHANGE(0) && has[0] < WRITES -> has[0]++ }
	:: d_step { MAY_CHANGE(1) && has[1] < has[0] -> has[1]++ }
	:: d_step { MAY_CHANGE(2) && has[2] < has[0] -> has[2]++ }
	:: d_step { committed < has[1] && committed < has[2] -> committed++; assert(SAFE) }
	:: d_step { mover == 0 && !knows_moved && (!UNRESOLVED || IS(R7_READS)) -> assert(!moved) }
	:: d_step { !moved && target < has[mover] -> target++ }
	:: d_step { !UNRESOLVED && !knows_moved -> paused = !paused }
	:: d_step { paused && (mover != 0 || committed == has[0]) &&
		    (target == has[mover] || (IS(R7_EQUAL) && target >= committed)) ->
		proposed = known_cfg;
		recorded = known_cfg;
		in_transit = known_cfg;
		paused = false
	}
	:: d_step { UNRESOLVED && IS(R7_ABANDON) -> proposed = 0 }
	:: d_step { mover != 0 -> paused = false; proposed = (IS(R7_RESTART) -> 0 : recorded) }
	:: d_step { known_cfg < cfg -> known_cfg = cfg; knows_moved = moved; paused = false }
	:: d_step { in_transit == cfg -> cfg++; moved = true; assert(SAFE) }
	:: d_step { cfg < CFGS -> cfg++ }
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		if
		:: mover = 0
		:: mover = 1
		fi;
		run group()
	}
}
