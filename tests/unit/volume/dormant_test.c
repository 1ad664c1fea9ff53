/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checkpoints that pass over dormant replicas lose nothing.
 *
 * A site with more groups than a checkpoint verifies gets a random mix of commands, with pauses in
 * which the replicas become dormant, and power failures.  Every volume and snapshot is compared with a
 * model, and the store is checked at the end.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/volume/volume_bench.h"

#define GROUPS (DORMANT_VERIFY_MAX + 16)
#define VOLUMES 2U
#define STEPS 150U
#define SEEDS 3
#define NAME(field, ...) (void)snprintf(field, sizeof(field), __VA_ARGS__)

/* A tag is the first byte of a volume; 0: there is no such volume. */
static struct group_model {
	uint8_t live[VOLUMES], snapshot[VOLUMES];
	bool has_snapshot;
} groups[GROUPS];
static struct vb *b;
static struct prng prng;

static void command(const struct request_kind *kind, uint32_t g, const char *name)
{
	struct conductor_request r = {.kind = kind, .force = true};
	int rc;

	if (kind == REQUEST_VOLUME_CREATE)
		*volume_args(&r) =
			(struct volume_args){.bytes = 1U << 30, .block_bytes = BLOCK_BYTES};
	NAME(r.group, "g%u", g);
	NAME(r.name, "%s", name);
	rc = vb_request(b, &r);
	ck_assert_msg(rc == 0, "%s: %s: %s", kind->name, err_name(rc), r.text);
}

static void write_volume(uint32_t g, uint32_t v)
{
	uint8_t data[BLOCK_BYTES] = {(uint8_t)prng_range(&prng, 1, 255)};
	struct vb_client client;
	char name[32];

	NAME(name, "v%u", v);
	if (groups[g].live[v] == 0)
		command(REQUEST_VOLUME_CREATE, g, name);
	NAME(name, "g%u/v%u", g, v);
	ck_assert_int_eq(vb_attach(b, name, &client), 0);
	ck_assert_int_eq(vb_io(b, &client, VOLUME_WRITE, 0, BLOCK_BYTES, data), 0);
	vb_detach(&client);
	groups[g].live[v] = data[0];
}

static void check_volume(uint32_t g, uint32_t v, const char *suffix, uint8_t tag)
{
	uint8_t data[BLOCK_BYTES];
	struct vb_client client;
	char name[32];

	NAME(name, "g%u/v%u%s", g, v, suffix);
	ck_assert_int_eq(vb_attach(b, name, &client), tag != 0 ? 0 : -ERR_NOT_FOUND);
	if (tag == 0)
		return;
	ck_assert_int_eq(vb_io(b, &client, VOLUME_READ, 0, BLOCK_BYTES, data), 0);
	ck_assert_msg(data[0] == tag, "%s has %u, not %u", name, data[0], tag);
	vb_detach(&client);
}

static void crash_and_check(void)
{
	vb_crash(b);
	vb_boot(b);
	for (uint32_t g = 0; g < GROUPS; g++)
		for (uint32_t v = 0; v < VOLUMES; v++) {
			check_volume(g, v, "", groups[g].live[v]);
			check_volume(g, v, "@s", groups[g].snapshot[v]);
		}
}

static void toggle_snapshot(uint32_t g)
{
	struct group_model *m = &groups[g];

	command(m->has_snapshot ? REQUEST_SNAPSHOT_DELETE : REQUEST_SNAPSHOT_CREATE, g, "s");
	m->has_snapshot = !m->has_snapshot;
	for (uint32_t v = 0; v < VOLUMES; v++)
		m->snapshot[v] = m->has_snapshot ? m->live[v] : 0;
}

static void step(void)
{
	uint32_t g = (uint32_t)prng_below(&prng, GROUPS / 4) * 4,
		 choice = (uint32_t)prng_below(&prng, 10);

	if (choice < 5) {
		write_volume(g, choice % VOLUMES);
	} else if (choice < 8) {
		toggle_snapshot(g);
	} else if (choice == 8 && groups[g].live[1] != 0) {
		command(REQUEST_VOLUME_DELETE, g, "v1");
		groups[g].live[1] = 0;
	} else {
		command(REQUEST_GROUP_DELETE, g, ""); /* another group takes its index */
		command(REQUEST_GROUP_CREATE, g, "");
		groups[g] = (struct group_model){0};
		write_volume(g, 0);
	}
	if (prng_below(&prng, 2) == 0)
		fake_run_for(b->f, 500 * MS_NS);
}

START_TEST(dormant_replicas_survive_changes_of_the_others_and_power_failures)
{
	uint32_t fewest_active = GROUPS;

	b = vb_open((uint64_t)_i + 1, 512U << 20);
	prng_init(&prng, (uint64_t)_i, 1);
	for (uint32_t g = 0; g < GROUPS; g++) {
		groups[g] = (struct group_model){0};
		command(REQUEST_GROUP_CREATE, g, "");
		write_volume(g, 0);
	}
	for (uint32_t i = 1; i <= STEPS; i++) {
		step();
		if (b->store->activity.active_count < fewest_active)
			fewest_active = b->store->activity.active_count;
		if (i % 50 == 0)
			crash_and_check();
	}
	ck_assert_uint_le(fewest_active, 2);
	vb_shut(b);
	(void)check_bench_clean(b->f);
	vb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("volume/dormant");
	TCase *cases = tcase_create("dormant");

	tcase_set_timeout(cases, 120);
	tcase_add_loop_test(
		cases, dormant_replicas_survive_changes_of_the_others_and_power_failures, 0, SEEDS);
	suite_add_tcase(suite, cases);
	return suite;
}
