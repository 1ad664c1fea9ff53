/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/heal.c: a site comes back by itself, or by a word. */
#include "tests/scenario/heal.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/repl/repl.h"
#include "engine/store/snapshot.h"
#include "engine/shard/volume/volume.h"
#include "proto/record.h"
#include "tests/scenario/force.h"
#include "proto/repl.h"
#include "tests/sim/site_sim.h"

static void expect(struct sim *s, uint64_t ns, bool (*pred)(struct sim *s), const char *what)
{
	if (!sim_run(s, ns, pred))
		sim_fail(s, "not within %llu ms: %s", (unsigned long long)(ns / MS_NS), what);
}

static void cut(struct sim *s, uint32_t a, uint32_t b, bool on)
{
	world_cut(s->sites[a].node, s->sites[b].node, on);
	world_cut(s->sites[b].node, s->sites[a].node, on);
}

static bool isr_is_one(struct sim *s)
{
	return __builtin_popcount(s->newest.isr) == 1;
}

static bool b_serves(struct sim *s)
{
	return sim_site_serving(&s->sites[1]);
}

/* What b lacks, as a knows it. */
static uint64_t lag_of_b(struct sim *s)
{
	struct group_status g;

	if (!conductor_group_status(site_conductor(s->sites[0].site), 0, &g))
		return 0;
	for (uint32_t i = 0; i < g.peer_count; i++)
		if (g.peers[i].site == s->sites[1].id)
			return g.peers[i].lag_bytes;
	return 0;
}

static uint64_t share_of_b(struct sim *s)
{
	return replica_pin_quota_bytes(sim_site_replica(&s->sites[0]));
}

/* More than a would have in its journal anyhow. */
static bool b_lacks_half_its_share(struct sim *s)
{
	return lag_of_b(s) > share_of_b(s) / 2;
}

static bool a_feeds_b(struct sim *s)
{
	struct group_status g;

	return conductor_group_status(site_conductor(s->sites[0].site), 0, &g) &&
	       g.state != GROUP_DEGRADED;
}

/* b stops cleanly and starts while it sees nobody but the witness, and meets a again two minutes later: that costs the tail
 * at most, and nobody has taken over.  Nothing is copied when the tail fits the share of away.c; else less than the tail. */
static void restarted_after(struct sim *s, uint64_t more_ns)
{
	const struct counters *c = s->sites[0].engine->env.counters;
	uint64_t epoch = s->newest.epoch, base = c->v[CTR_REPL_BASE_BYTES], lag, share, copied;

	cut(s, 0, 1, true);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	expect(s, 5 * SEC_NS, b_lacks_half_its_share, "b lacks some writes");
	sim_run(s, more_ns, NULL);
	client_quiesce(s->clients[0]);
	sim_site_stop(&s->sites[1], 500 * MS_NS);
	sim_run(s, SEC_NS, NULL);
	expect(s, 10 * SEC_NS, b_serves, "b is up again");
	sim_run(s, 120 * SEC_NS, NULL);
	if (s->failed)
		return;
	lag = lag_of_b(s);
	share = share_of_b(s);
	cut(s, 0, 1, false);
	expect(s, 10 * SEC_NS, a_feeds_b, "a feeds b again");
	client_resume(s->clients[0]); /* not before: it would make the tail longer */
	expect(s, 10 * SEC_NS, sim_is_in_sync, "b is in sync again");
	copied = c->v[CTR_REPL_BASE_BYTES] - base;
	if (s->newest.epoch != epoch)
		sim_fail(s, "the primary changed");
	if (copied > (lag <= share ? 0 : lag))
		sim_fail(s, "b lacked %llu bytes, its share is %llu, and %llu were copied",
			 (unsigned long long)lag, (unsigned long long)share,
			 (unsigned long long)copied);
}

void restarted_beside_the_witness(struct sim *s)
{
	restarted_after(s, 0);
}

void restarted_after_many_writes(struct sim *s)
{
	restarted_after(s, 3 * SEC_NS);
}

static bool client_moved(struct sim *s)
{
	return client_stats(s->clients[0])->acked > s->acked_before + 5;
}

static bool a_answered(struct sim *s)
{
	int rc;

	return sim_role_answered(&s->sites[0], &rc);
}

static void rot_newest_record(struct sim_disk *d)
{
	for (uint32_t i = 1; i <= SIM_FUA_KEPT && i <= d->fua_next; i++) {
		uint64_t off = d->fua[(d->fua_next - i) % SIM_FUA_KEPT].off;
		uint32_t magic;

		sim_disk_peek(d, off, &magic, sizeof(magic));
		if (magic != RECORD_MAGIC)
			continue;
		sim_disk_flip(d, off + 100, 3);
		return;
	}
}

/* The newest record of the primary rots; it restarts before b would claim, and must ask b (J4). */
void primary_restarts_with_a_rotten_tail(struct sim *s)
{
	struct sim_disk *d = s->sites[0].disk;
	int rc = 0;

	client_quiesce(s->clients[0]);
	sim_run(s, 300 * MS_NS, NULL);
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, 1000 * SEC_NS);
	s->sites[0].rotten = true;
	rot_newest_record(d);
	sim_run(s, 30 * MS_NS, NULL);
	sim_site_boot(&s->sites[0]);
	client_resume(s->clients[0]);
	s->acked_before = client_stats(s->clients[0])->acked;
	expect(s, 15 * SEC_NS, client_moved, "writes are acknowledged after the restart");
	sim_run(s, 3 * SEC_NS, NULL);
	if (s->failed || sim_is_in_sync(s))
		return;
	/* a's history ends in a record that cannot be read: it has stopped by J7, nothing is cut.  An operator decides. */
	sim_ask_role(&s->sites[0], REQUEST_RESYNC);
	expect(s, 6 * SEC_NS, a_answered, "the operator is answered");
	(void)sim_role_answered(&s->sites[0], &rc);
	if (rc != 0)
		sim_fail(s, "a is not rebuilt: %s: %s", err_name(rc), s->sites[0].role->text);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "a, rebuilt, is in sync");
}

static bool a_says_in_sync(struct sim *s)
{
	struct group_status g;

	return conductor_group_status(site_conductor(s->sites[0].site), 0, &g) &&
	       g.state == GROUP_IN_SYNC;
}

static bool b_answered(struct sim *s)
{
	int rc;

	return sim_role_answered(&s->sites[1], &rc);
}

/* b lacks nothing, so that its copy is complete before the quorum, which is far away, has heard that a goes on without b. */
void rebuilt_in_a_moment(struct sim *s)
{
	client_quiesce(s->clients[0]);
	sim_run(s, SEC_NS, NULL);
	world_link_set(s->sites[0].node, s->sites[2].node, 100 * MS_NS, 0);
	world_link_set(s->sites[1].node, s->sites[2].node, 100 * MS_NS, 0);
	sim_ask_role(&s->sites[1], REQUEST_RESYNC);
	expect(s, 5 * SEC_NS, b_answered, "the operator is answered");
	expect(s, 20 * SEC_NS, a_says_in_sync, "a says in-sync");
	if (sim_run(s, SEC_NS, isr_is_one))
		sim_fail(s, "a said in-sync while it was dropping b");
	client_resume(s->clients[0]);
}

static uint64_t hold_down_ms(struct sim *s)
{
	static struct group_status g;

	return conductor_group_status(site_conductor(s->sites[0].site), 0, &g) && g.peer_count != 0
		       ? g.peers[0].hold_down_ms
		       : 0;
}

/* An operator's word is no flapping: b waits no longer the fifth time than the first. */
void rebuilt_again_and_again(struct sim *s)
{
	uint64_t most = 0;

	for (uint32_t i = 0; i < 5 && !s->failed; i++) {
		sim_ask_role(&s->sites[1], REQUEST_RESYNC);
		expect(s, 5 * SEC_NS, b_answered, "the operator is answered");
		for (uint32_t k = 0; k < 200 && (k < 20 || !a_says_in_sync(s)); k++) {
			sim_run(s, 100 * MS_NS, NULL);
			most = hold_down_ms(s) > most ? hold_down_ms(s) : most;
		}
		expect(s, 20 * SEC_NS, a_says_in_sync, "b, rebuilt, is in sync");
	}
	if (!s->failed && (most == 0 || most > 1000))
		sim_fail(s, "b is held down for %llu ms", (unsigned long long)most);
}

static bool b_is_primary(struct sim *s)
{
	return s->newest.primary == 2 && sim_is_in_sync(s);
}

static bool a_is_primary(struct sim *s)
{
	return s->newest.primary == 1 && sim_is_in_sync(s);
}

/* The word to rebuild b was of what it had then.  It has served since, and follows again like any other. */
void promoted_before_it_is_rebuilt(struct sim *s)
{
	const uint64_t *at_b = s->sites[1].engine->env.counters->v;
	uint64_t compares;

	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, 3 * SEC_NS);
	sim_run(s, MS_NS, NULL);
	sim_ask_role(&s->sites[1], REQUEST_RESYNC); /* it begins when a can be reached */
	expect(s, 20 * SEC_NS, b_is_primary, "b serves, a follows");
	expect(s, 10 * SEC_NS, b_answered, "the operator is answered");
	if (!s->failed && s->sites[1].role->done.rc == 0)
		sim_fail(s, "the operator is told that b is rebuilt");
	compares = at_b[CTR_REPL_COMPARES];
	sim_ask_role(&s->sites[1], REQUEST_SWITCHOVER);
	expect(s, 20 * SEC_NS, a_is_primary, "a serves again");
	sim_run(s, 2 * SEC_NS, NULL);
	if (at_b[CTR_REPL_COMPARES] != compares)
		sim_fail(s, "b is rebuilt, though it has served");
}

/* --- snapshots that are older than the copy at b --- */

#define EARLIER 4u

static const char *const earlier_names[EARLIER] = {"s0", "s1", "s2", "s3"};

static uint32_t earlier_at_b(struct sim *s)
{
	struct replica *b = sim_site_replica(&s->sites[1]);
	struct snapshot_info i;
	uint32_t n = 0;

	for (uint32_t k = 0; b != NULL && k < EARLIER; k++)
		n += replica_snapshot_by_name(b, earlier_names[k], &i) == 0;
	return n;
}

static bool one_is_there(struct sim *s)
{
	return earlier_at_b(s) >= 1;
}

/* s2 is being copied. */
static bool s2_is_coming(struct sim *s)
{
	struct replica *staging =
		sim_site_replica(&s->sites[1]) == NULL
			? NULL
			: replica_staging(site_store(s->sites[1].site), &s->group);
	struct snapshot_info i;
	struct uuid aside;

	if (staging == NULL ||
	    replica_snapshot_by_name(sim_site_replica(&s->sites[0]), earlier_names[2], &i) < 0)
		return false;
	aside = replica_stage_aside(staging);
	return uuid_equal(&aside, &i.uuid);
}

/* All but s2, which was deleted while it came. */
static bool rest_is_there(struct sim *s)
{
	return earlier_at_b(s) >= EARLIER - 1;
}

static void expect_equal(struct sim *s, const char *name)
{
	struct snapshot_info a, b;
	uint64_t digest;

	if (s->failed)
		return;
	if (replica_snapshot_by_name(sim_site_replica(&s->sites[0]), name, &a) < 0 ||
	    replica_snapshot_by_name(sim_site_replica(&s->sites[1]), name, &b) < 0 ||
	    !uuid_equal(&a.uuid, &b.uuid) || a.lsn.v != b.lsn.v || a.time.v != b.time.v) {
		sim_fail(s, "snapshot %s is not the same at b", name);
		return;
	}
	digest = sim_snapshot_digest(s, &s->sites[0], &a.uuid);
	if (!s->failed && digest != sim_snapshot_digest(s, &s->sites[1], &a.uuid))
		sim_fail(s, "snapshot %s has another content at b", name);
}

/* b is away while they are made, and so long that it is copied: it is in sync first, then they come, though it is lost
 * and comes back meanwhile, and though one of them is deleted while it comes. */
void earlier_snapshots_come(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, 1000 * SEC_NS);
	for (uint32_t k = 0; k < EARLIER && !s->failed; k++) {
		sim_run(s, 4 * SEC_NS, NULL);
		sim_snapshot_ask(s, &s->sites[0], true, earlier_names[k]);
	}
	sim_run(s, 30 * SEC_NS, NULL);
	/* Otherwise copying them takes less time than a decision of the quorum. */
	s->w->links[s->sites[0].node->id][s->sites[1].node->id].bytes_per_sec = 10000000;
	sim_site_boot(&s->sites[1]);
	expect(s, 10 * SEC_NS, sim_is_in_sync, "b is in sync again");
	if (!s->failed && earlier_at_b(s) == EARLIER)
		sim_fail(s, "b was in sync only when it had all snapshots");
	expect(s, 10 * SEC_NS, one_is_there, "the first snapshot comes");
	sim_site_crash(&s->sites[1], WORLD_CRASH_KILL, SEC_NS);
	expect(s, 60 * SEC_NS, s2_is_coming, "the third one is coming");
	if (!s->failed)
		sim_snapshot_ask(s, &s->sites[0], false, earlier_names[2]);
	expect(s, 60 * SEC_NS, rest_is_there, "the others come");
	sim_run(s, 5 * SEC_NS, NULL);
	if (!s->failed && earlier_at_b(s) != EARLIER - 1)
		sim_fail(s, "b has a snapshot that was deleted");
	for (uint32_t k = 0; k < EARLIER; k++)
		if (k != 2)
			expect_equal(s, earlier_names[k]);
}

/* b was away while a snapshot was deleted, and is copied: nobody but a person deletes what may be the last copy, and only there,
 * and only what the primary has not. */
void last_copy_is_deleted_by_hand(struct sim *s)
{
	struct snapshot_info i;
	int rc;

	sim_snapshot_ask(s, &s->sites[0], true, "kept");
	sim_snapshot_ask(s, &s->sites[0], true, "gone");
	sim_run(s, SEC_NS, NULL);
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, 1000 * SEC_NS);
	sim_run(s, 3 * SEC_NS, NULL);
	if (!s->failed)
		sim_snapshot_ask(s, &s->sites[0], false, "gone");
	sim_run(s, 40 * SEC_NS, NULL);
	s->repl_test[1].lost_link_kinds = 1u << LINK_SNAPS_DELETED; /* the proof of the deletion */
	sim_site_boot(&s->sites[1]);
	sim_run(s, 10 * SEC_NS, NULL); /* a waits so long for b to apply it */
	expect(s, 10 * SEC_NS, sim_is_in_sync, "b is in sync again");
	sim_run(s, 3 * SEC_NS, NULL);
	if (s->failed)
		return;
	if (replica_snapshot_by_name(sim_site_replica(&s->sites[1]), "gone", &i) < 0)
		sim_fail(s, "what may be the last copy was deleted by itself");
	rc = s->failed ? 0 : sim_snapshot_try(s, &s->sites[1], false, "kept");
	if (!s->failed && rc != -ERR_NOT_PRIMARY)
		sim_fail(s, "a snapshot that the primary has was deleted at b: %s", err_name(rc));
	if (!s->failed)
		sim_snapshot_ask(s, &s->sites[1], false, "gone");
	if (!s->failed &&
	    (replica_snapshot_by_name(sim_site_replica(&s->sites[1]), "gone", &i) == 0 ||
	     replica_snapshot_by_name(sim_site_replica(&s->sites[1]), "kept", &i) < 0))
		sim_fail(s, "the wrong snapshot was deleted at b");
}

/* A copy that was made wrongly, by a seeded bug at b: the comparison of the sites says where. */
void verify_names_what_differs(struct sim *s)
{
	uint32_t was = s->repl_mutant;

	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, 1000 * SEC_NS);
	sim_run(s, 40 * SEC_NS, NULL);
	s->repl_mutant = REPL_MUTANT_SKIP_UNKNOWN;
	sim_site_boot(&s->sites[1]);
	expect(s, 10 * SEC_NS, sim_is_in_sync, "b is in sync again");
	client_quiesce(s->clients[0]);
	sim_run(s, SEC_NS, NULL);
	if (!s->failed)
		sim_verify_differs(s, SCENARIO_VOLUME_BYTES);
	s->repl_mutant = was;
	client_resume(s->clients[0]);
}

static bool a_has_lost_b(struct sim *s)
{
	struct group_status g;

	return conductor_group_status(site_conductor(s->sites[0].site), 0, &g) &&
	       strcmp(g.peers[0].state, "down") == 0;
}

/* The witness is far away, so a still has its lease while the quorum decides to drop b. */
void stopped_peer_is_not_in_sync(struct sim *s)
{
	client_quiesce(s->clients[0]);
	sim_run(s, SEC_NS, NULL);
	world_link_set(s->sites[0].node, s->sites[2].node, 100 * MS_NS, 0);
	world_link_set(s->sites[1].node, s->sites[2].node, 100 * MS_NS, 0);
	sim_site_stop(&s->sites[1], 3 * SEC_NS);
	expect(s, SEC_NS, a_has_lost_b, "a notices that b has stopped");
	if (sim_run(s, SEC_NS, a_says_in_sync))
		sim_fail(s, "a reports in-sync after b has stopped");
	client_resume(s->clients[0]);
}

/* The size that a client of a would be told; 0 if it is refused. */
static uint64_t size_offered_by_a(struct sim *s)
{
	struct volume_info info = {0};
	char refusal[256];
	struct volume *v;

	if (volume_find(site_conductor(s->sites[0].site), "g/w", 3, &v, refusal, sizeof(refusal)) == 0)
		volume_info(v, &info);
	return info.bytes;
}

static bool a_offers_the_volume(struct sim *s)
{
	return size_offered_by_a(s) != 0;
}

/* Make x the primary, then create or resize the volume g/w there. */
static void size_volume_at(struct sim_site *x, const struct request_kind *kind, uint64_t bytes)
{
	sim_ask_role(x, REQUEST_FAILOVER);
	sim_run(x->sim, 6 * SEC_NS, NULL);
	*x->role = (struct conductor_request){
		.kind = kind, .deadline_ms = 1000, .group = "g", .name = "w"};
	*volume_args(x->role) = (struct volume_args){bytes, BLOCK_BYTES};
	completion_arm(&x->role->done, &x->role_op, 1);
	conductor_submit(site_conductor(x->site), x->role);
	sim_run(x->sim, 2 * SEC_NS, NULL);
}

void role_returns_after_a_resize(struct sim *s)
{
	client_quiesce(s->clients[0]);
	size_volume_at(&s->sites[0], REQUEST_VOLUME_CREATE, BLOCK_BYTES);
	size_volume_at(&s->sites[1], REQUEST_VOLUME_RESIZE, 2 * BLOCK_BYTES);
	sim_ask_role(&s->sites[1], REQUEST_SWITCHOVER);
	expect(s, 5 * SEC_NS, a_offers_the_volume, "a serves again");
	if (size_offered_by_a(s) != 2 * BLOCK_BYTES)
		sim_fail(s, "a offers the size from when it was last primary");
	client_resume(s->clients[0]);
}
