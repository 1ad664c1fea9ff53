/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The newest knowledge decides (R19 to R22 and J16).
 *
 * A group starts at sites 0 and 1.  Entry 1 of the quorum's log adds site 2 as a third copy, entry 2
 * removes site 1, and entry 3 deletes the group.  Members learn the entries and note the commit position
 * late or never.  Then all of them fail, and any of the sites are restored from images of any age.  Any
 * members return.  They restart the group under the old quorum, or an operator recovers the quorum at
 * any site, with or without consent.  Those members fail again, and the others recover it in turn.
 *
 * Left out: everything that recovery.pml and three.pml cover.  A survey or a claim is one step.
 *
 * The properties: a recovery uses the newest log of any running member, wherever it is typed.  No copy
 * is served while a running site has a newer one, or without consent while a running member knows of
 * one.  A deleted group is not served, and two recoveries open different epochs.
 */
#ifndef WRITES
#define WRITES 2
#endif

/* rules taken away */
#define R19_OWN_LOG 1	/* only the log of the recovering site counts */
#define R19_NAMED 2	/* sites that only a newer log names are not asked */
#define R19_STRANGER 3	/* a call from an unknown site is ignored */
#define R20_NOTED 4	/* a recovery ignores the noted commit position */
#define R21_RANK 5	/* the first copy is taken, not the best */
#define R22_OFFSET 6	/* the epoch does not depend on the site */
#define J16_NOTED 7	/* members that confirm each other ignore the noted position */
#define J16_REPLICAS 8	/* they do not ask the other replicas */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

#define W 3 /* the witness */
#define DELETED 3
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define IN(set, s) (((set) >> (s)) & 1)
#define OF(a, set, s) (IN(set, s) -> a[s] : 0)
#define TOP(a, set) MAX(MAX(OF(a, set, 0), OF(a, set, 1)), MAX(OF(a, set, 2), OF(a, set, W)))
#define SITES(entry) ((entry) == 0 -> 3 : ((entry) == 1 -> 7 : 5))

byte entries, acknowledged, log[4], noted[4], copy[4];
byte phase; /* 0: the cluster works; 1: images are restored; 2: members return; 3: it has ended */
byte up, spent, first_epoch;
byte asked, state, served, epoch; /* within one step */

inline replicate()
{
	copy[0] = acknowledged;
	copy[1] = (entries < 2 -> acknowledged : copy[1]);
	copy[2] = (entries > 0 -> acknowledged : 0)
}

inline recover(me, consent)
{
	asked = up & (log[me] > 0 || me == 2 -> 15 : 11);
	state = (IS(R19_OWN_LOG) -> log[me] : TOP(log, asked));
	asked = (state > 0 && !IS(R19_NAMED) -> up : asked);
	state = (IS(R19_OWN_LOG) -> state : TOP(log, asked));
	if
	:: state == 0 && log[2] > 0 && IN(up & ~asked, 2) && !IS(R19_STRANGER) -> skip /* refused */
	:: else ->
		assert(state == TOP(log, up));
		served = (IS(R21_RANK) -> copy[me] : TOP(copy, asked));
		if
		:: state != DELETED && (consent || ((SITES(state) & ~asked) == 0 &&
						    (served >= TOP(noted, asked) || IS(R20_NOTED)))) ->
			assert(TOP(log, up) != DELETED);
			assert(served >= TOP(copy, up));
			assert(consent || served >= TOP(noted, up));
			epoch = 1 + (IS(R22_OFFSET) -> 0 : me);
			assert(epoch != first_epoch);
			phase = (first_epoch == 0 -> 2 : 3); first_epoch = epoch; spent = up; up = 0
		:: else
		fi
	fi;
	asked = 0; state = 0; served = 0; epoch = 0
}

/* Two restarted members confirm each other under the old quorum (T4). */
inline claim()
{
	served = TOP(copy, up & SITES(entries));
	if
	:: (served >= TOP(noted, up) || IS(J16_NOTED)) && (served >= TOP(copy, up) || IS(J16_REPLICAS)) ->
		assert(served >= TOP(noted, up) && served >= TOP(copy, up));
		phase = 3
	:: else
	fi;
	served = 0
}

proctype member(byte me)
{
	do
	:: d_step { phase == 0 && log[me] < entries -> log[me]++ }
	:: d_step { phase == 0 && (me != 2 || log[me] > 0) -> noted[me] = acknowledged }
	/* An image: the quorum's directory is emptied, but site 2 has saved the roster that added it. */
	:: d_step { phase == 1 && me != W && copy[me] > 0 ->
		    copy[me]--; noted[me] = 0; log[me] = (me == 2) }
	:: d_step { phase == 2 && !IN(up | spent, me) && (me != 2 || entries > 0) -> up = up | 1 << me }
	:: d_step { phase == 2 && me != W && IN(up, me) -> recover(me, false) }
	:: d_step { phase == 2 && me != W && IN(up, me) -> recover(me, true) }
	:: d_step { phase == 2 && spent == 0 && entries != DELETED && me != W && me != 0 &&
		    IN(up & SITES(entries), me) && IN(up, 0) -> claim() }
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		run member(0); run member(1); run member(2); run member(W)
	}
	do
	:: d_step { phase == 0 && entries < DELETED -> entries++; log[0] = entries; log[2] = MAX(log[2], 1); replicate() }
	:: d_step { phase == 0 && entries < DELETED && acknowledged < WRITES -> acknowledged++; replicate() }
	:: d_step { phase < 2 -> phase++ }
	od
}
