/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The transfer of cluster settings under crashes, partitions and replaced sites.
 *
 * The test stands in for engine/daemon/settings.  An image is a set of bits that survives a crash, and a merge
 * is their union.  The site with the highest bit has the longest image.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/shard/core/settings_exchange.h"
#include "tests/lib/test_main.h"
#include "tests/sim/cluster_run.h"

#define SITES 5U
#define IMAGE_BYTES 40000U
#define STEP_NS (2 * MS_NS)
#define OFFER_STEPS 2500U /* as often as the daemon */

struct bit_set {
	uint8_t data[IMAGE_BYTES];
	uint32_t bytes;
	bool due;
};

static struct bit_set bit_sets[SITES], everything;

static void arrived(void *bit_set)
{
	((struct bit_set *)bit_set)->due = true;
}

static void add(struct bit_set *h, uint32_t at, uint8_t bits)
{
	h->data[at] |= bits;
	h->bytes = at >= h->bytes ? at + 1 : h->bytes;
	h->due = true;
}

static void synchronize(struct bit_set *h, struct conductor *c)
{
	struct settings_image image = settings_exchange_take(c);

	ck_assert_uint_le(image.bytes, IMAGE_BYTES);
	for (uint32_t i = 0; i < image.bytes; i++)
		add(h, i, image.data[i]);
	free(image.data);
	h->due = false;
	settings_exchange_offer(c,
				&(struct settings_offer){{h->data, h->bytes}, false, arrived, h});
}

static void run_steps(struct cluster_run *r, uint32_t count)
{
	for (uint32_t step = 1; step <= count && pool_run(&r->pool, STEP_NS); step++) {
		for (uint32_t i = 0; i < SITES; i++) {
			struct conductor *c = pool_conductor(&r->pool.nodes[i]);

			bit_sets[i].due |= c == NULL || step % OFFER_STEPS == 0;
			if (c != NULL && bit_sets[i].due)
				synchronize(&bit_sets[i], c);
		}
	}
	/* The world must run what the offers have queued before a node is torn down. */
	ck_assert_msg(pool_run(&r->pool, STEP_NS), "%s", r->pool.what);
}

/* A site that is reported as current has everything that this one has. */
static uint32_t count_current(struct cluster_run *r, uint32_t site)
{
	struct conductor *c = pool_conductor(&r->pool.nodes[site]);
	struct settings_peer peers[CLUSTER_SITES_MAX];
	uint32_t count = c != NULL ? settings_exchange_peers(c, peers) : 0, current = 0;

	for (uint32_t i = 0; i < count; i++) {
		const struct bit_set *other =
			&bit_sets[pool_site(&r->pool, peers[i].site) - r->pool.nodes];
		int missing = 0;

		if (strcmp(peers[i].state, "current") != 0)
			continue;
		for (uint32_t at = 0; at < IMAGE_BYTES; at++)
			missing |= bit_sets[site].data[at] & ~other->data[at];
		ck_assert_int_eq(missing, 0);
		current++;
	}
	return current;
}

static void expect_agreement(struct cluster_run *r)
{
	run_steps(r, 4 * OFFER_STEPS);
	for (uint32_t i = 0; i < SITES; i++) {
		ck_assert_mem_eq(bit_sets[i].data, everything.data, IMAGE_BYTES);
		ck_assert_uint_eq(count_current(r, i), SITES - 1);
	}
}

START_TEST(every_change_reaches_every_site)
{
	struct cluster_run *r =
		run_open((uint64_t)_i, _i % 2 != 0 ? POOL_RAFT : POOL_ETCD, SITES, 16, 0);

	for (uint32_t round = 0; round < 30; round++) {
		uint32_t site = run_draw(r, SITES), at = run_draw(r, IMAGE_BYTES);
		struct pool_node *n = &r->pool.nodes[site];

		add(&bit_sets[site], at, 1);
		add(&everything, at, 1);
		run_steps(r, 1 + run_draw(r, 8)); /* so that the fault meets a transfer */
		count_current(r, site);
		if (run_draw(r, 3) == 0 && pool_conductor(n) != NULL)
			pool_crash(n, WORLD_CRASH_POWER, SEC_NS);
		else
			run_cut(n, &r->pool.nodes[(site + 1 + run_draw(r, SITES - 1)) % SITES],
				run_draw(r, 2) == 0);
		run_steps(r, run_draw(r, 400));
	}
	run_mend(r);
	expect_agreement(r);
	pool_replace(&r->pool.nodes[SITES - 1], "new");
	bit_sets[SITES - 1] = (struct bit_set){.due = true};
	expect_agreement(r);
	run_close(r);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("settings");
	TCase *c = tcase_create("settings");

	tcase_set_timeout(c, 120);
	tcase_add_loop_test(c, every_change_reaches_every_site, 1, 5);
	suite_add_tcase(suite, c);
	return suite;
}
