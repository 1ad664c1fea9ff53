/* SPDX-License-Identifier: Apache-2.0 */
/* Each way in which a run can end, with and without its seeded bug, has the right verdict. */
#include "tests/sim/verdict.h"

#include <signal.h>
#include <stdlib.h>

#include "engine/base/assert.h"

enum end { PASSES, CHECK_FAILS, ASSERTS, ABORTS, IS_KILLED, EXITS, END_COUNT };

static bool passes(const void *ends, uint64_t seed, uint32_t mutant)
{
	enum end end = ((const enum end *)ends)[mutant];

	assert(end != ASSERTS);
	if (end == ABORTS)
		abort();
	if (end == IS_KILLED)
		raise(SIGKILL);
	if (end == EXITS)
		_Exit(1);
	return end == PASSES;
}

int main(void)
{
	for (enum end with = PASSES; with < END_COUNT; with++) {
		for (enum end without = PASSES; without < END_COUNT; without++) {
			enum verdict verdict =
				verdict_of(passes, (enum end[]){without, with}, 1, 1);

			assert((verdict == VERDICT_MISSED) == (with == PASSES));
			assert((verdict == VERDICT_FOUND) ==
			       ((with == CHECK_FAILS || with == ASSERTS) && without == PASSES));
		}
	}
	return 0;
}
