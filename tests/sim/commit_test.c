/* SPDX-License-Identifier: Apache-2.0 */
/* The round trips of a commit through the helper of `attach`, and its durability through power cuts. */
#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/shard/state/group.h"
#include "tests/lib/test_main.h"
#include "tests/sim/pool_world.h"
#include "tools/lib/attach/remote.h"

#define ROUND_TRIP_NS (40 * MS_NS)
#define PAGES 6U
#define SEEDS 8
#define STREAM_MIB 24U

struct request {
	struct op op;
	struct volume_io io;
};

static struct pool *pool;
static struct world_env *client;
static struct remote *remote;
static struct op owner;
static struct request requests[PAGES];

static void ignore(struct op *op)
{
}

static void await(const struct op *op)
{
	uint64_t end = pool->w->now + 60 * SEC_NS;

	world_settle(pool->w);
	while (op->waits != 0 && pool->w->now < end)
		(void)world_step(pool->w);
	ck_assert(op->waits == 0);
}

static struct pool_node *await_primary(void)
{
	struct group_status st;

	for (uint32_t i = 0; i < 600 && pool_run(pool, 100 * MS_NS); i++) {
		struct conductor *c = pool_conductor(&pool->nodes[i % 2]);

		if (c != NULL && conductor_group_status(c, 0, &st) &&
		    st.role == GROUP_ROLE_PRIMARY && st.state == GROUP_IN_SYNC)
			return &pool->nodes[i % 2];
	}
	ck_abort_msg("the pair is not in sync: %s", pool->what);
	return NULL;
}

static void set_ack(enum vg_ack ack)
{
	struct conductor_request *q = pool_request(pool, REQUEST_GROUP_SET, "g");

	SET_GROUP_OPTION(q, ACK)->ack = (uint8_t)ack;
	ck_assert_int_eq(pool_submit(await_primary()), 0);
	(void)pool_run(pool, SEC_NS);
}

static void attach(enum write_through_mode mode)
{
	const struct remote_opts o = {.volume = "g/v",
				      .sites = {pool->nodes[0].nbd, pool->nodes[1].nbd},
				      .site_count = 2,
				      .silent_ns = 10 * SEC_NS,
				      .session = {{1}},
				      .gen = pool->w->now,
				      .write_through = mode};

	ck_assert_int_eq(remote_open(&client->env, &o, &owner, &remote), 0);
}

static void detach(void)
{
	struct completion done = {0};

	completion_arm(&done, &owner, 1);
	remote_close(&remote, &done);
	await(&owner);
}

static void set_up(uint64_t seed)
{
	static const char *const zones[] = {"", ""};
	struct conductor_request *q;

	pool = calloc(1, sizeof(*pool));
	ck_assert_ptr_nonnull(pool);
	pool_open(pool, seed, &(struct pool_spec){POOL_FIXED, 2, zones, 2});
	(void)pool_run(pool, 3 * SEC_NS);
	group_args(pool_request(pool, REQUEST_GROUP_CREATE, "g"))->sync_site[0] = 'b';
	ck_assert_int_eq(pool_submit(pool->nodes), 0);
	q = pool_request(pool, REQUEST_VOLUME_CREATE, "g");
	q->name[0] = 'v';
	*volume_args(q) = (struct volume_args){(STREAM_MIB + 1) << 20, BLOCK_BYTES};
	ck_assert_int_eq(pool_submit(await_primary()), 0);
	client = world_env_new(world_node_new(pool->w, "client"), "helper",
			       &(struct buf_pool_sizes){{16, 16, 2}});
	op_init(&owner, client->env.ready, ignore);
	for (uint32_t i = 0; i < PAGES; i++) {
		op_init(&requests[i].op, client->env.ready, ignore);
		requests[i].io.buf = buf_take(client->env.bufs, 2 * BLOCK_BYTES);
	}
}

static void tear_down(void)
{
	detach();
	for (uint32_t i = 0; i < PAGES; i++)
		buf_unref(&requests[i].io.buf);
	pool_close(pool);
	free(pool);
}

static void submit(uint32_t page, enum volume_io_kind kind, uint8_t fill)
{
	struct request *r = &requests[page];

	r->io = (struct volume_io){.kind = kind,
				   .off = 65536ULL * page,
				   .bytes = 2ULL * BLOCK_BYTES,
				   .buf = r->io.buf};
	memset(r->io.buf->data, fill, r->io.bytes);
	completion_arm(&r->io.done, &r->op, 1);
	remote_submit(remote, &r->io);
	world_settle(pool->w);
}

static void finish(uint32_t page)
{
	await(&requests[page].op);
	ck_assert_int_eq(requests[page].io.done.rc, 0);
}

static void commit(uint32_t pages, uint8_t fill)
{
	for (uint32_t i = 0; i < pages; i++)
		submit(i, VOLUME_WRITE, fill);
	for (uint32_t i = 0; i < pages; i++)
		finish(i);
	submit(0, VOLUME_FLUSH, 0);
	finish(0);
}

static void delay_link(struct world_node *to)
{
	world_link_set(pool->nodes[0].node, to, ROUND_TRIP_NS / 2, 0);
}

START_TEST(the_last_of_staggered_pages_takes_one_round_trip)
{
	uint64_t began = 0;

	set_up(1);
	delay_link(pool->nodes[1].node);
	attach(WRITE_THROUGH_IF_FREE);
	for (uint32_t round = 0; round < 20; round++) {
		for (uint32_t i = 0; i < PAGES; i++) {
			(void)world_run_for(pool->w, 2 * MS_NS);
			began = pool->w->now;
			submit(i, VOLUME_WRITE, 1);
		}
		for (uint32_t i = 0; i < PAGES; i++)
			finish(i);
	}
	ck_assert_uint_le(pool->w->now - began, ROUND_TRIP_NS * 115 / 100);
	tear_down();
}
END_TEST

/* A site that does not announce free FUA is treated like one of an earlier release. */
START_TEST(a_remote_commit_takes_two_round_trips_only_where_that_is_safe)
{
	uint64_t began;

	set_up(1);
	if (_i == 2)
		set_ack(VG_ACK_RECEIVED);
	delay_link(pool->nodes[1].node);
	delay_link(client->node);
	attach(_i == 1 ? WRITE_THROUGH_NEVER : WRITE_THROUGH_IF_FREE);
	submit(0, VOLUME_READ, 0);
	finish(0);
	for (uint32_t i = 0; i < 3; i++) {
		uint64_t trips = _i == 0 && i != 0 ? 2 : 3;

		began = pool->w->now;
		commit(1, 1);
		ck_assert_uint_ge(pool->w->now - began, trips * ROUND_TRIP_NS);
		ck_assert_uint_le(pool->w->now - began, trips * ROUND_TRIP_NS + ROUND_TRIP_NS / 4);
	}
	(void)pool_run(pool, SEC_NS);
	began = pool->w->now;
	commit(0, 0);
	ck_assert_uint_ge(pool->w->now - began, ROUND_TRIP_NS);
	tear_down();
}
END_TEST

/* Commits, with changes of `ack` and of the primary between them, and then a power cut at both sites. */
static bool last_commit_survives(uint64_t seed, enum write_through_mode mode)
{
	struct prng prng;
	bool survives = true;
	uint8_t fill = 1;

	prng_init(&prng, seed, 94);
	set_up(seed);
	attach(mode);
	for (; fill < 5; fill++) {
		commit(PAGES, fill);
		if (prng_below(&prng, 3) != 0) {
			set_ack(prng_below(&prng, 3) != 0 ? VG_ACK_RECEIVED : VG_ACK_JOURNALED);
			continue;
		}
		pool_crash(await_primary(), WORLD_CRASH_POWER, 3 * SEC_NS);
		(void)await_primary();
	}
	commit(PAGES, fill++);
	pool->nodes[0].disk->slow = pool->nodes[1].disk->slow = 50;
	commit(PAGES, fill);
	for (uint32_t i = 0; i < 2; i++) {
		pool_crash(&pool->nodes[i], WORLD_CRASH_POWER, SEC_NS);
		pool->nodes[i].disk->slow = 1;
	}
	(void)await_primary();
	detach();
	attach(mode);
	for (uint32_t i = 0; i < PAGES; i++) {
		submit(i, VOLUME_READ, 0);
		finish(i);
		survives &= requests[i].io.buf->data[0] == fill;
	}
	tear_down();
	return survives;
}

START_TEST(a_flushed_write_survives_a_power_cut)
{
	ck_assert(last_commit_survives((uint64_t)_i, WRITE_THROUGH_IF_FREE));
}
END_TEST

START_TEST(the_seeded_bug_without_fua_is_found)
{
	uint64_t seed = 0;

	while (last_commit_survives(seed, WRITE_THROUGH_MUTANT_NO_FUA))
		ck_assert_uint_lt(++seed, SEEDS);
}
END_TEST

/* XFS starts a file 96 KiB into an allocation group.  The helper splits requests at each MiB. */
START_TEST(most_of_an_unaligned_stream_is_written_once)
{
	const uint64_t skew = 96 << 10;
	struct request *r = &requests[0];
	uint64_t once = 0;

	set_up(1);
	attach(WRITE_THROUGH_IF_FREE);
	buf_unref(&r->io.buf);
	r->io.buf = buf_take(client->env.bufs, IO_BYTES_MAX);
	memset(r->io.buf->data, 1, IO_BYTES_MAX);
	for (uint64_t i = 0, off = skew; i < 2 * STREAM_MIB; i++, off += r->io.bytes) {
		r->io = (struct volume_io){.kind = VOLUME_WRITE,
					   .off = off,
					   .bytes = i % 2 == 0 ? IO_BYTES_MAX - skew : skew,
					   .buf = r->io.buf};
		completion_arm(&r->io.done, &r->op, 1);
		remote_submit(remote, &r->io);
		finish(0);
	}
	once = pool_conductor(pool->nodes)->env->counters->v[CTR_CHUNK_BYTES];
	ck_assert_uint_ge(once * 100 / (STREAM_MIB << 20), 78);
	tear_down();
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("sim/commit");
	TCase *c = tcase_create("commit");

	tcase_set_timeout(c, 120);
	tcase_add_test(c, the_last_of_staggered_pages_takes_one_round_trip);
	tcase_add_loop_test(c, a_remote_commit_takes_two_round_trips_only_where_that_is_safe, 0, 3);
	tcase_add_loop_test(c, a_flushed_write_survives_a_power_cut, 0, SEEDS);
	tcase_add_test(c, most_of_an_unaligned_stream_is_written_once);
	tcase_add_test(c, the_seeded_bug_without_fua_is_found);
	suite_add_tcase(s, c);
	return s;
}
