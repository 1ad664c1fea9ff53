/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Client writes that wait for space, at a pair.
 *
 * In each round, two clients send overlapping writes and zeroes to a volume with holes whose group is at
 * its quota.  One client may then close, or the primary may switch over or crash, before the quota is
 * lifted.  No write may fail or be lost, those that were dropped must never appear, and each block must
 * end with the last write to it that was acknowledged, in the order of submission.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/volume/space_wait.h"
#include "engine/shard/volume/volume.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/runner.h"

#define ROUNDS 8U
#define CLIENTS 2U
#define WRITES 12U
#define BLOCKS 48U
#define WRITE_BLOCKS_MAX 8U

enum { WAITED, PASSED, CLOSES, SWITCHOVERS, CRASHES, KINDS };
static struct runner_kind kinds[KINDS] = {{"writes that waited", 0, true},
					  {"writes that passed", 0, true},
					  {"closes", 0, true},
					  {"switchovers", 0, true},
					  {"crashes", 0, true}};

static const char *const mutants[] = {"none", "waiters-unordered", "waiter-outlives-client", NULL};
static const uint32_t mutant_ids[] = {0, SPACE_WAIT_MUTANT_UNORDERED,
				      SPACE_WAIT_MUTANT_OUTLIVES_CLIENT};

struct request {
	struct volume_io io;
	struct op op;
	uint8_t value; /* of each of its bytes */
	bool dropped;
};

struct scene {
	struct cluster_run *r;
	struct run_group *g;
	struct pool_node *at;
	struct volume_client clients[CLIENTS];
	struct op client_ops[CLIENTS];
	struct request writes[WRITES];
	uint8_t content[BLOCKS];
};

static void ignore(struct op *op)
{
}

static void set_quota(struct scene *s, uint64_t bytes)
{
	label_args(pool_request(&s->r->pool, REQUEST_QUOTA, s->g->name))->quota_bytes = bytes;
	run_must(run_primary(s->r, s->g));
}

static bool attach(struct scene *s)
{
	char name[32], message[256] = "";
	uint32_t bytes = (uint32_t)snprintf(name, sizeof(name), "%s/v", s->g->name);
	struct volume *v;

	s->at = run_primary(s->r, s->g);
	for (uint32_t i = 0; i < CLIENTS && !s->r->pool.failed; i++) {
		op_init(&s->client_ops[i], s->at->engine->env.ready, ignore);
		s->clients[i] = (struct volume_client){0};
		completion_arm(&s->clients[i].revoked, &s->client_ops[i], 1);
		if (volume_find(pool_conductor(s->at), name, bytes, &v, message, sizeof(message)) <
			    0 ||
		    volume_attach(v, &s->clients[i]) < 0)
			pool_fail(&s->r->pool, "cannot attach: %s", message);
	}
	return !s->r->pool.failed;
}

static void detach(struct scene *s)
{
	for (uint32_t i = 0; i < CLIENTS && !s->r->pool.failed; i++)
		volume_detach(&s->clients[i]);
	world_settle(s->r->pool.w);
}

static void submit(struct scene *s, struct request *q, enum volume_io_kind kind, uint32_t block,
		   uint32_t count)
{
	struct env *env = &s->at->engine->env;

	*q = (struct request){.io = {.kind = kind,
				     .off = (uint64_t)block * BLOCK_BYTES,
				     .bytes = (uint64_t)count * BLOCK_BYTES},
			      .value = kind == VOLUME_WRITE ? (uint8_t)(1 + run_draw(s->r, 255))
							    : 0};
	if (kind != VOLUME_ZERO) {
		q->io.buf = buf_take(env->bufs, count * BLOCK_BYTES);
		assert(q->io.buf != NULL);
		memset(q->io.buf->data, q->value, q->io.bytes);
	}
	op_init(&q->op, env->ready, ignore);
	completion_arm(&q->io.done, &q->op, 1);
	volume_submit(&s->clients[run_draw(s->r, CLIENTS)], &q->io);
	world_settle(s->r->pool.w);
}

static bool is_pending(const struct request *q)
{
	return completion_armed(&q->io.done);
}

static bool await(struct scene *s, const struct request *q)
{
	int expected = q->dropped ? -ERR_CLOSED : 0;

	for (uint32_t i = 0; i < 100 && is_pending(q); i++)
		pool_run(&s->r->pool, 50 * MS_NS);
	if (is_pending(q) || q->io.done.rc != expected)
		pool_fail(&s->r->pool, "a request %s instead of ending with %s",
			  is_pending(q) ? "still waits" : err_name(q->io.done.rc),
			  err_name(expected));
	return !s->r->pool.failed;
}

static void apply(struct scene *s, const struct request *q)
{
	if (!q->dropped)
		memset(s->content + q->io.off / BLOCK_BYTES, q->value, q->io.bytes / BLOCK_BYTES);
}

static void verify_and_make_holes(struct scene *s)
{
	struct request *q = s->writes;

	submit(s, q, VOLUME_READ, 0, BLOCKS);
	if (!await(s, q))
		return;
	for (uint32_t i = 0; i < BLOCKS * BLOCK_BYTES && !s->r->pool.failed; i++)
		if (q->io.buf->data[i] != s->content[i / BLOCK_BYTES])
			pool_fail(&s->r->pool, "block %u has %u, not %u", i / BLOCK_BYTES,
				  q->io.buf->data[i], s->content[i / BLOCK_BYTES]);
	buf_unref(&q->io.buf);
	for (uint32_t i = 0; i < 3 && !s->r->pool.failed; i++) {
		submit(s, q, VOLUME_ZERO, run_draw(s->r, BLOCKS - 4), 4);
		(void)await(s, q);
		apply(s, q);
	}
}

static void send_writes(struct scene *s)
{
	uint32_t pending = 0;

	for (struct request *q = s->writes; q < s->writes + WRITES; q++) {
		submit(s, q, run_draw(s->r, 5) == 0 ? VOLUME_ZERO : VOLUME_WRITE,
		       run_draw(s->r, BLOCKS - WRITE_BLOCKS_MAX),
		       1 + run_draw(s->r, WRITE_BLOCKS_MAX));
		pool_run(&s->r->pool, run_draw(s->r, 300) * MS_NS);
	}
	pool_run(&s->r->pool, 12 * SEC_NS); /* longer than timers.suspend_max */
	for (const struct request *q = s->writes; q < s->writes + WRITES; q++)
		pending += is_pending(q);
	if (pending != s->clients[0].waiting_count + s->clients[1].waiting_count)
		pool_fail(&s->r->pool, "a write is neither answered nor counted as waiting");
	kinds[WAITED].count += pending;
	kinds[PASSED].count += WRITES - pending;
}

/* Mark the waiting writes of one client, or with NULL of both. */
static void expect_drops(struct scene *s, const struct volume_client *client)
{
	for (struct request *q = s->writes; q < s->writes + WRITES; q++)
		q->dropped = is_pending(q) && (client == NULL || q->io.client == client);
}

static void run_round(struct scene *s)
{
	uint32_t event = run_draw(s->r, 5);
	bool crashes = event == 0;

	verify_and_make_holes(s);
	set_quota(s, BLOCK_BYTES);
	send_writes(s);
	if (crashes) {
		kinds[CRASHES].count++;
		expect_drops(s, NULL);
		pool_crash(s->at, WORLD_CRASH_POWER, 2 * SEC_NS);
		pool_run(&s->r->pool, 5 * SEC_NS);
	} else if (event == 1) {
		kinds[SWITCHOVERS].count++;
		expect_drops(s, NULL);
		snprintf(role_args(pool_request(&s->r->pool, REQUEST_SWITCHOVER, s->g->name))->site,
			 SITE_NAME_BYTES_MAX + 1, "%s", run_peer(s->r, s->g)->name);
		run_must(s->at);
	} else if (event <= 3) {
		kinds[CLOSES].count++;
		expect_drops(s, s->clients);
		volume_drain(s->clients);
		pool_run(&s->r->pool, SEC_NS);
	}
	if (run_heal(s->r))
		set_quota(s, 0);
	for (struct request *q = s->writes; q < s->writes + WRITES; q++) {
		if (!crashes && await(s, q))
			buf_unref(&q->io.buf);
		apply(s, q);
	}
	if (!crashes)
		detach(s);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	struct cluster_run *r = run_open(seed, POOL_RAFT, 2, 4, mutant_ids[opts->mutant]);
	struct scene s = {r, run_create_group(r, r->pool.nodes)};

	if (run_await(r, run_has_copies, "the new group has its copies"))
		run_create_volume(r, s.g, "v");
	for (uint32_t i = 0; i < ROUNDS && !r->pool.failed && attach(&s); i++)
		run_round(&s);
	if (!r->pool.failed && attach(&s)) {
		verify_and_make_holes(&s);
		detach(&s);
	}
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	run_close(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_waiting",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 3,
			   .run = run};

	return runner_main(&r, argc, argv);
}
