/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A clone of site a's machine runs beside the original (rule R12).
 *
 * It has a's disks and identity, and reaches b because a is the side that connects.
 * Invariant I1 covers the clone, and the final verification shows that no write was lost.
 */
#include "tests/scenario/duplicate.h"

#include "tests/lib/requests.h"
#include "tests/scenario/words.h"

static bool clone_is_open(struct sim *s)
{
	return is_open_at(s, SIM_CLONE);
}

static void make_a_the_secondary(struct sim *s)
{
	if (ask_role(s, 0, REQUEST_SWITCHOVER) != 0)
		sim_fail(s, "the switchover: %s", s->sites[0].role->text);
	expect(s, 10 * SEC_NS, sim_is_in_sync, "in sync after the switchover");
}

void clone_runs_beside_its_original(struct sim *s)
{
	struct sim_site *clone;

	if (s->w->seed % 2 == 0)
		make_a_the_secondary(s);
	clone = sim_site_clone(&s->sites[0]);
	sim_run(s, prng_below(&s->prng, SEC_NS), NULL);
	for (uint32_t start = 0; start < 2 && !s->failed; start++) {
		sim_site_boot(clone);
		if (sim_run(s, 6 * SEC_NS, clone_is_open))
			sim_fail(s, "R12: the clone serves beside its original");
		expect_acks(s, 2 * SEC_NS, "beside the clone");
		sim_site_crash(clone, WORLD_CRASH_KILL, FOREVER);
	}
}

/* The quorum still talks to the original, so it cannot record the clone, and b must not count it. */
void clone_stands_in_for_a_paused_site(struct sim *s)
{
	struct sim_site *a = &s->sites[0], *b = &s->sites[1], *clone;

	make_a_the_secondary(s);
	clone = sim_site_clone(a);
	world_pause(a->node, false);
	sim_site_boot(clone);
	sim_run(s, 6 * SEC_NS, NULL);
	sim_site_crash(b, WORLD_CRASH_KILL, FOREVER);
	sim_site_crash(clone, WORLD_CRASH_KILL, FOREVER);
	world_resume(a->node);
	sim_run(s, 5 * SEC_NS, NULL);
	sim_site_boot(b);
}
