/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Seeded bugs (mutants): deliberate faults that show that the tests can detect them.
 *
 * A test selects a bug through the options of a module, and the faulty branch is guarded by
 * SEEDED_BUG(selection, bug).  Outside test builds (-Dtests=true) the guard is the constant false,
 * so the compiler emits no code for the branch.  In test builds every guard leaves the text
 * "seeded bug: NAME" in the binary, which lets the installation test tell the two apart.
 */
#ifndef TS_BASE_SEEDED_BUG_H
#define TS_BASE_SEEDED_BUG_H

#include "engine/base/attr.h"

#ifdef TS_SEEDED_BUGS
#define SEEDED_BUG(selection, bug)                                     \
	({                                                             \
		static const char marker[] USED = "seeded bug: " #bug; \
		(selection) == (bug);                                  \
	})
#else
#define SEEDED_BUG(selection, bug) (false && (selection) == (bug))
#endif

#endif
