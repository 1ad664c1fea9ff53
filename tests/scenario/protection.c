/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the protection agent needs from the engine, across a power cut and a failover.
 *
 * The scenarios play the agent: at c it repeats a relayed request until the effect is replicated
 * back, and at the primary it creates snapshots that are labelled for shipment to c.
 */
#include "tests/scenario/protection.h"

#include <stdio.h>
#include <string.h>

#include "engine/shard/ops/relay.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot.h"
#include "proto/protect.h"
#include "proto/record_snap.h"
#include "tests/sim/site_sim.h"

#define FOREVER (1000 * SEC_NS)
#define STEP_NS (20 * MS_NS) /* less than the round trip, so requests are duplicated */
#define STEPS_MAX 1000u

static bool find_snapshot(struct sim_site *x, const char *name, struct snapshot_info *ret)
{
	struct replica *r = sim_site_replica(x);

	return r != NULL && replica_snapshot_by_name(r, name, ret) == 0;
}

static bool has_effect(struct sim_site *x, const struct relay_request *request)
{
	struct snapshot_info info;
	const char *value;

	if (sim_site_replica(x) == NULL)
		return false;
	if (request->action != RELAY_RESULT)
		return find_snapshot(x, "drill-c-x", &info) ==
		       (request->action == RELAY_SNAPSHOT_CREATE);
	value = replica_label(sim_site_replica(x), NULL, PROTECT_SITE "c/x");
	return strcmp(value != NULL ? value : "", request->value) == 0;
}

/* The victim, if any, loses power while the request or its effect is in flight. */
static void relay(struct sim *s, enum relay_action action, const char *value,
		  struct sim_site *victim)
{
	const struct relay_request request = {action, "x", value};
	struct sim_site *c = &s->sites[SIM_THIRD];

	for (uint32_t i = 0; i < STEPS_MAX && !s->failed; i++) {
		if (has_effect(c, &request) && has_effect(&s->sites[1], &request))
			return;
		if (sim_site_serving(c))
			(void)!conductor_relay(site_conductor(c->site), "g", &request);
		if (victim != NULL && i == 0) {
			sim_run(s, prng_below(&s->prng, 3 * STEP_NS), NULL);
			sim_site_crash(victim, WORLD_CRASH_POWER, victim == c ? SEC_NS : FOREVER);
		}
		sim_run(s, STEP_NS, NULL);
	}
	sim_fail(s, "relayed action %d with value '%s' has no effect", action, value);
}

void relayed_requests_survive_faults(struct sim *s)
{
	relay(s, RELAY_RESULT, "first", &s->sites[SIM_THIRD]);
	relay(s, RELAY_SNAPSHOT_CREATE, "", &s->sites[0]);
	relay(s, RELAY_RESULT, "second", NULL);
	relay(s, RELAY_SNAPSHOT_DELETE, "", NULL);
	relay(s, RELAY_RESULT, "", NULL);
}

static void create_for_c(struct sim *s, const char *name)
{
	struct conductor_request q = {.kind = REQUEST_SNAPSHOT_CREATE, .group = "g"};

	snapshot_args(&q)->flags = RECORD_SNAP_SCHEDULED;
	snprintf(q.name, sizeof(q.name), "%s", name);
	label_terms_add(&q.terms, TERM_SET, PROTECT_OWNER, "p");
	label_terms_add(&q.terms, TERM_SET, PROTECT_SHIP, "c");
	sim_request(s, &q, "snapshot create");
}

static void expect_at_c(struct sim *s, const char *name)
{
	struct sim_site *b = &s->sites[1], *c = &s->sites[SIM_THIRD];
	struct snapshot_info info;

	for (uint32_t i = 0; i < STEPS_MAX && !s->failed; i++) {
		if (find_snapshot(c, name, &info) && info.pinned) {
			if (sim_snapshot_digest(s, b, &info.uuid) !=
			    sim_snapshot_digest(s, c, &info.uuid))
				sim_fail(s, "snapshot %s differs at c", name);
			return;
		}
		sim_run(s, STEP_NS, NULL);
	}
	sim_fail(s, "snapshot %s does not reach c", name);
}

void policy_snapshots_are_shipped(struct sim *s)
{
	sim_run(s, 3 * SEC_NS, NULL);
	client_quiesce(
		s->clients[0]); /* a snapshot is shipped only while the journal has its record */
	create_for_c(s, "p-1");
	expect_at_c(s, "p-1");
	sim_site_crash(&s->sites[SIM_THIRD], WORLD_CRASH_POWER, SEC_NS);
	client_resume(s->clients[0]);
	sim_run(s, 100 * MS_NS, NULL);
	client_quiesce(s->clients[0]);
	create_for_c(s, "p-2");
	create_for_c(s, "p-3");
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, FOREVER);
	expect_at_c(s, "p-2");
	expect_at_c(s, "p-3");
	client_resume(s->clients[0]);
}
