/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Background merging.
 *
 * A block that was written while a snapshot held its place is packed elsewhere.  Once the snapshot
 * is gone, we move the block back, so that sequential reads are sequential on the disk again and
 * the chunks used for packing become empty.  If its place has been reused, we move the whole entry
 * to an empty chunk.  Shared blocks never move, and shared subtrees are not even read.
 *
 * A round visits each volume that may have such blocks.  It also converts leaves that hold whole
 * chunks, and recounts the blocks that a thick volume can overwrite in place, or a new clone that may
 * become thick.  Moves go through the destaging code and only write to free space, so a crash merely
 * undoes them.
 */
#include "engine/store/destage/merge.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/store/admission.h"
#include "engine/store/destage/fold.h"
#include "engine/store/destage/fold_batch.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define ROUND_DELAY_NS (3 * SEC_NS)
#define LEAF_DELAY_NS \
	MS_NS /* for each leaf of the last round, so that large maps are read rarely */
#define BUSY_NS (500 * MS_NS)
#define TURN_LEAVES 32u /* no more than one destaging batch takes */
#define TURN_BLOCKS 1024u
#define TURNS_PER_CHECKPOINT 16u
#define RELOCATE_BLOCKS_MIN 4u /* a sparser entry gains nothing from a chunk of its own */

enum merge_wait { WAIT_LOAD = 1, WAIT_BATCH = 2 };

struct merge {
	struct store *s;
	struct op op;
	uint64_t round;
	bool running, recounts; /* this round */
	struct mono_ns resume;
	uint64_t visited; /* leaves, in this round */
	uint32_t changes; /* turns that have changed a map since we asked for a checkpoint */

	/* One turn */
	struct completion *done, moved;
	struct fold_batch *batch;
	struct mono_ns began;
	struct replica *r;
	uint32_t slot, leaves, count;
	bool moving, changed;
	struct map *maps[VOLUMES_MAX];
	struct leaf_load load;
	struct index_item items[TURN_BLOCKS];
};

static uint64_t now_ns(const struct merge *m)
{
	return clock_now(m->s->env->clock).v;
}

static bool replica_has_work(struct merge *m, struct replica *r)
{
	m->r = r;
	for (m->slot = 0; m->slot < r->volume_count; m->slot++) {
		const struct rvolume *v = &r->volumes[m->slot];

		if (v->map != NULL && !v->v.deleted && v->map->recount.round != m->round &&
		    !journal_has_hole(r->journal) &&
		    (!v->map->usage.merged ||
		     (m->recounts && (v->v.options.reserve || v->map->is_new_clone))))
			return true;
	}
	return false;
}

/* Find a volume that this round has not finished.  Those of dormant replicas are merged. */
static bool volume_find(struct merge *m)
{
	FOR_EACH_ACTIVE(e, m->s)
		if (!e->leaving && !e->r->staging && replica_has_work(m, e->r))
			return true;
	for (struct replica *r = m->recounts ? replica_next(m->s, NULL) : NULL; r != NULL;
	     r = replica_next(m->s, r))
		if (replica_has_work(m, r))
			return true;
	m->r = NULL;
	return false;
}

static bool is_pending(struct merge *m)
{
	if (!m->running && m->s->fold_queue.suggested) {
		m->round++;
		m->recounts = m->s->fold_queue.recount_suggested;
		m->s->fold_queue.suggested = m->s->fold_queue.recount_suggested = false;
		m->running = volume_find(m);
		m->resume.v = now_ns(m) + ROUND_DELAY_NS + m->visited * LEAF_DELAY_NS;
		m->visited = 0;
	}
	return m->running && !m->s->closing;
}

bool store_is_recounting(const struct store *s)
{
	return s->merge != NULL &&
	       (s->fold_queue.recount_suggested || (s->merge->running && s->merge->recounts));
}

struct mono_ns merge_next_turn(struct merge *m)
{
	return is_pending(m) ? m->resume : (struct mono_ns){0};
}

bool merge_wants_turn(struct merge *m)
{
	if (!is_pending(m) || now_ns(m) < m->resume.v)
		return false;
	m->running = volume_find(m);
	if (m->changes >= (m->running ? TURNS_PER_CHECKPOINT : 1)) {
		m->changes = 0;
		fold_want_space(&m->s->fold_queue);
	}
	return m->running;
}

/* The blocks of entry i that should move now. */
static uint16_t entry_moves(struct merge *m, const struct leaf *l, uint32_t i, uint16_t unshared)
{
	const struct disk_chunk *c = &cpage_leaf(&l->page)->chunks[i];
	uint16_t away = c->packed | c->based, stored = chunk_stored(c), back = 0;

	if (away == 0)
		return 0;
	if (c->chunk != DISK_NONE)
		back = away & unshared & space_vacant(m->s->space, c->chunk);
	if (back == away || mask_count(stored) < RELOCATE_BLOCKS_MIN ||
	    mask_count(stored) < leaf_chunk_blocks_min(l))
		return back;
	if (unshared == stored && space_has_spare_chunks(m->s->space))
		return stored;
	l->page.map->recount.merged = false;
	return back;
}

static void entry_gather(struct merge *m, const struct leaf *l, uint32_t i, uint16_t moves)
{
	uint64_t need = store_admitted_bytes(m->s) + 2ull * TURN_BLOCKS * BLOCK_BYTES;
	uint32_t count = m->count;

	for (uint32_t k = 0; moves >> k != 0; k++) {
		uint64_t block = l->page.index * LEAF_BLOCKS + (uint64_t)i * CHUNK_BLOCKS + k;
		struct block_place place = leaf_place(l, i * CHUNK_BLOCKS + k);

		if (!mask_has(moves, k))
			continue;
		/* After a crash, a block that is also in the journal may not match its checksum. */
		if (index_get(m->r->index, m->slot, block).kind != INDEX_NONE ||
		    space_free_bytes(m->s->space) < need) {
			l->page.map->recount.merged = false;
			return;
		}
		m->items[count++] = (struct index_item){.volume = m->slot,
							.kind = INDEX_DATA,
							.grain = GRAIN_BLOCK,
							.block = block,
							.off = place.off,
							.crc = place.crc,
							.checksum = place.checksum};
	}
	m->count = count;
}

static void leaf_visit(struct merge *m, struct leaf *l)
{
	const struct disk_leaf *leaf = cpage_leaf(&l->page);

	for (uint32_t i = 0; i < LEAF_CHUNKS; i++) {
		const struct disk_chunk *c = &leaf->chunks[i];
		uint16_t unshared = leaf_unshared(l, i, WHOLE_CHUNK);

		if (leaf->flags != LEAF_BY_BLOCK && c->chunk != DISK_NONE &&
		    c->valid != WHOLE_CHUNK) {
			leaf_count_by_block(l);
			m->changed = true;
		}
		l->page.map->recount.owned_blocks += mask_count(unshared);
		entry_gather(m, l, i, entry_moves(m, l, i, unshared));
	}
}

/* The end of the shared subtree that contains this leaf, as far as the cache shows; or leaf_no. */
static uint64_t shared_end(const struct map *map, uint64_t leaf_no)
{
	uint64_t address = map->root.address;

	for (uint32_t level = map->depth;; level--) {
		uint32_t shift = level * MAP_FAN_SHIFT;
		const struct cpage *p = cache_find(map->cache, map, level, leaf_no >> shift);

		address = p != NULL ? p->address : address;
		if (address != DISK_NONE && space_refs(map->cache->opts.space, address) > 1)
			return ((leaf_no >> shift) + 1) << shift;
		if (p == NULL || p->loading || level == 0)
			return leaf_no;
		address = ((const struct disk_inner *)(const void *)p->image)
				  ->entries[(leaf_no >> (shift - MAP_FAN_SHIFT)) % MAP_FAN]
				  .address;
	}
}

/* Advance past one leaf or subtree.  Returns false while a page is being loaded. */
static bool map_step(struct merge *m, struct map *map)
{
	struct map_recount *at = &map->recount;
	uint64_t end = map_hole_end(map, at->leaf_no);
	struct leaf *l;

	if (end == at->leaf_no) {
		end = m->load.done.rc < 0 ? at->leaf_no + 1 : shared_end(map, at->leaf_no);
		at->merged &= end == at->leaf_no;
	}
	m->load.done.rc = 0;
	if (end > at->leaf_no) {
		at->leaf_no = end;
		return true;
	}
	if (map_leaf_get(map, at->leaf_no, &l) < 0) {
		m->load.leaf_no = at->leaf_no;
		completion_arm(&m->load.done, &m->op, WAIT_LOAD);
		map_leaf_load(map, &m->load);
		return false;
	}
	if (l != NULL) {
		m->visited++;
		leaf_visit(m, l);
		leaf_unpin(l);
	}
	at->leaf_no++;
	return true;
}

static void turn_end(struct merge *m, struct map *map)
{
	struct completion *done = m->done;

	if (m->moving && m->moved.rc == -ERR_IO)
		store_fail(m->s, -ERR_IO, "write of merged data");
	if (m->moving && (m->moved.rc < 0 || fold_batch_more(m->batch)))
		map->recount.merged = false;
	if (map->recount.leaf_no == UINT64_MAX) {
		map_note_change(map);
		map->usage.owned_blocks = map->recount.owned_blocks;
		map->is_new_clone &= map->usage.owned_blocks == 0;
		map->usage.merged |= map->recount.merged;
		map->recount = (struct map_recount){.round = m->round};
		usage_refresh(m->s);
	}
	m->changes += m->changed || m->moving;
	/* Take at most half of the time, and a twentieth while the group is being written. */
	m->resume.v = now_ns(m) + (now_ns(m) - m->began.v + MS_NS) *
					  (now_ns(m) < m->r->commit_time.v + BUSY_NS ? 19 : 1);
	replica_release(m->r);
	m->done = NULL;
	completion_fire(done, 0);
}

static void merge_step(struct op *op)
{
	struct merge *m = container_of(op, struct merge, op);
	struct map *map = m->maps[m->slot];

	if (op->waits != 0 || m->done == NULL)
		return;
	for (; !m->moving && !m->s->failed && map->recount.leaf_no != UINT64_MAX &&
	       m->leaves < TURN_LEAVES && m->count + LEAF_BLOCKS <= TURN_BLOCKS;
	     m->leaves++)
		if (!map_step(m, map))
			return;
	if (m->moving || m->count == 0 || m->s->failed) {
		turn_end(m, map);
		return;
	}
	m->moving = true;
	fold_batch_begin_merge(m->batch, m->r, m->maps, m->items, m->count);
	completion_arm(&m->moved, op, WAIT_BATCH);
	fold_batch_run(m->batch, &m->moved);
}

void merge_turn(struct merge *m, struct fold_batch *batch, struct completion *done)
{
	/* If the volume is deleted meanwhile, its map stays until the worker frees it. */
	struct map *map = m->maps[m->slot] = replica_map(m->r, m->slot);

	if (map->recount.leaf_no == 0)
		map->recount.merged = true;
	replica_hold(m->r);
	m->batch = batch;
	m->began.v = now_ns(m);
	m->done = done;
	m->leaves = m->count = 0;
	m->moving = m->changed = false;
	op_wake(&m->op);
}

int merge_open(struct store *s, struct merge **ret)
{
	struct merge *m = calloc(1, sizeof(*m));

	if (m == NULL)
		return -ERR_NOMEM;
	m->s = s;
	op_init(&m->op, s->env->ready, merge_step);
	merge_suggest(&m->s->fold_queue, true);
	*ret = m;
	return 0;
}

void merge_close(struct merge **m)
{
	if (*m != NULL && !(*m)->s->abandoned)
		op_unqueue(&(*m)->op);
	free(*m);
	*m = NULL;
}
