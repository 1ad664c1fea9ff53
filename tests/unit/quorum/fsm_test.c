/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/fsm/fsm.h"
#include "tests/lib/test_main.h"
#include "tests/sim/prng.h"

/* There is padding between the members after `copies`. */
static void check_same_config(const struct vg_config *a, const struct vg_config *b)
{
	ck_assert_mem_eq(a, b, offsetof(struct vg_config, copies) + sizeof(a->copies));
	ck_assert_uint_eq(a->relocation.kind, b->relocation.kind);
	ck_assert_uint_eq(a->relocation.from, b->relocation.from);
	ck_assert_uint_eq(a->relocation.to, b->relocation.to);
	ck_assert_uint_eq(a->rebuild_after_s, b->rebuild_after_s);
	ck_assert_uint_eq(a->retired.count, b->retired.count);
	ck_assert_mem_eq(a->retired.ids, b->retired.ids, sizeof(a->retired.ids));
}

static struct uuid uuid_of(uint8_t x)
{
	struct uuid u;

	memset(u.b, x, sizeof(u.b));
	return u;
}

static struct vg_cmd create(uint8_t x, const char *name)
{
	struct vg_cmd c = {.kind = VG_CREATE,
			   .vg = uuid_of(x),
			   .from = 1,
			   .site = 1,
			   .incarnation = 10,
			   .config = {.min_isr = 1},
			   .site_count = 3,
			   .sites = {{.id = 1, .replica = uuid_of(101)},
				     {.id = 2, .replica = uuid_of(102)},
				     {.id = 3, .mode = VG_SITE_ASYNC, .replica = uuid_of(103)}}};

	snprintf(c.name, sizeof(c.name), "%s", name);
	return c;
}

static struct vg_cmd on(const struct fsm *f, uint8_t x, enum vg_cmd_kind kind, uint32_t site)
{
	const struct uuid vg = uuid_of(x);
	const struct vg_view *v = fsm_find(f, &vg);
	struct vg_cmd c = {.kind = kind,
			   .vg = vg,
			   .site = site,
			   .from = v->primary,
			   .cfg = v->cfg,
			   .incarnation = 20};

	return c;
}

static const struct vg_view *view(const struct fsm *f, uint8_t x)
{
	const struct uuid vg = uuid_of(x);

	return fsm_find(f, &vg);
}

static struct fsm *with_group(void)
{
	struct vg_cmd c = create(1, "db");
	struct fsm *f;

	ck_assert_int_eq(fsm_open(&f), 0);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	return f;
}

static void add_second(struct fsm *f)
{
	struct vg_cmd c = on(f, 1, VG_ADD, 2);

	c.replica = uuid_of(102);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
}

/* A group that another authority decided of comes with all that it is, above what was known; late ones do nothing. */
START_TEST(a_group_is_adopted_only_above_what_is_known)
{
	uint8_t data[FSM_BATCH_BYTES_MAX];
	struct vg_cmd make = create(7, "pg"), c = {.kind = VG_ADOPT}, back[VG_BATCH_MAX];
	struct fsm *f, *empty;
	int bytes;

	ck_assert_int_eq(fsm_open(&f), 0);
	ck_assert_int_eq(fsm_open(&empty), 0);
	ck_assert_int_eq(fsm_apply(f, &make, NULL), 0);
	c.vg = make.vg;
	c.view = *fsm_find(f, &make.vg);
	c.cfg = c.view.cfg;
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED); /* the same */
	c.view.epoch += VG_GENERATION;
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED); /* cfg did not grow */
	c.view.cfg += VG_GENERATION;
	bytes = fsm_batch_encode(&c, 1, data, sizeof(data));
	ck_assert_int_gt(bytes, 0);
	ck_assert_int_eq(fsm_batch_decode(data, (uint32_t)bytes, back), 1);
	ck_assert_mem_eq(&back[0].view, &c.view, sizeof(c.view));
	ck_assert_int_eq(fsm_apply(f, &back[0], NULL), 0);
	ck_assert_uint_eq(fsm_find(f, &make.vg)->epoch, c.view.epoch);
	ck_assert_int_eq(fsm_apply(f, &back[0], NULL), -ERR_STALE); /* R8 */
	ck_assert_int_eq(fsm_apply(empty, &c, NULL), -ERR_STALE);
	c.cfg = 0;
	ck_assert_int_eq(fsm_apply(empty, &c, NULL), 0); /* unknown there */
	data[4] = 1;					 /* no such command in version 1 */
	ck_assert_int_eq(fsm_batch_decode(data, (uint32_t)bytes, back), -ERR_CORRUPT);
	fsm_close(&f);
	fsm_close(&empty);
}
END_TEST

START_TEST(create_makes_the_first_site_primary_of_epoch_1)
{
	struct fsm *f = with_group();
	const struct vg_view *v = view(f, 1);

	ck_assert_uint_eq(v->epoch, 1);
	ck_assert_uint_eq(v->cfg, 1);
	ck_assert(vg_is_primary(v, 1, 10));
	ck_assert_uint_eq(v->isr, 1);
	ck_assert_uint_eq(v->content_generation, 1);
	fsm_close(&f);
}
END_TEST

START_TEST(names_and_uuids_are_unique_and_not_reused_by_late_retries)
{
	struct fsm *f = with_group();
	struct vg_cmd same_name = create(2, "db"), same_uuid = create(1, "other"),
		      first = create(1, "db");
	struct vg_cmd gone = on(f, 1, VG_DELETE, 0);

	ck_assert_int_eq(fsm_apply(f, &same_name, NULL), -ERR_EXISTS);
	ck_assert_int_eq(fsm_apply(f, &same_uuid, NULL), -ERR_EXISTS);
	ck_assert_int_eq(fsm_apply(f, &gone, NULL), 0);
	ck_assert_int_eq(fsm_apply(f, &first, NULL), -ERR_STALE); /* F5 */
	ck_assert_int_eq(fsm_apply(f, &same_name, NULL), 0);
	fsm_close(&f);
}
END_TEST

START_TEST(a_command_of_another_cfg_does_nothing)
{
	struct fsm *f = with_group();
	struct vg_cmd touch = on(f, 1, VG_TOUCH, 0);

	ck_assert_int_eq(fsm_apply(f, &touch, NULL), 0);
	ck_assert_int_eq(fsm_apply(f, &touch, NULL), -ERR_STALE);
	ck_assert_uint_eq(view(f, 1)->cfg, 2);
	ck_assert_uint_eq(view(f, 1)->epoch, 1);
	fsm_close(&f);
}
END_TEST

START_TEST(add_demands_the_registered_disk_and_a_sync_site)
{
	struct fsm *f = with_group();
	struct vg_cmd c = on(f, 1, VG_ADD, 2);

	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED); /* nil disk */
	c.replica = uuid_of(9);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED);
	c.replica = uuid_of(102);
	c.from = 2;
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED); /* not by the primary */
	c.from = 1;
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->isr, 3);
	c = on(f, 1, VG_ADD, 3);
	c.replica = uuid_of(103);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED); /* async */
	fsm_close(&f);
}
END_TEST

START_TEST(claim_is_for_isr_members_and_leaves_only_the_claimer)
{
	struct fsm *f = with_group();
	struct vg_cmd c = on(f, 1, VG_CLAIM, 2);

	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED);
	add_second(f);
	c = on(f, 1, VG_CLAIM, 2);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert(vg_is_primary(view(f, 1), 2, 20));
	ck_assert_uint_eq(view(f, 1)->isr, 2);
	ck_assert_uint_eq(view(f, 1)->epoch, 2);
	ck_assert_uint_eq(view(f, 1)->content_generation, 1);
	c = on(f, 1, VG_CLAIM, 2); /* again: another incarnation of the same site */
	c.incarnation = 21;
	c.raise_generation = true;
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->epoch, 3);
	ck_assert_uint_eq(view(f, 1)->content_generation, 2);
	fsm_close(&f);
}
END_TEST

START_TEST(the_primary_is_never_dropped)
{
	struct fsm *f = with_group();
	struct vg_cmd c;

	add_second(f);
	c = on(f, 1, VG_DROP, 1);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED);
	c = on(f, 1, VG_DROP, 2);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->isr, 1);
	ck_assert_uint_eq(view(f, 1)->epoch, 1); /* isr shrinks without a new epoch */
	fsm_close(&f);
}
END_TEST

START_TEST(switch_keeps_the_isr)
{
	struct fsm *f = with_group();
	struct vg_cmd c;

	add_second(f);
	c = on(f, 1, VG_SWITCH, 2);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->isr, 3);
	ck_assert(vg_is_primary(view(f, 1), 2, 20));
	fsm_close(&f);
}
END_TEST

START_TEST(force_is_for_non_members_and_declares_loss)
{
	struct fsm *f = with_group();
	struct vg_cmd c = on(f, 1, VG_FORCE, 1);

	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED);
	c = on(f, 1, VG_FORCE, 2);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->last_forced_epoch, 2);
	ck_assert_uint_eq(view(f, 1)->content_generation, 2);
	ck_assert_uint_eq(view(f, 1)->flags, VG_FLAG_DATA_LOSS);
	ck_assert_uint_eq(view(f, 1)->isr, 2);
	fsm_close(&f);
}
END_TEST

START_TEST(force_to_an_async_site_makes_it_sync)
{
	struct fsm *f = with_group();
	struct vg_cmd c = on(f, 1, VG_FORCE, 3);

	add_second(f);
	c = on(f, 1, VG_ADD, 3);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED); /* F1 */
	c = on(f, 1, VG_FORCE, 3);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->isr, 4);
	ck_assert_uint_eq(view(f, 1)->primary, 3);
	ck_assert(vg_is_sync(view(f, 1), 3));
	ck_assert_uint_eq(vg_peers(view(f, 1), 3).ids[0], 1); /* it may join, and the other follows */
	fsm_close(&f);
}
END_TEST

START_TEST(config_keeps_isr_members_and_replicas)
{
	struct fsm *f = with_group();
	struct vg_cmd c;

	add_second(f);
	c = on(f, 1, VG_CONFIG, 0);
	c.config.min_isr = 2;
	c.site_count = 1;
	c.sites[0].id = 1;
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_IN_USE);
	c.site_count = 3;
	c.sites[0] = (struct vg_site){.id = 4};
	c.sites[1] = (struct vg_site){.id = 2};
	c.sites[2] = (struct vg_site){.id = 1};
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->isr, 6);
	ck_assert_uint_eq(view(f, 1)->site[1].replica.b[0], 102);
	ck_assert_uint_eq(view(f, 1)->config.min_isr, 2);
	fsm_close(&f);
}
END_TEST

START_TEST(a_boot_is_told_to_every_group_and_only_grows)
{
	struct fsm *f = with_group();
	struct vg_cmd c = {.kind = VG_NODE, .site = 2, .incarnation = 7}, second = create(5, "x");

	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->site[1].boot, 7);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_STALE);
	ck_assert_int_eq(fsm_apply(f, &second, NULL), 0);
	ck_assert_uint_eq(view(f, 5)->site[1].boot, 7);
	ck_assert_uint_eq(view(f, 1)->cfg, 1);
	fsm_close(&f);
}
END_TEST

/* Through the codec: its bytes are those of the incarnation, which older members ignore in an ADD. */
START_TEST(joined_is_the_floor_that_the_joiner_had_durable)
{
	struct fsm *f = with_group();
	struct vg_cmd c = on(f, 1, VG_TOUCH, 1), back[VG_BATCH_MAX];
	uint8_t data[FSM_BATCH_BYTES_MAX];
	int n;

	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	c = on(f, 1, VG_ADD, 2);
	c.replica = uuid_of(102);
	c.floor_cfg = 1;
	n = fsm_batch_encode(&c, 1, data, sizeof(data));
	ck_assert_int_gt(n, 0);
	ck_assert_int_eq(fsm_batch_decode(data, (uint32_t)n, back), 1);
	ck_assert_int_eq(fsm_apply(f, &back[0], NULL), 0);
	ck_assert_uint_eq(view(f, 1)->cfg, 3);
	ck_assert_uint_eq(view(f, 1)->site[1].joined, 1);
	c = on(f, 1, VG_DROP, 2);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	c = on(f, 1, VG_ADD, 2);
	c.replica = uuid_of(102);
	ck_assert_uint_eq(view(f, 1)->site[1].joined, 4);
	/* It has not heard that it was out, and shall not look like an older store should it crash now. */
	c.floor_cfg = 3;
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->site[1].joined, 3);
	fsm_close(&f);
}
END_TEST

START_TEST(joined_is_the_cfg_of_the_add_or_of_what_the_claimer_knew)
{
	struct fsm *f = with_group(), *g;
	struct vg_cmd c;
	static uint8_t data[1 << 16];
	uint64_t added;
	int n;

	ck_assert_uint_eq(view(f, 1)->site[0].joined, 0);
	add_second(f);
	added = view(f, 1)->cfg;
	ck_assert_uint_eq(view(f, 1)->site[1].joined, added);
	c = on(f, 1, VG_TOUCH, 1);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->site[1].joined, added);
	c = on(f, 1, VG_CLAIM, 2);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->site[1].joined, c.cfg);
	n = fsm_encode(f, data, sizeof(data));
	ck_assert_int_gt(n, 0);
	ck_assert_int_eq(fsm_open(&g), 0);
	ck_assert_int_eq(fsm_load(g, data, (uint32_t)n), 0);
	ck_assert_uint_eq(view(g, 1)->site[1].joined, c.cfg);
	fsm_close(&f);
	fsm_close(&g);
}
END_TEST

START_TEST(disk_is_registered_outside_the_isr_only)
{
	struct fsm *f = with_group();
	struct vg_cmd c = on(f, 1, VG_DISK, 2);

	c.replica = uuid_of(77);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), 0);
	ck_assert_uint_eq(view(f, 1)->site[1].replica.b[0], 77);
	c = on(f, 1, VG_DISK, 1);
	c.replica = uuid_of(78);
	ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_REFUSED);
	fsm_close(&f);
}
END_TEST

/* Random commands keep F1-F3, and two machines fed the same have equal bytes; one is reloaded
 * from its own bytes on the way. */
START_TEST(equal_commands_give_equal_bytes)
{
	uint8_t *a_bytes = malloc(FSM_STATE_BYTES_MAX), *b_bytes = malloc(FSM_STATE_BYTES_MAX);
	struct vg_cmd *back = malloc(VG_BATCH_MAX * sizeof(*back));
	struct fsm *a, *b;
	struct prng p;
	uint32_t applied = 0, wrong = 0;

	prng_init(&p, 11, 1);
	ck_assert_int_eq(fsm_open(&a), 0);
	ck_assert_int_eq(fsm_open(&b), 0);
	for (uint32_t i = 0; i < 20000; i++) {
		uint8_t x = (uint8_t)(1 + prng_u64(&p) % 20);
		const struct vg_view *v = view(a, x), was = v != NULL ? *v : (struct vg_view){0};
		struct vg_cmd c = create(x, "n");
		uint8_t batch[4096];
		int bytes;

		snprintf(c.name, sizeof(c.name), "n%u", x);
		if (v != NULL) {
			c = on(a, x, (enum vg_cmd_kind)(1 + prng_u64(&p) % 6),
			       1 + (uint32_t)(prng_u64(&p) % 4));
			c.replica = uuid_of((uint8_t)(100 + c.site));
			c.cfg -= prng_u64(&p) % 5 == 0;
			if (prng_u64(&p) % 300 == 0)
				c.kind = VG_DELETE;
		}
		bytes = fsm_batch_encode(&c, 1, batch, sizeof(batch));
		ck_assert_int_gt(bytes, 0);
		ck_assert_int_eq(fsm_batch_decode(batch, (uint32_t)bytes, back), 1);
		if (fsm_apply(a, &c, NULL) == 0)
			applied++;
		(void)fsm_apply(b, &back[0], NULL);
		v = view(a, x);
		if (v != NULL && was.cfg != 0)
			wrong += v->epoch < was.epoch || v->cfg < was.cfg || v->isr == 0 ||
				 !vg_in_isr(v, v->primary);
		if (i % 997 == 0) {
			int n = fsm_encode(a, a_bytes, FSM_STATE_BYTES_MAX);

			ck_assert_int_eq(n, fsm_encode(b, b_bytes, FSM_STATE_BYTES_MAX));
			ck_assert_int_eq(memcmp(a_bytes, b_bytes, (size_t)n), 0);
			ck_assert_int_eq(fsm_load(b, a_bytes, (uint32_t)n), 0);
			for (int k = 0; k < 40; k++) /* C2: damage is refused or loads whole */
				b_bytes[prng_u64(&p) % (uint64_t)n] ^= 1;
			{
				struct fsm *t;

				ck_assert_int_eq(fsm_open(&t), 0);
				(void)!fsm_load(t, b_bytes, (uint32_t)n);
				ck_assert_int_lt(fsm_load(t, a_bytes, (uint32_t)n - 1), 0);
				fsm_close(&t);
			}
		}
	}
	ck_assert_uint_eq(wrong, 0);
	ck_assert_uint_gt(applied, 1000);
	fsm_close(&a);
	fsm_close(&b);
	free(a_bytes);
	free(b_bytes);
	free(back);
}
END_TEST

START_TEST(a_batch_of_a_newer_version_is_told_apart)
{
	struct vg_cmd c = create(1, "db"), *back = malloc(VG_BATCH_MAX * sizeof(*back));
	uint8_t batch[4096];
	int bytes = fsm_batch_encode(&c, 1, batch, sizeof(batch));

	ck_assert_int_gt(bytes, 0);
	ck_assert_uint_eq(batch[4], VG_BASE_VERSION); /* C3 */
	batch[4] = VG_FSM_VERSION + 1;
	ck_assert_int_eq(fsm_batch_decode(batch, (uint32_t)bytes, back), -ERR_VERSION);
	batch[4] = VG_BASE_VERSION;
	ck_assert_int_eq(fsm_batch_decode(batch, (uint32_t)bytes - 1, back), -ERR_CORRUPT);
	free(back);
}
END_TEST

START_TEST(a_config_survives_the_base_version_of_each_encoding)
{
	struct vg_cmd c = create(1, "db"), *back = malloc(VG_BATCH_MAX * sizeof(*back));
	static uint8_t data[1 << 16], told[FSM_VIEW_BYTES_MAX];
	struct fsm *f = with_group(), *g;
	struct vg_view v;
	int n;

	ck_assert_uint_eq(fsm_state_version(f), VG_BASE_VERSION);
	n = fsm_encode(f, data, sizeof(data));
	ck_assert_int_gt(n, 0);
	ck_assert_uint_eq(data[4], VG_BASE_VERSION + 1);
	ck_assert_int_eq(fsm_open(&g), 0);
	ck_assert_int_eq(fsm_load(g, data, (uint32_t)n), 0);
	ck_assert_uint_eq(view(g, 1)->config.ship_every_s, 0);

	c = on(f, 1, VG_CONFIG, 1);
	c.site_count = 3;
	memcpy(c.sites, view(f, 1)->site, sizeof(c.sites));
	c.config = (struct vg_config){.min_isr = 1,
				      .ship_every_s = 900,
				      .rpo_s = 1200,
				      .bandwidth_bytes_s = 1ull << 40,
				      .ship_keep = 7,
				      .bandwidth_from_min = 480,
				      .bandwidth_to_min = 1080,
				      .allow = "alice,10.0.0.0/8"};
	n = fsm_batch_encode(&c, 1, data, sizeof(data));
	ck_assert_int_gt(n, 0);
	ck_assert_uint_eq(data[4], VG_BASE_VERSION);
	ck_assert_int_eq(fsm_batch_decode(data, (uint32_t)n, back), 1);
	ck_assert_int_eq(fsm_apply(f, &back[0], &v), 0);
	check_same_config(&v.config, &c.config);
	n = fsm_encode(f, data, sizeof(data));
	ck_assert_uint_eq(data[4], VG_BASE_VERSION + 1);
	ck_assert_int_eq(fsm_load(g, data, (uint32_t)n), 0);
	check_same_config(&view(g, 1)->config, &c.config);
	n = fsm_view_encode(&v, told);
	ck_assert_int_eq(fsm_view_decode(told, (uint32_t)n, &v), 0);
	ck_assert_uint_eq(v.config.bandwidth_to_min, 1080);
	ck_assert_str_eq(v.config.allow, "alice,10.0.0.0/8");
	c.config.bandwidth_to_min = VG_DAY_MIN;
	c.cfg++;
	ck_assert_int_eq(fsm_check(f, &c), -ERR_INVALID);
	free(back);
	fsm_close(&f);
	fsm_close(&g);
}
END_TEST

/* A CREATE and the resulting view, as 0.8.0 encoded them in each version with a layout of its own. */
static const struct {
	uint32_t version;
	const char *batch, *view;
} earlier[] = {
	{1,
	 "54534342010001000700020001000000010000000100000000000000000000000000000000000000"
	 "00000000050000000000000000000000000000000000000000000000026462000001000000000000"
	 "0000003c000000000000000000000001000000000300000000000000000000000000000002000000"
	 "0000000000000000000000000000000000",
	 "54535657020000000100000000000000000000000000000002646201000000000000000100000000"
	 "00000005000000000000000000000000000000010000000000000001000000010000000000000002"
	 "0000000000010000000000000000003c000000000000000000000001000000000000000000000000"
	 "03000000000000000000000000000000000000000000000002000000000000000000000000000000"
	 "000000000000000000000000000000000000000000"},
	{2,
	 "54534342020001000700020001000000010000000100000000000000000000000000000000000000"
	 "00000000050000000000000000000000000000000000000000000000026462000001000000000000"
	 "0000003c00000000000000000000008403000000000000000000000000000000000000000005616c"
	 "69636501000000000300000000000000000000000000000002000000000000000000000000000000"
	 "0000000000",
	 "54535657030000000100000000000000000000000000000002646201000000000000000100000000"
	 "00000005000000000000000000000000000000010000000000000001000000010000000000000002"
	 "0000000000010000000000000000003c000000000000000000000084030000000000000000000000"
	 "00000000000000000005616c69636501000000000000000000000000030000000000000000000000"
	 "00000000000000000000000002000000000000000000000000000000000000000000000000000000"
	 "000000000000000000"},
	{6,
	 "54534342060001000700020001000000010000000100000000000000000000000000000000000000"
	 "00000000050000000000000000000000000000000000000000000000026462000001000000000000"
	 "0000003c00000000000000000000008403000000000000000000000000000000000000000005616c"
	 "696365004d0000000000000000000000800000000001000000000300000000000000000000000000"
	 "0000020000000000000000000000000000000000000000",
	 "54535657070000000100000000000000000000000000000002646201000000000000000100000000"
	 "00000005000000000000000000000000000000010000000000000001000000010000000000000002"
	 "0000000000010000000000000000003c000000000000000000000084030000000000000000000000"
	 "00000000000000000005616c696365004d0000000000000000000000800000000001000000000000"
	 "00000000000003000000000000000000000000000000000000000000000002000000000000000000"
	 "000000000000000000000000000000000000000000000000000000"},
	{7,
	 "54534342070001000700020001000000010000000100000000000000000000000000000000000000"
	 "00000000050000000000000000000000000000000000000000000000026462000001000000000000"
	 "0000003c00000000000000000000008403000000000000000000000000000000000000000005616c"
	 "696365004d000000000000000001a00f010000000003000000000000000000000000000000280000"
	 "000000000000000000000000000000000000",
	 "54535657080000000100000000000000000000000000000002646201000000000000000100000000"
	 "00000005000000000000000000000000000000010000000000000001000000010000000000000002"
	 "0000000000010000000000000000003c000000000000000000000084030000000000000000000000"
	 "00000000000000000005616c696365004d000000000000000001a00f010000000000000000000000"
	 "00030000000000000000000000000000000000000000000000280000000000000000000000000000"
	 "00000000000000000000000000000000000000000000"},
};

static uint32_t from_hex(const char *hex, uint8_t *out)
{
	uint32_t bytes = (uint32_t)strlen(hex) / 2;

	for (uint32_t i = 0; i < bytes; i++, hex += 2)
		out[i] = (uint8_t)strtoul((char[]){hex[0], hex[1], '\0'}, NULL, 16);
	return bytes;
}

static void check_earlier_view(const struct vg_view *v, uint32_t version)
{
	struct vg_config config = {.min_isr = 1, .history_s = 60};

	if (version >= 2) {
		config.ship_every_s = 900;
		snprintf(config.allow, sizeof(config.allow), "alice");
	}
	if (version >= VG_PLACEMENT_VERSION) {
		config.rebuild_after_s = 77;
		vg_retire(&config, version >= VG_ROSTER_VERSION ? 4000 : 31);
	}
	check_same_config(&v->config, &config);
	ck_assert_str_eq(v->name, "db");
	ck_assert(v->primary == 1 && v->primary_incarnation == 5 && v->site_count == 2);
	ck_assert_uint_eq(v->site[0].replica.b[0], 3);
	ck_assert_uint_eq(v->site[1].id, version >= VG_ROSTER_VERSION ? 40 : 2);
}

START_TEST(the_encodings_of_earlier_releases_are_read)
{
	const uint32_t version = earlier[_i].version, groups_at = 16 + FSM_DELETED_MAX * 16;
	uint8_t data[4096], state[4096] = {'T', 'S', 'F', 'S', (uint8_t)(version + 1), [8] = 1};
	uint32_t bytes = from_hex(earlier[_i].batch, data);
	struct vg_view v;
	struct vg_cmd c;
	struct fsm *f;

	ck_assert_int_eq(fsm_open(&f), 0);
	ck_assert_uint_eq(data[4], version);
	ck_assert_int_eq(fsm_batch_decode(data, bytes, &c), 1);
	ck_assert_int_eq(fsm_apply(f, &c, &v), 0);
	check_earlier_view(&v, version);

	bytes = from_hex(earlier[_i].view, data);
	ck_assert_int_eq(fsm_view_decode(data, bytes, &v), 0);
	check_earlier_view(&v, version);

	/* A state has the same view without its header, and later an empty roster. */
	memcpy(state + groups_at, data + 8, bytes - 8);
	fsm_reset(f);
	ck_assert_int_eq(
		fsm_load(f, state, groups_at + bytes - 8 + (version >= VG_ROSTER_VERSION ? 4 : 0)), 0);
	check_earlier_view(fsm_at(f, 0), version);
	bytes = (uint32_t)fsm_encode(f, state, sizeof(state));
	ck_assert_uint_eq(state[4], VG_BASE_VERSION + 1);
	ck_assert_int_eq(fsm_load(f, state, bytes), 0);
	check_earlier_view(fsm_at(f, 0), version);
	fsm_close(&f);
}
END_TEST

/* A failover of a thousand groups is two entries; members before that version took 64 commands. */
START_TEST(hundreds_of_groups_change_in_one_entry)
{
	struct vg_cmd *c = calloc(VG_BATCH_MAX, sizeof(*c));
	uint8_t *data = malloc(FSM_BATCH_BYTES_MAX);
	int bytes;

	for (uint32_t i = 0; i < VG_BATCH_MAX; i++) {
		c[i] = (struct vg_cmd){.kind = VG_CLAIM, .cfg = i + 1, .site = 1, .from = 1};
		memcpy(c[i].vg.b, &i, 4);
	}
	bytes = fsm_batch_encode(c, VG_BATCH_MAX, data, FSM_BATCH_BYTES_MAX);
	ck_assert_int_gt(bytes, 0);
	ck_assert_int_eq(fsm_batch_decode(data, (uint32_t)bytes, c), VG_BATCH_MAX);
	ck_assert_uint_eq(c[VG_BATCH_MAX - 1].cfg, VG_BATCH_MAX);
	data[4] = VG_LARGE_VERSION - 1;
	ck_assert_int_eq(fsm_batch_decode(data, (uint32_t)bytes, c), -ERR_CORRUPT);
	free(data);
	free(c);
}
END_TEST

/* Room is made for what the header counts, so no bytes may make decode write beyond it. */
START_TEST(a_batch_is_decoded_into_the_room_that_it_asks_for)
{
	static const uint16_t counts[] = {0, 1, 2, 3, 64, 65, 512, 513, 65535};
	struct vg_cmd *c = calloc(VG_BATCH_MAX, sizeof(*c)), *back, guard;
	uint8_t *data = malloc(FSM_BATCH_BYTES_MAX);
	int bytes;

	memset(&guard, 0xa5, sizeof(guard));
	for (uint32_t i = 0; i < VG_BATCH_MAX; i++)
		c[i] = (struct vg_cmd){.kind = VG_CLAIM, .cfg = i + 1, .site = 1, .from = 1};
	bytes = fsm_batch_encode(c, VG_BATCH_MAX, data, FSM_BATCH_BYTES_MAX);
	ck_assert_int_gt(bytes, 0);
	for (uint32_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
		for (uint8_t version = 0; version <= VG_FSM_VERSION + 1; version++) {
			uint32_t room;

			memcpy(data + 4, &version, 1);
			memcpy(data + 6, &counts[i], 2);
			room = fsm_batch_room(data, (uint32_t)bytes);
			ck_assert_uint_ge(room, 1);
			ck_assert_uint_le(room, VG_BATCH_MAX);
			back = malloc((room + 1) * sizeof(*back));
			back[room] = guard;
			ck_assert_int_le(fsm_batch_decode(data, (uint32_t)bytes, back), (int)room);
			ck_assert_mem_eq(&back[room], &guard, sizeof(guard));
			free(back);
		}
	}
	for (uint32_t n = 0; n < 8; n++) /* not even a header */
		ck_assert_uint_eq(fsm_batch_room(data, n), 1);
	free(data);
	free(c);
}
END_TEST

START_TEST(a_full_table_fits_a_snapshot)
{
	uint8_t *bytes = malloc(FSM_STATE_BYTES_MAX);
	struct fsm *f;
	int size;

	ck_assert_int_eq(fsm_open(&f), 0);
	for (uint32_t i = 0; i < VG_COUNT_MAX; i++) {
		struct vg_cmd c = create(1, "x");
		int rc;

		memcpy(c.vg.b, &i, 4);
		snprintf(c.name, sizeof(c.name), "%063u", i);
		c.site_count = 4;
		c.sites[3].id = 9;
		c.config.ship_every_s = 60;
		memset(c.config.allow, 'a', ALLOW_BYTES_MAX);
		for (uint32_t site = 40; site < 60; site += 1)
			vg_retire(&c.config, site);
		for (uint32_t at = 30; at < ALLOW_BYTES_MAX - 1; at += 30)
			c.config.allow[at] = ',';
		if (i == VG_COUNT_OLD) {
			ck_assert_int_eq(fsm_apply(f, &c, NULL), -ERR_FULL);
			fsm_mirror_roster(f, &(struct roster){.version = 1, .next_id = ROSTER_FIRST_ID});
		}
		rc = fsm_apply(f, &c, NULL);
		if (rc != 0)
			ck_assert_int_eq(rc, 0);
	}
	size = fsm_encode(f, bytes, FSM_STATE_BYTES_MAX);
	ck_assert_int_gt(size, 0);
	ck_assert_int_eq(fsm_load(f, bytes, (uint32_t)size), 0);
	ck_assert_uint_eq(fsm_count(f), VG_COUNT_MAX);
	free(bytes);
	fsm_close(&f);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("quorum-fsm");
	TCase *t = tcase_create("fsm");

	tcase_set_timeout(t, 60);
	tcase_add_test(t, a_group_is_adopted_only_above_what_is_known);
	tcase_add_test(t, create_makes_the_first_site_primary_of_epoch_1);
	tcase_add_test(t, names_and_uuids_are_unique_and_not_reused_by_late_retries);
	tcase_add_test(t, a_command_of_another_cfg_does_nothing);
	tcase_add_test(t, add_demands_the_registered_disk_and_a_sync_site);
	tcase_add_test(t, claim_is_for_isr_members_and_leaves_only_the_claimer);
	tcase_add_test(t, the_primary_is_never_dropped);
	tcase_add_test(t, switch_keeps_the_isr);
	tcase_add_test(t, force_is_for_non_members_and_declares_loss);
	tcase_add_test(t, force_to_an_async_site_makes_it_sync);
	tcase_add_test(t, config_keeps_isr_members_and_replicas);
	tcase_add_test(t, a_boot_is_told_to_every_group_and_only_grows);
	tcase_add_test(t, joined_is_the_floor_that_the_joiner_had_durable);
	tcase_add_test(t, joined_is_the_cfg_of_the_add_or_of_what_the_claimer_knew);
	tcase_add_test(t, disk_is_registered_outside_the_isr_only);
	tcase_add_test(t, equal_commands_give_equal_bytes);
	tcase_add_test(t, a_batch_of_a_newer_version_is_told_apart);
	tcase_add_test(t, a_config_survives_the_base_version_of_each_encoding);
	tcase_add_loop_test(t, the_encodings_of_earlier_releases_are_read, 0, ARRAY_COUNT(earlier));
	tcase_add_test(t, hundreds_of_groups_change_in_one_entry);
	tcase_add_test(t, a_batch_is_decoded_into_the_room_that_it_asks_for);
	tcase_add_test(t, a_full_table_fits_a_snapshot);
	suite_add_tcase(s, t);
	return s;
}
