/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resyncs of large, sparse volumes into one store.
 *
 * The volumes are clones of one image, each with changes of its own.  Nearly every block has a leaf
 * and an inner page to itself, so the imports share pages at every level of the maps, while the store
 * keeps writing dirty pages out and saving the progress.  A resync is a full copy or a comparison,
 * and ends in a switch, a discard or a power failure.  Then the offline check must pass, and each
 * block must read back.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/checksum.h"
#include "engine/base/err.h"
#include "engine/base/vformat.h"
#include "engine/store/check.h"
#include "engine/store/replica.h"
#include "engine/store/stage_progress.h"
#include "engine/store/store.h"
#include "tests/sim/runner.h"
#include "tests/sim/sim_disk.h"

#define DISK_BYTES (256ull << 20)
#define GROUPS 2u
#define VOLUMES 5u
#define SPOTS 400u    /* the offsets at which a volume can have data */
#define LOW_SPOTS 20u /* at powers of two, so that a map grows level by level */
#define IN_FLIGHT_MAX 24u
#define BIT_SAVE (1u << IN_FLIGHT_MAX)
#define VERSION_UNKNOWN 0xff
#define SAVE_STEPS 16u
#define RESYNCS 5u
#define PATIENCE_NS (300 * SEC_NS)

enum kind { COPIES, COMPARISONS, DISCARDS, SAVES, POWER_FAILURES, KINDS };

static struct runner_kind kinds[KINDS] = {
	[COPIES] = {"full copies", 0, true},
	[COMPARISONS] = {"comparisons", 0, true},
	[DISCARDS] = {"discarded resyncs", 0, true},
	[SAVES] = {"saves of the progress", 0, true},
	[POWER_FAILURES] = {"power failures", 0, true},
};

static const char *const mutants[] = {"none", "steal-ungated", "growth-ungated", NULL};
static const uint32_t mutant_values[] = {STORE_MUTANT_NONE, STORE_MUTANT_STEAL_UNGATED,
					 STORE_MUTANT_GROWTH_UNGATED};

/* Equal versions at a spot are equal data, and 0 is a hole. */
struct content {
	uint8_t versions[VOLUMES][SPOTS];
};

struct run {
	alignas(BLOCK_BYTES) uint8_t data[IN_FLIGHT_MAX][BLOCK_BYTES];
	uint32_t crcs[IN_FLIGHT_MAX];
	struct replica_import imports[IN_FLIGHT_MAX];
	struct op op;
	struct completion done; /* of anything but an import */
	struct world *w;
	struct world_node *node;
	struct env *env;
	struct sim_disk *disk;
	struct store *store;
	struct store_opts opts;
	struct prng prng;
	uint64_t spots[SPOTS];
	bool in_image[SPOTS];
	struct replica_volume volumes[GROUPS][VOLUMES];
	struct content stored[GROUPS];
	struct runner_result *result;
};

static void fail(struct run *r, const char *fmt, ...) PRINTF_LIKE(2, 3);

static void fail(struct run *r, const char *fmt, ...)
{
	if (!r->result->failed)
		VFORMAT(r->result->what, sizeof(r->result->what), fmt);
	r->result->failed = true;
}

static uint32_t draw(struct run *r, uint32_t count)
{
	return (uint32_t)prng_below(&r->prng, count);
}

static struct uuid group_uuid(uint32_t group)
{
	return (struct uuid){{(uint8_t)(1 + group)}};
}

static void block_fill(uint8_t *block, uint32_t spot, uint8_t version)
{
	memset(block, version, BLOCK_BYTES);
	if (version != 0)
		memcpy(block, &spot, sizeof(spot));
}

/* --- waiting --- */

static void nothing_step(struct op *op)
{
	(void)op;
}

static struct completion *arm(struct run *r, struct completion *done)
{
	completion_arm(done, &r->op, 1);
	return done;
}

static bool is_running(const struct run *r)
{
	return !r->result->failed && !r->disk->faults.stopped;
}

/* Wait until at most `left` requests are in flight.  False after a power failure or a violation. */
static bool drain(struct run *r, uint32_t left, const char *what)
{
	uint64_t end = r->w->now + PATIENCE_NS;

	for (world_settle(r->w); is_running(r) && (uint32_t)__builtin_popcount(r->op.waits) > left;
	     world_settle(r->w))
		if (r->w->now > end || !world_step(r->w))
			fail(r, "%s does not end", what);
	return is_running(r);
}

static bool succeeds(struct run *r, const struct completion *done, const char *what)
{
	if (drain(r, 0, what) && done->rc < 0)
		fail(r, "%s answered %s", what, err_name(done->rc));
	return is_running(r);
}

/* --- a resync --- */

static void content_choose(struct run *r, struct content *ret)
{
	for (uint32_t v = 0; v < VOLUMES; v++) {
		uint32_t added = draw(r, 60), changed = draw(r, 2) * draw(r, 20); /* percent */

		for (uint32_t i = 0; i < SPOTS; i++)
			ret->versions[v][i] = draw(r, 100) < (r->in_image[i] ? changed : added)
						      ? (uint8_t)draw(r, 6)
						      : r->in_image[i];
	}
}

static void imports_check(struct run *r)
{
	for (uint32_t i = 0; i < IN_FLIGHT_MAX; i++)
		if ((r->op.waits >> i & 1) == 0 && r->imports[i].done.rc < 0)
			fail(r, "an import answered %s", err_name(r->imports[i].done.rc));
}

static void import(struct run *r, struct replica *staging, uint32_t volume, uint32_t spot,
		   uint8_t version, bool over)
{
	uint32_t i = (uint32_t)__builtin_ctz(~r->op.waits);

	imports_check(r);
	block_fill(r->data[i], spot, version);
	r->crcs[i] = block_checksum(CHECKSUM_XXH3, r->data[i]);
	r->imports[i] = (struct replica_import){.volume = volume,
						.block = r->spots[spot],
						.count = 1,
						.over = over,
						.data = version != 0 ? r->data[i] : NULL,
						.crcs = &r->crcs[i]};
	completion_arm(&r->imports[i].done, &r->op, 1u << i);
	replica_stage_import(staging, &r->imports[i]);
}

/* The next imports arrive after so many steps of this checkpoint. */
static void progress_save(struct run *r, struct replica *staging, uint32_t steps)
{
	if ((r->op.waits & BIT_SAVE) != 0)
		return;
	completion_arm(&r->done, &r->op, BIT_SAVE);
	replica_stage_progress_save(staging, &r->done);
	kinds[SAVES].count++;
	for (; steps > 0 && r->op.waits != 0; steps--) {
		world_settle(r->w);
		world_step(r->w);
	}
}

/* The volumes come one after another, or side by side, so that a donor is still being written. */
static void imports_run(struct run *r, struct replica *staging, const struct content *from,
			const struct content *to, bool over)
{
	uint32_t in_flight = 2 + draw(r, IN_FLIGHT_MAX - 1);
	bool side_by_side = draw(r, 2) == 0, saves = draw(r, 2) == 0;

	memset(r->imports, 0, sizeof(r->imports));
	for (uint32_t n = 0; n < VOLUMES * SPOTS && drain(r, in_flight - 1, "an import"); n++) {
		uint32_t v = side_by_side ? n % VOLUMES : n / SPOTS;
		uint32_t spot = side_by_side ? n / VOLUMES : n % SPOTS;

		if (saves && draw(r, spot < LOW_SPOTS ? 6 : 150) == 0)
			progress_save(r, staging, draw(r, SAVE_STEPS));
		if (from->versions[v][spot] != to->versions[v][spot])
			import(r, staging, v, spot, to->versions[v][spot], over);
	}
	if (drain(r, 0, "an import"))
		imports_check(r);
}

/* Returns NULL after a violation. */
static struct replica *stage_begin(struct run *r, uint32_t group, bool from_own)
{
	struct uuid uuid = group_uuid(group);
	struct replica_stage_spec spec = {
		.from_own = from_own, .volumes = r->volumes[group], .volume_count = VOLUMES};
	struct replica *staging;

	replica_stage_begin(r->store, &uuid, group == 0 ? "g0" : "g1", &spec, &staging,
			    arm(r, &r->done));
	return succeeds(r, &r->done, "replica_stage_begin") ? staging : NULL;
}

/* Random resyncs seldom hit the moment: a map of one leaf grows during a checkpoint. */
static void grow_at_step(struct run *r, uint32_t step)
{
	struct replica *staging = stage_begin(r, 0, false);

	if (staging == NULL)
		return;
	import(r, staging, 0, SPOTS - 1, 1, false); /* the last import may share it */
	for (uint32_t n = 20 + draw(r, 40); n > 0 && drain(r, 0, "an import"); n--)
		import(r, staging, 0, draw(r, SPOTS), 1, false);
	if (drain(r, 0, "an import"))
		import(r, staging, 1, 0, 2, false);
	if (!drain(r, 0, "an import"))
		return;
	progress_save(r, staging, step);
	import(r, staging, 1, SPOTS - 1, (uint8_t)(1 + draw(r, 2)), false);
	(void)succeeds(r, &r->done, "replica_stage_progress_save");
}

static void resync(struct run *r, uint32_t group)
{
	struct uuid uuid = group_uuid(group);
	bool compares = replica_find(r->store, &uuid) != NULL && draw(r, 2) == 0;
	struct content from = compares ? r->stored[group] : (struct content){0}, next;
	struct replica *staging;

	if (compares && replica_staging(r->store, &uuid) != NULL)
		memset(&from, VERSION_UNKNOWN, sizeof(from)); /* it resumes an interrupted one */
	staging = stage_begin(r, group, compares);
	if (staging == NULL)
		return;
	content_choose(r, &next);
	r->disk->faults.stop_nth = draw(r, 5) == 0 ? 1 + draw(r, 3000) : 0;
	imports_run(r, staging, &from, &next, compares);
	r->disk->faults.stop_nth = 0;
	if (!is_running(r))
		return;
	if (draw(r, 5) == 0) {
		replica_stage_discard(r->store, &uuid, arm(r, &r->done));
		kinds[DISCARDS].count += succeeds(r, &r->done, "replica_stage_discard");
		return;
	}
	replica_stage_switch(r->store, &uuid, arm(r, &r->done));
	kinds[compares ? COMPARISONS : COPIES].count +=
		succeeds(r, &r->done, "replica_stage_switch");
	r->stored[group] = next;
}

/* --- checks --- */

static void check_line(void *run, enum check_line kind, const char *line)
{
	if (kind == CHECK_BAD)
		fail(run, "check: %s", line);
}

static void content_check(struct run *r, uint32_t group)
{
	struct uuid uuid = group_uuid(group);
	struct replica *replica = replica_find(r->store, &uuid);

	for (uint32_t n = 0; n < VOLUMES * SPOTS && is_running(r); n++) {
		uint32_t v = n / SPOTS, spot = n % SPOTS;
		struct replica_read read = {
			.volume = v, .block = r->spots[spot], .count = 1, .data = r->data[0]};

		memset(r->data[0], 0, BLOCK_BYTES);
		if (replica != NULL) {
			arm(r, &read.done);
			replica_read(replica, &read);
		}
		block_fill(r->data[1], spot, r->stored[group].versions[v][spot]);
		if (succeeds(r, &read.done, "a read") &&
		    memcmp(r->data[0], r->data[1], BLOCK_BYTES) != 0)
			fail(r, "block %llu of volume %u of g%u reads back differently",
			     (unsigned long long)read.block, v, group);
	}
}

static void on_crash(struct world_node *node)
{
	struct run *r = node->user;

	store_abandon(&r->store);
}

static bool store_start(struct run *r)
{
	store_open(r->env, &r->disk->disk, &r->opts, &r->store, arm(r, &r->done));
	return succeeds(r, &r->done, "store_open");
}

/* The cache would hide a page that is damaged on the disk. */
static void restart_and_check(struct run *r)
{
	struct store_check check = {.memory_bytes = 4u << 20, .report = check_line, .ctx = r};

	if (r->disk->faults.stopped || draw(r, 2) == 0) {
		world_crash(r->node, WORLD_CRASH_POWER);
		world_boot(r->node);
		op_init(&r->op, r->env->ready, nothing_step);
		kinds[POWER_FAILURES].count++;
	} else {
		store_close(&r->store, arm(r, &r->done));
		if (!succeeds(r, &r->done, "store_close"))
			return;
	}
	arm(r, &check.done);
	store_check(r->env, &r->disk->disk, &check);
	if (!succeeds(r, &check.done, "store_check") || !store_start(r))
		return;
	if (check.corrected != 0)
		fail(r, "an audit has corrected a count");
	for (uint32_t group = 0; group < GROUPS; group++)
		content_check(r, group);
}

/* --- a run --- */

static void volumes_choose(struct run *r)
{
	uint64_t bytes = 1ull << (32 + draw(r, 15)), stride = bytes / BLOCK_BYTES / (SPOTS + 1);

	for (uint32_t i = 0; i < SPOTS; i++) {
		r->spots[i] = (i + 1) * stride + prng_below(&r->prng, stride);
		if (i < LOW_SPOTS && 256ull << i < stride)
			r->spots[i] = 256ull << i;
		r->in_image[i] = draw(r, 2) == 0;
	}
	for (uint32_t group = 0; group < GROUPS; group++)
		for (uint32_t v = 0; v < VOLUMES; v++)
			r->volumes[group][v] = (struct replica_volume){
				.slot = v,
				.uuid = {{(uint8_t)(1 + group), (uint8_t)(1 + v)}},
				.name = {(char)('a' + v)},
				.bytes = bytes,
				.block_bytes = BLOCK_BYTES};
}

static void play(struct run *r)
{
	const struct store_format_opts format = {.uuid = {{7}}, .journal_percent = 4};

	op_init(&r->op, r->env->ready, nothing_step);
	store_format(r->env, &r->disk->disk, &format, arm(r, &r->done));
	if (!succeeds(r, &r->done, "store_format") || !store_start(r))
		return;
	volumes_choose(r);
	for (uint32_t step = 0; step < SAVE_STEPS && is_running(r); step++)
		grow_at_step(r, step);
	for (uint32_t left = RESYNCS; left > 0 && !r->result->failed; left--) {
		resync(r, draw(r, GROUPS));
		if (!r->result->failed && (r->disk->faults.stopped || left == 1 || draw(r, 2) == 0))
			restart_and_check(r);
	}
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	const struct buf_pool_sizes bufs = {.count = {512, 128, 40}};
	struct run *r = aligned_alloc(BLOCK_BYTES, sizeof(*r));

	assert(r != NULL);
	memset(r, 0, sizeof(*r));
	r->result = ret;
	r->w = world_new(seed);
	r->node = world_node_new(r->w, "s");
	r->node->user = r;
	r->node->on_crash = on_crash;
	r->env = &world_env_new(r->node, "main", &bufs)->env;
	r->disk = sim_disk_new(r->node, "disk", DISK_BYTES);
	prng_init(&r->prng, seed, 50);
	r->disk->slow = draw(r, 4) == 0 ? 20 : 1;
	r->opts = (struct store_opts){.memory_bytes = 4ull << (20 + draw(r, 5)),
				      .keep_staging = draw(r, 2) == 0,
				      .short_steps = seed % 2 == 1,
				      .mutant = mutant_values[opts->mutant]};
	play(r);
	ret->hash = r->w->hash;
	ret->sim_ns = r->w->now;
	on_crash(r->node);
	world_free(&r->w);
	free(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_sparse",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 12,
			   .run = run};

	return runner_main(&r, argc, argv);
}
