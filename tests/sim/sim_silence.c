/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `holder release --if-silent` through crashes, cut links and switchovers.
 *
 * The holder of a volume works and pauses at random, and its release is requested all the time.  A release
 * may succeed only if the required time has passed since the client's last reply, since the grant and since
 * the group's last promotion.  In a healthy cluster, a holder that has paused for longer must be released.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/shard/volume/silence.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/runner.h"

#define STEPS 400U
#define SILENT_MS 4000U
#define SLACK_NS (100 * MS_NS) /* for a reply to reach the client, or a view the observer */

enum { RELEASES, REFUSALS, PROMOTIONS, KINDS };
static struct runner_kind kinds[KINDS] = {
	{"releases", 0, true}, {"refusals", 0, true}, {"promotions", 0, true}};

static const char *const mutants[] = {"none", "inherit-silence", NULL};

struct holding {
	struct cluster_run *r;
	struct run_group *g;
	uint64_t epoch, began_at; /* of the grant or the promotion, whichever was later */
	uint64_t epoch_seen_at;
	char export[64];
	bool held;
};

static int change_holder(struct holding *h, bool release)
{
	struct conductor_request *q = pool_request(&h->r->pool, REQUEST_HOLDER, h->g->name);

	q->object = OBJECT_VOLUME;
	q->name[0] = 'v';
	q->deadline_ms = 1000;
	q->force = h->export[0] == '\0'; /* the client may have written before its first token */
	*label_args(q) = (struct label_args){
		.holder.node = "node", .release = release, .silent_ms = release ? SILENT_MS : 0};
	return pool_submit(run_primary(h->r, h->g));
}

static void grant(struct holding *h)
{
	uint64_t asked_at = h->r->pool.w->now;
	char export[sizeof(h->export)] = "";

	h->held = change_holder(h, false) == 0;
	if (!h->held)
		return;
	snprintf(export, sizeof(export), "%s/v+%.16s", h->g->name,
		 label_args(&h->r->pool.request)->holder.token);
	if (strcmp(export, h->export) == 0)
		return;
	memcpy(h->export, export, sizeof(export));
	client_set_export(h->g->client, export);
	h->began_at = asked_at;
}

static void try_release(struct holding *h)
{
	uint64_t since = max_u64(h->began_at, client_stats(h->g->client)->last_ack_at);
	int rc = change_holder(h, true);

	kinds[REFUSALS].count += rc == -ERR_IN_USE;
	if (rc == 0 && h->r->pool.w->now + SLACK_NS < since + SILENT_MS * MS_NS)
		pool_fail(&h->r->pool, "the holder was released after a silence of %llu ms",
			  (unsigned long long)((h->r->pool.w->now - since) / MS_NS));
	kinds[RELEASES].count += rc == 0;
	/* After a timeout the outcome is unknown, so the next step sets the holder again. */
	h->held = rc == -ERR_IN_USE;
}

static void random_event(struct holding *h)
{
	struct cluster_run *r = h->r;
	struct pool_node *primary = run_primary(r, h->g), *peer = run_peer(r, h->g);
	uint32_t kind = run_draw(r, 40);

	if (kind == 0 || kind == 1)
		client_quiesce(h->g->client);
	else if (kind == 2)
		client_resume(h->g->client);
	else if (kind == 3 && run_has_copies(r, h->g))
		pool_crash(primary, WORLD_CRASH_POWER, (1 + run_draw(r, 4)) * SEC_NS);
	else if (kind == 4 && peer != NULL)
		run_cut(primary, peer, true);
	else if (kind < 9)
		run_mend(r);
}

/* A promotion can also happen while a request waits, so it counts from the last look at the epoch. */
static void step(struct holding *h)
{
	random_event(h);
	pool_run(&h->r->pool, (100 + run_draw(h->r, 400)) * MS_NS);
	if (h->g->view.epoch != h->epoch) {
		h->epoch = h->g->view.epoch;
		h->began_at = max_u64(h->began_at, h->epoch_seen_at);
		kinds[PROMOTIONS].count++;
	}
	h->epoch_seen_at = h->r->pool.w->now;
	if (!run_is_served(h->r, h->g))
		return;
	if (h->held)
		try_release(h);
	else
		grant(h);
}

static void expect_release_of_idle_holder(struct holding *h)
{
	client_quiesce(h->g->client);
	if (!run_heal(h->r) || !pool_run(&h->r->pool, 5 * SEC_NS))
		return;
	grant(h);
	pool_run(&h->r->pool, (SILENT_MS + 1000) * MS_NS);
	if (!h->held || change_holder(h, true) != 0)
		pool_fail(&h->r->pool, "a silent holder stays: %s", h->r->pool.request.text);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	struct cluster_run *r =
		run_open(seed, POOL_RAFT, 2, 4, opts->mutant != 0 ? SILENCE_MUTANT_INHERIT : 0);
	struct holding h = {r, run_create_group(r, r->pool.nodes)};

	r->clients_follow = true;
	if (run_await(r, run_has_copies, "the new group has its copies")) {
		run_create_volume(r, h.g, "v");
		run_start_client(r, h.g);
		h.epoch = h.g->view.epoch;
		for (uint32_t i = 0; i < STEPS && !r->pool.failed; i++)
			step(&h);
		expect_release_of_idle_holder(&h);
	}
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	run_close(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_silence",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 2,
			   .run = run};

	return runner_main(&r, argc, argv);
}
