/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/archive/archive_write.c
 * Purpose.     Read a snapshot, or a difference of two, and make an archive of it.
 * Invariants.  AW1 Snapshots are open from begin to close: whatever is written or deleted meanwhile, the archive is
 *                  of that moment.
 *              AW2 Blocks carry the checksums that the store had beside them, and are read with them checked.
 *              AW3 Clients come first: READS reads at most are in flight; while clients are at work it rests as
 *                  long as it has read.  Without clients, an export reads one window while it packs another.
 *              AW4 Nothing is done without somebody who waits for a part: a slow taker costs one part of memory.
 * States.      START -> OPEN_TO -> OPEN_FROM -> BEGIN -> VOLUME -> DELTA -> FILL <-> DELTA, FILL -> PACK -> REST -> FILL,
 *              FILL -> VOLUME -> END -> ENDED
 * Ownership.   The caller's; it holds snapshots and the conductor.
 * Failure.     The first error is told in words, and ends it.
 * Limits.      Two windows of WINDOW blocks.
 */
#include "engine/shard/archive/archive_write.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/pack.h"
#include "engine/base/vformat.h"
#include "engine/port/clock.h"
#include "engine/port/offload.h"
#include "engine/sched/store.h"
#include "engine/shard/ops/command.h"
#include "engine/shard/ops/saved_configuration.h"
#include "engine/store/checksum.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot.h"
#include "engine/store/unreadable.h"
#include "proto/archive.h"
#include "proto/restore_state.h"

#define WINDOW 256u
#define BUSY_WINDOW 24u /* of a backup while clients are active; malloc would map a larger part */
#define READS 8u
#define BIT_PART (1u << READS) /* a snapshot, or a part of the difference */
#define BIT_REST (BIT_PART << 1)
#define REST_NS_MAX (200 * MS_NS)

enum write_phase {
	WRITE_START,
	WRITE_OPEN_TO,
	WRITE_OPEN_FROM,
	WRITE_BEGIN,
	WRITE_LABELS,
	WRITE_VOLUME,
	WRITE_DELTA,
	WRITE_FILL,
	WRITE_PACK,
	WRITE_REST,
	WRITE_YIELD,
	WRITE_END,
	WRITE_ENDED,
};

struct archive_write {
	struct op op;
	struct env *env;
	struct conductor *c;
	enum write_phase phase;
	struct archive_write_spec spec;
	struct archive_begin begin;
	bool xxh3;
	struct archive_end end;
	struct label_set labels; /* of the group, as of the start of the export */
	uint32_t labels_written;
	struct snapshot *to, *from;
	struct completion opened;
	struct replica_volume volumes[VOLUMES_MAX];
	uint32_t volume_count, at;
	uint64_t position; /* the last block requested from volumes[at] */
	struct snapshot_delta delta;
	uint32_t run;	   /* of delta.runs */
	uint64_t run_done; /* blocks of it */

	/* the window: blocks that are being read */
	uint64_t blocks[WINDOW];
	uint32_t crcs[WINDOW], base_crcs[WINDOW];
	uint8_t *buffers; /* of data, base_data and full.data */
	uint8_t *data;
	uint32_t filled;
	struct replica_read reads[READS];
	bool reading[READS];
	struct mono_ns window_begun;
	struct timer rest;
	struct sched_job job;
	struct mono_ns planned;
	uint64_t read_bytes;
	uint32_t read_blocks; /* of the window, including those that are then omitted */

	/* An incremental backup also reads the window's blocks from the base. */
	uint8_t *base_data;
	struct replica_volume base_volumes[VOLUMES_MAX];
	const struct replica_volume *base_volume; /* of volumes[at]; NULL: it is new */
	uint32_t base_volume_count;
	bool reading_base[READS], base_valid[WINDOW];
	uint32_t window_blocks, omitted_blocks; /* the latter since the part began */

	struct {
		uint64_t blocks[WINDOW];
		uint32_t crcs[WINDOW];
		uint8_t *data;
		uint32_t count, packed;
	} full; /* the window before, which is being packed */
	struct pack *pack;
	struct offload_req packing; /* while it runs, `full` and the part belong to it */
	uint8_t *part;
	uint32_t part_bytes;
	uint64_t frames, sum;
	uint64_t unreadable_blocks;
	struct completion *done;
	int rc;
	char text[ARCHIVE_TEXT_BYTES];
};

static void write_step(struct op *op);

/* --- begin --- */

PRINTF_LIKE(3, 4)
static int begin_refuse(char *text, int rc, const char *fmt, ...)
{
	VFORMAT(text, ARCHIVE_TEXT_BYTES, fmt);
	return rc;
}

static void begin_volume(struct archive_begin *b, const struct replica_volume *v, bool deleted)
{
	struct archive_volume *to = &b->volumes[b->volume_count++];

	*to = (struct archive_volume){.slot = v->slot,
				      .block_bytes = v->block_bytes,
				      .uuid = v->uuid,
				      .bytes = v->bytes,
				      .used_bytes = deleted ? 0 : v->used_bytes,
				      .deleted = deleted};
	memcpy(to->name, v->name, sizeof(to->name));
}

/* Volumes of the snapshot, and the slots that were taken before it, in order. */
static void begin_volumes(struct archive_write *w, const struct replica *r,
			  const struct snapshot_info *info)
{
	static const struct replica_volume none;
	struct replica_volume *now = calloc(VOLUMES_MAX, sizeof(*now));
	uint32_t n = now != NULL && info->point.known ? replica_volumes(r, now, VOLUMES_MAX) : 0;
	uint32_t i = 0, k = 0;

	w->volume_count = replica_snapshot_volumes(r, &info->uuid, w->volumes, VOLUMES_MAX);
	while (i < w->volume_count || k < n) {
		const struct replica_volume *a = i < w->volume_count ? &w->volumes[i] : &none;
		const struct replica_volume *b = k < n ? &now[k] : &none;

		if (i == w->volume_count || (k < n && b->slot < a->slot)) {
			if (b->slot < info->point.slots)
				begin_volume(&w->begin, b, true);
			k++;
			continue;
		}
		begin_volume(&w->begin, a, false);
		k += k < n && b->slot == a->slot;
		i++;
	}
	free(now);
}

static int begin_fill(struct archive_write *w, const struct replica *r, char *text)
{
	struct archive_begin *b = &w->begin;
	struct epoch_entry epochs[EPOCHS_MAX];
	struct snapshot_info to, from = {};
	struct replica_status st;
	uint32_t n;

	if (replica_snapshot_by_name(r, w->spec.name, &to) < 0)
		return begin_refuse(text, -ERR_NOT_FOUND,
				    "group %s has no snapshot %s at this site", w->spec.group,
				    w->spec.name);
	if (w->spec.since[0] != '\0' && replica_snapshot_by_name(r, w->spec.since, &from) < 0)
		return begin_refuse(text, -ERR_NOT_FOUND,
				    "group %s has no snapshot %s at this site", w->spec.group,
				    w->spec.since);
	if (w->spec.since[0] != '\0' && from.lsn.v >= to.lsn.v &&
	    !(w->spec.for_backup && uuid_equal(&from.uuid, &to.uuid))) /* asks for the digest */
		return begin_refuse(text, -ERR_INVALID,
				    "invalid --since: snapshot %s@%s is not older than the "
				    "one to export",
				    w->spec.group, w->spec.since);
	replica_status(r, &st);
	w->xxh3 = replica_checksum(r) == CHECKSUM_XXH3;
	b->group = st.group;
	memcpy(b->group_name, st.name, sizeof(b->group_name));
	b->snapshot = to.uuid;
	memcpy(b->snapshot_name, to.name, sizeof(b->snapshot_name));
	b->snapshot_flags = to.flags;
	b->lsn = to.lsn;
	b->time = to.time;
	if (to.point.known) {
		b->chain = to.point.chain;
		b->content_generation = to.point.content_generation;
		b->last_forced_epoch = to.point.last_forced_epoch;
	}
	if (w->spec.since[0] != '\0') {
		b->is_delta = true;
		b->base = from.uuid;
		memcpy(b->base_name, from.name, sizeof(b->base_name));
		b->base_lsn = from.lsn;
		if (w->spec.for_backup)
			w->base_volume_count = replica_snapshot_volumes(
				r, &from.uuid, w->base_volumes, VOLUMES_MAX);
	}
	n = replica_epochs(r, epochs, EPOCHS_MAX);
	for (uint32_t i = 0; i < n && epochs[i].first.v < to.lsn.v; i++)
		b->epochs[b->epoch_count++] =
			(struct archive_epoch){epochs[i].epoch, epochs[i].first};
	begin_volumes(w, r, &to);
	if (((to.flags | (b->is_delta ? from.flags : 0)) & SNAPSHOT_PARTIAL) != 0)
		return begin_refuse(
			text, -ERR_INVALID,
			"cannot export %s@%s: an archive needs snapshots of the whole group",
			w->spec.group, w->spec.name);
	if (label_set_merge(&w->labels, replica_labels(r)) < 0 ||
	    restore_labels_rewind(&w->labels, &b->group, to.lsn) < 0 ||
	    saved_configuration_add(w->c, b, &w->labels) < 0)
		return begin_refuse(text, -ERR_NOMEM, "cannot process the archive: out of memory");
	return 0;
}

static void write_free(struct archive_write **wp)
{
	struct archive_write *w = *wp;

	*wp = NULL;
	pack_close(&w->pack);
	label_set_clear(&w->labels);
	free(w->buffers);
	free(w->part);
	free(w);
}

int archive_write_open(struct env *env, struct conductor *c, const struct archive_write_spec *spec,
		       char *text, struct archive_write **ret)
{
	const struct replica *r = conductor_replica(c, spec->group);
	struct archive_write *w;
	int rc;

	if (r == NULL)
		return begin_refuse(text, -ERR_NOT_FOUND, "no group named %s has data at this site",
				    spec->group);
	w = calloc(1, sizeof(*w));
	if (w == NULL)
		return begin_refuse(text, -ERR_NOMEM, "cannot process the archive: out of memory");
	w->env = env;
	w->c = c;
	w->spec = *spec;
	w->job = (struct sched_job){&conductor_sched(c)->jobs, SCHED_BACKUP};
	sched_job_set_deadline(&w->job, spec->finish_within_s, clock_now(env->clock));
	w->data = w->buffers = aligned_alloc(BLOCK_BYTES, 3 * WINDOW * BLOCK_BYTES);
	if (w->data != NULL) {
		w->base_data = w->data + WINDOW * BLOCK_BYTES;
		w->full.data = w->base_data + WINDOW * BLOCK_BYTES;
	}
	w->window_blocks = WINDOW;
	w->part = malloc(ARCHIVE_PART_BYTES);
	op_init(&w->op, env->ready, write_step);
	rc = w->data == NULL || w->part == NULL || pack_open(&w->pack) < 0
		     ? begin_refuse(text, -ERR_NOMEM, "cannot process the archive: out of memory")
		     : begin_fill(w, r, text);
	if (rc == 0 && !conductor_attach(c))
		rc = begin_refuse(text, -ERR_CLOSED, "the daemon is stopping");
	if (rc < 0)
		write_free(&w);
	else
		*ret = w;
	return rc;
}

/* --- frames --- */

static bool part_has_room(const struct archive_write *w, uint32_t bytes)
{
	return w->part_bytes + bytes <= ARCHIVE_PART_BYTES;
}

/* Where the head of the next frame goes. */
static uint8_t *frame_head(struct archive_write *w)
{
	return w->part + w->part_bytes + ARCHIVE_HEADER_BYTES;
}

static void frame_put(struct archive_write *w, enum archive_kind kind, uint32_t head_bytes,
		      uint32_t payload_bytes)
{
	struct archive_header h = {.kind = kind,
				   .head_bytes = head_bytes,
				   .payload_bytes = payload_bytes,
				   .number = w->frames++,
				   .xxh3 = w->xxh3};

	w->part_bytes += archive_frame_encode(w->part + w->part_bytes, &h, &w->sum);
	assert(w->part_bytes <= ARCHIVE_PART_BYTES);
}

static bool part_takes_data(const struct archive_write *w)
{
	return part_has_room(w, ARCHIVE_FRAME_BYTES_MAX - ARCHIVE_BEGIN_BYTES_MAX +
					ARCHIVE_DATA_BYTES_MAX);
}

/* The next blocks of the full window. */
static void pack_frame(struct archive_write *w)
{
	uint32_t left = w->full.count - w->full.packed;
	struct archive_data m = {.volume = w->volumes[w->at].slot,
				 .count = left < ARCHIVE_BLOCKS_MAX ? left : ARCHIVE_BLOCKS_MAX};
	const uint8_t *from = w->full.data + (size_t)w->full.packed * BLOCK_BYTES;
	uint32_t plain = m.count * BLOCK_BYTES, head = 16 + m.count * 12;
	uint8_t *out = frame_head(w);

	memcpy(m.blocks, &w->full.blocks[w->full.packed], m.count * sizeof(m.blocks[0]));
	memcpy(m.crcs, &w->full.crcs[w->full.packed], m.count * sizeof(m.crcs[0]));
	m.packed_bytes = w->spec.for_backup ? 0 : pack_compress(w->pack, from, plain, out + head);
	if (m.packed_bytes == 0)
		memcpy(out + head, from, plain);
	if (archive_data_encode(out, &m) != head)
		UNREACHABLE("the size of a DATA head");
	frame_put(w, ARCHIVE_DATA, head, m.packed_bytes != 0 ? m.packed_bytes : plain);
	w->full.packed += m.count;
	w->end.data_blocks += m.count;
}

/* A backup is packed in the store's thread, where a step takes only one frame. */
static int pack_next(struct offload_req *req)
{
	struct archive_write *w = container_of(req, struct archive_write, packing);

	do
		pack_frame(w);
	while (!w->spec.for_backup && w->full.packed < w->full.count && part_takes_data(w));
	if (w->full.packed == w->full.count)
		w->phase = WRITE_REST;
	return 0;
}

/* --- reading --- */

static int read_failed(struct archive_write *w, const struct replica_read *rd)
{
	snprintf(w->text, sizeof(w->text),
		 "cannot read volume %s of %s@%s at byte %llu: %s; export it at another site",
		 w->volumes[w->at].name, w->spec.group, w->spec.name,
		 (unsigned long long)(rd->block * BLOCK_BYTES), err_text(rd->done.rc));
	return rd->done.rc;
}

/* Reads that have ended: how many are still in flight, or an error. */
static int reads_reap(struct archive_write *w)
{
	int n = 0;

	for (uint32_t i = 0; i < READS; i++) {
		if (!w->reading[i])
			continue;
		if ((w->op.waits & 1u << i) != 0) {
			n++;
			continue;
		}
		w->reading[i] = false;
		w->unreadable_blocks += w->reads[i].unreadable;
		if (w->reading_base[i])
			memset(&w->base_valid[(w->reads[i].data - w->base_data) / BLOCK_BYTES],
			       w->reads[i].done.rc == 0, w->reads[i].count);
		else if (w->reads[i].done.rc < 0 && w->rc == 0)
			w->rc = read_failed(w, &w->reads[i]);
	}
	return n;
}

/* Read into the end of the window. */
static void read_submit(struct archive_write *w, bool base, uint64_t block, uint32_t count)
{
	uint32_t i = 0;

	while (w->reading[i])
		i++;
	assert(i < READS && w->filled + count <= WINDOW);
	w->reads[i] = (struct replica_read){
		.volume = base ? w->base_volume->slot : w->volumes[w->at].slot,
		.block = block,
		.count = count,
		.placeholders = !base && w->spec.placeholders,
		.data = (base ? w->base_data : w->data) + (size_t)w->filled * BLOCK_BYTES,
		.crcs = (base ? w->base_crcs : w->crcs) + w->filled};
	w->reading[i] = true;
	w->reading_base[i] = base;
	completion_arm(&w->reads[i].done, &w->op, 1u << i);
	snapshot_read(base ? w->from : w->to, &w->reads[i]);
}

static void read_start(struct archive_write *w, uint64_t block, uint32_t count)
{
	uint64_t base_end = w->base_volume != NULL ? w->base_volume->bytes / BLOCK_BYTES : 0;

	read_submit(w, false, block, count);
	if (block < base_end)
		read_submit(w, true, block,
			    base_end - block < count ? (uint32_t)(base_end - block) : count);
	for (uint32_t k = 0; k < count; k++, w->filled++) {
		w->blocks[w->filled] = block + k;
		w->base_valid[w->filled] = false;
	}
	w->position = block;
}

/*
 * A delta also lists blocks that copy-on-write has only moved.  Equal checksums would prove nothing, but
 * equal data with another kind of checksum must stay, because the digest depends on it.
 */
static void omit_unchanged(struct archive_write *w)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < w->filled; i++) {
		const uint8_t *data = w->data + i * BLOCK_BYTES;

		if (w->base_valid[i] && w->crcs[i] == w->base_crcs[i] &&
		    memcmp(data, w->base_data + i * BLOCK_BYTES, BLOCK_BYTES) == 0)
			continue;
		if (kept != i)
			memcpy(w->data + kept * BLOCK_BYTES, data, BLOCK_BYTES);
		w->blocks[kept] = w->blocks[i];
		w->crcs[kept++] = w->crcs[i];
	}
	w->read_blocks = w->filled;
	w->omitted_blocks += w->filled - kept;
	w->filled = kept;
}

/* The run under way: true when it could go on. */
static bool run_take(struct archive_write *w, uint32_t in_flight)
{
	const struct delta_run *run = &w->delta.runs[w->run];
	uint64_t left = run->count - w->run_done;
	uint32_t room = w->window_blocks - w->filled;

	if (run->kind != DELTA_DATA) {
		struct archive_hole m = {w->volumes[w->at].slot, run->block, run->count};

		if (!part_has_room(w, ARCHIVE_HEADER_BYTES + ARCHIVE_HOLE_BYTES))
			return false;
		frame_put(w, ARCHIVE_HOLE, archive_hole_encode(frame_head(w), &m), 0);
		w->end.hole_blocks += run->count;
		w->run++;
		return true;
	}
	if (room == 0 || in_flight + (w->base_volume != NULL) >= READS)
		return false;
	if (w->filled == 0)
		w->window_begun = clock_now(w->env->clock);
	if (left < room)
		room = (uint32_t)left;
	read_start(w, run->block + w->run_done, room);
	w->run_done += room;
	if (w->run_done == run->count) {
		w->run++;
		w->run_done = 0;
	}
	return true;
}

/* Hands the window to the packer.  A hole ends the read-ahead, because its frame would go into the packer's part. */
static void window_swap(struct archive_write *w)
{
	uint8_t *empty = w->full.data;

	memcpy(w->full.blocks, w->blocks, w->filled * sizeof(w->blocks[0]));
	memcpy(w->full.crcs, w->crcs, w->filled * sizeof(w->crcs[0]));
	w->full.data = w->data;
	w->full.count = w->filled;
	w->full.packed = w->filled = 0;
	w->data = empty;
	if (w->spec.for_backup || conductor_has_io(w->c))
		return; /* AW3 */
	while (w->run < w->delta.run_count && w->delta.runs[w->run].kind == DELTA_DATA &&
	       run_take(w, (uint32_t)reads_reap(w)))
		;
}

/* FILL: 1: wait; 0: another phase. */
static int fill(struct archive_write *w)
{
	int flying = reads_reap(w);

	while (w->rc == 0 && w->run < w->delta.run_count && run_take(w, (uint32_t)flying))
		flying = reads_reap(w);
	if (w->rc == 0 && w->run == w->delta.run_count && !w->delta.end) {
		w->phase = WRITE_DELTA; /* reads go on */
		return 0;
	}
	if (flying > 0)
		return 1; /* wait: reads */
	if (w->rc < 0)
		return 0;
	if (w->filled > 0) {
		omit_unchanged(w);
		window_swap(w);
		w->phase = w->full.count > 0 ? WRITE_PACK : WRITE_REST;
		return 0;
	}
	if (w->run == w->delta.run_count)
		w->phase = WRITE_VOLUME;
	else
		return 2; /* no room for a hole */
	if (w->phase == WRITE_VOLUME)
		w->at++;
	return 0;
}

/* True if clients are active. */
static bool backup_charge(struct archive_write *w, struct mono_ns now, uint64_t took_ns)
{
	uint64_t bytes = (uint64_t)w->read_blocks * BLOCK_BYTES;

	w->read_bytes += bytes;
	if (now.v >= w->planned.v + SCHED_JOB_INTERVAL_NS) {
		struct sched_progress progress = {.read_bytes = w->read_bytes};

		archive_write_progress(w, &progress.done, &progress.total);
		for (uint32_t i = 0; i < w->volume_count; i++)
			progress.allocated_bytes += w->volumes[i].used_bytes;
		sched_job_plan(&w->job, &progress, now);
		w->planned = now;
	}
	return sched_job_charge(&w->job, bytes, took_ns, now);
}

/* AW3: 1: rests. */
static int rest(struct archive_write *w)
{
	uint64_t now = clock_now(w->env->clock).v, took = now - w->window_begun.v;
	bool gentle = w->spec.for_backup && backup_charge(w, (struct mono_ns){now}, took);

	w->window_blocks = gentle ? BUSY_WINDOW : WINDOW;
	/* Clients wait while a part is sent, and a reader that has gone is noticed between parts. */
	w->phase = gentle || w->omitted_blocks >= WINDOW ? WRITE_YIELD : WRITE_FILL;
	if (gentle)
		w->rest.deadline = w->job.due;
	else if (conductor_has_io(w->c))
		w->rest.deadline.v = now + (took < REST_NS_MAX ? took : REST_NS_MAX);
	else
		return 0;
	completion_arm(&w->rest.done, &w->op, BIT_REST);
	clock_timer_arm(w->env->clock, &w->rest);
	return 1;
}

/* --- steps --- */

static void part_end(struct archive_write *w)
{
	struct completion *done = w->done;

	w->done = NULL;
	completion_fire(done, w->rc);
}

static int open_snapshot(struct archive_write *w, const struct uuid *uuid, struct snapshot **ret)
{
	struct replica *r = conductor_replica(w->c, w->spec.group);

	if (r == NULL) {
		snprintf(w->text, sizeof(w->text), "group %s no longer exists", w->spec.group);
		return -ERR_NOT_FOUND;
	}
	completion_arm(&w->opened, &w->op, BIT_PART);
	replica_snapshot_open(r, uuid, ret, &w->opened);
	return 0;
}

static int opened(struct archive_write *w, const char *name)
{
	if (w->opened.rc < 0)
		snprintf(w->text, sizeof(w->text), "cannot open snapshot %s@%s: %s", w->spec.group,
			 name,
			 w->opened.rc == -ERR_NOT_FOUND ? "its data is not at this site"
							: err_text(w->opened.rc));
	return w->opened.rc;
}

static void volume_begin(struct archive_write *w)
{
	w->position = 0;
	if (w->at == w->volume_count) {
		w->phase = WRITE_END;
		return;
	}
	w->base_volume = NULL;
	for (uint32_t i = 0; i < w->base_volume_count; i++)
		if (uuid_equal(&w->base_volumes[i].uuid, &w->volumes[w->at].uuid))
			w->base_volume = &w->base_volumes[i];
	memset(&w->delta, 0, sizeof(w->delta));
	w->delta.from = w->from;
	w->delta.to = w->to;
	w->delta.volume = w->volumes[w->at].uuid;
	w->run = 0;
	w->phase = WRITE_DELTA;
}

static int labels_put(struct archive_write *w)
{
	while (w->labels_written < w->labels.count) {
		if (!part_has_room(w, ARCHIVE_HEADER_BYTES + LABEL_CHUNK_BYTES))
			return 2;
		frame_put(w, ARCHIVE_LABELS,
			  label_set_encode(&w->labels, &w->labels_written, frame_head(w),
					   LABEL_CHUNK_BYTES),
			  0);
	}
	w->phase = WRITE_VOLUME;
	return 0;
}

/* 0: go on; 1: wait for something; 2: the part is full; an error is in w->rc. */
static int write_run(struct archive_write *w)
{
	switch (w->phase) {
	case WRITE_START:
		w->phase = WRITE_OPEN_TO;
		w->rc = open_snapshot(w, &w->begin.snapshot, &w->to);
		return w->rc == 0;
	case WRITE_OPEN_TO:
		w->rc = opened(w, w->spec.name);
		w->phase = w->begin.is_delta ? WRITE_OPEN_FROM : WRITE_BEGIN;
		if (w->rc == 0 && w->begin.is_delta)
			w->rc = open_snapshot(w, &w->begin.base, &w->from);
		return w->rc == 0 && w->begin.is_delta;
	case WRITE_OPEN_FROM:
		w->rc = opened(w, w->spec.since);
		w->phase = WRITE_BEGIN;
		return 0;
	case WRITE_BEGIN:
		frame_put(w, ARCHIVE_BEGIN, archive_begin_encode(frame_head(w), &w->begin), 0);
		w->phase = WRITE_LABELS;
		return 0;
	case WRITE_LABELS:
		return labels_put(w);
	case WRITE_VOLUME:
		volume_begin(w);
		return 0;
	case WRITE_DELTA:
		w->run = 0;
		w->run_done = 0;
		w->phase = WRITE_FILL;
		completion_arm(&w->delta.done, &w->op, BIT_PART);
		snapshot_delta(&w->delta);
		return 1;
	case WRITE_FILL:
		if (w->delta.done.rc < 0) {
			snprintf(w->text, sizeof(w->text), "cannot read the map of volume %s: %s",
				 w->volumes[w->at].name, err_text(w->delta.done.rc));
			w->rc = w->delta.done.rc;
		}
		return fill(w);
	case WRITE_PACK:
		if (!part_takes_data(w))
			return 2;
		w->packing.work = pack_next;
		completion_arm(&w->packing.done, &w->op, BIT_PART);
		offload_submit(w->spec.for_backup ? NULL : w->env->offload, &w->packing);
		return 1; /* wait: the frames */
	case WRITE_REST:
		return rest(w);
	case WRITE_YIELD:
		w->phase = WRITE_FILL;
		return 2;
	case WRITE_END:
		if (!part_has_room(w, ARCHIVE_HEADER_BYTES + ARCHIVE_END_BYTES))
			return 2;
		w->end.digest = snapshot_digest(w->to);
		frame_put(w, ARCHIVE_END, archive_end_encode(frame_head(w), &w->end), 0);
		w->phase = WRITE_ENDED;
		return 2;
	case WRITE_ENDED:
		return 2;
	}
	UNREACHABLE("phase of an archive");
}

static void write_step(struct op *op)
{
	struct archive_write *w = container_of(op, struct archive_write, op);
	int what = 0;

	if (w->done == NULL || (op->waits & (BIT_PART | BIT_REST)) != 0)
		return; /* wait: somebody who wants a part; a snapshot, a difference, the rest */
	while (what == 0 && w->rc == 0)
		what = write_run(w);
	if ((w->rc < 0 || what == 2) && reads_reap(w) > 0)
		return; /* wait: reads, because the caller may close us between two parts */
	if (w->rc < 0 || what == 2)
		part_end(w);
	/* else wait: as write_run says */
}

void archive_write_next(struct archive_write *w, struct completion *done)
{
	assert(w->done == NULL && completion_armed(done));
	w->done = done;
	w->part_bytes = w->omitted_blocks = 0;
	op_wake(&w->op);
}

const uint8_t *archive_write_part(const struct archive_write *w, uint32_t *ret_bytes, bool *ret_end)
{
	*ret_bytes = w->part_bytes;
	*ret_end = w->phase == WRITE_ENDED;
	return w->part;
}

const char *archive_write_text(const struct archive_write *w)
{
	return w->text;
}

uint64_t archive_write_digest(const struct archive_write *w)
{
	return w->end.digest;
}

uint64_t archive_write_unreadable_bytes(const struct archive_write *w)
{
	return w->unreadable_blocks * BLOCK_BYTES;
}

bool archive_write_group_is_readable(const struct archive_write *w)
{
	const struct replica *r = conductor_replica(w->c, w->spec.group);

	return r != NULL && !replica_has_unreadable(r);
}

void archive_write_progress(const struct archive_write *w, uint64_t *ret_done, uint64_t *ret_total)
{
	bool delta = w->begin.is_delta;

	*ret_done = (delta ? w->position : w->end.data_blocks) * BLOCK_BYTES;
	*ret_total = 0;
	for (uint32_t i = 0; i < w->volume_count; i++) {
		*ret_total += delta ? w->volumes[i].bytes : w->volumes[i].used_bytes;
		*ret_done += delta && i < w->at ? w->volumes[i].bytes : 0;
	}
}

void archive_write_close(struct archive_write **wp)
{
	struct archive_write *w = *wp;

	if (w == NULL)
		return;
	assert(w->done == NULL && w->op.waits == 0);
	op_unqueue(&w->op);
	if (w->from != NULL)
		replica_snapshot_close(&w->from);
	if (w->to != NULL)
		replica_snapshot_close(&w->to);
	conductor_detach(w->c);
	write_free(wp);
}

void archive_write_abandon(struct archive_write **wp)
{
	if (*wp != NULL)
		write_free(wp);
}
