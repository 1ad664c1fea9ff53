/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A pair that streams to a distant site over a slow link.
 *
 * Each phase draws a link and a writer, and has one event: an outage, a crash, users' snapshots or a shortage of
 * space.  The recovery point must then pass that event while the writer continues.  wan_run.c checks the replica
 * and its recovery point all the time.  A run ends with a return to streaming or a switchover during rounds, and no
 * internal snapshot may remain.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/shard/group/rounds.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot_catalog.h"
#include "tests/sim/runner.h"
#include "tests/sim/wan_run.h"

#define PHASES 3U
#define SNAPSHOTS 3U
#define WRITE_NS_MAX (250 * MS_NS)

enum { OUTAGE, FLAPPING, FAILOVER, RESTART, SNAPSHOT, SHORTAGE, EVENTS };
enum { IN_ROUNDS = EVENTS, SWITCHOVERS, AUDITS, AGE_CHECKS, KINDS };
static struct runner_kind kinds[KINDS] = {
	{"outages", 0, true},	       {"flapping links", 0, true}, {"failovers", 0, true},
	{"restarts", 0, true},	       {"snapshots", 0, true},	    {"shortages", 0, true},
	{"events in rounds", 0, true}, {"switchovers", 0, true},    {"audits", 0, true},
	{"checks of the age", 0, true}};

static const char *const mutants[] = {"none",
				      "no-rounds",
				      "round-late-labels",
				      "round-keeps-space",
				      "round-skips-snapshots",
				      "round-drops-backfill",
				      NULL};

struct scenario {
	struct wan_run run;
	uint32_t awaited_write;
	struct {
		bool exists;
		struct uuid uuid;
		uint32_t written;
	} snapshots[SNAPSHOTS];
};

static uint32_t draw(struct wan_run *r, uint32_t below)
{
	return (uint32_t)prng_below(&r->prng, below);
}

static uint64_t link_ns(const struct wan_run *r, uint64_t blocks)
{
	return blocks * BLOCK_BYTES * SEC_NS / r->link_bytes_s;
}

static void await(struct scenario *s, bool (*is_done)(struct scenario *), uint64_t ns,
		  const char *what)
{
	struct pool *p = &s->run.pool;

	for (uint64_t end = p->w->now + ns; wan_run_for(&s->run, 300 * MS_NS) && !is_done(s);)
		if (p->w->now > end)
			pool_fail(p, "timed out until %s", what);
}

static void submit(struct wan_run *r)
{
	struct pool_node *at = wan_primary(r);

	if (pool_submit(at != NULL ? at : r->pool.nodes) < 0)
		pool_fail(&r->pool, "%s: %s", r->pool.request.kind->name, r->pool.request.text);
}

static void create_volume(struct wan_run *r, const char *group, uint64_t bytes, bool thick)
{
	struct conductor_request *q = pool_request(&r->pool, REQUEST_VOLUME_CREATE, group);

	q->name[0] = 'v';
	*volume_args(q) = (struct volume_args){bytes, BLOCK_BYTES};
	volume_args(q)->options.reserve = thick;
	submit(r);
}

static void set_label(struct wan_run *r)
{
	struct conductor_request *q = pool_request(&r->pool, REQUEST_LABEL, WAN_GROUP);
	char value[16];

	(void)snprintf(value, sizeof(value), "%u", r->written);
	q->object = OBJECT_GROUP;
	label_terms_add(&q->terms, TERM_SET, WAN_LABEL, value);
	submit(r);
}

static void draw_link(struct wan_run *r)
{
	uint32_t far = r->pool.nodes[WAN_DISTANT].node->id;
	uint64_t latency_ns = (10 + draw(r, 70)) * MS_NS;

	r->link_bytes_s = (128ULL + draw(r, 512)) << 10U;
	for (struct pool_node *n = r->pool.nodes; n < r->pool.nodes + WAN_DISTANT; n++) {
		world_link_set(n->node, r->pool.nodes[WAN_DISTANT].node, latency_ns, MS_NS);
		r->pool.w->links[n->node->id][far].bytes_per_sec = r->link_bytes_s;
		r->pool.w->links[far][n->node->id].bytes_per_sec = r->link_bytes_s;
	}
}

static void draw_writer(struct wan_run *r, bool overloads)
{
	uint32_t percent = overloads ? 200 + draw(r, 100) : 10 + draw(r, 200);

	r->write_bytes_s = r->link_bytes_s * percent / 100;
	r->hot_blocks = WAN_BLOCKS >> draw(r, 6);
	r->sequential = draw(r, 2) != 0;
	r->write_blocks = 1U << draw(r, 5);
	while (100ULL * r->write_blocks * BLOCK_BYTES < r->write_bytes_s)
		r->write_blocks *= 2;
	pool_say(&r->pool, "link %llu KiB/s, writer at %u %% on %u blocks, %u at a time",
		 (unsigned long long)(r->link_bytes_s >> 10U), percent, r->hot_blocks,
		 r->write_blocks);
}

static void outage(struct wan_run *r, uint64_t ns)
{
	for (int cut = 1; cut >= 0; cut--) {
		for (struct pool_node *n = r->pool.nodes; n < r->pool.nodes + WAN_DISTANT; n++) {
			world_cut(n->node, r->pool.nodes[WAN_DISTANT].node, cut != 0);
			world_cut(r->pool.nodes[WAN_DISTANT].node, n->node, cut != 0);
		}
		if (cut != 0 && wan_run_for(r, ns))
			set_label(r);
	}
}

static bool has_awaited_write(struct scenario *s)
{
	return s->run.replicated >= s->awaited_write;
}

/* No session lasts as long as a round, so the work must add up. */
static void flap(struct scenario *s)
{
	struct wan_run *r = &s->run;
	uint32_t cuts = 0;

	r->hot_blocks = WAN_BLOCKS;
	wan_run_for(r, link_ns(r, WAN_BLOCKS / 2));
	s->awaited_write = r->written;
	while (!has_awaited_write(s) && wan_run_for(r, link_ns(r, WAN_BLOCKS / 3) + 3 * SEC_NS)) {
		outage(r, 12 * SEC_NS);
		if (++cuts > 16)
			pool_fail(&r->pool, "the recovery point stands still on a flapping link");
	}
}

static bool has_snapshots(struct scenario *s)
{
	const struct replica *replica = wan_replica(&s->run.pool.nodes[WAN_DISTANT]);
	struct snapshot_info info;

	for (uint32_t i = 0; i < SNAPSHOTS; i++)
		if ((replica_snapshot_by_uuid(replica, &s->snapshots[i].uuid, &info) == 0) !=
		    s->snapshots[i].exists)
			return false;
	return wan_status(wan_primary(&s->run)).rounds.lacking_snapshots == 0;
}

static void toggle_snapshot(struct scenario *s, uint32_t i)
{
	struct wan_run *r = &s->run;
	bool creates = !s->snapshots[i].exists;
	struct snapshot_info info;
	char name[] = {(char)('a' + i), '\0'};

	wan_detach(r);
	pool_request(&r->pool, creates ? REQUEST_SNAPSHOT_CREATE : REQUEST_SNAPSHOT_DELETE,
		     WAN_GROUP)
		->name[0] = name[0];
	submit(r);
	s->snapshots[i].exists = creates;
	s->snapshots[i].written = r->written;
	if (replica_snapshot_by_name(wan_replica(wan_primary(r)), name, &info) == 0)
		s->snapshots[i].uuid = info.uuid;
	if (creates && wan_status(wan_primary(r)).rounds.active &&
	    strcmp(wan_status(wan_primary(r)).rounds.newest_lacking, name) != 0)
		pool_fail(&r->pool, "status does not name the lacking snapshot");
}

static bool backfill_has_advanced(struct scenario *s)
{
	struct transfer_status t = wan_status(wan_primary(&s->run)).transfer;

	return has_snapshots(s) || (t.kind != NULL && strcmp(t.kind, "snapshot") == 0 &&
				    t.done_bytes >= WAN_BLOCKS / 8 * BLOCK_BYTES);
}

/* No session lasts as long as the copy of a snapshot, so the work must add up. */
static void interrupt_backfill(struct scenario *s)
{
	struct wan_run *r = &s->run;

	r->hot_blocks = WAN_BLOCKS;
	wan_run_for(r, 2 * link_ns(r, WAN_BLOCKS));
	toggle_snapshot(s, 0);
	for (uint32_t cuts = 0; !r->pool.failed && !has_snapshots(s); cuts++) {
		if (cuts > 12)
			pool_fail(&r->pool, "a snapshot never arrives on a flapping link");
		await(s, backfill_has_advanced, 5 * link_ns(r, WAN_BLOCKS) + 60 * SEC_NS,
		      "a part of the snapshot has arrived");
		outage(r, 20 * SEC_NS);
	}
	if (!r->pool.failed && s->snapshots[0].exists &&
	    wan_audit(r, &s->snapshots[0].uuid) != s->snapshots[0].written)
		pool_fail(&r->pool, "the resumed snapshot has another state");
}

static void change_snapshots(struct scenario *s)
{
	struct wan_run *r = &s->run;

	for (uint32_t pass = 0; pass < 2; pass++) {
		for (uint32_t i = 0; i < SNAPSHOTS; i++)
			if ((i == 0 || draw(r, 2) != 0) && wan_run_for(r, draw(r, 4000) * MS_NS))
				toggle_snapshot(s, i);
		await(s, has_snapshots, (3 + 2 * SNAPSHOTS) * link_ns(r, WAN_BLOCKS) + 60 * SEC_NS,
		      "the replica has the same snapshots");
		for (uint32_t i = 0; i < SNAPSHOTS && !r->pool.failed; i++)
			if (s->snapshots[i].exists &&
			    wan_audit(r, &s->snapshots[i].uuid) != s->snapshots[i].written)
				pool_fail(&r->pool, "snapshot %u has another state", i);
	}
}

static bool pair_has_no_round(struct scenario *s)
{
	return store_round_snapshot_count(site_store(s->run.pool.nodes[0].site)) == 0 &&
	       store_round_snapshot_count(site_store(s->run.pool.nodes[1].site)) == 0;
}

/* A thick volume in another group takes nearly all that is left at the primary. */
static void shortage(struct scenario *s)
{
	struct wan_run *r = &s->run;
	const struct store *store = site_store(wan_primary(r)->site);
	struct conductor_request *q;
	bool was_in_rounds;

	pool_request(&r->pool, REQUEST_GROUP_CREATE, "other");
	submit(r);
	was_in_rounds = wan_status(wan_primary(r)).rounds.active;
	create_volume(
		r, "other",
		(store_writable_bytes(store) - store_room_threshold(store, STORE_ROOM_LITTLE)) &
			~(uint64_t)(BLOCK_BYTES - 1),
		true);
	await(s, pair_has_no_round, 2 * SEC_NS, "the round has yielded its space");
	if (was_in_rounds && wan_status(wan_primary(r)).rounds.obstacle == NULL)
		pool_fail(&r->pool, "the lack of space is not reported");
	wan_run_for(r, draw(r, 30) * SEC_NS);
	q = pool_request(&r->pool, REQUEST_GROUP_DELETE, "other");
	q->force = q->purge = true;
	submit(r);
}

static bool pair_is_in_sync(struct scenario *s)
{
	const struct pool_node *n = wan_primary(&s->run);
	struct group_status st;

	return n != NULL && conductor_group_status(pool_conductor(n), 0, &st) &&
	       st.state == GROUP_IN_SYNC;
}

static void event(struct scenario *s, uint32_t kind)
{
	struct wan_run *r = &s->run;
	uint64_t ns = (1 + draw(r, 25)) * SEC_NS;

	pool_say(&r->pool, "event: %s", kinds[kind].name);
	kinds[kind].count++;
	kinds[IN_ROUNDS].count += r->in_rounds;
	if (kind == OUTAGE) {
		outage(r, ns);
	} else if (kind == FLAPPING) {
		flap(s);
	} else if (kind == SNAPSHOT) {
		change_snapshots(s);
		if (!r->pool.failed)
			interrupt_backfill(s);
	} else if (kind == SHORTAGE) {
		shortage(s);
	} else {
		wan_crash(r, kind == FAILOVER ? wan_primary(r) : &r->pool.nodes[WAN_DISTANT], ns);
		wan_run_for(r, ns + SEC_NS);
		await(s, pair_is_in_sync, 60 * SEC_NS, "the pair is in sync");
	}
}

static void await_recovery_point(struct scenario *s)
{
	struct wan_run *r = &s->run;

	s->awaited_write = r->written;
	await(s, has_awaited_write, 3 * link_ns(r, WAN_BLOCKS) + 70 * SEC_NS,
	      "the recovery point has advanced");
	r->excused_until = r->pool.w->now;
}

static void phase(struct scenario *s, uint32_t kind, bool overloads)
{
	struct wan_run *r = &s->run;

	draw_link(r);
	r->excused_until = r->pool.w->now; /* the bound is for one link */
	draw_writer(r, overloads);
	r->changes = 0;
	r->longest_write_ns = 0;
	wan_run_for(r, (30 + draw(r, 70)) * SEC_NS);
	if (r->changes > 2)
		pool_fail(&r->pool, "a steady load changed the way of copying %u times",
			  r->changes);
	if (r->longest_write_ns > WRITE_NS_MAX)
		pool_fail(&r->pool, "a write took %.3f s", (double)r->longest_write_ns / 1e9);
	set_label(r);
	r->excused_until = UINT64_MAX;
	if (!r->pool.failed)
		event(s, kind);
	await_recovery_point(s);
}

static bool is_in_rounds(struct scenario *s)
{
	return s->run.in_rounds;
}

static bool has_no_round(struct scenario *s)
{
	return !s->run.in_rounds && pair_has_no_round(s) &&
	       store_round_snapshot_count(site_store(s->run.pool.nodes[WAN_DISTANT].site)) == 0;
}

static void switch_over(struct scenario *s)
{
	struct wan_run *r = &s->run;
	struct conductor_request *q;

	draw_writer(r, true);
	await(s, is_in_rounds, 60 * SEC_NS, "rounds begin");
	wan_run_for(r, draw(r, 20000) * MS_NS);
	wan_detach(r);
	q = pool_request(&r->pool, REQUEST_SWITCHOVER, WAN_GROUP);
	memcpy(role_args(q)->site, r->pool.nodes[WAN_DISTANT].name, sizeof(r->pool.nodes[0].name));
	q->deadline_ms = 3 * link_ns(r, WAN_BLOCKS) / MS_NS + 20000;
	submit(r);
	if (!r->pool.failed &&
	    (wan_primary(r) != &r->pool.nodes[WAN_DISTANT] || wan_audit(r, NULL) != r->written))
		pool_fail(&r->pool, "the distant site does not serve every write");
	kinds[SWITCHOVERS].count++;
}

static void add_replica(struct wan_run *r)
{
	struct conductor_request *q = pool_request(&r->pool, REQUEST_GROUP_SET, WAN_GROUP);

	memcpy(group_args(q)->async_site, r->pool.nodes[WAN_DISTANT].name,
	       sizeof(r->pool.nodes[0].name));
	submit(r);
}

/* In half of the runs, the replica's first copy competes with the writer. */
static void set_up(struct scenario *s)
{
	struct wan_run *r = &s->run;
	struct conductor_request *q;

	draw_link(r);
	pool_run(&r->pool, 3 * SEC_NS);
	q = pool_request(&r->pool, REQUEST_GROUP_CREATE, WAN_GROUP);
	memcpy(group_args(q)->sync_site, r->pool.nodes[1].name, sizeof(r->pool.nodes[1].name));
	submit(r);
	await(s, pair_is_in_sync, 20 * SEC_NS, "the new pair is in sync");
	create_volume(r, WAN_GROUP, (uint64_t)WAN_BLOCKS * BLOCK_BYTES, false);
	r->excused_until = UINT64_MAX;
	if (draw(r, 2) != 0) {
		r->hot_blocks = WAN_BLOCKS;
		r->write_blocks = 64;
		r->write_bytes_s = 20U << 20U;
		wan_run_for(r, 3 * SEC_NS);
	}
	add_replica(r);
	draw_writer(r, true);
	await_recovery_point(s);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static const char *const zones[] = {"", "", ""};
	struct scenario *s = calloc(1, sizeof(*s));
	struct wan_run *r = &s->run;

	assert(s != NULL);
	prng_init(&r->prng, seed, 93);
	r->pool.mutant = opts->mutant != 0 ? ROUNDS_MUTANT_NEVER + opts->mutant - 1 : 0;
	pool_open(&r->pool, seed,
		  &(struct pool_spec){POOL_RAFT, WAN_DISTANT + 1, zones, 4, .has_distant = true});
	set_up(s);
	for (uint32_t i = 0; i < PHASES && !r->pool.failed; i++)
		phase(s, i == 0 ? (uint32_t)(seed % EVENTS) : draw(r, EVENTS), i == 0);
	if (seed / EVENTS % 2 == seed % 2 && !r->pool.failed)
		switch_over(s);
	r->write_bytes_s = r->link_bytes_s / 8;
	r->write_blocks = 2;
	await(s, has_no_round, 3 * link_ns(r, WAN_BLOCKS) + 120 * SEC_NS,
	      "it streams, and no internal snapshot is left");
	wan_detach(r);
	kinds[AUDITS].count += r->audits;
	kinds[AGE_CHECKS].count += r->age_checks;
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	pool_close(&r->pool);
	free(s);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_wan",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = EVENTS,
			   .run = run};

	return runner_main(&r, argc, argv);
}
