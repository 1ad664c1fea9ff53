/* SPDX-License-Identifier: Apache-2.0 */
/* Where a volume has data and what has changed since a snapshot, against a model, with the real store. */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "tests/lib/test_main.h"
#include "tests/sim/prng.h"
#include "tests/unit/volume/volume_bench.h"

#define STORE_BYTES (192ull << 20)
#define BLOCKS 2500u /* more than four leaves; the last one is cut */
#define VOLUME_BYTES ((uint64_t)BLOCKS * 4096)

/* What each block was made by last. */
enum made { HOLE, ZERO, DATA };
struct state {
	uint8_t made[BLOCKS];
	uint32_t id[BLOCKS]; /* of its last change */
};

static struct state now, monday, tuesday;
static uint32_t ids;
static uint8_t data[64 * 4096];

static void snapshot(struct vb *b, const char *name, struct state *keep)
{
	struct conductor_request r = {.kind = REQUEST_SNAPSHOT_CREATE};

	strcpy(r.group, "g");
	snprintf(r.name, sizeof(r.name), "%s", name);
	ck_assert_int_eq(vb_request(b, &r), 0);
	*keep = now;
}

static void change(struct vb *b, struct vb_client *c, struct prng *rng)
{
	uint32_t what = (uint32_t)prng_below(rng, 4);
	uint32_t count = 1 + (uint32_t)prng_below(rng, what == 0 ? 64 : 900);
	uint32_t block = (uint32_t)prng_below(rng, BLOCKS);
	struct vb_io x;

	if (what == 0 && block / 256 != (block + count - 1) / 256)
		count = 256 - block % 256;
	count = count < BLOCKS - block ? count : BLOCKS - block;
	memset(data, 1 + (int)(ids % 200), sizeof(data));
	vb_submit(b, c, &x,
		  what == 0   ? VOLUME_WRITE
		  : what == 1 ? VOLUME_TRIM
			      : VOLUME_ZERO,
		  block * 4096ull, count * 4096ull, what == 3 ? VOLUME_IO_NO_HOLE : 0, data);
	ck_assert_int_eq(vb_io_end(b, &x, NULL), 0);
	ids++;
	for (uint32_t i = block; i < block + count; i++) {
		now.made[i] = what == 0 ? DATA : what == 3 ? ZERO : HOLE;
		now.id[i] = ids;
	}
}

/* One answer from block `at` on; returns where it ends. */
static uint32_t look(struct vb *b, struct vb_client *c, struct vb_client *since, uint32_t at,
		     const struct state *is, const struct state *was)
{
	struct vb_io x = {.io = {.kind = VOLUME_STATUS, .off = at * 4096ull}};
	const struct volume_extent *e;
	struct volume_look *q;
	uint32_t end[2] = {at, at};

	x.io.bytes = VOLUME_BYTES - x.io.off;
	x.io.buf = buf_take(b->f->env->bufs, VOLUME_STATUS_BYTES);
	q = volume_look(x.io.buf);
	memset(q, 0, sizeof(*q));
	q->count = 2;
	q->contexts[1].since = &since->client;
	fake_arm_on(b->f->env, &x.wait, &x.io.done);
	volume_submit(&c->client, &x.io);
	ck_assert_int_eq(fake_wait(b->f, &x.wait), 0);
	for (uint32_t k = 0; k < 2; k++) {
		e = volume_look_extents(q, k);
		ck_assert_uint_gt(q->contexts[k].extent_count, 0);
		for (uint32_t i = 0; i < q->contexts[k].extent_count; i++) {
			uint32_t to = end[k] + (uint32_t)(e[i].bytes / 4096);

			if (i > 0)
				ck_assert_uint_ne(e[i].flags, e[i - 1].flags);
			for (; end[k] < to; end[k]++) {
				uint32_t n = end[k], flags = e[i].flags;
				bool good;

				if (k == 0) /* a leaf without data may have forgotten its zeroes */
					good = is->made[n] == DATA   ? flags == 0
					       : is->made[n] == HOLE ? flags == 3
								     : (flags & 2) != 0;
				else if ((flags & 1) == 0)
					good = is->id[n] == was->id[n] ||
					       (is->made[n] != DATA && was->made[n] != DATA);
				else
					good = is->id[n] != was->id[n] &&
					       ((flags & 2) != 0) == (is->made[n] != DATA);
				if (!good)
					ck_abort_msg("context %u, block %u: flags %u, made %u", k,
						     n, flags, is->made[n]);
			}
		}
	}
	buf_unref(&x.io.buf);
	return end[0];
}

static void look_at_all(struct vb *b, const char *name, const struct state *is)
{
	struct vb_client c, since;

	ck_assert_int_eq(vb_attach(b, name, &c), 0);
	ck_assert_int_eq(vb_attach(b, "g/v@monday", &since), 0);
	for (uint32_t at = 0; at < BLOCKS;)
		at = look(b, &c, &since, at, is, &monday);
	vb_detach(&c);
	vb_detach(&since);
	fake_run_for(b->f, MS_NS);
}

/* Folded or not, written again, discarded, zeroed; live, and of a snapshot; before and after a crash. */
START_TEST(status_agrees_with_a_model)
{
	struct vb *b = vb_open(70 + (uint64_t)_i, STORE_BYTES);
	struct vb_client c;
	struct prng rng;

	prng_init(&rng, (uint64_t)_i, 3);
	memset(&now, 0, sizeof(now));
	ids = 0;
	vb_make(b, VOLUME_BYTES);
	for (uint32_t round = 0; round < 6; round++) {
		ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
		for (uint32_t n = (uint32_t)prng_below(&rng, 12); n > 0; n--)
			change(b, &c, &rng);
		vb_detach(&c);
		if (round == 1)
			snapshot(b, "monday", &monday);
		if (round == 3)
			snapshot(b, "tuesday", &tuesday);
		if (round > 0)
			look_at_all(b, "g/v", &now);
		if (round == 4) {
			vb_crash(b);
			vb_boot(b);
		}
		if (prng_below(&rng, 2) == 0)
			fake_run_for(b->f, 30 * SEC_NS); /* folded */
	}
	look_at_all(b, "g/v@tuesday", &tuesday);
	look_at_all(b, "g/v@monday", &monday);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("volume-extents");
	TCase *tc = tcase_create("extents");

	tcase_set_timeout(tc, 120);
	tcase_add_loop_test(tc, status_agrees_with_a_model, 0, 12);
	suite_add_tcase(s, tc);
	return s;
}
