/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/ship.c
 * Purpose.     The source's side of a site that gets snapshots and no live records (mode snapshot): FULL is as
 *              of a snapshot, its blocks are read from the snapshot, and one record follows: the one that made it.
 * Invariants.  H1  The base's LSN s is the begin of the snapshot's record.  No record below it and none beyond its end is
 *                  sent, so what the follower shows is the state before the switch, or exactly the snapshot.
 *              H2  That record is read before anything is sent, and held: the journal is not pinned after that, however
 *                  long the shipment takes.
 *              H3  What differs is pushed only if the follower's end is where a snapshot that is here was taken (`from`) or
 *                  it has nothing at all, and the follower says so by not asking to compare.  Otherwise it compares
 *                  (compare.c), with the snapshot: after an interruption, when no snapshot is common, or when a
 *                  volume has become smaller since (a rollback): the delta ends with the volume.
 *              H4  Packs go out in order of volume and block: all before the last one that was imported is there
 *                  (the follower's mark, unpack.c).
 *              H5  To a follower that has the group and lacks this snapshot of before (EARLIER) only the content goes: no
 *                  record is needed, the follower compares, and ends the session when it has it.  If it names a
 *                  base that is here too, the delta from that is pushed.
 * States.      of a slot: FREE -> FILLING -> READING -> READY (compressed by the offload port) -> FREE.
 * Ownership.   The source owns both snapshots from repl_source_open on, until its reads have ended.
 * Failure.     A read error fails the source: a bad block is repaired first.
 * Limits.      SHIP_SLOTS packs being made; source_copy_window_bytes sent and not taken in.
 */
#include "engine/repl/ship.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/pack.h"
#include "engine/port/offload.h"
#include "engine/repl/source.h"
#include "engine/store/snapshot.h"

#define BIT_DELTA 1u
#define BIT_TIMER 2u
#define SHIP_SLOTS 4u
#define SLOT_BYTES (FRAME_PACK_BLOCKS_MAX * BLOCK_BYTES)
#define BUF_RESERVE 2u
#define RETRY_NS (5 * MS_NS)

_Static_assert(SLOT_BYTES == PACK_BYTES_MAX, "a pack is one piece of zstd");

enum slot_state { SLOT_FREE, SLOT_FILLING, SLOT_READING, SLOT_READY };

struct ship_slot {
	struct op op;
	struct ship *ship;
	enum slot_state state;
	struct frame_pack pack;
	uint64_t end; /* of its last run */
	uint8_t *data;
	struct replica_read reads[FRAME_PACK_BLOCKS_MAX];
	uint32_t read_count;
	struct offload_req packing; /* its result: the length of `data` after it */
};

struct ship {
	struct repl_source *source;
	struct env *env;
	struct op op;
	struct pack *pack;
	uint8_t *memory; /* of the slots, and one more as scratch space */
	bool stopped, end_sent;
	uint32_t volume_index; /* in source->full->volumes */
	struct snapshot_delta delta;
	bool delta_flying, delta_known;
	uint32_t run;	   /* of delta.runs */
	uint64_t run_done; /* blocks of it */
	struct ship_slot slots[SHIP_SLOTS];
	uint32_t first, used; /* slots in order */
	uint64_t packs_sent, packs_acked, sent_bytes;
	bool counting; /* a first pass over the delta finds its size */
	uint64_t blocks, sent_blocks; /* with data */
	struct timer timer;
	bool timer_running;
};

static void ship_step(struct op *op);
static void slot_step(struct op *op);
static void ship_tell(struct repl_source *s, uint64_t chain);

/* --- the beginning, H1, H2 --- */

/* H3.  The same history up to its end, and there this snapshot, not another one. */
void ship_look_at_begin(struct repl_source *s)
{
	const struct frame_attach *a = &s->attach->body;
	struct snapshot_info i;
	bool has = false;

	if (s->purpose == REPL_EARLIER && !uuid_is_nil(&a->base) &&
	    replica_snapshot_by_uuid(s->replica, &a->base, &i) == 0 && !i.damaged &&
	    replica_snapshot_peek(s->replica, &a->base, &s->from) == 0) {
		s->begins = i.lsn; /* H5 */
		return;
	}
	if (s->from != NULL && a->known && s->common_known && s->common.v == a->tail.v) {
		snapshot_info_get(s->from, &i);
		has = i.lsn.v == a->tail.v || i.lsn.v + BLOCK_BYTES == a->tail.v;
	}
	if (!has)
		replica_snapshot_close(&s->from);
	s->begins.v = has ? a->tail.v : a->known ? UINT64_MAX : 0;
}

void ship_begin(struct repl_source *s)
{
	struct snapshot_info info;

	snapshot_info_get(s->to, &info);
	s->base_lsn = s->next = s->commit = info.lsn;
	s->phase = SOURCE_SHIP_READ;
	if (s->purpose == REPL_EARLIER) {
		ship_tell(s, 0); /* H5 */
		return;
	}
	if (s->round != NULL) {
		round_pin(s);
		if (!round_continue_pause(s))
			ship_tell(s, s->round->previous_chain);
		return;
	}
	s->pin = info.lsn;
	repl_pin(s);
	s->read.lsn = info.lsn;
	s->read.record = NULL;
	s->read_flying = true;
	completion_arm(&s->read.done, &s->op, SOURCE_BIT_READ);
	replica_journal_read(s->replica, &s->read);
}

/* H3 */
static void ship_look_at_from(struct repl_source *s, struct replica_volume *v)
{
	const struct frame_full *m = s->full;
	uint32_t count = s->from != NULL ? snapshot_volumes(s->from, v, VOLUMES_MAX) : 0;

	for (uint32_t i = 0; i < count; i++)
		for (uint32_t k = 0; k < m->volume_count; k++)
			if (uuid_equal(&v[i].uuid, &m->volumes[k].uuid) &&
			    v[i].bytes > m->volumes[k].bytes)
				s->begins.v = UINT64_MAX;
}

static void ship_fill_volumes(struct repl_source *s)
{
	struct frame_full *m = s->full;
	struct replica_volume *v = calloc(VOLUMES_MAX, sizeof(*v));

	if (v == NULL) {
		source_fail(s, -ERR_NOMEM, "starting to ship a snapshot");
		return;
	}
	m->base_bytes = 0;
	m->volume_count = snapshot_volumes(s->to, v, VOLUMES_MAX);
	for (uint32_t i = 0; i < m->volume_count; i++) {
		struct frame_volume *f = &m->volumes[i];

		*f = (struct frame_volume){.slot = v[i].slot,
					   .uuid = v[i].uuid,
					   .bytes = v[i].bytes,
					   .used_bytes = v[i].used_bytes,
					   .block_bytes = v[i].block_bytes,
					   .options = v[i].options};
		memcpy(f->name, v[i].name, sizeof(f->name));
		m->base_bytes += f->used_bytes;
	}
	ship_look_at_from(s, v);
	free(v);
}

void ship_begun(struct repl_source *s)
{
	int rc = s->read.done.rc;

	if (rc < 0) {
		s->record_lost = source_record_is_bad(rc);
		source_fail(s, rc, "reading the record of the snapshot to be shipped");
		return;
	}
	s->read_record = s->read.record;
	s->read.record = NULL;
	s->pin.v = UINT64_MAX; /* H2 */
	repl_pin(s);
	if (s->read_record->view.type != RECORD_SNAP) {
		source_fail(s, -ERR_INVALID, "the snapshot to ship has no journal record");
		return;
	}
	ship_tell(s, s->read_record->view.prev_chain);
}

/* SHIP and FULL. */
static void ship_tell(struct repl_source *s, uint64_t chain)
{
	uint8_t head[FRAME_NUMBER_BYTES];
	struct replica_status st;
	struct frame_header h;

	s->full = calloc(1, sizeof(*s->full));
	if (s->full == NULL) {
		source_fail(s, -ERR_NOMEM, "starting to ship a snapshot");
		return;
	}
	replica_status(s->replica, &st);
	source_fill_full(s, &st);
	if (s->phase == SOURCE_SHIP_READ)
		ship_fill_volumes(s);
	if (s->phase != SOURCE_SHIP_READ)
		return; /* it has failed */
	member_header(&s->member, FRAME_SHIP, s->epoch.number, s->base_lsn, &h);
	if (member_send(&s->member, FRAME_CONN_DATA, &h, head,
			frame_number_encode(head, s->begins.v)) < 0) {
		source_fail(s, -ERR_BUSY, "sending SHIP");
		return;
	}
	s->phase = SOURCE_BASE_CHAIN;
	source_send_full(s, chain);
}

void ship_switched(struct repl_source *s)
{
	if (s->round != NULL)
		round_switched(s);
	if (s->read_record != NULL && s->commit.v == s->base_lsn.v)
		s->commit = s->read_record->view.end; /* H1 */
}

void ship_release(struct repl_source *s)
{
	if (s->purpose == REPL_EARLIER && s->to != NULL)
		replica_snapshot_peeked(&s->to);
	if (s->purpose == REPL_EARLIER && s->from != NULL)
		replica_snapshot_peeked(&s->from);
	repl_round_free(&s->round);
	replica_snapshot_close(&s->to);
	replica_snapshot_close(&s->from);
}

/* --- life --- */

int ship_open(struct repl_source *s, struct ship **ret_ship)
{
	struct ship *h = calloc(1, sizeof(*h));

	if (h == NULL)
		return -ERR_NOMEM;
	h->memory = aligned_alloc(BLOCK_BYTES, (SHIP_SLOTS + 1) * SLOT_BYTES);
	if (h->memory == NULL || (!s->member.peer->opts.uncompressed && pack_open(&h->pack) < 0)) {
		free(h->memory);
		free(h);
		return -ERR_NOMEM;
	}
	h->source = s;
	h->env = s->env;
	op_init(&h->op, s->env->ready, ship_step);
	for (uint32_t i = 0; i < SHIP_SLOTS; i++) {
		h->slots[i].ship = h;
		h->slots[i].data = h->memory + (size_t)i * SLOT_BYTES;
		op_init(&h->slots[i].op, s->env->ready, slot_step);
	}
	h->counting = s->from != NULL;
	h->blocks = h->counting ? 0 : s->full->base_bytes / BLOCK_BYTES;
	op_wake(&h->op);
	*ret_ship = h;
	return 0;
}

void ship_acked(struct ship *h, uint64_t packs)
{
	if (packs > h->packs_acked && packs <= h->packs_sent)
		h->packs_acked = packs;
	op_wake(&h->op);
}

struct copy_amount ship_amount(const struct ship *h)
{
	uint64_t left = h->end_sent || h->sent_blocks > h->blocks ? 0 : h->blocks - h->sent_blocks;

	return (struct copy_amount){h->sent_blocks * BLOCK_BYTES, left * BLOCK_BYTES};
}

void ship_room(struct ship *h)
{
	if (!h->end_sent)
		op_wake(&h->op);
}

void ship_stop(struct ship *h)
{
	h->stopped = true;
	if (timer_armed(&h->timer))
		clock_timer_disarm(h->env->clock, &h->timer);
	op_wake(&h->op);
}

bool ship_is_idle(const struct ship *h)
{
	for (uint32_t i = 0; i < SHIP_SLOTS; i++)
		if (h->slots[i].op.waits != 0)
			return false;
	return h->op.waits == 0;
}

void ship_free(struct ship **ship)
{
	struct ship *h = *ship;

	if (h == NULL)
		return;
	assert(ship_is_idle(h));
	for (uint32_t i = 0; i < SHIP_SLOTS; i++)
		op_unqueue(&h->slots[i].op);
	op_unqueue(&h->op);
	ship_abandon(ship);
}

void ship_abandon(struct ship **ship)
{
	struct ship *h = *ship;

	*ship = NULL;
	if (h == NULL)
		return;
	pack_close(&h->pack);
	free(h->memory);
	free(h);
}

/* --- the step --- */

static void ship_retry(struct ship *h)
{
	if (h->timer_running)
		return;
	h->timer.deadline.v = clock_now(h->env->clock).v + RETRY_NS;
	h->timer_running = true;
	completion_arm(&h->timer.done, &h->op, BIT_TIMER);
	clock_timer_arm(h->env->clock, &h->timer);
}

static int slot_compress(struct offload_req *req)
{
	struct ship_slot *slot = container_of(req, struct ship_slot, packing);
	uint8_t *scratch = slot->ship->memory + SHIP_SLOTS * SLOT_BYTES;
	uint32_t bytes = slot->pack.data_blocks * BLOCK_BYTES;
	struct pack *pack = slot->ship->pack;
	uint32_t packed =
		bytes != 0 && pack != NULL ? pack_compress(pack, slot->data, bytes, scratch) : 0;

	memcpy(slot->data, scratch, packed);
	return (int)(packed != 0 ? packed : bytes);
}

static void slot_step(struct op *op)
{
	struct ship_slot *slot = container_of(op, struct ship_slot, op);

	op_wake(&slot->ship->op);
	if (op->waits != 0 || slot->state != SLOT_READING || slot->ship->stopped)
		return;
	slot->state = SLOT_READY;
	slot->packing.work = slot_compress;
	completion_arm(&slot->packing.done, op, 1);
	offload_submit(slot->ship->env->offload, &slot->packing);
}

static struct ship_slot *slot_at(struct ship *h, uint32_t i)
{
	return &h->slots[(h->first + i) % SHIP_SLOTS];
}

/* Its runs are known: read what has data, from the snapshot. */
static void slot_read(struct ship_slot *slot)
{
	const struct frame_pack *p = &slot->pack;
	uint64_t block = p->block;
	uint32_t at = 0;

	slot->state = SLOT_READING;
	slot->read_count = 0;
	for (uint32_t i = 0; i < p->run_count; i++) {
		const struct frame_pack_run *run = &p->runs[i];

		block += run->gap;
		if (!run->hole) {
			struct replica_read *rd = &slot->reads[slot->read_count];

			*rd = (struct replica_read){.volume = p->volume,
						    .block = block,
						    .count = run->count,
						    .data = slot->data + (size_t)at * BLOCK_BYTES,
						    .crcs = &slot->pack.crcs[at]};
			rd->placeholders = true;
			completion_arm(&rd->done, &slot->op, 1u << slot->read_count);
			slot->read_count++;
			at += run->count;
			snapshot_read(slot->ship->source->to, rd);
		}
		block += run->count;
	}
	if (slot->read_count == 0)
		op_wake(&slot->op); /* it can go */
}

/* The slot that is being filled; NULL: none is free. */
static struct ship_slot *slot_filling(struct ship *h, uint32_t volume, uint64_t block)
{
	struct ship_slot *slot = h->used > 0 ? slot_at(h, h->used - 1) : NULL;

	if (slot != NULL && slot->state == SLOT_FILLING) {
		if (slot->pack.volume == volume && block - slot->end <= UINT32_MAX &&
		    slot->pack.run_count < FRAME_PACK_RUNS_MAX &&
		    slot->pack.data_blocks < FRAME_PACK_BLOCKS_MAX)
			return slot;
		slot_read(slot);
	}
	if (h->used == SHIP_SLOTS || h->packs_sent + h->used - h->packs_acked >=
					     source_copy_window_bytes(h->source) / SLOT_BYTES)
		return NULL;
	slot = slot_at(h, h->used++);
	slot->state = SLOT_FILLING;
	slot->pack.volume = volume;
	slot->pack.block = slot->end = block;
	slot->pack.run_count = slot->pack.data_blocks = 0;
	return slot;
}

/* Put some of the run under the cursor into a pack; false: wait for a slot. */
static bool ship_take_run(struct ship *h)
{
	const struct delta_run *r = &h->delta.runs[h->run];
	uint32_t volume = h->source->full->volumes[h->volume_index].slot;
	uint64_t block = r->block + h->run_done, count = r->count - h->run_done;
	struct ship_slot *slot = slot_filling(h, volume, block);
	bool hole = r->kind != DELTA_DATA;
	uint64_t max = FRAME_PACK_RUN_BLOCKS_MAX;
	struct frame_pack_run *run;

	if (slot == NULL)
		return false;
	if (!hole)
		max = FRAME_PACK_BLOCKS_MAX - slot->pack.data_blocks;
	count = count < max ? count : max;
	run = &slot->pack.runs[slot->pack.run_count++];
	*run = (struct frame_pack_run){
		.gap = (uint32_t)(block - slot->end), .count = (uint32_t)count, .hole = hole};
	slot->pack.data_blocks += hole ? 0 : run->count;
	slot->end = block + count;
	h->run_done += count;
	if (h->run_done == r->count) {
		h->run++;
		h->run_done = 0;
	}
	return true;
}

/* The next runs, or the next volume.  False: wait, or all is known. */
static bool ship_next_delta(struct ship *h)
{
	const struct frame_full *full = h->source->full;
	struct snapshot_delta *d = &h->delta;

	if (h->delta_known && d->end) {
		h->volume_index++;
		h->delta_known = false;
		return true;
	}
	if (h->counting && h->volume_index == full->volume_count) {
		h->counting = false;
		h->volume_index = 0;
	}
	if (h->volume_index == full->volume_count)
		return false;
	if (!h->delta_known) {
		d->block = 0;
		d->end = false;
	}
	d->from = h->source->from;
	d->to = h->source->to;
	d->volume = full->volumes[h->volume_index].uuid;
	d->by_checksum = h->counting; /* good enough for the progress */
	d->by_content = !h->counting;
	d->run_count = 0;
	h->run = 0;
	h->run_done = 0;
	h->delta_flying = true;
	completion_arm(&d->done, &h->op, BIT_DELTA);
	snapshot_delta(d);
	return false;
}

static void ship_fill(struct ship *h)
{
	if (h->delta_flying && (h->op.waits & BIT_DELTA) != 0)
		return; /* wait: what differs */
	if (h->delta_flying) {
		h->delta_flying = false;
		h->delta_known = true;
		if (h->delta.done.rc < 0) {
			source_fail(h->source, h->delta.done.rc, "comparing two snapshots");
			return;
		}
	}
	for (; h->counting && h->run < h->delta.run_count; h->run++)
		if (h->delta.runs[h->run].kind == DELTA_DATA)
			h->blocks += h->delta.runs[h->run].count;
	for (;;) {
		if (h->delta_known && h->run < h->delta.run_count) {
			if (!ship_take_run(h))
				return; /* wait: a slot, the follower */
		} else if (!ship_next_delta(h)) {
			break;
		}
	}
	if (h->used > 0 && h->volume_index == h->source->full->volume_count &&
	    slot_at(h, h->used - 1)->state == SLOT_FILLING)
		slot_read(slot_at(h, h->used - 1));
}

/* Pack what was read; the buf to send, or NULL: none is free. */
static struct buf *blocks_pack(struct repl_source *s, struct pack *pack, const uint8_t *data,
			       uint32_t bytes, uint32_t *ret_bytes)
{
	struct buf *b = buf_take_reserve(s->env->bufs, bytes, BUF_RESERVE);

	if (b == NULL)
		return NULL;
	*ret_bytes = pack != NULL ? pack_compress(pack, data, bytes, b->data) : 0;
	if (*ret_bytes == 0) {
		memcpy(b->data, data, bytes);
		*ret_bytes = bytes;
	}
	return b;
}

/* Without `pack`, the data is sent as it is. */
static int send_pack(struct repl_source *s, struct pack *pack, const struct frame_pack *m,
		     const uint8_t *data, uint32_t data_bytes)
{
	uint8_t head[FRAME_PACK_BYTES_MAX];
	uint32_t head_bytes, bytes = 0;
	struct frame_header f;
	struct buf *b = NULL;
	int rc;

	if (s->member.peer == NULL || !conn_can_send(s->member.peer->conns[FRAME_CONN_BULK]))
		return -ERR_BUSY;
	if (m->data_blocks > 0) {
		b = blocks_pack(s, pack, data, data_bytes, &bytes);
		if (b == NULL)
			return -ERR_BUSY;
	}
	head_bytes = frame_pack_encode(head, m);
	member_header(&s->member, FRAME_PACK, s->epoch.number, s->base_lsn, &f);
	rc = b == NULL ? member_send(&s->member, FRAME_CONN_BULK, &f, head, head_bytes)
		       : conn_send_payload(s->member.peer->conns[FRAME_CONN_BULK], &f, head,
					   head_bytes, b, bytes);
	buf_unref(&b);
	if (rc < 0)
		return -ERR_BUSY;
	source_copy_sent(s, bytes);
	counter_add(s->env->counters, CTR_REPL_SHIP_BYTES, FRAME_HEADER_BYTES + head_bytes);
	if (s->compare != NULL && source_compresses(s))
		source_compress_last(s, FRAME_CONN_BULK, bytes); /* which counts the payload */
	else
		counter_add(s->env->counters, CTR_REPL_SHIP_BYTES, bytes);
	s->shipped_bytes += (uint64_t)m->data_blocks * BLOCK_BYTES;
	counter_add(s->env->counters, CTR_REPL_SHIP_DATA_BYTES,
		    (uint64_t)m->data_blocks * BLOCK_BYTES);
	return (int)bytes;
}

int ship_send_blocks(struct repl_source *s, struct pack *pack, const struct frame_pack *m,
		     const uint8_t *data)
{
	return send_pack(s, pack, m, data, m->data_blocks * BLOCK_BYTES);
}

/* H4.  True: it has gone. */
static bool slot_send(struct ship *h, struct ship_slot *slot)
{
	int rc = !source_may_send(h->source) || !source_copy_has_turn(h->source)
			 ? -ERR_AGAIN /* clients first, and --bandwidth */
			 : send_pack(h->source, NULL, &slot->pack, slot->data,
				     (uint32_t)slot->packing.done.rc);

	if (rc < 0) {
		ship_retry(h);
		return false; /* wait: its turn, room, a buf */
	}
	source_copy_started(h->source, (uint32_t)rc);
	h->packs_sent++;
	h->sent_blocks += slot->pack.data_blocks;
	h->sent_bytes += (uint32_t)rc;
	return true;
}

static void ship_send(struct ship *h)
{
	while (h->used > 0 && !h->stopped) {
		struct ship_slot *slot = slot_at(h, 0);

		if (slot->state != SLOT_READY || slot->op.waits != 0)
			return; /* wait: runs, reads, compression */
		for (uint32_t i = 0; i < slot->read_count; i++)
			if (slot->reads[i].done.rc < 0) {
				source_fail(h->source, slot->reads[i].done.rc,
					    "reading a snapshot that is shipped");
				return;
			}
		if (!slot_send(h, slot))
			return;
		slot->state = SLOT_FREE;
		h->first = (h->first + 1) % SHIP_SLOTS;
		h->used--;
	}
}

static void ship_end(struct ship *h)
{
	struct repl_source *s = h->source;
	uint8_t head[FRAME_NUMBER_BYTES];
	struct frame_header f;

	if (h->end_sent || h->used > 0 || h->delta_flying ||
	    h->volume_index < s->full->volume_count)
		return;
	member_header(&s->member, FRAME_BASE_END, s->epoch.number, s->base_lsn, &f);
	if (member_send(&s->member, FRAME_CONN_BULK, &f, head,
			frame_number_encode(head, h->sent_bytes)) < 0)
		return; /* wait: room */
	h->end_sent = true;
	op_wake(&s->op);
}

static void ship_step(struct op *op)
{
	struct ship *h = container_of(op, struct ship, op);

	if ((op->waits & BIT_TIMER) == 0)
		h->timer_running = false;
	if (!h->stopped)
		ship_send(h);
	if (!h->stopped)
		ship_fill(h);
	if (!h->stopped)
		ship_end(h);
	source_copy_settle(h->source, 0);
	if (h->stopped && ship_is_idle(h))
		op_wake(&h->source->op);
	/* wait: what differs, reads, acknowledgements, room, the timer */
}
