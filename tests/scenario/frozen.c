/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/scenario/frozen.c: a virtual machine stands still, and its clock with it: when it goes on, its lease looks valid,
 * although the other site has taken over long ago (QUORUM C1).
 */
#include "tests/scenario/frozen.h"

#include <string.h>

#include "tests/scenario/words.h"

static bool b_is_open(struct sim *s)
{
	return is_open_at(s, 1);
}

static void freeze_and_thaw(struct sim *s)
{
	s->frozen_clocks = true; /* a believes in its lease for a moment: I1 is not judged */
	world_pause(s->sites[0].node, true);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "at b");
	world_resume(s->sites[0].node);
	sim_run(s, 2 * SEC_NS, NULL);
	if (is_open_at(s, 0))
		sim_fail(s, "a is still open");
}

/* Nothing acknowledged is lost, nothing old is written: reads at a would be stale, and nobody reads there. */
void frozen_clock_of_the_primary(struct sim *s)
{
	freeze_and_thaw(s);
}

static bool reads(struct sim *s)
{
	return client_stats(s->clients[1])->reads > 20;
}

/* With --strict-reads who stays connected to a reads nothing old either. */
void frozen_clock_and_strict_reads(struct sim *s)
{
	const struct client_opts o = {.name = "c2",
				      .export = "g/v",
				      .address = {"tcp:a:10809"},
				      .address_count = 1,
				      .bytes = 1u << 19,
				      .depth = 16,
				      .think_ns = MS_NS / 4,
				      .timeout_ns = 60 * SEC_NS,
				      .seed = s->w->seed,
				      .read_percent = 100,
				      .align = 512,
				      .max_bytes = 1u << 15,
				      .content_of = s->clients[0]};

	s->clients[s->client_count++] = client_new(s->w, &o);
	client_start(s->clients[1]);
	expect(s, 3 * SEC_NS, reads, "strict reads are answered");
	freeze_and_thaw(s);
	client_quiesce(s->clients[1]);
}

/* Cut off it hears of no successor: only its second clock tells that its lease has long ended (PG4). */
void frozen_clock_behind_a_cut(struct sim *s)
{
	struct group_probe p = {.is_open = false};

	s->frozen_clocks = true;
	cut(s, 0, 1, true);
	cut(s, 0, 2, true);
	sim_run(s, MS_NS, NULL); /* what was on its way has come */
	world_pause(s->sites[0].node, true);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	s->sites[0].node->raw_ahead += 1300 * MS_NS;
	world_resume(s->sites[0].node);
	sim_run(s, 250 * MS_NS, NULL);
	if (conductor_group_probe(site_conductor(s->sites[0].site), &s->group, &p) && p.is_open &&
	    p.has_lease)
		sim_fail(s, "a trusts a lease although its two clocks disagree about it");
}

static bool is_asked_anew(struct sim *s)
{
	struct conductor *c = site_conductor(s->sites[0].site);
	struct event e;

	for (uint64_t since = 0; conductor_event_after(c, since, &e); since = e.seq)
		if (strcmp(e.to, "asked anew") == 0 && strstr(e.reason, s->expected) != NULL)
			return true;
	return false;
}

/* The lease is given up and asked for anew, an event says why, and nobody is disconnected for it. */
void clocks_disagree(struct sim *s)
{
	uint64_t epoch = s->newest.epoch, lost = client_stats(s->clients[0])->lost;

	sim_run(s, SEC_NS, NULL);
	s->expected = "clocks";
	s->sites[0].node->raw_ahead += SEC_NS;
	expect(s, 300 * MS_NS, is_asked_anew, "a doubts its clock");
	expect_acks(s, 300 * MS_NS, "with the lease asked for anew");
	sim_run(s, 11 * SEC_NS, NULL);
	s->expected = "was paused";
	world_pause(s->sites[0].node, false);
	sim_run(s, 400 * MS_NS, NULL);
	world_resume(s->sites[0].node);
	expect(s, 300 * MS_NS, is_asked_anew, "a notices that it stood still");
	expect_acks(s, 300 * MS_NS, "after it stood still");
	if (s->newest.epoch != epoch || client_stats(s->clients[0])->lost != lost)
		sim_fail(s, "a doubt of the clock cost the role or a connection");
}
