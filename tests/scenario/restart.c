/* SPDX-License-Identifier: Apache-2.0 */
/* timers.peer_wait delays a site that has restarted, and no other. */
#include "tests/scenario/restart.h"

#include "tests/scenario/words.h"

static bool any_is_open(struct sim *s)
{
	return is_open_at(s, 0) || is_open_at(s, 1);
}

/* Both sites lose power, and only one of them, chosen by the seed, returns.  Returns the other. */
static struct sim_site *restart_one(struct sim *s, uint64_t peer_wait_ms)
{
	struct sim_site *other = &s->sites[1 - s->w->seed % 2];

	s->peer_wait_ms = peer_wait_ms;
	sim_site_crash(&s->sites[s->w->seed % 2], WORLD_CRASH_POWER, 100 * MS_NS);
	sim_site_crash(other, WORLD_CRASH_POWER, FOREVER);
	return other;
}

static void expect_closed_for(struct sim *s, uint64_t ns)
{
	sim_run(s, ns, any_is_open);
	if (any_is_open(s))
		sim_fail(s, "a restarted site serves without waiting for its peer");
}

void restarted_site_waits_for_a_while(struct sim *s)
{
	(void)restart_one(s, 5000);
	expect_closed_for(s, 5 * SEC_NS);
	expect(s, 4 * SEC_NS, any_is_open, "it serves alone after the wait");
}

void restarted_site_waits_until_its_peer_returns(struct sim *s)
{
	struct sim_site *other = restart_one(s, PEER_WAIT_FOREVER);

	expect_closed_for(s, 60 * SEC_NS);
	sim_site_boot(other);
	expect(s, 4 * SEC_NS, any_is_open, "the peer's answer ends the wait");
}

static bool b_is_open(struct sim *s)
{
	return is_open_at(s, 1);
}

void running_secondary_does_not_wait(struct sim *s)
{
	s->peer_wait_ms = PEER_WAIT_FOREVER;
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, 100 * MS_NS);
	sim_run(s, 3 * SEC_NS, NULL);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "b rejoins");
	expect_acks(s, 2 * SEC_NS, "with b");
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 2 * SEC_NS, b_is_open, "b takes over at once");
}
