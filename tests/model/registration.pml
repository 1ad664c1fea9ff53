/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Registering a group that the quorum does not know (R18).
 *
 * A group with one copy starts at site 0, which is standalone and later joins a quorum of three sites.
 * The group moves and may be deleted, and the quorum may forget the deletion.  An image of a machine is
 * taken at any time after it has joined, and is restored with an empty quorum directory.  All members
 * may lose their state.  A site asks the others one by one, and any of them may never answer.
 *
 * Left out: restoring the machine that has the only current copy, which no rule can repair, and a
 * deletion that is followed by the loss of all quorum state.  The other models cover in-sync pairs.
 *
 * The properties: at most one site serves, it has every acknowledged write, and a deleted group is not
 * served.
 */
#ifndef EPOCHS
#define EPOCHS 5
#endif

/* rules taken away */
#define R18_EMPTY 1	 /* a member without a log takes the group */
#define R18_FORGETFUL 2	 /* a quorum is assumed to remember every deletion */
#define R18_SILENT 3	 /* one site's answer is enough */
#define R18_NEWER 4	 /* a later journal at another site is ignored */
#define R18_STANDALONE 5 /* having been standalone counts for ever */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

#define NOBODY 9
#define STANDALONE_EPOCH 1
#define OTHERS(me) (7 ^ (1 << me))

/* the quorum */
byte primary = NOBODY;
bool formed, listed_as_deleted, forgetful;
/* each site: the last epoch of its journal (0: no copy), and whether its own file names it as primary */
byte journal[3], cleared[3];
bool remembers[3], has_log[3], serving[3];
/* one image */
byte image_of = NOBODY, image_journal;
bool image_remembers;
/* what the clients and the operator were told */
byte newest = STANDALONE_EPOCH;
bool deleted;

inline serve(site)
{
	assert(!deleted && journal[site] == newest && serving[0] + serving[1] + serving[2] == 0);
	newest++;
	journal[site] = newest;
	remembers[site] = true;
	serving[site] = true
}

#define CANDIDATE (remembers[me] && !serving[me] && newest < EPOCHS)
#define UNKNOWN (has_log[me] && primary == NOBODY && !listed_as_deleted)
#define NOT_NEWER(other) (journal[other] <= journal[me] || IS(R18_NEWER))

proctype site(byte me)
{
	bool held; /* it serves a standalone group while the quorum forms */

	do
	:: d_step { CANDIDATE && me == 0 && (!has_log[me] || UNKNOWN) &&
		    (journal[me] == STANDALONE_EPOCH || IS(R18_STANDALONE)) -> serve(me); held = true }
	:: d_step { held && UNKNOWN -> primary = me; held = false }
	:: d_step { CANDIDATE && !has_log[me] && IS(R18_EMPTY) -> serve(me) }
	:: d_step { CANDIDATE && UNKNOWN && NOT_NEWER((me + 1) % 3) -> cleared[me] = cleared[me] | 1 << (me + 1) % 3 }
	:: d_step { CANDIDATE && UNKNOWN && NOT_NEWER((me + 2) % 3) -> cleared[me] = cleared[me] | 1 << (me + 2) % 3 }
	:: d_step { CANDIDATE && UNKNOWN && (!forgetful || IS(R18_FORGETFUL)) &&
		    (cleared[me] == OTHERS(me) || (IS(R18_SILENT) && cleared[me] != 0)) ->
		    primary = me; cleared[me] = 0; serve(me) }
	/* an ordinary claim, a move to this site, and the release of an old replica */
	:: d_step { CANDIDATE && has_log[me] && primary == me -> serve(me) }
	:: d_step { has_log[me] && primary != NOBODY && primary != me && serving[primary] && newest < EPOCHS ->
		    serving[primary] = false; journal[me] = journal[primary]; primary = me; serve(me) }
	:: d_step { has_log[me] && (listed_as_deleted || (primary != NOBODY && primary != me)) ->
		    remembers[me] = false; journal[me] = 0 }
	/* the machine */
	:: d_step { formed && !has_log[me] -> has_log[me] = true }
	:: d_step { serving[me] -> serving[me] = false; held = false; cleared[me] = 0 }
	:: d_step { image_of == NOBODY && primary != NOBODY ->
		    image_of = me; image_journal = journal[me]; image_remembers = remembers[me] }
	:: d_step { image_of == me && (journal[me] != newest || deleted) ->
		    journal[me] = image_journal; remembers[me] = image_remembers; has_log[me] = false; cleared[me] = 0 }
	od
}

proctype quorum()
{
	do
	:: d_step { !formed -> formed = true }
	:: d_step { primary != NOBODY && !serving[primary] -> primary = NOBODY; deleted = true; listed_as_deleted = true }
	:: d_step { formed -> forgetful = true; listed_as_deleted = false }
	:: d_step { primary != NOBODY && !serving[primary] ->
		    primary = NOBODY; formed = false; forgetful = false;
		    has_log[0] = false; has_log[1] = false; has_log[2] = false;
		    cleared[0] = 0; cleared[1] = 0; cleared[2] = 0 }
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		journal[0] = STANDALONE_EPOCH; remembers[0] = true;
		run site(0); run site(1); run site(2); run quorum()
	}
}
