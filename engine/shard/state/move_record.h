/* SPDX-License-Identifier: Apache-2.0 */
/* What a store remembers about moves between the stores of its site. */
#ifndef TS_STATE_MOVE_RECORD_H
#define TS_STATE_MOVE_RECORD_H

#include "engine/store/floors.h"

/* Seeded bugs for the rules in engine/daemon/site/README.md.  They share a selector with enum rules_mutant. */
enum store_move_mutant {
	MOVE_MUTANT_FIRST = 2000,
	MOVE_MUTANT_PARTIAL_OWNS =
		MOVE_MUTANT_FIRST,   /* SM1: an unfinished copy can get the group */
	MOVE_MUTANT_SWITCH_BEHIND,   /* SM2: the copy need not have every write */
	MOVE_MUTANT_SKIP_SNAPSHOTS,  /* SM2: nor every snapshot */
	MOVE_MUTANT_RESUME_EARLY,    /* SM3: I/O resumes during the proposal */
	MOVE_MUTANT_NO_HOLD,	     /* SM4: the primary drops a peer that moves */
	MOVE_MUTANT_DISCARD_EARLY,   /* SM5: a cancellation ignores a proposal */
	MOVE_MUTANT_DELETE_UNIQUE,   /* SM6: the old copy is deleted without a comparison */
	MOVE_MUTANT_REBUILD_AT_ONCE, /* a site ignores --rebuild-after for a failed store */
	MOVE_MUTANT_END
};

#endif
