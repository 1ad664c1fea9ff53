/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A primary whose policy requires its peer loses that peer in different ways (rule R13).  Invariant I11
 * judges every acknowledgement; the scenarios add that the group resumes without an operator.
 */
#include "tests/scenario/policy.h"

#include <stdlib.h>

#include "tests/scenario/words.h"

static void set_policy(struct sim *s, bool stop, uint32_t min_isr)
{
	struct conductor_request *q = malloc(sizeof(*q));

	assert(q != NULL);
	*q = (struct conductor_request){.kind = REQUEST_GROUP_SET, .group = "g"};
	SET_GROUP_OPTION(q, ON_PEER_LOSS)->on_peer_loss = stop;
	SET_GROUP_OPTION(q, MIN_ISR)->min_isr = (uint8_t)min_isr;
	(void)sim_request(s, q, "setting the policy");
	free(q);
}

/* The peer returns with an empty store while writes are in flight, so it is dropped and copied. */
static void rebuild_peer(struct sim *s)
{
	struct sim_site *b = &s->sites[1];
	struct sim_disk *empty = sim_disk_new(b->node, "empty", b->disk->disk.bytes);

	if (s->failed || !sim_site_format(b, empty))
		return;
	sim_site_crash(b, WORLD_CRASH_POWER, FOREVER);
	sim_run(s, 200 * MS_NS, NULL);
	sim_disk_copy(b->disk, empty);
	b->floor = (struct store_floor){0};
	b->rotten = b->put_back = true;
	sim_site_boot(b);
	expect(s, 20 * SEC_NS, isr_is_one, "b is dropped");
	expect(s, 60 * SEC_NS, sim_is_in_sync, "b is rebuilt");
	expect_acks(s, 10 * SEC_NS, "after the resync");
	if (client_stats(s->clients[0])->errors != 0)
		sim_fail(s, "J13: a write that waited for b was answered with an error");
}

void stop_holds_while_the_peer_is_rebuilt(struct sim *s)
{
	set_policy(s, true, 1);
	rebuild_peer(s);
}

void min_isr_holds_while_the_peer_is_rebuilt(struct sim *s)
{
	set_policy(s, false, 2);
	rebuild_peer(s);
}

void stop_holds_when_set_on_a_degraded_group(struct sim *s)
{
	uint64_t acked;

	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect(s, 5 * SEC_NS, isr_is_one, "b is dropped");
	expect_acks(s, 2 * SEC_NS, "without b");
	set_policy(s, true, 1);
	sim_run(s, 200 * MS_NS, NULL); /* replies that are already on their way */
	acked = client_stats(s->clients[0])->acked;
	sim_run(s, 3 * SEC_NS, NULL);
	if (client_stats(s->clients[0])->acked != acked)
		sim_fail(s, "a acknowledges writes without b");
	set_policy(s, false, 1);
	expect_acks(s, 2 * SEC_NS, "after the policy was relaxed");
	sim_site_boot(&s->sites[1]);
}

void promoted_site_serves_alone_under_stop(struct sim *s)
{
	set_policy(s, true, 1);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 5 * SEC_NS, isr_is_one, "b takes over");
	expect_acks(s, 15 * SEC_NS, "at b alone");
	sim_site_boot(&s->sites[0]);
}
