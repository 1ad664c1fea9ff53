/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The clients of store_model.
 *
 * Writes are admitted, batched into records and delayed as in engine/shard/volume.  Reads go straight to the
 * replica.  There is no NBD, no peer, and no window for client requests.
 */
#include <stdlib.h>

#include "bench/store/model.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/admission.h"
#include "engine/store/state/replica_state.h"

#define DEPTH_MAX 4096u
#define RECORDS_MAX 64u	     /* in flight */
#define SMALL_RECORDS_MAX 2u /* of those */
#define SMALL_RECORD_BLOCKS 64u
#define LOG_BLOCKS 16384u

struct writer {
	uint64_t arrived, sealed, ended; /* numbers of writes */
	uint64_t arrived_ns[DEPTH_MAX];
	struct {
		struct lsn end;
		uint64_t sealed;
	} records[RECORDS_MAX];
	uint64_t head, tail; /* of records */
	uint64_t next_arrival_ns, paused_until_ns, next_block;
	struct lsn log_end; /* of the database's last write */
};

struct reader {
	struct op op;
	struct model *model;
	uint64_t *unstarted, *running;
	struct replica_read read;
};

struct lsn model_commit(struct model *m)
{
	struct lsn durable = journal_durable(m->replica->journal);
	int rc = durable.v > m->replica->commit.v ? replica_commit(m->replica, durable) : 0;

	model_check(rc == -ERR_AGAIN ? 0 : rc, "commit");
	return m->replica->commit;
}

struct lsn model_append(struct model *m, struct record_spec spec)
{
	struct record *record = record_take(replica_records(m->replica), m->disk.env.bufs);
	struct replica_status status;
	int rc;

	for (uint32_t i = 0; i < spec.extent_count && spec.payload_blocks > 0; i++)
		record_add_payload(record, m->payload, m->payload->data, spec.extents[i].count);
	replica_status(m->replica, &status);
	spec.group = status.group;
	spec.begin = status.tail;
	spec.prev_chain = status.tail_chain;
	spec.commit = status.commit;
	spec.epoch = (struct epoch){1, 1, 1};
	spec.wall = clock_wall(m->disk.env.clock);
	spec.crcs = m->crcs;
	record_seal(record, &spec);
	while ((rc = replica_append(m->replica, record, NULL)) == -ERR_JOURNAL_FULL) {
		completion_arm(&m->done, &m->op, 1);
		for (replica_space_wait(m->replica, &m->done); m->op.waits != 0; model_commit(m))
			model_disk_turn(&m->disk, MODEL_FOREVER);
	}
	model_check(rc, "append");
	record_unref(&record);
	return journal_tail(m->replica->journal);
}

static uint64_t random_block(struct model *m)
{
	return model_random(&m->seed) % (m->volume_mib * MIB_BLOCKS / m->blocks) * m->blocks;
}

static void load_begin(const struct model *m)
{
	model_check(m->depth == 0 || m->depth > DEPTH_MAX ? -ERR_RANGE : 0, "depth");
	model_check(m->blocks == 0 || m->blocks > MIB_BLOCKS ? -ERR_RANGE : 0, "blocks");
}

static void writes_complete(struct model *m, struct writer *w)
{
	struct lsn commit = model_commit(m);

	while (w->head < w->tail && w->records[w->head % RECORDS_MAX].end.v <= commit.v) {
		m->slowest_write_ns = max_u64(m->slowest_write_ns,
					      m->disk.now_ns - w->arrived_ns[w->ended % DEPTH_MAX]);
		w->ended = w->records[w->head++ % RECORDS_MAX].sealed;
	}
}

static void writes_arrive(struct model *m, struct writer *w, uint64_t count)
{
	while (w->arrived < count && w->arrived - w->ended < m->depth &&
	       w->next_arrival_ns <= m->disk.now_ns) {
		w->arrived_ns[w->arrived++ % DEPTH_MAX] = m->disk.now_ns;
		w->next_arrival_ns += m->rate != 0 ? SEC_NS / m->rate : 0;
	}
}

/* Returns whether a record was appended. */
static bool writes_seal(struct model *m, struct writer *w)
{
	struct record_extent extents[RECORD_EXTENTS_MAX];
	struct record_spec spec = {.type = RECORD_WRITE, .extents = extents};
	bool small = (w->arrived - w->sealed) * m->blocks < SMALL_RECORD_BLOCKS;
	const uint32_t flights = replica_is_paced(m->replica) ? 1 : SMALL_RECORDS_MAX;
	uint64_t most = min_u64(min_u64(RECORD_EXTENTS_MAX, (m->depth + flights - 1) / flights),
				MIB_BLOCKS / m->blocks);

	if (m->disk.now_ns < w->paused_until_ns ||
	    w->tail - w->head >= (small ? flights : RECORDS_MAX))
		return false;
	for (; w->sealed < w->arrived && spec.extent_count < most; w->sealed++) {
		struct admit_request q = {.extents = &extents[spec.extent_count],
					  .extent_count = 1,
					  .limit_bytes = UINT64_MAX,
					  .since = {w->arrived_ns[w->sealed % DEPTH_MAX]}};
		enum admit_result result;

		extents[spec.extent_count] =
			(struct record_extent){.block = w->next_block,
					       .count = (uint32_t)m->blocks,
					       .payload_block = spec.payload_blocks};
		result = replica_admit(m->replica, &q);
		if (result == ADMIT_WAIT) {
			w->paused_until_ns = m->disk.now_ns + MS_NS;
			break;
		}
		model_check(result == ADMIT_OK ? 0 : -ERR_FULL, "write");
		spec.extent_count++;
		spec.payload_blocks += (uint32_t)m->blocks;
		w->next_block = random_block(m);
	}
	if (spec.extent_count == 0)
		return false;
	w->records[w->tail % RECORDS_MAX].end = model_append(m, spec);
	w->records[w->tail++ % RECORDS_MAX].sealed = w->sealed;
	w->paused_until_ns = m->disk.now_ns + 1000ull * replica_delay_us(m->replica);
	return true;
}

static uint64_t if_future(const struct model *m, uint64_t ns)
{
	return ns > m->disk.now_ns ? ns : MODEL_FOREVER;
}

/* The database is sparse, so it goes first and is not delayed. */
static void log_write(struct model *m, struct writer *w)
{
	const struct record_extent extent = {.block = m->log_writes % LOG_BLOCKS, .count = 1};
	struct admit_request q = {.extents = &extent, .extent_count = 1, .limit_bytes = UINT64_MAX};

	if (w->log_end.v > m->replica->commit.v || replica_admit(m->replica, &q) != ADMIT_OK)
		return;
	w->log_end = model_append(m, (struct record_spec){.type = RECORD_WRITE,
							  .extents = &extent,
							  .extent_count = 1,
							  .payload_blocks = 1});
	m->log_writes++;
}

/* Write until `count` writes have arrived or the time has come, and wait for them. */
static void write_until(struct model *m, uint64_t count, uint64_t end_ns, bool log)
{
	struct writer w = {.next_arrival_ns = m->disk.now_ns};

	store_set_contended(m->store, log);
	for (w.next_block = random_block(m); w.ended < count; writes_complete(m, &w)) {
		if (m->disk.now_ns >= end_ns)
			count = w.arrived;
		if (w.ended == count)
			break;
		if (log)
			log_write(m, &w);
		writes_arrive(m, &w, count);
		if (writes_seal(m, &w))
			model_disk_turn(&m->disk, m->disk.now_ns);
		else
			model_disk_turn(&m->disk, min_u64(if_future(m, w.next_arrival_ns),
							  if_future(m, w.paused_until_ns)));
	}
	store_set_contended(m->store, false);
	m->requests += w.ended;
}

void model_write(struct model *m, uint64_t n)
{
	load_begin(m);
	write_until(m, n, MODEL_FOREVER, false);
}

void model_run(struct model *m, uint64_t n)
{
	load_begin(m);
	write_until(m, UINT64_MAX, m->disk.now_ns + n * SEC_NS, m->log != 0);
}

static void reader_step(struct op *op)
{
	struct reader *r = container_of(op, struct reader, op);

	model_check(r->read.done.rc, "read");
	if (*r->unstarted == 0) {
		free(r->read.data);
		--*r->running;
		return;
	}
	--*r->unstarted;
	r->read.block = random_block(r->model);
	completion_arm(&r->read.done, op, 1);
	replica_read(r->model->replica, &r->read);
}

void model_read(struct model *m, uint64_t n)
{
	struct reader *readers;
	uint64_t running = m->depth;

	load_begin(m);
	m->requests += n;
	readers = model_alloc(m->depth * sizeof(*readers));
	for (struct reader *r = readers; r < readers + m->depth; r++) {
		*r = (struct reader){.model = m, .unstarted = &n, .running = &running};
		r->read.count = (uint32_t)m->blocks;
		r->read.data = aligned_alloc(BLOCK_BYTES, m->blocks * BLOCK_BYTES);
		MUST(r->read.data == NULL ? -ERR_NOMEM : 0);
		op_init(&r->op, m->disk.env.ready, reader_step);
		op_wake(&r->op);
	}
	while (running > 0)
		model_disk_turn(&m->disk, MODEL_FOREVER);
	free(readers);
}
