/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The administrative actions of store_model.
 *
 * Each calls the store as the daemon would, and runs the loop until it is done.  The exception is
 * `fill`, which edits the map directly, because writing a TiB would take too long.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "bench/store/model.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/audit.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/scrub.h"
#include "engine/store/snapshot.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define SPARE_MIB (128u << 10)
#define JOURNAL_BYTES_MAX (32ull << 30) /* the daemon's default */
#define USED_BYTES_MAX (256u << 20)	/* a new store has never written data beyond this */
#define TRIM_MIB 1024u			/* in one record */

enum id_kind { ID_STORE = 1, ID_GROUP, ID_VOLUME, ID_SNAPSHOT };

static struct uuid id_of(enum id_kind kind, uint64_t number)
{
	return (struct uuid){{(uint8_t)kind, (uint8_t)(number >> 8), (uint8_t)number}};
}

static struct completion *arm(struct model *m, struct completion *c)
{
	completion_arm(c, &m->op, 1);
	return c;
}

static void await(struct model *m, const struct completion *c, const char *what)
{
	while (m->op.waits != 0)
		model_disk_turn(&m->disk, MODEL_FOREVER);
	model_check(c->rc, what);
}

static void apply(struct model *m, struct record_spec spec)
{
	for (struct lsn end = model_append(m, spec); model_commit(m).v < end.v;)
		model_disk_turn(&m->disk, MODEL_FOREVER);
}

static void control(struct model *m, enum record_type type, const uint8_t *body, uint32_t bytes)
{
	apply(m, (struct record_spec){.type = type, .body = body, .body_bytes = bytes});
}

static void open_store(struct model *m)
{
	const struct store_opts opts = {.memory_bytes = (m->memory_mib << 20) / 2,
					.map_growth_bytes = m->growth_mib << 20,
					.journal_bytes_max = JOURNAL_BYTES_MAX};

	store_open(&m->disk.env, &m->disk.disk, &opts, &m->store, arm(m, &m->done));
	await(m, &m->done, "open");
	m->disk.segment_bytes = space_segment_bytes(m->store->space);
	m->replica = replica_find(m->store, &m->group);
}

/* The new group receives the following records. */
static void group_create(struct model *m, uint64_t number)
{
	struct uuid id = id_of(ID_GROUP, number);
	char name[NAME_BYTES_MAX];

	snprintf(name, sizeof(name), "g%" PRIu64, number);
	replica_create(m->store, &id, name, arm(m, &m->done));
	await(m, &m->done, "create a group");
	m->replica = replica_find(m->store, &id);
}

static void epoch_begin(struct model *m)
{
	uint8_t body[RECORD_BODY_BYTES_MAX];

	control(m, RECORD_EPOCH, body, record_epoch_encode(&(struct record_epoch){0, 1}, body));
}

void model_make(struct model *m, uint64_t n)
{
	const struct store_format_opts format = {.uuid = id_of(ID_STORE, 0)};
	const struct record_volume volume = {.op = RECORD_VOLUME_CREATE,
					     .bytes = m->volume_mib << 20,
					     .block_bytes = BLOCK_BYTES,
					     .name = "v",
					     .uuid = id_of(ID_VOLUME, 0)};
	uint8_t body[RECORD_BODY_BYTES_MAX];

	MUST(m->groups == 0 || m->volume_mib == 0 ? -ERR_RANGE : 0);
	m->disk.disk.bytes = (m->store_mib != 0 ? m->store_mib : m->volume_mib * 3 / 2 + SPARE_MIB)
			     << 20;
	store_format(&m->disk.env, &m->disk.disk, &format, arm(m, &m->done));
	await(m, &m->done, "format");
	open_store(m);
	for (uint64_t i = 1; i <= m->groups; i++)
		group_create(m, i);
	m->group = id_of(ID_GROUP, m->groups);
	epoch_begin(m);
	control(m, RECORD_VOLUME, body, record_volume_encode(&volume, body));
	model_drain(m, 0);
}

static void checkpoint(struct model *m)
{
	replica_activate(m->replica);
	store_checkpoint(m->store, arm(m, &m->done));
	await(m, &m->done, "checkpoint");
}

static void leaf_fill(struct model *m, struct map *map, uint64_t leaf_no)
{
	struct leaf_load load = {.leaf_no = leaf_no};
	struct leaf *leaf;

	while (map_leaf_edit(map, leaf_no, &leaf) < 0) {
		arm(m, &load.done);
		map_leaf_load(map, &load);
		await(m, &load.done, "load a leaf");
	}
	MUST(leaf_lock(leaf) ? leaf_own(leaf) : -ERR_BUSY);
	for (uint32_t i = 0; i < LEAF_CHUNKS; i++) {
		struct disk_chunk *entry = &cpage_leaf(&leaf->page)->chunks[i];

		MUST(space_chunk_take(m->store->space, &entry->chunk));
		if (m->disk.fd < 0) /* a journal may have used the chunk */
			model_disk_fill(&m->disk, entry->chunk, CHUNK_BYTES);
		if (m->disk.fd >= 0 && entry->chunk < USED_BYTES_MAX &&
		    fallocate(m->disk.fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
			      (off_t)entry->chunk, CHUNK_BYTES) < 0)
			model_check(-ERR_IO, "zero a chunk");
		entry->valid = WHOLE_CHUNK;
		memcpy(entry->crcs, m->crcs, sizeof(entry->crcs));
	}
	map->used_blocks += LEAF_BLOCKS;
	map->usage.owned_blocks += LEAF_BLOCKS;
	cpage_set_dirty(&leaf->page);
	leaf_unlock(leaf);
	leaf_unpin(leaf);
}

void model_fill(struct model *m, uint64_t n)
{
	struct map *map = replica_map(m->replica, 0);

	if (map == NULL || map->used_blocks != 0) {
		model_check(-ERR_EXISTS, "fill needs an empty volume");
		return;
	}
	for (uint64_t i = 0; i < map->bytes / LEAF_BYTES; i++) {
		leaf_fill(m, map, i);
		if (store_pages_are_due(m->store))
			checkpoint(m);
	}
	checkpoint(m);
}

void model_fill_file(struct model *m, const char *path)
{
	m->disk.fd = open(path, O_RDWR | O_CLOEXEC);
	model_check(m->disk.fd < 0 ? -ERR_NOT_FOUND : 0, path);
	m->disk.disk.bytes = (uint64_t)lseek(m->disk.fd, 0, SEEK_END);
	open_store(m);
	m->replica = replica_next(m->store, NULL);
	model_check(m->replica == NULL ? -ERR_NOT_FOUND : 0, "the store's group");
	for (uint32_t i = 0; i < MIB_BLOCKS; i++)
		m->crcs[i] = crc32c_block_of_zeroes();
	model_fill(m, 0);
	store_close(&m->store, arm(m, &m->done));
	await(m, &m->done, "close");
	model_check(fsync(m->disk.fd) < 0 ? -ERR_IO : 0, path);
	(void)posix_fadvise(m->disk.fd, 0, 0, POSIX_FADV_DONTNEED);
}

void model_trim(struct model *m, uint64_t n)
{
	for (uint64_t mib = 0; mib < n; mib += TRIM_MIB) {
		const struct record_extent x = {.kind = EXTENT_DISCARD,
						.block = mib * MIB_BLOCKS,
						.count = (uint32_t)min_u64(n - mib, TRIM_MIB) *
							 MIB_BLOCKS};
		struct admit_request q = {
			.extents = &x, .extent_count = 1, .limit_bytes = UINT64_MAX};

		MUST(replica_admit(m->replica, &q) == ADMIT_OK ? 0 : -ERR_FULL);
		apply(m,
		      (struct record_spec){.type = RECORD_WRITE, .extents = &x, .extent_count = 1});
	}
}

void model_idle(struct model *m, uint64_t n)
{
	for (uint64_t end_ns = m->disk.now_ns + n * SEC_NS; m->disk.now_ns < end_ns;)
		model_disk_turn(&m->disk, end_ns);
}

static void await_freeing(struct model *m)
{
	while (store_gives_back(m->store))
		model_disk_turn(&m->disk, MODEL_FOREVER);
}

void model_drain(struct model *m, uint64_t n)
{
	replica_fold(m->replica, arm(m, &m->done));
	await(m, &m->done, "destage");
	await_freeing(m);
}

void model_snap(struct model *m, uint64_t n)
{
	struct record_snap s = {.op = RECORD_SNAP_CREATE,
				.uuid = id_of(ID_SNAPSHOT, ++m->snapshots_taken)};
	uint8_t body[RECORD_BODY_BYTES_MAX];

	snprintf(s.name, sizeof(s.name), "s%" PRIu64, m->snapshots_taken);
	control(m, RECORD_SNAP, body, record_snap_encode(&s, body));
}

void model_unsnap(struct model *m, uint64_t n)
{
	const struct record_snap s = {.op = RECORD_SNAP_DELETE,
				      .uuid = id_of(ID_SNAPSHOT, ++m->snapshots_deleted)};
	uint8_t body[RECORD_BODY_BYTES_MAX];

	MUST(m->snapshots_deleted > m->snapshots_taken ? -ERR_NOT_FOUND : 0);
	control(m, RECORD_SNAP, body, record_snap_encode(&s, body));
}

void model_rollback(struct model *m, uint64_t n)
{
	struct record_restore r = {.target = id_of(ID_SNAPSHOT, m->snapshots_taken),
				   .kept = id_of(ID_SNAPSHOT, m->snapshots_taken + 1),
				   .content_generation = m->replica->content_generation + 1};
	uint8_t body[RECORD_BODY_BYTES_MAX];

	snprintf(r.kept_name, sizeof(r.kept_name), "s%" PRIu64, ++m->snapshots_taken);
	control(m, RECORD_RESTORE, body, record_restore_encode(&r, body));
	model_drain(m, 0);
}

void model_clone(struct model *m, uint64_t n)
{
	const struct record_clone base = {m->group, id_of(ID_SNAPSHOT, m->snapshots_taken)};
	uint8_t body[RECORD_BODY_BYTES_MAX];

	group_create(m, ++m->groups);
	epoch_begin(m);
	control(m, RECORD_CLONE, body, record_clone_encode(&base, body));
	model_drain(m, 0);
	m->replica = replica_find(m->store, &m->group);
}

void model_delete(struct model *m, uint64_t n)
{
	m->replica = NULL;
	replica_delete(m->store, &m->group, arm(m, &m->done));
	await(m, &m->done, "delete");
	await_freeing(m);
}

void model_grow(struct model *m, uint64_t n)
{
	struct store_growth growth;

	m->disk.disk.bytes += n << 20;
	MUST(store_grow(m->store, 0));
	for (store_growth(m->store, &growth); growth.busy; store_growth(m->store, &growth))
		model_disk_turn(&m->disk, MODEL_FOREVER);
	MUST(growth.rc);
}

void model_reopen(struct model *m, uint64_t n)
{
	store_close(&m->store, arm(m, &m->done));
	await(m, &m->done, "close");
	model_zero(m, 0);
	open_store(m);
}

void model_scrub(struct model *m, uint64_t n)
{
	struct store_scrub q = {.group = m->group};
	uint64_t end_ns = n != 0 ? m->disk.now_ns + n * SEC_NS : MODEL_FOREVER;

	arm(m, &q.done);
	MUST(store_scrub_start(m->store, &q, m->disk.mibps << 20));
	while (m->op.waits != 0) {
		if (m->disk.now_ns >= end_ns)
			store_scrub_stop(m->store);
		model_disk_turn(&m->disk, MODEL_FOREVER);
	}
	model_check(q.done.rc == -ERR_CLOSED ? 0 : q.done.rc, "scrub");
	model_check(q.result.bad > 0 ? -ERR_CORRUPT : 0, "scrub");
}

void model_audit(struct model *m, uint64_t n)
{
	struct store_audit_status audit;

	store_audit_request(m->store);
	do {
		model_disk_turn(&m->disk, m->disk.now_ns + MS_NS);
		store_audit_status(m->store, &audit);
	} while (audit.is_running);
	model_check(audit.corrected > 0 ? -ERR_CORRUPT : 0, "audit");
}

static struct snapshot *snapshot_open(struct model *m, uint64_t number)
{
	struct uuid id = id_of(ID_SNAPSHOT, number);
	struct snapshot *snapshot;

	replica_snapshot_open(m->replica, &id, &snapshot, arm(m, &m->done));
	await(m, &m->done, "open a snapshot");
	return snapshot;
}

void model_delta(struct model *m, uint64_t n)
{
	struct snapshot_delta d = {.volume = id_of(ID_VOLUME, 0)};

	d.from = snapshot_open(m, m->snapshots_taken - 1);
	d.to = snapshot_open(m, m->snapshots_taken);
	while (!d.end) {
		arm(m, &d.done);
		snapshot_delta(&d);
		await(m, &d.done, "delta");
	}
	replica_snapshot_close(&d.from);
	replica_snapshot_close(&d.to);
}

void model_compare(struct model *m, uint64_t n)
{
	for (uint64_t leaf = 0; leaf < (n << 20) / LEAF_BYTES; leaf++) {
		struct replica_page page = {.level = 1, .index = leaf / REPLICA_PAGE_CHILDREN};
		struct replica_sums sums = {.leaf = leaf};

		if (leaf % REPLICA_PAGE_CHILDREN == 0) {
			arm(m, &page.done);
			replica_page(m->replica, &page);
			await(m, &page.done, "compare a page");
		}
		arm(m, &sums.done);
		replica_sums(m->replica, &sums);
		await(m, &sums.done, "compare a leaf");
	}
}

void model_usage(struct model *m, uint64_t n)
{
	struct snapshot_owned owned = {.snapshot = id_of(ID_SNAPSHOT, m->snapshots_deleted + 1)};
	struct store_status status;
	struct store_usage usage;

	store_status(m->store, &status);
	store_usage(m->store, &usage);
	arm(m, &owned.done);
	replica_snapshot_owned(m->replica, &owned);
	await(m, &owned.done, "the space of a snapshot");
}
