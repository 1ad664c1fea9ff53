/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Background merging.
 *
 * A block that was written while a snapshot held its place is packed elsewhere.  Once the snapshot
 * is gone, we move the block back, so that sequential reads are sequential on the disk again and
 * the chunks used for packing become empty.  If its place has been reused, we move the whole entry
 * to an empty chunk.
 *
 * A volume with backups always has a newer snapshot that shares the block.  So the round after a
 * snapshot was freed also moves shared blocks back, as far as duplicates.c allows.  It reads only the
 * shared subtrees that were written after that snapshot, and other rounds read none.
 *
 * A round visits each volume that may have such blocks.  It also converts leaves that hold whole
 * chunks, and recounts the blocks that a thick volume can overwrite in place, or a new clone that may
 * become thick.  Moves go through the destaging code and only write to free space, so a crash merely
 * undoes them.
 */
#include "engine/store/destage/merge.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/port/clock.h"
#include "engine/store/admission.h"
#include "engine/store/destage/fold.h"
#include "engine/store/destage/fold_batch.h"
#include "engine/store/headroom.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/snapshot/duplicates.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define ROUND_DELAY_NS (3 * SEC_NS)
#define LEAF_DELAY_NS \
	MS_NS /* for each leaf of the last round, so that large maps are read rarely */
#define BUSY_NS (500 * MS_NS)
#define CLAIM_NS (600 * SEC_NS)
#define TURN_LEAVES 32u /* no more than one destaging batch takes */
#define TURN_BLOCKS 1024u
#define TURNS_PER_CHECKPOINT 16u
#define PATH_BLOCKS 4u	       /* both copies of a leaf and of its address page */
#define RELOCATE_BLOCKS_MIN 4u /* a sparser entry gains nothing from a chunk of its own */

enum merge_wait { WAIT_LOAD = 1, WAIT_BATCH = 2 };

struct merge {
	struct store *s;
	struct op op;
	uint64_t round;
	bool running, recounts; /* this round */
	struct mono_ns resume;
	struct mono_ns claimed_until;
	uint64_t visited; /* leaves, in this round */
	uint32_t changes; /* turns that have changed a map since we asked for a checkpoint */

	/* One turn */
	struct completion *done, moved;
	struct fold_batch *batch;
	struct mono_ns began;
	struct replica *r;
	uint32_t slot, leaves, count;
	bool moving, changed;
	uint64_t allowance, duplicates; /* blocks; without an allowance, no shared block moves */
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

void store_note_space_claim(struct store *s)
{
	store_audit_hurry(s);
	if (s->merge != NULL)
		s->merge->claimed_until.v = now_ns(s->merge) + CLAIM_NS;
}

/* Leave the remaining shared blocks to the round after the next snapshot is freed. */
static void shared_postpone(struct merge *m)
{
	struct vacated *v = &m->r->snaps.vacated;

	v->since = lsn_min(v->since, v->round_since);
	m->allowance = 0;
}

static void shared_begin_turn(struct merge *m, const struct map *map)
{
	struct vacated *v = &m->r->snaps.vacated;

	m->allowance = m->duplicates = 0;
	if (v->round != m->round) {
		v->round = m->round;
		v->round_since.v = UINT64_MAX;
		if (v->due && !store_gives_back(m->s)) {
			v->round_since = v->since;
			v->since.v = UINT64_MAX;
			v->due = false;
		}
	}
	/* A clone lasts, so postponing for it would make each round start at the same old snapshot. */
	if (v->round_since.v == UINT64_MAX || map->usage.merged ||
	    !duplicates_are_temporary(m->r, m->slot))
		return;
	m->allowance = now_ns(m) < m->claimed_until.v ? 0 : duplicates_allowance(m->s);
	if (m->allowance < CHUNK_BLOCKS + PATH_BLOCKS ||
	    space_spare_pages(m->s->space) < m->s->ledger.pages + TURN_LEAVES * PATH_BLOCKS * 2)
		shared_postpone(m);
}

/* The blocks of entry i that should move now. */
static uint16_t entry_moves(struct merge *m, const struct leaf *l, uint32_t i, uint16_t unshared)
{
	const struct disk_chunk *c = &cpage_leaf(&l->page)->chunks[i];
	uint16_t away = c->packed | c->based, stored = chunk_stored(c), back = 0;

	if (away == 0)
		return 0;
	if (m->allowance > 0 && m->duplicates + CHUNK_BLOCKS + PATH_BLOCKS > m->allowance)
		shared_postpone(m);
	if (c->chunk != DISK_NONE)
		back = away & (m->allowance > 0 ? WHOLE_CHUNK : unshared) &
		       space_vacant(m->s->space, c->chunk);
	if (back == away || mask_count(stored) < RELOCATE_BLOCKS_MIN ||
	    mask_count(stored) < leaf_chunk_blocks_min(l))
		return back;
	if (unshared == stored && space_has_spare_chunks(m->s->space))
		return stored;
	l->page.map->recount.merged = false;
	return back;
}

/* Returns false if the blocks cannot move now. */
static bool entry_gather(struct merge *m, const struct leaf *l, uint32_t i, uint16_t moves)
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
			return false;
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
	return true;
}

static void leaf_visit(struct merge *m, struct leaf *l)
{
	const struct disk_leaf *leaf = cpage_leaf(&l->page);
	bool is_private = leaf_is_private(l);
	uint32_t count = m->count;

	for (uint32_t i = 0; i < LEAF_CHUNKS; i++) {
		const struct disk_chunk *c = &leaf->chunks[i];
		uint16_t unshared = is_private ? leaf_unshared(l, i, WHOLE_CHUNK) : 0, moves;

		if (leaf->flags != LEAF_BY_BLOCK && c->chunk != DISK_NONE &&
		    c->valid != WHOLE_CHUNK) {
			if (is_private)
				leaf_count_by_block(l);
			m->changed |= is_private;
			l->page.map->recount.merged &= is_private;
		}
		l->page.map->recount.owned_blocks += mask_count(unshared);
		moves = entry_moves(m, l, i, unshared);
		if (entry_gather(m, l, i, moves))
			m->duplicates += mask_count(moves & (uint16_t)~unshared);
	}
	if (!is_private && m->count > count)
		m->duplicates += PATH_BLOCKS;
}

/* The end of a shared subtree with this leaf and nothing to move, as far as the cache shows; or leaf_no. */
static uint64_t shared_end(const struct merge *m, const struct map *map, uint64_t leaf_no)
{
	struct disk_inner_entry entry = {.address = map->root.address, .newest = UINT64_MAX};
	bool shared = false;

	for (uint32_t level = map->depth;; level--) {
		uint32_t shift = level * MAP_FAN_SHIFT;
		const struct cpage *p = cache_find(map->cache, map, level, leaf_no >> shift);
		uint64_t address = p != NULL ? p->address : entry.address;

		shared |= address != DISK_NONE && space_refs(map->cache->opts.space, address) > 1;
		if (shared &&
		    (m->allowance == 0 || entry.newest < m->r->snaps.vacated.round_since.v))
			return ((leaf_no >> shift) + 1) << shift;
		if (p == NULL || p->loading || level == 0)
			return leaf_no;
		entry = ((const struct disk_inner *)(const void *)p->image)
				->entries[(leaf_no >> (shift - MAP_FAN_SHIFT)) % MAP_FAN];
	}
}

/* Advance past one leaf or subtree.  Returns false while a page is being loaded. */
static bool map_step(struct merge *m, struct map *map)
{
	struct map_recount *at = &map->recount;
	uint64_t end = map_hole_end(map, at->leaf_no);
	struct leaf *l;

	if (end == at->leaf_no) {
		end = m->load.done.rc < 0 ? at->leaf_no + 1 : shared_end(m, map, at->leaf_no);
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

/* Moves take the disk from the clients of every group. */
static bool clients_are_active(const struct merge *m)
{
	uint64_t last = m->r->commit_time.v;

	if (m->moving) {
		last = max_u64(last, m->s->read_stats.last.v);
		FOR_EACH_ACTIVE(e, m->s)
			last = max_u64(last, e->r->commit_time.v);
	}
	return now_ns(m) < last + BUSY_NS;
}

/* No snapshot before this LSN has the blocks that the turn has moved. */
static struct lsn moved_since(const struct merge *m)
{
	const struct uuid *volume = &m->r->volumes[m->slot].v.uuid;
	struct lsn since = m->r->snaps.vacated.round_since;

	LIST_FOR_EACH(link, &m->r->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (!snap->pinned || snap->lsn.v < since.v)
			continue;
		for (uint32_t i = 0; i < snap->volume_count; i++)
			if (uuid_equal(&snapshot_member(snap, i)->uuid, volume) &&
			    snapshot_root(snap, i).root != CHUNK_NONE)
				return snap->lsn;
	}
	return since;
}

static void turn_end(struct merge *m, struct map *map)
{
	struct completion *done = m->done;

	if (m->moving && m->moved.rc == -ERR_IO)
		store_fail(m->s, -ERR_IO, "write of merged data");
	if (m->moving && (m->moved.rc < 0 || fold_batch_more(m->batch))) {
		map->recount.merged = false;
		shared_postpone(m);
	}
	if (m->moving && m->moved.rc == 0 && m->duplicates > 0 && !replica_is_deleted(m->r))
		duplicates_charge(m->r,
				  (struct snapshot_duplicates){m->duplicates, moved_since(m)});
	if (map->recount.leaf_no == UINT64_MAX) {
		map_note_change(map);
		map->usage.owned_blocks = map->recount.owned_blocks;
		map->is_new_clone &= map->usage.owned_blocks == 0;
		map->usage.merged |= map->recount.merged;
		map->recount = (struct map_recount){.round = m->round};
		usage_refresh(m->s);
	}
	m->changes += m->changed || m->moving;
	/* Take at most half of the time, and a twentieth while clients are active. */
	m->resume.v =
		now_ns(m) + (now_ns(m) - m->began.v + MS_NS) * (clients_are_active(m) ? 19 : 1);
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
	shared_begin_turn(m, map);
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
