/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The pair and its witness stop together and start again (rule J17).  If the distant site c has taken over
 * meanwhile, neither site may open the group.  The seed chooses the round trip, whether the machines reboot,
 * whether their network returns late, and whether c's view reaches them or only its answer does.
 */
#include "tests/scenario/cold_start.h"

#include "proto/repl.h"
#include "tests/scenario/words.h"

static void stop_quorum(struct sim *s)
{
	for (uint32_t i = 0; i < SIM_THIRD; i++)
		sim_site_crash(&s->sites[i],
			       s->w->seed % 2 != 0 ? WORLD_CRASH_KILL : WORLD_CRASH_POWER, FOREVER);
}

static void start_quorum(struct sim *s)
{
	for (uint32_t i = 0; i < SIM_THIRD; i++)
		sim_site_boot(&s->sites[i]);
}

static void cut_all(struct sim *s, bool on)
{
	for (uint32_t i = 0; i < SIM_THIRD; i++)
		for (uint32_t k = i + 1; k <= SIM_THIRD; k++)
			cut(s, i, k, on);
}

static bool pair_is_open(struct sim *s)
{
	return is_open_at(s, 0) || is_open_at(s, 1);
}

static bool c_is_open(struct sim *s)
{
	return is_open_at(s, SIM_THIRD);
}

static void take_over_at_c(struct sim *s)
{
	s->force_on = s->force_taking = s->force_accept = s->rivals = true;
	sim_ask_role(&s->sites[SIM_THIRD], REQUEST_FAILOVER);
	expect(s, 10 * SEC_NS, c_is_open, "c takes over");
}

void cold_start_after_a_takeover(struct sim *s)
{
	uint64_t round_trip_ms = prng_range(&s->prng, 150, 600);

	sim_run(s, 3 * SEC_NS, NULL);
	cut(s, 0, SIM_THIRD, true);
	sim_run(s, SEC_NS, NULL); /* the old history becomes the longer one */
	stop_quorum(s);
	cut_all(s, true);
	sim_run(s, 15 * SEC_NS, NULL);
	take_over_at_c(s);
	s->third_ms = round_trip_ms;
	for (uint32_t i = 0; i < SIM_SITES; i++) {
		s->repl_test[i].lost_link_kinds = s->w->seed % 3 == 0 ? 1u << LINK_TAKEN : 0;
		world_link_set(s->sites[i].node, s->sites[SIM_THIRD].node,
			       round_trip_ms * MS_NS / 2, MS_NS);
	}
	start_quorum(s);
	if (s->w->seed % 4 >= 2)
		sim_run(s, 20 * SEC_NS, NULL);
	cut_all(s, false);
	if (sim_run(s, 40 * SEC_NS, pair_is_open))
		sim_fail(s, "J17: the pair serves its old data beside c, which is %llu ms away",
			 (unsigned long long)round_trip_ms);
}

void cold_start_without_the_distant_site(struct sim *s)
{
	uint32_t primary;

	world_pause(s->sites[SIM_THIRD].node, false); /* its kernel still accepts connections */
	stop_quorum(s);
	start_quorum(s);
	expect(s, 9 * SEC_NS, pair_is_open, "the pair stops waiting for c");
	expect(s, 20 * SEC_NS, sim_is_in_sync, "the pair is in sync");
	primary = s->newest.primary - 1;
	sim_site_crash(&s->sites[primary], WORLD_CRASH_KILL, FOREVER);
	sim_site_boot(&s->sites[primary]);
	expect(s, 3 * SEC_NS, pair_is_open, "the restart of one site does not wait for c");
	world_resume(s->sites[SIM_THIRD].node);
}
