/* SPDX-License-Identifier: Apache-2.0 */
/* See scatter_bench.h. */
#include "tests/unit/store/scatter_bench.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/store/destage_stall.h"
#include "engine/store/record.h"
#include "engine/store/state/replica_state.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/store/snapshot_bench.h"

#define MODEL_SLOTS (1U << 20)
#define WAITS_MAX 100000U /* of a millisecond each */

static struct uuid group_uuid(uint32_t group)
{
	return (struct uuid){.b = {(uint8_t)(group + 1)}};
}

static uint64_t key_of(uint32_t group, uint32_t slot, uint64_t block)
{
	return 1ULL << 63 | (uint64_t)group << 56 | (uint64_t)slot << 48 | block;
}

static struct scatter_block *model_find(struct scatter *b, uint64_t key)
{
	uint64_t i = key * 0x9e3779b97f4a7c15ULL >> 44;

	while (b->model[i].key != 0 && b->model[i].key != key)
		i = (i + 1) % MODEL_SLOTS;
	b->model[i].key = key;
	return &b->model[i];
}

static void content_make(uint8_t *data, const struct scatter_block *block)
{
	memset(data, 0, BLOCK_BYTES);
	if (block->version == 0)
		return;
	memcpy(data, &block->key, sizeof(block->key));
	memcpy(data + BLOCK_BYTES - sizeof(block->version), &block->version,
	       sizeof(block->version));
}

uint64_t scatter_random(struct scatter *b, uint64_t end)
{
	b->random = b->random * 6364136223846793005ULL + 1442695040888963407ULL;
	return (b->random >> 20) % end;
}

static void store_start(struct scatter *b)
{
	struct fake_wait wait;

	store_open(b->f->env, b->f->disk, &b->opts, &b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
}

/* Commit everything, waiting for room in the index if necessary. */
static void commit_all(struct scatter *b)
{
	struct replica *r = b->replicas[b->group];
	struct replica_status st;
	int rc;

	replica_status(r, &st);
	for (uint32_t waits = 0; (rc = replica_commit(r, st.durable)) == -ERR_AGAIN; waits++) {
		ck_assert(waits < WAITS_MAX);
		fake_run_for(b->f, MS_NS);
	}
	ck_assert_int_eq(rc, 0);
}

static void append(struct scatter *b, struct record *record, struct record_spec *spec)
{
	struct replica *r = b->replicas[b->group];
	struct replica_status st;
	struct fake_wait wait;
	struct completion *done = fake_arm(b->f, &wait);
	int rc;

	replica_status(r, &st);
	spec->group = group_uuid(b->group);
	spec->begin = st.tail;
	spec->prev_chain = st.tail_chain;
	spec->commit = st.commit;
	spec->epoch = (struct epoch){1, 1, 1};
	spec->wall = clock_wall(b->f->env->clock);
	record_seal(record, spec);
	for (uint32_t waits = 0; (rc = replica_append(r, record, done)) == -ERR_JOURNAL_FULL;
	     waits++) {
		ck_assert_msg(waits < WAITS_MAX, "the journal stays full");
		if (r->space_waiter_count == 0)
			replica_space_wait(r, fake_arm(b->f, &b->space));
		if (b->on_stall != NULL) {
			store_watch_destaging(b->store);
			if (replica_destage_stall(r) != DESTAGE_RUNNING)
				b->on_stall(b);
		}
		fake_run_for(b->f, MS_NS);
	}
	ck_assert_int_eq(rc, 0);
	replica_space_wait_cancel(r, &b->space.done);
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	record_unref(&record);
	if (!b->uncommitted)
		commit_all(b);
	fake_run_for(b->f, replica_delay_us(r) * 1000ULL);
}

static struct record *record_new(struct scatter *b)
{
	struct record *record =
		record_take(replica_records(b->replicas[b->group]), b->f->env->bufs);

	ck_assert_ptr_nonnull(record);
	return record;
}

static void append_body(struct scatter *b, enum record_type type, const uint8_t *body,
			uint32_t bytes)
{
	append(b, record_new(b),
	       &(struct record_spec){.type = type, .body = body, .body_bytes = bytes});
}

struct scatter *scatter_open(uint64_t disk_bytes, uint64_t memory_bytes)
{
	struct scatter *b = calloc(1, sizeof(*b));
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct fake_wait wait;

	b->f = fake_open_bufs(1, disk_bytes, &(struct buf_pool_sizes){{3000, 200, 16}});
	b->model = calloc(MODEL_SLOTS, sizeof(*b->model));
	b->opts.memory_bytes = memory_bytes;
	store_format(b->f->env, b->f->disk, &(struct store_format_opts){.uuid.b = {3}},
		     fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	store_start(b);
	for (b->group = 0; b->group < SCATTER_GROUPS; b->group++) {
		struct uuid group = group_uuid(b->group);

		replica_create(b->store, &group, b->group == 0 ? "a" : "b", fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
		b->replicas[b->group] = replica_find(b->store, &group);
		append_body(b, RECORD_EPOCH, body,
			    record_epoch_encode(&(struct record_epoch){0, 1}, body));
	}
	b->group = 0;
	return b;
}

void scatter_close(struct scatter **bench)
{
	struct scatter *b = *bench;

	*bench = NULL;
	fake_crash(b->f);
	store_abandon(&b->store);
	fake_close(&b->f);
	free(b->model);
	free(b);
}

static void volume_change(struct scatter *b, enum record_volume_op op, uint32_t slot,
			  uint64_t bytes)
{
	struct record_volume v = {
		.op = op, .slot = slot, .bytes = bytes, .block_bytes = BLOCK_BYTES, .name = "v"};
	uint8_t body[RECORD_BODY_BYTES_MAX];

	v.uuid.b[0] = (uint8_t)(slot + 1);
	append_body(b, RECORD_VOLUME, body, record_volume_encode(&v, body));
}

void scatter_create(struct scatter *b, uint32_t slot, uint64_t bytes)
{
	volume_change(b, RECORD_VOLUME_CREATE, slot, bytes);
}

void scatter_delete(struct scatter *b, uint32_t slot)
{
	volume_change(b, RECORD_VOLUME_DELETE, slot, BLOCK_BYTES);
	for (uint32_t i = 0; i < MODEL_SLOTS; i++)
		if (b->model[i].key >> 48 == key_of(b->group, slot, 0) >> 48)
			b->model[i].key = 1; /* in use, but of no volume */
}

void scatter_snapshot(struct scatter *b, enum record_snap_op op, uint32_t id)
{
	struct record_snap snap = {.op = op, .uuid = sb_uuid(id)};
	uint8_t body[RECORD_BODY_BYTES_MAX];

	if (op == RECORD_SNAP_CREATE)
		snprintf(snap.name, sizeof(snap.name), "s%u", id);
	append_body(b, RECORD_SNAP, body, record_snap_encode(&snap, body));
}

enum admit_result scatter_change(struct scatter *b, enum extent_kind kind, uint32_t slot,
				 const uint64_t *blocks, uint32_t count, uint32_t length)
{
	struct record_extent extents[RECORD_EXTENTS_MAX];
	uint32_t crcs[RECORD_PAYLOAD_BLOCKS_MAX],
		payload = kind == EXTENT_DATA ? count * length : 0;
	struct admit_request q = {.extents = extents,
				  .extent_count = count,
				  .limit_bytes = UINT64_MAX,
				  .since = clock_now(b->f->env->clock)};
	enum admit_result result;
	struct record *record;
	struct buf *buf;

	for (uint32_t i = 0; i < count; i++)
		extents[i] = (struct record_extent){.kind = kind,
						    .volume = slot,
						    .block = blocks[i],
						    .count = length,
						    .payload_block = payload > 0 ? i * length : 0};
	while ((result = replica_admit(b->replicas[b->group], &q)) == ADMIT_WAIT)
		fake_run_for(b->f, MS_NS);
	if (result != ADMIT_OK)
		return result;
	record = record_new(b);
	buf = payload > 0 ? buf_take(b->f->env->bufs, payload * BLOCK_BYTES) : NULL;
	for (uint32_t i = 0; i < count * length; i++) {
		struct scatter_block *block =
			model_find(b, key_of(b->group, slot, blocks[i / length] + i % length));

		block->version = buf != NULL ? ++b->version : 0;
		if (buf == NULL)
			continue;
		content_make(buf->data + i * BLOCK_BYTES, block);
		crcs[i] = crc32c(buf->data + i * BLOCK_BYTES, BLOCK_BYTES);
	}
	if (buf != NULL)
		record_add_payload(record, buf, buf->data, payload);
	buf_unref(&buf);
	append(b, record,
	       &(struct record_spec){.type = RECORD_WRITE,
				     .extents = extents,
				     .extent_count = count,
				     .crcs = crcs,
				     .payload_blocks = payload});
	return ADMIT_OK;
}

static bool is_at_rest(void *ctx)
{
	const struct scatter *b = ctx;

	for (uint32_t i = 0; i < SCATTER_GROUPS; i++)
		if (replica_fold_lsn(b->replicas[i]).v < replica_commit_lsn(b->replicas[i]).v)
			return false;
	return !store_gives_back(b->store);
}

void scatter_rest(struct scatter *b)
{
	ck_assert(fake_run_until(b->f, 120 * SEC_NS, is_at_rest, b));
}

void scatter_verify(struct scatter *b)
{
	alignas(BLOCK_BYTES) uint8_t got[BLOCK_BYTES], want[BLOCK_BYTES];

	for (uint32_t i = 0; i < MODEL_SLOTS; i++) {
		const struct scatter_block *block = &b->model[i];
		struct replica_read read = {.volume = (uint8_t)(block->key >> 48),
					    .block = block->key << 16 >> 16,
					    .count = 1,
					    .data = got};
		struct fake_wait wait;

		if (block->key >> 63 == 0)
			continue;
		fake_arm_on(b->f->env, &wait, &read.done);
		replica_read(b->replicas[block->key >> 56 & 0x7f], &read);
		content_make(want, block);
		if (fake_wait(b->f, &wait) != 0 || memcmp(got, want, BLOCK_BYTES) != 0)
			ck_abort_msg("block %llx is wrong", (unsigned long long)block->key);
	}
}

void scatter_crash_and_verify(struct scatter *b)
{
	uint32_t group = b->group;

	fake_crash(b->f);
	store_abandon(&b->store);
	fake_boot(b->f);
	(void)check_bench_clean(b->f);
	store_start(b);
	for (b->group = 0; b->group < SCATTER_GROUPS; b->group++) {
		struct uuid uuid = group_uuid(b->group);

		b->replicas[b->group] = replica_find(b->store, &uuid);
		commit_all(b);
	}
	b->group = group;
	scatter_verify(b);
}
