/* SPDX-License-Identifier: Apache-2.0 */
/* Seeded bugs of the safe defaults.  They share a selector with enum rules_mutant. */
#ifndef TS_OPS_DEFAULT_MUTANTS_H
#define TS_OPS_DEFAULT_MUTANTS_H

#include "engine/base/seeded_bug.h"

enum default_mutant {
	DEFAULT_MUTANT_FIRST = 5000,
	DEFAULT_MUTANT_ONE_COPY = DEFAULT_MUTANT_FIRST, /* a new group gets no peer */
	DEFAULT_MUTANT_COPY_PURGES,	  /* the default copy takes the space of kept data */
	DEFAULT_MUTANT_LIMIT_PURGES_ANY,  /* an entry that was asked for yields to a limit */
	DEFAULT_MUTANT_ROLLBACK_HELD,	  /* a rollback removes a held volume */
	DEFAULT_MUTANT_ROLLBACK_NAMESAKE, /* it gives a volume the name of another */
};

#endif
