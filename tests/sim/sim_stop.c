/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `site safe-to-stop` is tested by acting on its answer (rule PL17).
 *
 * Two to five sites hold groups with two and three copies.  In each round, random links are cut and a
 * member may be lost.  Every site is then asked about one of them.  All that answer must agree, and a
 * cluster without a fault must say yes.  After a yes, that site is stopped: each group that was served
 * must accept writes without it, and must have as many copies as before when it has returned.
 * A site cannot rejoin without the quorum, so one that had lost it returns with its links repaired.
 * The last rounds divide the sites into two sides.  Every fourth seed uses etcd.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/state/shard.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/runner.h"
#include "tests/sim/site_etcd.h"

#define ROUNDS 13U
#define PARTITION_ROUNDS 3U
#define GROUPS 3U
#define FAILOVER_MS 10000U
#define REJOIN_MS 120000U

enum { STOPS, STOPS_WITH_FAULT, REFUSALS, KINDS };
static struct runner_kind kinds[KINDS] = {
	{"stops", 0, true}, {"stops during another fault", 0, true}, {"refusals", 0, true}};

static const char *const mutants[] = {"none", "stop-own-links", NULL};

struct verdict {
	struct reply reply;
	enum { VERDICT_NONE, VERDICT_SAFE, VERDICT_UNSAFE } value;
	char note[128];
};

static void take_verdict(struct reply *reply, Adm__Response__BodyCase which, ProtobufCMessage *body)
{
	struct verdict *v = container_of(reply, struct verdict, reply);
	const Adm__ClusterReply *m = (const Adm__ClusterReply *)body;

	v->value = VERDICT_SAFE;
	for (size_t i = 0; i < m->n_groups; i++) {
		if (!m->groups[i]->blocks)
			continue;
		v->value = VERDICT_UNSAFE;
		snprintf(v->note, sizeof(v->note), "%s: %s", m->groups[i]->name,
			 m->groups[i]->note);
	}
}

static struct verdict ask(struct cluster_run *r, struct pool_node *at, struct pool_node *about)
{
	struct conductor_request *q = pool_request(&r->pool, REQUEST_CLUSTER, "");
	Adm__ClusterRequest m = ADM__CLUSTER_REQUEST__INIT;
	struct verdict v = {{take_verdict}};

	m.stop_site = about->name;
	q->c = pool_conductor(at);
	if (q->c != NULL && command_cluster(q, &m) && pool_submit(at) == 0)
		q->kind->reply(q, &v.reply);
	return v;
}

/* The answer on which all sites agree, or VERDICT_NONE if none can tell. */
static struct verdict ask_everywhere(struct cluster_run *r, struct pool_node *about)
{
	const struct pool_node *first = NULL;
	struct verdict agreed = {0};

	FOR_EACH_SITE(n, r) {
		struct verdict v = ask(r, n, about);

		if (v.value == VERDICT_NONE)
			continue;
		if (first != NULL && v.value != agreed.value)
			pool_fail(&r->pool, "%s and %s disagree about %s: '%s' and '%s'",
				  first->name, n->name, about->name, agreed.note, v.note);
		first = n;
		agreed = v;
	}
	return agreed;
}

/* Both sides still reach the witness or etcd.  Returns the number of cuts. */
static uint32_t partition_sites(struct cluster_run *r)
{
	uint32_t sides = run_draw(r, 1U << r->pool.site_count), count = 0;

	for (uint32_t a = 0; a < r->pool.site_count; a++) {
		for (uint32_t b = 0; b < a; b++) {
			if (((sides >> a ^ sides >> b) & 1) == 0)
				continue;
			pool_say(&r->pool, "cutting %s from %s", r->pool.nodes[a].name,
				 r->pool.nodes[b].name);
			run_cut(&r->pool.nodes[a], &r->pool.nodes[b], true);
			count++;
		}
	}
	return count;
}

static uint32_t add_faults(struct cluster_run *r, uint32_t round)
{
	bool partitions = round >= ROUNDS - PARTITION_ROUNDS;
	uint32_t cuts = partitions ? 0 : run_draw(r, 4);
	uint32_t count = partitions ? partition_sites(r) : 0;

	for (uint32_t i = 0; i < cuts; i++) {
		struct pool_node *a = &r->pool.nodes[run_draw(r, r->pool.site_count)];
		struct pool_node *b = &r->pool.nodes[run_draw(r, r->pool.node_count)];

		if (a == b)
			continue;
		pool_say(&r->pool, "cutting %s from %s", a->name, b->name);
		run_cut(a, b, true);
		count++;
	}
	if (run_draw(r, 5) != 0)
		return count;
	pool_crash(&r->pool.nodes[run_draw(r, r->pool.site_count + (r->pool.etcd == NULL))],
		   WORLD_CRASH_POWER, 0);
	return count + 1;
}

static bool accepts_writes(struct cluster_run *r, const struct run_group *g, uint32_t within_ms)
{
	const struct client_stats *stats = client_stats(g->client);
	uint64_t since = r->pool.w->now + 100 * MS_NS;

	for (uint32_t ms = 0; ms < within_ms && stats->last_write_ack < since; ms += 100)
		pool_run(&r->pool, 100 * MS_NS);
	return stats->last_write_ack >= since;
}

static void restart(struct cluster_run *r, struct pool_node *n, const bool served[GROUPS])
{
	bool had_quorum = authority_has_quorum(pool_conductor(n)->site.authority);
	uint32_t copies[GROUPS];

	for (uint32_t i = 0; i < GROUPS; i++)
		copies[i] = vg_isr_count(&r->groups[i].view);
	pool_crash(n, run_draw(r, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, 0);
	for (uint32_t i = 0; i < GROUPS; i++)
		if (served[i] && !accepts_writes(r, &r->groups[i], FAILOVER_MS))
			pool_fail(&r->pool, "%s is not served after the approved stop of %s",
				  r->groups[i].name, n->name);
	if (r->pool.etcd != NULL) /* no site relays to etcd, and a starting site needs it */
		run_cut(n, &r->pool.nodes[r->pool.site_count], false);
	for (uint32_t i = 0; !had_quorum && i < r->pool.node_count; i++)
		run_cut(n, &r->pool.nodes[i], false);
	pool_boot(n);
	for (uint32_t i = 0, ms = 0; i < GROUPS && pool_run(&r->pool, 100 * MS_NS); ms += 100) {
		if (!served[i] || vg_isr_count(&r->groups[i].view) >= copies[i])
			i++;
		else if (ms > REJOIN_MS)
			run_report_stuck(r, &r->groups[i], "the restarted site has rejoined");
	}
}

static void play_round(struct cluster_run *r, uint32_t round)
{
	struct pool_node *n = &r->pool.nodes[run_draw(r, r->pool.site_count)];
	uint32_t faults = add_faults(r, round);
	bool served[GROUPS];
	struct verdict v;

	/* The votes have moved by then, so that nothing changes between the questions. */
	pool_run(&r->pool, (faults != 0 ? 40 + run_draw(r, 10) : run_draw(r, 3)) * SEC_NS);
	for (uint32_t i = 0; i < GROUPS; i++)
		served[i] = accepts_writes(r, &r->groups[i], 2000);
	if (pool_conductor(n) == NULL)
		return;
	v = ask_everywhere(r, n);
	pool_say(&r->pool, "the verdict on %s is %d %s", n->name, v.value, v.note);
	if (faults == 0 && v.value != VERDICT_SAFE)
		pool_fail(&r->pool, "%s cannot be stopped in a healthy cluster: %s", n->name,
			  v.note);
	kinds[REFUSALS].count += v.value == VERDICT_UNSAFE;
	if (v.value != VERDICT_SAFE)
		return;
	restart(r, n, served);
	kinds[STOPS].count++;
	kinds[STOPS_WITH_FAULT].count += faults != 0;
}

static void add_group(struct cluster_run *r, uint8_t copies)
{
	struct run_group *g = run_create_copies(r, r->pool.nodes, copies,
						(uint8_t)(copies == 3 ? 1 + run_draw(r, 2) : 1));

	if (!run_await(r, run_has_copies, "the new group has its copies"))
		return;
	run_create_volume(r, g, "v");
	run_start_client(r, g);
	*group_args(pool_request(&r->pool, REQUEST_GROUP_SET, g->name)) =
		(struct group_args){.config.rebuild_after_s = VG_REBUILD_NEVER,
				    .given = OPTION_BIT(GROUP_OPTION_REBUILD_AFTER)};
	run_must(run_primary(r, g));
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	uint32_t sites = 2 + (uint32_t)((seed + seed / 4) % 4);
	struct cluster_run *r = run_open(seed, seed % 4 != 0 ? POOL_RAFT : POOL_ETCD, sites, 16,
					 opts->mutant != 0 ? PLAN_MUTANT_STOP_OWN_LINKS : 0);

	if (r->pool.etcd != NULL)
		sim_etcd_set_reliable(r->pool.etcd, true);
	r->clients_follow = true;
	r->think_ns = 400 * MS_NS;
	for (uint32_t i = 0; i < GROUPS && !r->pool.failed; i++)
		add_group(r, i == 0 && sites > 2 ? 3 : 2);
	for (uint32_t i = 0; i < ROUNDS && run_heal(r) && pool_run(&r->pool, 5 * SEC_NS); i++) {
		pool_say(&r->pool, "round %u", i);
		play_round(r, i);
	}
	run_heal(r);
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	run_close(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_stop",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 4,
			   .run = run};

	return runner_main(&r, argc, argv);
}
