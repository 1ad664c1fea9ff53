/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Three synchronous copies.  The quorum is a compare-and-set register; cur[s] says that site s has its newest value.
 * A journal is a set of records.  Bit 3e is the EPOCH record of epoch e, and the next two bits are its writes, so
 * inclusion means "is a prefix of", intersection is the common history, and numeric order is (epoch, LSN).
 * There is no clock: any member may suspect the primary, and the primary any member, at any time.
 * Bounds: WRITES, EPOCHS (changes of primary), CRASHES, LOSSES (flushed records lost at a restart), CHANGES (DROP and ADD).
 * Switches: RECEIVED, LEASES, SWITCHES, START (first in-sync set), PROGRESS (only the primary fails; checks the end state).
 */
#define T1_ACK_ANY 1 /* one peer's acknowledgement is enough */
#define T1_LEASE_ANY 2 /* one peer's lease is enough */
#define T1_NO_GRACE 3 /* a member claims while its grant runs */
#define T1_GOODBYE_VOIDS_ALL 4 /* a GOODBYE voids grants to other sites */
#define T2_KEEP_SHORTER 5 /* a shorter member is kept */
#define T2_KEEP_BY_LSN 6 /* journals are compared by their length */
#define T6_DROP_EARLY 7 /* a proposed DROP counts */
#define T6_ADD_RETARGET 8 /* a retry changes its subject */
#define T6_ADD_WITHOUT_EPOCH 9 /* the joiner lacks the EPOCH record */
#define T4_RESTART_ALONE 10 /* a restarted member needs no answer */
#define T4_NO_YIELD 11 /* it claims beside a running one */
#define T4_NO_PROMISE 12 /* it follows after it has answered */
#define T5_RECEIVED_TWO 13 /* one answer is enough */
#define T2_OLD_ANSWER 15 /* an answer outlives its cfg */
#define T6_SWITCH_TARGET_ONLY 16 /* a switchover drains only to its target */
#define T2_CUT_TO_OTHER 17 /* the claimant truncates its journal */
#define T3_KEEP_NOBODY 18 /* the claimant keeps nobody */
#define T2_ANSWER_FROM_MEMORY 19 /* an answer covers what is not durable */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

#ifndef WRITES
#define WRITES 1
#endif
#ifndef EPOCHS
#define EPOCHS 2
#endif
#ifndef CRASHES
#define CRASHES 0
#endif
#ifndef LOSSES
#define LOSSES 0
#endif
#ifndef CHANGES
#define CHANGES 0
#endif
#ifndef RECEIVED
#define RECEIVED 0
#endif
#ifndef LEASES
#define LEASES 0
#endif
#ifndef SWITCHES
#define SWITCHES 0
#endif
#ifndef START
#define START 7
#endif
#ifndef PROGRESS
#define PROGRESS 0
#endif

#define open opened
#define i idx
#define t tmpv
#define NONE 3
#define CLAIM 1
#define DROP 2
#define ADD 3
#define SWITCH 4
#define RUNNING 1
#define RESTARTED 2
#define B(s) (1 << (s))
#define IN(set, s) (((set) >> (s)) & 1)
#define SUB(a, b) (((a) & ~(b)) == 0)
#define LOW(x) ((x) & (0 - (x)))
#define LEN(x) (IN(x,1)+IN(x,2)+IN(x,3)+IN(x,4)+IN(x,5)+IN(x,6)+IN(x,7)+IN(x,8)+IN(x,9)+IN(x,10)+IN(x,11))
#define AT(a, b) (2 * (a) + ((b) + 2 - (a)) % 3)
#define X(s) (((s) + 1) % 3)
#define Y(s) (((s) + 2) % 3)

byte primary, epoch, isr; bit owned = 1, dead;
byte vprimary[3], vepoch[3], visr[3];
byte cur = 7, open = 1, whole = 7, hurt, promised, released, orphan, raises;
byte fresh[3];                 /* R12, J12: cfg must advance after a restart */
byte follows[3] = NONE, lease[3];
byte kind[3], arg[3];          /* what the process has proposed */
byte netkind[3], netarg[3];    /* what can still commit */
short jr[3], dur[3], visible[3];
short got[6], safe[6];         /* what a primary was told; outlives the follower's process */
short answer[6]; byte said[6];
short acked, committed;
byte writes, crashes, losses, changes;
hidden int i, t;

#define UP(s) (!(dead && s == 0))
#define ACKSET(p) ((visr[p] | (kind[p] == ADD -> B(arg[p]) : 0)) & ~(IS(T6_DROP_EARLY) && kind[p] == DROP -> B(arg[p]) : 0))
#define OF(a, p, s) (IN(ACKSET(p), s) -> a[AT(p, s)] : 4095)
#define ALL(a, p) (IS(T1_ACK_ANY) && ACKSET(p) == 7 -> (OF(a, p, X(p)) | OF(a, p, Y(p))) : (OF(a, p, X(p)) & OF(a, p, Y(p))))
#define STABLE(p) (dur[p] & ALL(safe, p))
#define ACKABLE(p) (RECEIVED && kind[p] == 0 && visr[p] != B(p) -> (jr[p] & ALL(got, p)) : STABLE(p))
#define READS(p) (IN(open, p) && kind[p] != SWITCH && (SUB(ACKSET(p), lease[p] | B(p)) || (IS(T1_LEASE_ANY) && (lease[p] & ACKSET(p)))))
#define SERVED(s) (vprimary[s] != s && IN(open, vprimary[s]) && vepoch[vprimary[s]] == vepoch[s])
#define CLAIMANT(s) (UP(s) && IN(cur, s) && IN(isr, s) && !IN(open, s) && kind[s] == 0 && fresh[s] == 0 && epoch < EPOCHS && jr[s] == dur[s] && (!PROGRESS || dead))
#define NOT_BEHIND(s, m) (jr[s] >= answer[AT(s, m)])
#define HEARD(s, m) (!IN(isr, m) || said[AT(s, m)])
#define ENOUGH(s, m) (IN(isr, m) && ((said[AT(s, m)] == RESTARTED && (!RECEIVED || IS(T5_RECEIVED_TWO)))))
#define YIELDS(s) (isr == 7 && !IS(T4_NO_YIELD) && (said[2*s] == RUNNING || said[2*s+1] == RUNNING))
#define MAY_CLAIM(s) (IN(whole, s) || IS(T4_RESTART_ALONE) || (!YIELDS(s) && NOT_BEHIND(s, X(s)) && NOT_BEHIND(s, Y(s)) && ((HEARD(s, X(s)) && HEARD(s, Y(s))) || ENOUGH(s, X(s)) || ENOUGH(s, Y(s)))))
#define KEEPS(s, m) (IN(isr, m) && said[AT(s, m)] && !IS(T3_KEEP_NOBODY) && (m != primary || said[AT(s, m)] == RESTARTED) && (SUB(jr[s], answer[AT(s, m)]) || IS(T2_KEEP_SHORTER) || (IS(T2_KEEP_BY_LSN) && LEN(jr[s]) <= LEN(answer[AT(s, m)]))))
#define LEADS(p) (!PROGRESS && IN(open, p) && IN(cur, p) && kind[p] == 0)
#define MAY_BE_ALONE(s) (isr == B(s) || (netkind[s] == CLAIM && netarg[s] == B(s)) || (netkind[s] == DROP && (isr & ~B(netarg[s])) == B(s)))

inline check() {
	for (i : 0 .. 2) {
		if
		:: IN(isr, i) && !IN(hurt, i) -> assert(SUB(acked, jr[i])); assert(SUB(committed, dur[i]))
		:: else
		fi;
		if
		:: LEASES && READS(i) -> assert(SUB(acked, visible[i])); assert(!READS(X(i)))
		:: else
		fi
	}
	skip
}
inline forget(s) { said[2*s] = 0; said[2*s+1] = 0; answer[2*s] = 0; answer[2*s+1] = 0 }
inline shut(s) {
	open = open & ~B(s); lease[s] = 0; visible[s] = 0; follows[s] = NONE;
	got[2*s] = 0; got[2*s+1] = 0; safe[2*s] = 0; safe[2*s+1] = 0;
	follows[X(s)] = (follows[X(s)] == s -> NONE : follows[X(s)]);
	follows[Y(s)] = (follows[Y(s)] == s -> NONE : follows[Y(s)])
}
inline report(s) {
	if
	:: follows[s] != NONE ->
		got[AT(follows[s], s)] = jr[s]; safe[AT(follows[s], s)] = dur[s];
		if
		:: jr[s] == jr[follows[s]] && (IN(whole, s) || SUB(committed & jr[s], dur[s])) -> whole = whole | B(s); hurt = hurt & ~B(s)
		:: else
		fi
	:: else
	fi
}
inline advance() {
	cur = 0; orphan = 0; raises = 0;
	if :: epoch == EPOCHS -> crashes = 0; losses = 0 :: else fi;   /* no longer read */
	for (i : 0 .. 2) {
		netkind[i] = 0; netarg[i] = 0; fresh[i] = (fresh[i] == 2 -> 1 : fresh[i]);
		if :: !IS(T2_OLD_ANSWER) -> forget(i) :: else fi
	}
	skip
}
inline propose(s, k, a) { kind[s] = k; arg[s] = (k == CLAIM || k == SWITCH -> 0 : a); netkind[s] = k; netarg[s] = a }
inline restart(s) {
	crashes++; shut(s); forget(s); kind[s] = 0; arg[s] = 0; fresh[s] = 2;
	whole = whole & ~B(s); promised = promised & ~B(s); released = released & ~B(s);
	hurt = hurt | (jr[s] != dur[s] -> B(s) : 0); jr[s] = dur[s];
	owned = owned && primary != s;
	for (i : 0 .. 2) {
		if :: (netkind[i] == CLAIM && i == s) || (netkind[i] == SWITCH && netarg[i] == s) -> orphan = orphan | B(i) :: else fi;
		if :: IS(T1_GOODBYE_VOIDS_ALL) && i != s && vprimary[i] == s -> released = released | B(i) :: else fi
	}
	check()
}
inline learn(s) {
	cur = cur | B(s); kind[s] = 0; arg[s] = 0; promised = promised & ~B(s); fresh[s] = (fresh[s] == 1 -> 0 : fresh[s]);
	if
	:: vepoch[s] != epoch -> shut(s); released = released & ~B(s);
		if
		:: primary == s && owned ->     /* J5, unchanged */
			open = open | B(s); whole = whole | B(s); hurt = hurt & ~B(s);
			visible[s] = jr[s]; committed = committed | jr[s]; jr[s] = jr[s] | B(3 * epoch); dur[s] = jr[s]
		:: else
		fi
	:: else
	fi;
	vprimary[s] = primary; vepoch[s] = epoch; visr[s] = isr; check()
}
inline claim(s) {
	t = B(s) | (KEEPS(s, X(s)) -> B(X(s)) : 0) | (KEEPS(s, Y(s)) -> B(Y(s)) : 0);
	propose(s, CLAIM, t); follows[s] = NONE;
	if :: RECEIVED && !IN(whole, s) && isr != B(s) && said[2*s] != RUNNING && said[2*s+1] != RUNNING -> raises = raises | B(s) :: else fi;
	if :: !IS(T1_NO_GRACE) && !IN(released, s) -> lease[X(s)] = lease[X(s)] & ~B(s); lease[Y(s)] = lease[Y(s)] & ~B(s) :: else fi;
	forget(s)
}
inline apply(s) {
	if
	:: netkind[s] == CLAIM ->
		if
		:: IN(raises, s) ->             /* J14 may give up only what no member has */
			t = acked & ~jr[s];
			assert((t & ((IN(isr, X(s)) -> jr[X(s)] : 0) | (IN(isr, Y(s)) -> jr[Y(s)] : 0))) == 0);
			acked = acked & jr[s]
		:: else
		fi;
		primary = s; epoch++; isr = netarg[s]; owned = !IN(orphan, s)
	:: netkind[s] == SWITCH -> primary = netarg[s]; epoch++; owned = !IN(orphan, s)
	:: netkind[s] == DROP -> isr = isr & ~B(netarg[s])
	:: netkind[s] == ADD -> isr = isr | B(netarg[s])
	fi;
	advance(); check()
}
#define STEP(guard, name, s, m, body) :: d_step { (guard) -> printf(name, s, m); body }
#define PAIR(s, m) \
 STEP(CLAIMANT(s) && UP(m) && !(IN(whole, s) && IN(open, m)) && IN(isr, m) && (IN(cur, m) || IS(T2_OLD_ANSWER)) && (jr[m] == dur[m] || IS(T2_ANSWER_FROM_MEMORY)) && (!said[AT(s, m)] || answer[AT(s, m)] != jr[m]), "@ %d asks %d\n", s, m, \
	follows[s] = NONE; answer[AT(s, m)] = jr[m]; said[AT(s, m)] = (IN(whole, m) -> RUNNING : RESTARTED); \
	if :: !IN(whole, m) && !IS(T4_NO_PROMISE) -> promised = promised | B(m); follows[m] = NONE :: else fi; skip) \
 STEP(CLAIMANT(s) && said[AT(s, m)] && !IN(open, m) && SUB(jr[s], dur[m]) && jr[s] != dur[m], "@ %d fetches from %d\n", s, m, \
	jr[s] = jr[s] | LOW(dur[m] & ~jr[s]); dur[s] = jr[s]) \
 STEP(IS(T2_CUT_TO_OTHER) && CLAIMANT(s) && said[AT(s, m)] == RUNNING, "@ %d cuts to %d\n", s, m, jr[s] = jr[s] & answer[AT(s, m)]; dur[s] = jr[s]; check()) \
 STEP(LEADS(s) && changes < CHANGES && IN(isr, m) && SUB(visible[s], dur[s]), "@ %d proposes DROP %d\n", s, m, changes++; propose(s, DROP, m); check()) \
 STEP(LEADS(s) && changes < CHANGES && !IN(isr, m) && follows[m] == s && SUB(visible[s], safe[AT(s, m)]) && (epoch == 0 || IN(safe[AT(s, m)], 3 * epoch) || IS(T6_ADD_WITHOUT_EPOCH)), "@ %d proposes ADD %d\n", s, m, changes++; propose(s, ADD, m)) \
 STEP(IS(T6_ADD_RETARGET) && kind[s] == ADD && !IN(visr[s], m), "@ %d retries ADD with %d\n", s, m, arg[s] = m) \
 STEP(SWITCHES && LEADS(s) && epoch < EPOCHS && IN(isr, m) && follows[m] == s && IN(whole, m) && safe[AT(s, m)] == jr[s] && (STABLE(s) == jr[s] || IS(T6_SWITCH_TARGET_ONLY)), "@ %d proposes SWITCH %d\n", s, m, propose(s, SWITCH, m))
#define SITE(s) \
 STEP(IN(open, s) && kind[s] != SWITCH && writes < WRITES && !IN(jr[s], 3 * vepoch[s] + 2), "@ %d writes (%d)\n", s, writes, \
	writes++; jr[s] = jr[s] | B(3 * vepoch[s] + 1 + IN(jr[s], 3 * vepoch[s] + 1))) \
 STEP(UP(s) && jr[s] != dur[s], "@ %d flushes %d\n", s, jr[s], dur[s] = dur[s] | LOW(jr[s] & ~dur[s]); report(s); check()) \
 STEP(IN(open, s) && (!SUB(ACKABLE(s), visible[s]) || !SUB(STABLE(s), committed)), "@ %d acknowledges from %d\n", s, jr[s], \
	t = LOW(ACKABLE(s) & ~visible[s]); visible[s] = visible[s] | t; acked = acked | (t & 3510); committed = committed | (STABLE(s) & visible[s]); check()) \
 STEP(UP(s) && follows[s] == NONE && SERVED(s) && kind[s] == 0 && fresh[s] == 0 && !IN(promised, s) && jr[s] == dur[s], "@ %d attaches to %d\n", s, vprimary[s], \
	follows[s] = vprimary[s]; forget(s); jr[s] = jr[s] & jr[vprimary[s]]; dur[s] = jr[s]; report(s); check()) \
 STEP(follows[s] != NONE && jr[s] != jr[follows[s]], "@ %d receives from %d\n", s, follows[s], \
	jr[s] = jr[s] | LOW(jr[follows[s]] & ~jr[s]); dur[s] = (RECEIVED -> dur[s] : jr[s]); report(s); check()) \
 STEP(LEASES && SERVED(s) && kind[s] == 0 && !IN(lease[vprimary[s]], s), "@ %d grants to %d\n", s, vprimary[s], \
	lease[vprimary[s]] = lease[vprimary[s]] | B(s); released = released & ~B(s); check()) \
 STEP(UP(s) && !IN(cur, s), "@ %d learns isr %d\n", s, isr, learn(s)) \
 STEP(CLAIMANT(s) && MAY_CLAIM(s) && (!PROGRESS || IS(T3_KEEP_NOBODY) || KEEPS(s, X(s)) || KEEPS(s, Y(s))), "@ %d proposes CLAIM with journal %d\n", s, jr[s], claim(s)) \
 STEP(netkind[s] != 0, "@ command of %d commits (%d)\n", s, netarg[s], apply(s)) \
 STEP(epoch < EPOCHS && crashes < CRASHES, "@ %d restarts with %d\n", s, dur[s], restart(s)) \
 STEP(epoch < EPOCHS && crashes < CRASHES && losses < LOSSES && dur[s] != 0 && !MAY_BE_ALONE(s), "@ %d restarts and loses the end of %d\n", s, dur[s], \
	losses++; t = dur[s]; do :: t != LOW(t) -> t = t - LOW(t) :: else -> break od; dur[s] = dur[s] - t; restart(s)) \
 PAIR(s, X(s)) PAIR(s, Y(s))

active proctype world() {
#ifndef MUTANT
	c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
	d_step { isr = START; visr[0] = START; visr[1] = START; visr[2] = START };
	do
	SITE(0) SITE(1) SITE(2)
	STEP(!PROGRESS && (fresh[0] == 2 || fresh[1] == 2 || fresh[2] == 2 || promised || netkind[0] || netkind[1] || netkind[2]), "@ TOUCH %d %d\n", 0, 0, advance())
	STEP(PROGRESS && !dead, "@ the primary dies %d %d\n", 0, 0, dead = 1; shut(0))
	:: timeout -> break
	od;
	assert(!PROGRESS || (isr == 6 && IN(open, primary) && jr[1] == jr[2] && visible[primary] == jr[1]))
}
