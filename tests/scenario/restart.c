/* SPDX-License-Identifier: Apache-2.0 */
/* A site that has restarted, and no other, waits for its peer before it serves alone. */
#include "tests/scenario/restart.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "tests/scenario/words.h"

static bool any_is_open(struct sim *s)
{
	return is_open_at(s, 0) || is_open_at(s, 1);
}

/* Both sites lose power, and only one of them, chosen by the seed, returns.  Returns the other. */
static struct sim_site *restart_one(struct sim *s, uint64_t peer_wait_ms)
{
	struct sim_site *other = &s->sites[1 - s->w->seed % 2];

	s->peer_wait_ms = s->peer_wait_reboot_ms = peer_wait_ms;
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
	s->peer_wait_ms = s->peer_wait_reboot_ms = PEER_WAIT_FOREVER;
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, 100 * MS_NS);
	sim_run(s, 3 * SEC_NS, NULL);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "b rejoins");
	expect_acks(s, 2 * SEC_NS, "with b");
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 2 * SEC_NS, b_is_open, "b takes over at once");
}

static void use_default_waits(struct sim *s)
{
	s->peer_wait_ms = 5000;
	s->peer_wait_reboot_ms = PEER_WAIT_FOREVER;
}

/* Returns the site that the seed chooses; both stay down. */
static struct sim_site *crash_both(struct sim *s, enum world_crash_how how)
{
	use_default_waits(s);
	sim_site_crash(&s->sites[0], how, FOREVER);
	sim_site_crash(&s->sites[1], how, FOREVER);
	return &s->sites[s->w->seed % 2];
}

static struct sim_site *peer_of(struct sim_site *x)
{
	return &x->sim->sites[2 - x->id];
}

static void restart_daemon(struct sim_site *x)
{
	sim_site_crash(x, WORLD_CRASH_KILL, FOREVER);
	sim_site_boot(x);
}

void restarted_daemon_serves_alone(struct sim *s)
{
	struct sim_site *x = crash_both(s, WORLD_CRASH_KILL);

	sim_site_boot(x);
	for (uint64_t us = 50; us < 20000; us += us / 2) { /* some end while the store opens */
		sim_run(s, us * 1000, NULL);
		restart_daemon(x);
	}
	expect_closed_for(s, 5 * SEC_NS);
	expect(s, 4 * SEC_NS, any_is_open, "its watermark shows that it has every write");
}

void rebooted_site_waits_for_its_peer(struct sim *s)
{
	struct sim_site *x = crash_both(s, WORLD_CRASH_POWER);

	sim_site_boot(x);
	expect_closed_for(s, 15 * SEC_NS);
	restart_daemon(x);
	expect_closed_for(s, 15 * SEC_NS);
	sim_site_boot(peer_of(x));
	expect(s, 4 * SEC_NS, any_is_open, "the peer's answer ends the wait");
}

static bool one_more_is_acked(struct sim *s)
{
	return client_stats(s->clients[0])->acked > s->acked_before;
}

static void restore(struct sim_site *x, uint8_t ***copy)
{
	sim_disk_load_take(x->disk, copy);
	x->floor = (struct store_floor){0};
	x->rotten = x->put_back = true;
}

static void cut_quorum(struct sim *s, bool on)
{
	cut(s, 0, 2, on);
	cut(s, 1, 2, on);
}

/* One event that moves the epoch, the in-sync set or an incarnation. */
static void disturb(struct sim *s)
{
	uint32_t primary = s->newest.primary - 1;

	switch (prng_below(&s->prng, 5)) {
	case 0:
		restart_daemon(&s->sites[prng_below(&s->prng, SIM_SITES)]);
		break;
	case 1:
		cut(s, 0, 1, true);
		sim_run(s, prng_below(&s->prng, 2 * SEC_NS), NULL);
		cut(s, 0, 1, false);
		break;
	case 2: /* etcd cannot record this restart */
		cut_quorum(s, true);
		sim_run(s, 4 * SEC_NS, NULL);
		restart_daemon(&s->sites[1 - primary]);
		expect_acks(s, 10 * SEC_NS, "after a restart without the third member");
		cut_quorum(s, false);
		break;
	default:
		(void)ask_role(s, primary, REQUEST_SWITCHOVER);
		return;
	}
	sim_run(s, 2 * SEC_NS, NULL); /* a pending DROP would leave only one copy */
}

/* Both sites crash while in sync, and one of them gets a recent copy of its store. */
static struct sim_site *lose_last_writes(struct sim *s, enum world_crash_how how)
{
	uint8_t **copy = sim_disk_save(s->sites[s->w->seed % 2].disk);
	uint64_t events = prng_below(&s->prng, 3);
	struct sim_site *x;

	use_default_waits(s);
	for (uint64_t i = 0; i < events; i++) {
		disturb(s);
		expect(s, 60 * SEC_NS, sim_is_in_sync, "in sync again");
	}
	s->acked_before = client_stats(s->clients[0])->acked + (events != 0 ? 0 : 20);
	expect(s, 20 * SEC_NS, one_more_is_acked, "writes are acknowledged");
	x = crash_both(s, how);
	restore(x, &copy);
	return x;
}

static bool is_told_of_stale_peer(struct sim *s)
{
	struct sim_site *survivor = peer_of(&s->sites[s->w->seed % 2]);
	struct group_status *status = calloc(1, sizeof(*status));
	bool told;

	assert(status != NULL);
	told = sim_site_serving(survivor) &&
	       conductor_group_status(site_conductor(survivor->site), 0, status) &&
	       status->state == GROUP_SUSPENDED && status->outlook.peer_replaced;
	free(status);
	return told;
}

/*
 * A store that is known to be stale cannot confirm the journal of a site that has rebooted (J4).  That
 * site must say so, and wait until an operator accepts a possible loss.
 */
static void accept_the_survivor(struct sim *s, struct sim_site *survivor)
{
	expect(s, 10 * SEC_NS, is_told_of_stale_peer, "the status names the stale peer");
	expect_closed_for(s, 10 * SEC_NS);
	if (!s->failed && ask_role(s, survivor->id - 1, REQUEST_FAILOVER) != -ERR_REFUSED)
		sim_fail(s, "a failover did not ask for consent");
	s->force_on = s->force_accept = true;
	if (!s->failed && ask_role(s, survivor->id - 1, REQUEST_FAILOVER) != 0)
		sim_fail(s, "the failover: %s", survivor->role->text);
	s->force_accept = false;
}

/* The final verification shows that no write was lost. */
static void never_serves_without_them(struct sim *s, enum world_crash_how how)
{
	struct sim_site *x = lose_last_writes(s, how);

	sim_site_boot(x);
	expect_closed_for(s, 10 * SEC_NS);
	for (uint32_t round = 0; round < 3 && !s->failed; round++) {
		sim_site_boot(peer_of(x)); /* perhaps for too short a time to repair x */
		sim_run(s, prng_below(&s->prng, 1500 * MS_NS), NULL);
		sim_site_crash(peer_of(x), WORLD_CRASH_KILL, FOREVER);
		restart_daemon(x);
		sim_run(s, 8 * SEC_NS, NULL);
	}
	sim_site_boot(peer_of(x));
	if (how == WORLD_CRASH_POWER && s->kinds[SIM_OLDER] != 0)
		accept_the_survivor(s, peer_of(x));
}

void last_writes_are_lost_while_the_daemon_is_down(struct sim *s)
{
	never_serves_without_them(s, WORLD_CRASH_KILL);
}

void last_writes_are_lost_in_a_power_failure(struct sim *s)
{
	never_serves_without_them(s, WORLD_CRASH_POWER);
}

static bool b_began_its_epoch(struct sim *s)
{
	struct replica_status st;

	replica_status(sim_site_replica(&s->sites[1]), &st);
	return st.epoch.site == s->sites[1].id;
}

static bool b_has_a_write(struct sim *s)
{
	struct replica_status st;

	replica_status(sim_site_replica(&s->sites[1]), &st);
	return st.durable.v > st.commit.v + BLOCK_BYTES; /* more than the EPOCH record */
}

/* The disks are slowed down so that no record at b shows that anything of its epoch was committed. */
void copy_from_before_a_switchover_does_not_claim(struct sim *s)
{
	struct sim_site *a = &s->sites[0];
	uint8_t **copy;

	expect_quiet(s);
	copy = sim_disk_save(a->disk);
	sim_ask_role(a, REQUEST_SWITCHOVER);
	expect(s, 2 * SEC_NS, b_began_its_epoch, "b takes over");
	a->disk->write_ns += 100 * MS_NS;
	client_resume(s->clients[0]);
	s->acked_before = client_stats(s->clients[0])->acked;
	expect(s, SEC_NS, b_has_a_write, "b journals a write");
	s->sites[1].disk->faults.stuck = true;
	s->sites[1].disk->faults.torn_ppm = 0;
	expect(s, SEC_NS, one_more_is_acked, "b acknowledges it");
	(void)crash_both(s, WORLD_CRASH_POWER);
	a->disk->write_ns -= 100 * MS_NS;
	restore(a, &copy);
	sim_site_boot(a);
	expect_closed_for(s, 3 * SEC_NS);
	cut(s, 1, 2, true); /* b can answer a, but cannot claim first */
	sim_site_boot(&s->sites[1]);
	sim_run(s, 5 * SEC_NS, NULL);
	cut(s, 1, 2, false);
	expect(s, 5 * SEC_NS, b_is_open, "b has the longer journal");
}
