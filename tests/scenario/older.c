/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/scenario/older.c: a store is replaced by an older copy of itself, or by an empty one.  It has the identity and
 * the epochs of a site in sync, or nothing: it is never believed, and filled again (volume/older.c, rules J15).
 */
#include "tests/scenario/older.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot.h"
#include "proto/repl.h"
#include "proto/store.h"
#include "tests/scenario/force.h"
#include "tests/scenario/words.h"
#include "tests/sim/site_sim.h"

#define LONG_NS (1000 * SEC_NS)

static bool client_moved(struct sim *s)
{
	return client_stats(s->clients[0])->acked > s->acked_before + 50;
}

static void writes(struct sim *s)
{
	s->acked_before = client_stats(s->clients[0])->acked;
	expect(s, 20 * SEC_NS, client_moved, "writes are acknowledged");
}

static bool b_is_down(struct sim *s)
{
	return !s->sites[1].node->up;
}

static bool a_is_down(struct sim *s)
{
	return !s->sites[0].node->up;
}

/* A copy of the site's store, made while the site was stopped; then it is in sync again, and more is written. */
static struct sim_disk *copied(struct sim *s, struct sim_site *x)
{
	struct sim_disk *copy = sim_disk_new(x->node, "copy", x->disk->disk.bytes);

	writes(s);
	sim_site_stop(x, LONG_NS);
	expect(s, 20 * SEC_NS, x == &s->sites[0] ? a_is_down : b_is_down, "it has stopped");
	if (s->failed)
		return copy;
	sim_disk_copy(copy, x->disk);
	sim_site_boot(x);
	writes(s); /* until then the view may still be the one from before the stop */
	expect(s, 20 * SEC_NS, sim_is_in_sync, "in sync again");
	writes(s);
	return copy;
}

/* The site is down: its store is another one from now on. */
static void put_back(struct sim_site *x, struct sim_disk *copy)
{
	sim_run(x->sim, 100 * MS_NS, NULL); /* the disk is at rest */
	sim_disk_copy(x->disk, copy);
	x->floor = (struct store_floor){0};
	x->rotten = true; /* it has less than was acknowledged, till it is filled */
	x->put_back = true;
	sim_site_boot(x);
}

/* The other site is away, so that this one is all there is. */
static void comes_back_alone(struct sim *s, struct sim_disk *copy)
{
	uint64_t acked;

	if (s->failed)
		return;
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, LONG_NS);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, LONG_NS);
	put_back(&s->sites[1], copy);
	acked = client_stats(s->clients[0])->acked;
	sim_run(s, 15 * SEC_NS, NULL); /* far longer than a takeover takes */
	if (!s->failed && client_stats(s->clients[0])->acked != acked)
		sim_fail(s, "a store that is not what it was serves");
	if (!s->failed)
		sim_site_boot(&s->sites[0]);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "filled again");
}

void older_store_at_the_secondary(struct sim *s)
{
	comes_back_alone(s, copied(s, &s->sites[1]));
	if (!s->failed && s->kinds[SIM_OLDER] == 0)
		sim_fail(s, "nobody saw that the store is older");
}

void empty_store_at_the_secondary(struct sim *s)
{
	struct sim_site *b = &s->sites[1];
	struct sim_disk *empty = sim_disk_new(b->node, "empty", b->disk->disk.bytes);

	writes(s);
	if (!s->failed && sim_site_format(b, empty))
		comes_back_alone(s, empty);
}

/* b was filled anew, so it lacks a snapshot that is older, when the group goes back to that; then a is lost. */
void rolled_back_to_what_b_lacks(struct sim *s)
{
	struct sim_site *b = &s->sites[1];
	struct sim_disk *empty = sim_disk_new(b->node, "empty", b->disk->disk.bytes);
	struct snapshot_info i;
	int rc;

	if (!sim_site_format(b, empty))
		return;
	sim_run(s, 8 * SEC_NS, NULL); /* more than the journal holds: b is copied */
	client_quiesce(s->clients[0]);
	sim_run(s, SEC_NS, NULL);
	if (!s->failed)
		sim_snapshot_ask(s, &s->sites[0], true, "old");
	if (s->failed)
		return;
	sim_site_crash(b, WORLD_CRASH_POWER, LONG_NS);
	sim_run(s, 3 * SEC_NS, NULL); /* a goes on alone */
	/* Of a large one it would take hours to come. */
	s->repl_test[1].lost_link_kinds = 1u << LINK_SNAPS_ASK | 1u << LINK_SNAPS_TOLD;
	put_back(b, empty);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "filled again");
	if (s->failed)
		return;
	if (replica_snapshot_by_name(sim_site_replica(b), "old", &i) == 0)
		sim_fail(s, "b has the snapshot already");
	if (s->failed)
		return;
	rc = sim_rollback_try(s, &s->sites[0], "old");
	if (!s->failed && (rc != 0) != s->waits)
		sim_fail(s, "the rollback: %s", err_name(rc));
	if (s->waits && !sim_is_in_sync(s))
		sim_fail(s, "a refused rollback has removed b from the in-sync set");
	client_resume(s->clients[0]);
	if (!sim_is_in_sync(s))
		expect(s, 60 * SEC_NS, sim_is_in_sync, "b has what the group is now");
	if (s->failed)
		return;
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, LONG_NS);
	writes(s);
	if (!s->failed)
		sim_site_boot(&s->sites[0]);
}

/* With --on-peer-loss stop the rollback is refused, because b would need a resync to follow it. */
void rolled_back_while_writes_wait_for_b(struct sim *s)
{
	rolled_back_to_what_b_lacks(s);
}

static bool is_quiet(struct sim *s)
{
	return client_is_idle(s->clients[0]);
}

static bool b_is_marked(struct sim *s)
{
	const struct vg_view *v =
		s->kinds[SIM_OLDER] != 0 && sim_site_serving(&s->sites[1])
			? authority_view(site_authority(s->sites[1].site), &s->group)
			: NULL;

	return v != NULL && s->sites[1].node->up;
}

static void nothing_step(struct op *op)
{
	(void)op;
}

/* All of the volume at that site, while nothing is written. */
static void read_all(struct sim *s, struct sim_site *x, uint8_t *data)
{
	for (uint64_t b = 0; b < SCENARIO_VOLUME_BYTES / BLOCK_BYTES && !s->failed; b += 256) {
		struct replica_read rd = {.block = b, .count = 256, .data = data + b * BLOCK_BYTES};
		struct op op;

		op_init(&op, x->engine->env.ready, nothing_step);
		completion_arm(&rd.done, &op, 1);
		replica_read(sim_site_replica(x), &rd);
		while (op.waits != 0 && !s->failed && world_step(s->w))
			;
		if (rd.done.rc != 0)
			sim_fail(s, "%s cannot be read", x->name);
	}
}

/* The group goes back while it is replicated, and its primary is lost: what the client reads then is of that time, and what
 * it has written since. */
void rolled_back_and_lost(struct sim *s)
{
	static uint8_t then[SCENARIO_VOLUME_BYTES] __attribute__((aligned(4096)));
	int rc;

	writes(s);
	client_quiesce(s->clients[0]);
	expect(s, 20 * SEC_NS, is_quiet, "the client is answered");
	if (s->failed)
		return;
	read_all(s, &s->sites[0], then);
	sim_snapshot_ask(s, &s->sites[0], true, "old");
	client_resume(s->clients[0]);
	sim_run(s, 3 * SEC_NS, NULL);
	client_quiesce(s->clients[0]);
	expect(s, 20 * SEC_NS, is_quiet, "the client is answered again");
	rc = s->failed ? 0 : sim_rollback_try(s, &s->sites[0], "old");
	if (rc != 0)
		sim_fail(s, "the rollback: %s", err_name(rc));
	if (s->failed)
		return;
	oracle_adopt(client_oracle(s->clients[0]), sizeof(then), then);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, 3 * SEC_NS);
	client_resume(s->clients[0]);
	writes(s);
}

/* What b has now counts: the rest was declared lost. */
static void adopt_b(struct sim *s)
{
	uint8_t *data = aligned_alloc(BLOCK_BYTES, SCENARIO_VOLUME_BYTES);

	assert(data != NULL);
	read_all(s, &s->sites[1], data);
	if (!s->failed &&
	    !oracle_prefix_check(client_oracle(s->clients[0]), SCENARIO_VOLUME_BYTES, data))
		sim_fail(s, "what was opened is no moment of the past");
	oracle_adopt(client_oracle(s->clients[0]), SCENARIO_VOLUME_BYTES, data);
	free(data);
}

/* a is lost, and all there is of b is an earlier copy: an operator can open that (volume/request_force.c FO5). */
void older_store_is_all_there_is(struct sim *s)
{
	struct sim_disk *copy = copied(s, &s->sites[1]);
	int rc = 0;

	client_quiesce(s->clients[0]);
	expect(s, 20 * SEC_NS, is_quiet, "the client is answered");
	if (s->failed)
		return;
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, LONG_NS);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, LONG_NS);
	put_back(&s->sites[1], copy);
	expect(s, 20 * SEC_NS, b_is_marked, "b knows what it has");
	sim_run(s, 5 * SEC_NS, NULL);
	s->force_on = s->force_accept = true;
	if (!s->failed && (rc = ask_role(s, 1, REQUEST_FAILOVER)) != -ERR_INVALID)
		sim_fail(s, "a store that is not what it was: %s", err_name(rc));
	s->force_taking = true;
	if (!s->failed && (rc = ask_role(s, 1, REQUEST_FAILOVER)) != 0)
		sim_fail(s, "%s: %s", err_name(rc), s->sites[1].role->text);
	s->force_accept = s->force_taking = false;
	if (!s->failed)
		adopt_b(s);
	client_resume(s->clients[0]);
	writes(s);
	if (!s->failed)
		sim_site_boot(&s->sites[0]);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "a follows b");
	s->force_on = false;
}

static bool a_is_primary(struct sim *s)
{
	return s->newest.primary == 1 && sim_is_in_sync(s);
}

/* It is back at once, while the other site is there: it may still think that it is the primary. */
void older_store_at_the_primary(struct sim *s)
{
	struct sim_disk *copy = copied(s, &s->sites[0]);

	if (s->failed)
		return;
	if (!a_is_primary(s)) {
		sim_site_stop(&s->sites[1], 2 * SEC_NS);
		expect(s, 30 * SEC_NS, a_is_primary, "a is the primary again");
	}
	writes(s);
	if (s->failed)
		return;
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, LONG_NS);
	put_back(&s->sites[0], copy);
	writes(s);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "filled again");
}

/* Every leaf of b's maps is lost, both copies, and somebody reads there: b is rebuilt by itself, and can serve. */
void map_of_the_secondary_is_lost(struct sim *s)
{
	static uint8_t data[BLOCK_BYTES] __attribute__((aligned(4096)));
	struct sim_site *b = &s->sites[s->newest.primary == 1 ? 1 : 0];
	struct sim_site *a = &s->sites[s->newest.primary == 1 ? 0 : 1];
	const struct disk_page *h = (const void *)data;
	struct replica_read rd = {.block = 0, .count = 1, .data = data};
	struct op op;

	client_quiesce(s->clients[0]);
	sim_run(s, 3 * SEC_NS, NULL); /* all is folded */
	for (uint64_t at = 0; at < b->disk->disk.bytes; at += PAGE_BYTES) {
		sim_disk_peek(b->disk, at, data, PAGE_BYTES);
		if (h->magic == PAGE_MAGIC && h->kind == PAGE_LEAF)
			sim_disk_flip(b->disk, at + 100, 1);
	}
	if (s->failed || map_forget(replica_map(sim_site_replica(b), 0)) < 0) {
		sim_fail(s, "the map of the secondary is in use");
		return;
	}
	op_init(&op, b->engine->env.ready, nothing_step);
	completion_arm(&rd.done, &op, 1);
	replica_read(sim_site_replica(b), &rd);
	sim_run(s, 20 * MS_NS, NULL);
	if (!s->failed && (op.waits != 0 || rd.done.rc >= 0))
		sim_fail(s, "a block below a lost page was read");
	expect(s, 5 * SEC_NS, isr_is_one, "it is rebuilt");
	client_resume(s->clients[0]);
	expect(s, 30 * SEC_NS, sim_is_in_sync, "it is in sync again");
	s->acked_before = client_stats(s->clients[0])->acked;
	sim_site_crash(a, WORLD_CRASH_POWER, 5 * SEC_NS);
	expect(s, 15 * SEC_NS, client_moved, "it serves");
}
