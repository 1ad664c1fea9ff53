/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The shapes of data that small, dense volumes lack.
 *
 * An image of up to 64 TiB has blocks at scattered offsets, and a family of clones changes some of
 * them.  The group is copied to a second site during large trims, checkpoints and crashes.  Then one
 * store or both are filled, and the clones trim next to the blocks that they share.
 *
 * The copy must take about what its source takes.  The full store must destage what it has admitted,
 * and answer every deletion and every write to reserved space.  Every block must read back at both
 * sites, and all space must return in the end.  The run fails if it misses one of these states.
 */
#include "tests/sim/shapes.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot.h"
#include "proto/store.h"
#include "tests/sim/disk_check.h"

#define FAMILY "family"
#define NEIGHBOR "neighbor"
#define THICK "thick"
#define FILLER "filler"
#define VOLUMES_FEW 6U /* the image and its first clones, by slot */
#define VOLUMES_CLONED 16U
#define VOLUMES_SMALL 160U
#define SPOTS 400U /* the blocks that can have data, in pairs */
#define CLUSTER_SPOTS 4U
#define LOW_SPOTS 24U
#define SCATTER_STEP 32U
#define WRITE_BLOCKS (IO_BYTES_MAX / BLOCK_BYTES)
#define THICK_BLOCKS (4 * WRITE_BLOCKS)
#define TRIM_BLOCKS_MAX (1U << 19)
#define EMPTY_BYTES (SUPER_COPIES * SUPER_REGION_BYTES + (256U << 10))
#define SLOW_READ_NS (250 * MS_NS)
#define SLOW_WRITE_NS (4 * MS_NS)
#define COPY_STEPS 1000U
#define UNKNOWN_COPY_NS (600 * SEC_NS)

struct shapes {
	alignas(BLOCK_BYTES) uint8_t got[BLOCK_BYTES];
	uint8_t expected[BLOCK_BYTES];
	struct shape_bed own_bed, *bed;
	const struct bed_site *source, *target, *full; /* `full` is one of the others */
	uint64_t seed;
	struct prng prng;
	uint64_t volume_blocks, spots[SPOTS];
	uint8_t fills[VOLUMES_SMALL][SPOTS]; /* the model; 0 is a hole */
	uint32_t volume_count;
	enum vg_full on_full;
	bool has_small; /* many small volumes, instead of more clones */
	bool is_full;
	uint64_t filler_block;
	struct bed_client client, filler;
	struct replica_read read;
};

static uint64_t draw(struct shapes *s, uint64_t count)
{
	return prng_below(&s->prng, count);
}

static uint32_t draw_spot(struct shapes *s)
{
	return (uint32_t)draw(s, SPOTS);
}

static void use_volume(struct shapes *s, const char *group, uint32_t slot)
{
	bed_detach(s->bed, &s->client);
	BED_NAME(s->client.group, "%s", group);
	BED_NAME(s->client.volume, "v%u", slot);
}

static void check_disk(struct shapes *s, const struct bed_site *x)
{
	char text[DISK_CHECK_TEXT_BYTES];

	if (!s->bed->failed && !disk_check(x->disk, false, text))
		bed_fail(s->bed, "the store of %s is damaged: %s", x->name, text);
}

static void crash(struct shapes *s, const struct bed_site *x)
{
	bed_detach(s->bed, &s->client);
	if (!s->bed->failed)
		s->bed->crash(x->machine, draw(s, 3) == 0 ? WORLD_CRASH_KILL : WORLD_CRASH_POWER,
			      (1 + draw(s, 500)) * MS_NS);
}

/* --- conditions --- */

static uint64_t used_bytes(const struct bed_site *x)
{
	struct store_usage u;

	store_usage(bed_store(x), &u);
	return u.live_bytes + u.snapshot_bytes + u.metadata_bytes;
}

static bool stores_are_empty(void *shapes)
{
	const struct shape_bed *b = ((struct shapes *)shapes)->bed;

	for (const struct bed_site *x = b->sites; x < b->sites + 2; x++)
		if (bed_store(x) == NULL || used_bytes(x) > EMPTY_BYTES)
			return false;
	return true;
}

static bool is_destaged(const struct bed_site *x)
{
	struct store *store = bed_store(x);
	struct replica_status status;

	if (store == NULL || store_is_freeing(store))
		return false;
	for (struct replica *r = replica_next(store, NULL); r != NULL; r = replica_next(store, r)) {
		replica_status(r, &status);
		if (status.fold.v < status.commit.v)
			return false;
	}
	return true;
}

static bool both_serve(void *shapes)
{
	const struct shapes *s = shapes;

	return bed_store(s->source) != NULL && bed_store(s->target) != NULL;
}

static bool both_are_destaged(void *shapes)
{
	const struct shapes *s = shapes;

	return is_destaged(s->source) && is_destaged(s->target);
}

static struct replica *family_at(const struct bed_site *x)
{
	return bed_conductor(x) != NULL ? conductor_replica(bed_conductor(x), FAMILY) : NULL;
}

static struct replica *staging_at(const struct bed_site *x)
{
	return bed_store(x) != NULL ? replica_next_staging(bed_store(x), NULL) : NULL;
}

static bool copy_has_begun(void *shapes)
{
	return staging_at(((struct shapes *)shapes)->target) != NULL;
}

static bool copy_is_complete(void *shapes)
{
	const struct shapes *s = shapes;
	struct replica *source = family_at(s->source), *target = family_at(s->target);
	struct replica_status a, b;
	struct snapshot_info info;

	if (source == NULL || target == NULL || staging_at(s->target) != NULL ||
	    replica_snapshot_at(source, 0, &info) != replica_snapshot_at(target, 0, &info))
		return false;
	replica_status(source, &a);
	replica_status(target, &b);
	return a.tail.v == b.tail.v && a.commit.v == a.tail.v && b.commit.v == b.tail.v &&
	       both_are_destaged(shapes);
}

/* --- the family --- */

static void write_spot(struct shapes *s, uint32_t slot, uint32_t spot)
{
	uint64_t fill = 1 + (slot + s->fills[slot][spot]) % UINT8_MAX;
	const struct bed_io io = {VOLUME_WRITE, s->spots[spot], 1, (uint8_t)fill};
	int rc = bed_io(s->bed, &s->client, io);

	if (rc < 0)
		bed_fail(s->bed, "cannot write to a store with space: %s", err_name(rc));
	s->fills[slot][spot] = io.fill;
}

/* A request for zeroes would wait at a full store, unless the group asks for errors. */
static void trim(struct shapes *s, uint32_t slot, uint64_t block, uint64_t count)
{
	bool zeroes = (!s->is_full || s->on_full == VG_FULL_ENOSPC) && draw(s, 4) == 0;
	const struct bed_io io = {zeroes ? VOLUME_ZERO : VOLUME_TRIM, block, count,
				  .reserves = zeroes && count == 1};
	int rc = bed_io(s->bed, &s->client, io);

	if (rc < 0 && (rc != -ERR_FULL || !s->is_full))
		bed_fail(s->bed, "cannot trim: %s", err_name(rc));
	for (uint32_t i = 0; i < SPOTS && rc == 0; i++)
		if (s->spots[i] >= block && s->spots[i] < block + count)
			s->fills[slot][i] = 0;
}

static void trim_around(struct shapes *s, uint32_t slot, uint32_t spot)
{
	uint64_t count = min_u64(TRIM_BLOCKS_MAX, s->volume_blocks / 8) >> draw(s, 2);
	uint64_t block = sub_or_zero(s->spots[spot], draw(s, count));

	trim(s, slot, min_u64(block, s->volume_blocks - count), count);
}

static void trim_large(struct shapes *s, uint32_t slot)
{
	trim_around(s, slot, draw_spot(s));
}

/*
 * Spots come in clusters of two pairs, whose distance decides which inner page they have in common.  The
 * lowest pairs lie at powers of two instead, so that a map grows level by level.
 */
static void draw_spots(struct shapes *s, uint64_t volume_blocks)
{
	uint64_t stride = volume_blocks / (SPOTS / CLUSTER_SPOTS + 1);

	s->volume_blocks = volume_blocks;
	memset(s->fills, 0, sizeof(s->fills));
	for (uint32_t i = 0; i < SPOTS; i += 2) {
		uint64_t distance = min_u64(stride / 4, 1ULL << (14 + draw(s, 6)));

		if (i < LOW_SPOTS && 64ULL << i < stride)
			s->spots[i] = 64ULL << i;
		else if (i % CLUSTER_SPOTS == 0 || s->spots[i - 2] < stride)
			s->spots[i] = (i / CLUSTER_SPOTS + 1) * stride + draw(s, stride / 2);
		else
			s->spots[i] = s->spots[i - 2] + distance;
		s->spots[i + 1] = s->spots[i] + 1;
	}
}

static void create_group(struct shapes *s, const struct bed_site *at, const char *name)
{
	group_args(bed_request(s->bed, REQUEST_GROUP_CREATE, name, ""))->config.on_full =
		(uint8_t)s->on_full;
	bed_must(s->bed, at);
}

static void delete_group(struct shapes *s, const char *name)
{
	bed_request(s->bed, REQUEST_GROUP_DELETE, name, "")->force = true;
	bed_must(s->bed, NULL);
}

static void create_volume(struct shapes *s, const char *group, uint32_t slot,
			  struct volume_args args)
{
	use_volume(s, group, slot);
	*volume_args(bed_request(s->bed, REQUEST_VOLUME_CREATE, group, s->client.volume)) = args;
	bed_must(s->bed, NULL);
}

static void add_replica(struct shapes *s, const char *group)
{
	struct group_args *args = group_args(bed_request(s->bed, REQUEST_GROUP_SET, group, ""));

	if (s->bed->is_async)
		BED_NAME(args->async_site, "%s", s->target->name);
	else
		BED_NAME(args->sync_site, "%s", s->target->name);
	bed_must(s->bed, NULL);
}

static void create_clone(struct shapes *s, uint32_t slot)
{
	uint64_t added_percent = 30 + draw(s, 70), changed_percent = draw(s, 4) == 0 ? 20 : 0;

	create_volume(s, FAMILY, slot, (struct volume_args){.origin = {FAMILY, "v0", "gold"}});
	memcpy(s->fills[slot], s->fills[0], SPOTS);
	for (uint32_t i = 0; i < SPOTS; i += 2)
		if (draw(s, 100) < (s->fills[slot][i] != 0 ? changed_percent : added_percent))
			write_spot(s, slot, i);
	if (draw(s, 2) == 0)
		trim_large(s, slot);
}

/* Its copy begins with a map of one leaf, and then adds levels. */
static void create_small(struct shapes *s, uint32_t slot)
{
	create_volume(s, FAMILY, slot,
		      (struct volume_args){s->volume_blocks * BLOCK_BYTES, BLOCK_BYTES});
	write_spot(s, slot, 0);
	for (uint64_t left = 1 + draw(s, 2); left > 0; left--)
		write_spot(s, slot, draw_spot(s));
}

static void create_family(struct shapes *s)
{
	create_group(s, s->source, FAMILY);
	create_volume(s, FAMILY, 0,
		      (struct volume_args){s->volume_blocks * BLOCK_BYTES, BLOCK_BYTES});
	for (uint32_t i = 0; i < SPOTS; i += 2) {
		if (i >= LOW_SPOTS && (i % CLUSTER_SPOTS == 0) == (draw(s, 8) != 0))
			continue; /* a clone that writes here adds a leaf */
		write_spot(s, 0, i);
		write_spot(s, 0, i + 1);
	}
	bed_request(s->bed, REQUEST_SNAPSHOT_CREATE, FAMILY, "gold");
	bed_must(s->bed, NULL);
	s->volume_count = s->has_small ? VOLUMES_SMALL : VOLUMES_CLONED;
	for (uint32_t slot = 1; slot < s->volume_count; slot++)
		(slot < VOLUMES_FEW || !s->has_small ? create_clone : create_small)(s, slot);
}

static void verify_spot(struct shapes *s, const struct bed_site *x, const char *group,
			uint32_t slot, uint32_t spot, uint8_t fill)
{
	if (s->bed->failed)
		return;
	s->read = (struct replica_read){
		.volume = slot, .block = s->spots[spot], .count = 1, .data = s->got};
	bed_arm(s->bed, x, &s->read.done);
	replica_read(conductor_replica(bed_conductor(x), group), &s->read);
	bed_block_make(s->expected, s->read.block, fill);
	if (bed_result(s->bed, &s->read.done, "a read ends") < 0 ||
	    memcmp(s->got, s->expected, BLOCK_BYTES) != 0)
		bed_fail(s->bed, "block %llu of slot %u of %s is wrong at %s",
			 (unsigned long long)s->read.block, slot, group, x->name);
}

static void verify(struct shapes *s, const struct bed_site *x)
{
	for (uint32_t slot = 0; slot < s->volume_count; slot++)
		for (uint32_t spot = 0; spot < SPOTS; spot++)
			if (slot < VOLUMES_CLONED || s->fills[slot][spot] != 0)
				verify_spot(s, x, FAMILY, slot, spot, s->fills[slot][spot]);
}

void shapes_scatter(struct shapes *s, const char *group, const char *volume, uint64_t bytes)
{
	draw_spots(s, bytes / BLOCK_BYTES);
	s->client = (struct bed_client){0};
	BED_NAME(s->client.group, "%s", group);
	BED_NAME(s->client.volume, "%s", volume);
	for (uint32_t spot = SCATTER_STEP; spot < SPOTS; spot += SCATTER_STEP)
		write_spot(s, 0, spot);
	bed_detach(s->bed, &s->client);
}

void shapes_verify_scattered(struct shapes *s, uint32_t site, const char *group, uint32_t slot)
{
	for (uint32_t spot = SCATTER_STEP; spot < SPOTS; spot += SCATTER_STEP)
		verify_spot(s, &s->bed->sites[site], group, slot, spot, s->fills[0][spot]);
}

/* --- the copy --- */

/* Returns whether the copy was still under way afterwards. */
static bool destage_copy(struct shapes *s)
{
	struct replica *staging = staging_at(s->target);

	if (staging == NULL || s->bed->failed)
		return false;
	replica_fold(staging, bed_arm(s->bed, s->target, &s->bed->done));
	return bed_result(s->bed, &s->bed->done, "the copy is destaged") == 0 &&
	       staging_at(s->target) != NULL;
}

static bool staging_has_all_records(void *shapes)
{
	const struct shapes *s = shapes;
	struct replica_status source, staging;

	if (staging_at(s->target) == NULL || family_at(s->source) == NULL)
		return true;
	replica_status(family_at(s->source), &source);
	replica_status(staging_at(s->target), &staging);
	return staging.commit.v >= source.commit.v;
}

/* Returns whether a large trim was destaged into the unfinished copy. */
static bool change_during_copy(struct shapes *s, uint32_t slot, uint32_t spot)
{
	use_volume(s, FAMILY, slot);
	trim_around(s, slot, spot);
	write_spot(s, slot, draw_spot(s));
	return bed_await(s->bed, staging_has_all_records, s, "the copy receives a trim") &&
	       destage_copy(s);
}

/* Its checkpoint waits for the map pages in the middle of the capture. */
static void snapshot_neighbor(struct shapes *s, uint32_t number)
{
	char name[16];

	BED_NAME(name, "s%u", number);
	bed_request(s->bed, REQUEST_SNAPSHOT_CREATE, NEIGHBOR, name);
	if (bed_must(s->bed, NULL) && draw(s, 32) == 0)
		check_disk(s, s->target);
}

/* Maps grow during checkpoints, or else the dirty pages of the clones fill the cache. */
static void disturb_copy(struct shapes *s)
{
	struct sim_disk *source = s->source->disk;
	uint64_t crash_step = draw(s, 400), ios_per_sec = source->total_ios_per_sec;

	source->total_ios_per_sec = 650 + draw(s, 250); /* blocks then arrive one by one */
	for (uint32_t step = 0;
	     step < COPY_STEPS && family_at(s->target) == NULL && !s->bed->failed; step++) {
		if (step == crash_step)
			crash(s, s->target);
		else if (draw(s, 60) == 0)
			(void)change_during_copy(s, (uint32_t)draw(s, VOLUMES_FEW), draw_spot(s));
		else if (s->has_small)
			snapshot_neighbor(s, step);
		bed_run(s->bed, draw(s, 30) * MS_NS);
	}
	source->total_ios_per_sec = ios_per_sec;
	if (s->has_small)
		delete_group(s, NEIGHBOR);
}

static void copy_family(struct shapes *s)
{
	uint64_t read_ns = s->source->disk->read_ns, source_bytes, target_bytes;
	uint64_t write_ns = s->target->disk->write_ns;

	if (s->has_small) {
		create_group(s, s->target, NEIGHBOR);
		create_volume(s, NEIGHBOR, 0, (struct volume_args){IO_BYTES_MAX, BLOCK_BYTES});
	}
	bed_await(s->bed, both_are_destaged, s, "the source is destaged");
	s->target->disk->write_ns = SLOW_WRITE_NS;
	s->source->disk->read_ns = SLOW_READ_NS; /* the first trim overtakes the first blocks */
	add_replica(s, FAMILY);
	bed_await(s->bed, copy_has_begun, s, "the copy begins");
	if (!change_during_copy(s, 0, draw(s, 2) == 0 ? 0 : draw_spot(s)))
		bed_fail(s->bed, "no trim was destaged during the copy");
	s->source->disk->read_ns = read_ns;
	disturb_copy(s);
	s->target->disk->write_ns = write_ns;
	if (!bed_await(s->bed, copy_is_complete, s, "the copy is complete"))
		return;
	check_disk(s, s->target);
	verify(s, s->target);
	source_bytes = used_bytes(s->source) - EMPTY_BYTES;
	target_bytes = used_bytes(s->target) - EMPTY_BYTES;
	if (target_bytes > source_bytes / 4 * 5)
		bed_fail(s->bed, "the copy takes %llu KiB, and its source %llu KiB",
			 (unsigned long long)target_bytes >> 10,
			 (unsigned long long)source_bytes >> 10);
}

/* --- a full store --- */

static const struct volume_args thick_volume = {
	THICK_BLOCKS * BLOCK_BYTES, BLOCK_BYTES, {.reserve = true}};

/* Large writes take most of the space, and scattered ones the rest. */
static void write_until_refused(struct shapes *s)
{
	int expected = s->on_full == VG_FULL_ENOSPC ? -ERR_FULL : -ERR_AGAIN, rc = 0;
	const struct bed_site *x;

	while (rc == 0 && (x = bed_primary(s->bed, FILLER)) != NULL) {
		struct store *store = bed_store(x);
		uint64_t room =
			sub_or_zero(store_writable_bytes(store), store_admitted_bytes(store));
		struct bed_io io = {VOLUME_WRITE,
				    .count = room > 2 * IO_BYTES_MAX ? WRITE_BLOCKS : 1, .fill = 9};

		s->filler_block += io.count > 1 ? WRITE_BLOCKS : WRITE_BLOCKS << draw(s, 12);
		io.block = s->filler_block;
		rc = bed_io(s->bed, &s->filler, io);
	}
	if (s->bed->failed)
		return;
	if (rc != expected)
		bed_fail(s->bed, "a write to a full store ends with %s", err_name(rc));
	else if (store_writable_bytes(bed_store(s->filler.at)) > IO_BYTES_MAX)
		bed_fail(s->bed, "%s refuses a write before it is full", s->filler.at->name);
	s->is_full = true;
}

static void fill_store(struct shapes *s, bool both)
{
	create_group(s, s->full, FILLER);
	if (both)
		add_replica(s, FILLER);
	create_volume(s, FILLER, 0, (struct volume_args){1ULL << 44, BLOCK_BYTES});
	create_volume(s, FILLER, 1, thick_volume); /* its deletion ends the shortage */
	s->filler = (struct bed_client){FILLER, "v0"};
	write_until_refused(s);
}

static void change_thick(struct shapes *s, struct bed_io io)
{
	int rc = bed_io(s->bed, &s->client, io);

	if (rc < 0)
		bed_fail(s->bed, "cannot write to reserved space: %s", err_name(rc));
}

/* Single blocks come first, because they need the most pages. */
static void write_thick(struct shapes *s)
{
	use_volume(s, THICK, 0);
	for (uint32_t i = 0; i < 32; i++)
		change_thick(s, (struct bed_io){draw(s, 4) == 0 ? VOLUME_ZERO : VOLUME_WRITE,
						draw(s, THICK_BLOCKS), 1, 7});
	for (uint64_t block = 0; block < THICK_BLOCKS; block += WRITE_BLOCKS)
		change_thick(s, (struct bed_io){VOLUME_WRITE, block, WRITE_BLOCKS, 8});
}

static void create_thick(struct shapes *s)
{
	create_group(s, s->full, THICK);
	create_volume(s, THICK, 0, thick_volume);
	if (draw(s, 2) == 0)
		return;
	write_thick(s);
	bed_request(s->bed, REQUEST_SNAPSHOT_CREATE, THICK, "old");
	bed_must(s->bed, NULL);
}

static void delete_volume(struct shapes *s, const char *group, uint32_t slot)
{
	use_volume(s, group, slot);
	bed_request(s->bed, REQUEST_VOLUME_DELETE, group, s->client.volume);
	bed_must(s->bed, NULL);
}

/* A write that waits completes once the other volumes have gone. */
static void free_space(struct shapes *s)
{
	int rc = 0;

	while (s->volume_count > VOLUMES_FEW / 2)
		delete_volume(s, FAMILY, --s->volume_count);
	bed_request(s->bed, REQUEST_SNAPSHOT_DELETE, FAMILY, "gold");
	bed_must(s->bed, NULL);
	delete_volume(s, FILLER, 1);
	if (s->on_full != VG_FULL_ENOSPC)
		rc = bed_io_finish(s->bed, &s->filler);
	if (rc < 0)
		bed_fail(s->bed, "a write that waited for space ends with %s", err_name(rc));
	bed_detach(s->bed, &s->filler);
	delete_volume(s, FILLER, 0);
	s->is_full = false;
}

/* The write that waits for space is sent again afterwards. */
static void restart_full_site(struct shapes *s)
{
	bed_abandon(s->bed, &s->filler);
	crash(s, s->full);
	bed_await(s->bed, both_serve, s, "a full site restarts");
	write_until_refused(s);
}

static void exhaust_space(struct shapes *s)
{
	uint64_t crash_slot = draw(s, 2 * VOLUMES_FEW), which = seed_kind(s->seed / 2, 3);

	s->full = which == 0 ? s->target : s->source;
	create_thick(s);
	fill_store(s, which == 2);
	for (uint32_t slot = 0; slot < VOLUMES_FEW; slot++) {
		if (slot == crash_slot)
			restart_full_site(s);
		use_volume(s, FAMILY, slot);
		for (uint32_t i = 0; i < SPOTS; i += 2)
			trim(s, slot, s->spots[i], 1);
		trim_large(s, slot);
	}
	bed_await(s->bed, both_are_destaged, s, "a full store has destaged what it admitted");
	write_thick(s);
	check_disk(s, s->full);
	free_space(s);
}

/* --- a run --- */

struct deleted_group {
	const struct shape_bed *bed;
	struct uuid uuid;
};

static bool group_is_gone(void *group)
{
	const struct deleted_group *g = group;
	struct group_status status;

	for (const struct bed_site *x = g->bed->sites; x < g->bed->sites + 2; x++) {
		if (bed_conductor(x) == NULL)
			return false;
		for (uint32_t i = 0; conductor_group_status(bed_conductor(x), i, &status); i++)
			if (uuid_equal(&status.uuid, &g->uuid))
				return false;
	}
	return true;
}

/* A site that missed a group's deletion keeps its unfinished copy until that expires. */
static void delete_everything(struct shapes *s)
{
	struct shape_bed *b = s->bed;
	struct group_status status;

	bed_detach(b, &s->client);
	for (const struct bed_site *x = b->sites; x < b->sites + 2; x++) {
		while (!b->failed && bed_conductor(x) != NULL &&
		       conductor_group_status(bed_conductor(x), 0, &status)) {
			struct deleted_group group = {b, status.uuid};

			delete_group(s, status.name);
			bed_await(b, group_is_gone, &group, "a deleted group is gone");
		}
	}
	if (staging_at(s->source) != NULL || staging_at(s->target) != NULL)
		bed_run(b, UNKNOWN_COPY_NS);
	bed_await(b, stores_are_empty, s, "all space is free");
}

struct shape_bed *shapes_new(uint64_t seed, struct shapes **ret)
{
	struct shapes *s = aligned_alloc(BLOCK_BYTES, sizeof(*s));

	assert(s != NULL);
	*s = (struct shapes){
		.bed = &s->own_bed, .source = &s->own_bed.sites[0], .target = &s->own_bed.sites[1]};
	s->seed = seed;
	prng_init(&s->prng, seed, 91);
	*ret = s;
	return s->bed;
}

void shapes_play(struct shapes *s)
{
	struct shape_bed *bed = s->bed;

	assert(bed->site_count >= 2);
	s->has_small = draw(s, 2) == 0;
	s->on_full = draw(s, 2) == 0 ? VG_FULL_ENOSPC : VG_FULL_UNSET;
	draw_spots(s, 1ULL << (34 - draw(s, 1 + draw(s, 14))));
	bed_await(bed, both_serve, s, "two sites serve");
	delete_everything(s);
	create_family(s);
	copy_family(s);
	if (!bed->failed)
		exhaust_space(s);
	bed_await(bed, copy_is_complete, s, "the replica has applied the deletions");
	crash(s, s->source);
	crash(s, s->target);
	if (bed_await(bed, copy_is_complete, s, "both sites have restarted")) {
		verify(s, s->source);
		verify(s, s->target);
	}
	delete_everything(s);
}
