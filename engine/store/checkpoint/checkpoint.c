/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/checkpoint/checkpoint.c
 * Purpose.     Make what is in memory durable in one step: dirty map pages, tables, root, flush,
 *              superblock; then tell replicas what they may forget.
 * Invariants.  K1  Nothing that the durable checkpoint refers to is overwritten: every page goes to a
 *                  place that is free in it.
 *              K2  The superblock is written only after a flush that came after every home write and
 *                  every page of the new checkpoint.
 *              K3  The capture is of one moment as far as chunks and pages go: fold stands still, and
 *                  imports start no change (store.capturing) until tables are encoded.  Journal segments
 *                  may come and go meanwhile: recovery follows the journals, not the table.
 *              K4  Only after the superblock is durable: space is reusable, journals are trimmed.
 *              K5  Every tree is in each capture exactly once: under its replica, until the replica gives
 *                  everything back and its trees become ghosts.
 *              K6  A snapshot is pinned only when the pages written for it have reached the disk: from then on
 *                  they are read by address, through other maps than the one that has them in memory.
 *              K7  Stealing leaves a quarter of the cache dirty at most. Leaves alone are not enough: in a large
 *                  volume each may leave an inner page dirty; so level after level, from the leaves up.
 *              K8  Pages are written some at a time, with a turn of the loop between: writers wait for none of it.
 *              K9  Each page has a second copy half a segment away, where that place is free (space_pages.c).  These
 *                  are written when all pages of the checkpoint, or of the stealing, have their places: no page
 *                  is taken where one is on its way.  The flush covers them.
 *              K10 An inner page is written only while imports stand still, and after every page below it.  A clean
 *                  page therefore describes its whole subtree, and map_share.c may share it.
 * States.      IDLE -> GATE -> PAGES -> ASSIGN -> TWINS -> TABLES -> INDEX -> ROOT -> DRAIN -> FLUSH -> SUPER -> SETTLE -> IDLE;
 *              stealing: IDLE -> STEAL -> IDLE.
 * Ownership.   Roots are malloced and kept between runs (background work, not the data path).
 * Failure.     Any error fails the store: pages were moved already, so there is no way back.
 */
#include "engine/store/checkpoint/checkpoint.h"

#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/state/beside.h"
#include "engine/store/common/breath.h"
#include "engine/store/log/shared_log.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/checkpoint/limits.h"
#include "engine/store/checkpoint/root_cache.h"
#include "engine/store/checkpoint/root_codec.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/checkpoint/table_assign.h"
#include "engine/store/common/stall.h"
#include "engine/store/state/store_state.h"
#include "engine/store/space/table.h"
#include "engine/store/checkpoint/tables.h"
#include "engine/store/replica/import.h"
#include "engine/store/replica/replica_fold.h"

#define BIT_FLUSH (1u << 16)
#define BIT_SUPER (1u << 17)
#define BIT_BREATH (1u << 18)
#define PAGES_PER_STEP 16u

enum checkpoint_phase {
	CHECKPOINT_IDLE,
	CHECKPOINT_STEAL,
	CHECKPOINT_GATE,
	CHECKPOINT_PAGES,
	CHECKPOINT_ASSIGN,
	CHECKPOINT_TWINS,
	CHECKPOINT_TABLES,
	CHECKPOINT_INDEX,
	CHECKPOINT_ROOT,
	CHECKPOINT_DRAIN,
	CHECKPOINT_FLUSH,
	CHECKPOINT_SUPER,
	CHECKPOINT_SETTLE,
};

struct checkpoint {
	struct store *s;
	struct op op;
	enum checkpoint_phase phase;
	struct completion *done;
	struct page_writer writer, twins;
	struct list_link *twin; /* K9: of the map pages written, the last one that was copied */
	bool twinning;		/* stealing: no page is taken */
	struct table tables[TABLE_COUNT];
	struct checkpoint_progress *progress;
	uint64_t root_address, root_crc;
	struct disk_req flush;
	struct stall flush_stall;
	struct completion super;
	struct timer breath;
	uint32_t put; /* pages since the last breath */

	uint32_t level; /* of pages or index pages being written */
	uint32_t table, at;
	struct table_assign assign;
	struct root_cache cache;
	struct snapshot_capture snaps; /* only when they changed */
	struct table_capture labels;   /* the same */
	_Alignas(8) uint8_t page[PAGE_BYTES];
};

static void checkpoint_step(struct op *op);
static int capture_roots(struct checkpoint *cp);
static int assign_tables(struct checkpoint *cp);
static int step_steal(struct checkpoint *cp);
static int step_pages(struct checkpoint *cp);
static int step_tables(struct checkpoint *cp);
static int step_index(struct checkpoint *cp);
static int step_root(struct checkpoint *cp);
static int step_drain(struct checkpoint *cp);
static void write_super(struct checkpoint *cp);
static void finish(struct checkpoint *cp, int rc);

int checkpoint_open(struct store *s, struct checkpoint **ret_checkpoint)
{
	static const uint16_t kinds[TABLE_COUNT] = {
		PAGE_SEGMENTS,	PAGE_BITMAPS,	       PAGE_GROUP, PAGE_VOLUMES, PAGE_REFS,
		PAGE_SNAPSHOTS, PAGE_SNAPSHOT_VOLUMES, PAGE_LABELS};
	struct checkpoint *cp = calloc(1, sizeof(*cp));
	int rc;

	if (cp == NULL)
		return -ERR_NOMEM;
	cp->s = s;
	cp->progress = &s->progress;
	cp->progress->op = &cp->op;
	op_init(&cp->op, s->env->ready, checkpoint_step);
	rc = page_writer_init(&cp->writer, beside_own(s->beside), &cp->op, 0);
	if (rc == 0)
		rc = page_writer_init(&cp->twins, beside_own(s->beside), &cp->op, 1);
	if (rc < 0) {
		page_writer_fini(&cp->writer);
		free(cp);
		return rc;
	}
	for (uint32_t i = 0; i < TABLE_COUNT; i++)
		table_init(&cp->tables[i], kinds[i]);
	cp->root_address = DISK_NONE;
	if (SEEDED_BUG(s->opts.mutant, STORE_MUTANT_NO_HOME_FLUSH))
		cp->writer.flags = cp->twins.flags = DISK_FUA;
	*ret_checkpoint = cp;
	return 0;
}

static void captures_free(struct checkpoint *cp)
{
	snapshot_capture_free(&cp->snaps);
	table_capture_free(&cp->labels);
}

void checkpoint_close(struct checkpoint **cpp)
{
	struct checkpoint *cp = *cpp;

	*cpp = NULL;
	if (cp == NULL)
		return;
	if (!cp->s->abandoned) {
		breath_end(cp->s->env, &cp->breath);
		op_unqueue(&cp->op);
	}
	captures_free(cp);
	root_cache_free(&cp->cache);
	for (uint32_t i = 0; i < TABLE_COUNT; i++)
		table_fini(&cp->tables[i]);
	page_writer_fini(&cp->writer);
	page_writer_fini(&cp->twins);
	free(cp);
}

bool checkpoint_is_idle(const struct checkpoint *cp)
{
	return cp->phase == CHECKPOINT_IDLE;
}

struct table *checkpoint_table(struct checkpoint *cp, uint32_t index)
{
	return &cp->tables[index];
}

void checkpoint_set_durable(struct checkpoint *cp, uint64_t seq, uint64_t root_address)
{
	cp->progress->seq = seq;
	cp->root_address = root_address;
	cp->s->cache->seq = seq + 1;
}

void checkpoint_steal(struct checkpoint *cp, struct completion *done)
{
	assert(cp->phase == CHECKPOINT_IDLE);
	cp->done = done;
	cp->level = 0;
	cp->phase = CHECKPOINT_STEAL;
	op_wake(&cp->op);
}

void checkpoint_run(struct checkpoint *cp, struct completion *done)
{
	assert(cp->phase == CHECKPOINT_IDLE && !cp->s->opts.read_only);
	cp->done = done;
	cp->phase = CHECKPOINT_GATE;
	cp->s->capturing = true; /* K3 */
	op_wake(&cp->op);
}

void checkpoint_replica_gone(struct checkpoint *cp, const struct replica *r)
{
	root_cache_replica_gone(&cp->cache, r);
}

/* May one more page be put?  False: wait: a slot of the writer, or our next turn.  K8 */
static bool may_put(struct checkpoint *cp)
{
	if ((cp->op.waits & BIT_BREATH) != 0 || !page_writer_room(&cp->writer) ||
	    !page_writer_room(&cp->twins))
		return false;
	if (cp->put++ < PAGES_PER_STEP)
		return true;
	cp->put = 0;
	breath_take(cp->s->env, &cp->breath, &cp->op, BIT_BREATH);
	return false;
}

/* K9 */
static void put_twin(struct checkpoint *cp, uint64_t address, const void *page)
{
	const struct space *sp = cp->s->space;

	if (space_twin_is_free(sp, address) &&
	    !SEEDED_BUG(cp->s->opts.mutant, STORE_MUTANT_NO_TWINS))
		page_writer_put(&cp->twins, page_twin(address, space_segment_bytes(sp)), page);
}

/* Second copies of the map pages that were written: 0 when they are on their way. */
static int step_twins(struct checkpoint *cp)
{
	const struct list *writing = &cp->s->cache->writing;
	struct list_link *at;

	while ((at = cp->twin == NULL ? list_first(writing) : list_next(writing, cp->twin)) !=
	       NULL) {
		const struct cpage *p = container_of(at, struct cpage, link);

		if (!may_put(cp))
			return 1; /* wait: see may_put */
		if (p->addresses != NULL && p->addresses->needs_twin) {
			p->addresses->needs_twin = false;
			if (!p->addresses->dirty && cpage_leaf(p)->addresses.address != 0)
				put_twin(cp, cpage_leaf(p)->addresses.address, p->addresses->image);
			continue;
		}
		if (!p->dirty &&
		    p->address != DISK_NONE) /* an import's change: written again soon */
			put_twin(cp, p->address, p->image);
		cp->twin = at;
	}
	page_writer_push(&cp->twins);
	return 0;
}

static void move(struct checkpoint *cp, enum checkpoint_phase to)
{
	assert(to == cp->phase + 1 || to == CHECKPOINT_IDLE);
	cp->phase = to;
	cp->progress->captured = to >= CHECKPOINT_ASSIGN;
}

/* Dirty pages of all levels: 0 when they are on their way, or on the disk where K6 asks for it. */
static int step_levels(struct checkpoint *cp)
{
	for (; cp->level <= MAP_DEPTH_MAX; cp->level++) {
		int rc = step_pages(cp);

		if (rc != 0)
			return rc;
	}
	if (!snapshots_marks_reached(cp->s) && !replica_stages_wait(cp->s))
		return 0;
	if (page_writer_idle(&cp->writer))
		return 0;
	page_writer_push(&cp->writer);
	return 1; /* wait: pages */
}

static int breathe(struct checkpoint *cp)
{
	breath_take(cp->s->env, &cp->breath, &cp->op, BIT_BREATH);
	return 1; /* wait: our next turn */
}

static int step_gate(struct checkpoint *cp)
{
	if (cp->s->imports > 0)
		return 1; /* wait: imports end (store_imports_idle wakes us) */
	if (space_convert_surplus(cp->s->space))
		return breathe(cp);
	cp->level = cp->table = cp->at = 0;
	move(cp, CHECKPOINT_PAGES);
	return 0;
}

static int step_assign(struct checkpoint *cp)
{
	int rc = table_assign_step(&cp->assign, cp->tables, cp->s->space);

	if (rc > 0)
		return breathe(cp);
	checkpoint_count_tables(cp);
	move(cp, CHECKPOINT_TWINS);
	return rc;
}

/* K4 */
static int step_settle(struct checkpoint *cp)
{
	if (space_durable(cp->s->space))
		return breathe(cp);
	finish(cp, 0);
	return 1;
}

/* One phase: 0: go on with the next step; 1: wait; or an error. */
static int phase_step(struct checkpoint *cp)
{
	int rc;

	switch (cp->phase) {
	case CHECKPOINT_IDLE:
		return 1;
	case CHECKPOINT_STEAL:
		return step_steal(cp);
	case CHECKPOINT_GATE:
		return step_gate(cp);
	case CHECKPOINT_PAGES:
		rc = step_levels(cp);
		if (rc != 0)
			return rc;
		rc = capture_roots(cp);
		if (rc == 0)
			rc = assign_tables(cp);
		move(cp, CHECKPOINT_ASSIGN);
		return rc;
	case CHECKPOINT_ASSIGN:
		return step_assign(cp);
	case CHECKPOINT_TWINS:
		rc = step_twins(cp);
		if (rc == 0)
			move(cp, CHECKPOINT_TABLES);
		return rc;
	case CHECKPOINT_TABLES:
		rc = step_tables(cp);
		if (rc != 0)
			return rc;
		cp->table = cp->at = 0;
		cp->level = 1;
		move(cp, CHECKPOINT_INDEX);
		return 0;
	case CHECKPOINT_INDEX:
		rc = step_index(cp);
		if (rc == 0)
			move(cp, CHECKPOINT_ROOT);
		return rc;
	case CHECKPOINT_ROOT:
		rc = step_root(cp);
		if (rc == 0)
			move(cp, CHECKPOINT_DRAIN);
		return rc;
	case CHECKPOINT_DRAIN:
		rc = step_drain(cp);
		if (rc == 0)
			move(cp, CHECKPOINT_FLUSH);
		return rc;
	case CHECKPOINT_FLUSH:
		if ((cp->op.waits & BIT_FLUSH) != 0)
			return 1; /* wait: the flush */
		if (cp->flush.done.rc < 0)
			return cp->flush.done.rc;
		move(cp, CHECKPOINT_SUPER);
		write_super(cp);
		return 1;
	case CHECKPOINT_SUPER:
		if ((cp->op.waits & BIT_SUPER) != 0)
			return 1; /* wait: superblocks */
		move(cp, CHECKPOINT_SETTLE);
		return cp->super.rc < 0 ? cp->super.rc : 0;
	case CHECKPOINT_SETTLE:
		return step_settle(cp);
	}
	UNREACHABLE("checkpoint phase");
}

static void checkpoint_step(struct op *op)
{
	struct checkpoint *cp = container_of(op, struct checkpoint, op);
	int rc;

	if (cp->phase == CHECKPOINT_IDLE || (op->waits & BIT_BREATH) != 0)
		return;
	if (cp->s->failed) {
		if (op->waits == 0)
			finish(cp, -ERR_FAILED);
		return; /* wait: what is in flight */
	}
	do {
		rc = phase_step(cp);
	} while (rc == 0);
	if (rc > 0)
		return; /* wait: see phase_step */
	store_fail(cp->s, rc, "checkpoint");
	op_wake(op);
}

static void finish(struct checkpoint *cp, int rc)
{
	struct store *s = cp->s;
	bool whole = cp->phase != CHECKPOINT_STEAL;
	struct completion *done = cp->done;

	if (rc == 0 && whole) {
		cp->progress->seq++;
		s->cache->seq = cp->progress->seq + 1;
		counter_add(s->env->counters, CTR_CHECKPOINTS, 1);
		root_cache_durable(&cp->cache, s);
	}
	counter_add(s->env->counters, CTR_MAP_BYTES, cp->writer.bytes + cp->twins.bytes);
	cp->writer.bytes = cp->twins.bytes = 0;
	cp->twin = NULL;
	cp->twinning = false;
	captures_free(cp);
	move(cp, CHECKPOINT_IDLE);
	s->capturing = false;
	store_imports_go(s);
	cp->done = NULL;
	completion_fire(done, rc);
}

static int writers_rc(struct checkpoint *cp)
{
	int rc = page_writer_rc(&cp->writer);

	return rc < 0 ? rc : page_writer_rc(&cp->twins);
}

/* One level, then perhaps the next.  K7 */
static int step_steal(struct checkpoint *cp)
{
	struct store *s = cp->s;
	int rc = s->capturing && s->imports > 0 ? 1 : step_pages(cp);

	if (rc != 0)
		return rc; /* wait: imports end, or pages */
	if (cp->level == MAP_DEPTH_MAX ||
	    cache_dirty_slots(s->cache) <= cache_dirty_limit(s->cache) / 2) {
		finish(cp, 0);
		return 1;
	}
	if (s->capturing || SEEDED_BUG(s->opts.mutant, STORE_MUTANT_STEAL_UNGATED))
		cp->level++;
	else
		s->capturing = true; /* K10: first the leaves that imports have changed meanwhile */
	return 0;
}

/* Dirty pages of cp->level: 0 when they are on their way or written (stealing: on the disk). */
static int step_pages(struct checkpoint *cp)
{
	struct map_cache *c = cp->s->cache;
	struct cpage *p;
	int rc;

	while (!cp->twinning && (p = cache_dirty_first(c, cp->level)) != NULL) {
		if (!may_put(cp))
			return 1; /* wait: see may_put */
		rc = cache_write_page(c, p, &cp->writer);
		if (rc < 0)
			return rc;
	}
	if (cp->phase != CHECKPOINT_STEAL)
		return 0;
	page_writer_push(&cp->writer);
	if (!page_writer_idle(&cp->writer))
		return 1; /* wait: pages */
	cp->twinning = true;
	rc = step_twins(cp);
	if (rc == 0 && !page_writer_idle(&cp->twins))
		return 1; /* wait: their second copies */
	if (rc == 0)
		rc = writers_rc(cp);
	if (rc != 0)
		return rc;
	cp->twin = NULL;
	cp->twinning = false;
	cache_written(c);
	return 0;
}

/* --- capture --- */

static int capture_roots(struct checkpoint *cp)
{
	assert(cp->s->cache->dirty_count == 0); /* K3 */
	snapshots_run_marks(cp->s);
	replica_stages_share(cp->s);
	return root_cache_capture(&cp->cache, cp->s);
}

/* What a leaf page of groups or volumes says now. */
static void content_encode(struct checkpoint *cp, uint32_t table, uint32_t i)
{
	if (table == TABLE_GROUPS)
		root_group_encode(&cp->cache.roots[i].root, (struct disk_group *)(void *)cp->page);
	else if (table == TABLE_LABELS)
		memcpy(cp->page, table_capture_page(&cp->labels, i), PAGE_BYTES);
	else if (table == TABLE_SNAPSHOTS)
		memcpy(cp->page, table_capture_page(&cp->snaps.entries, i), PAGE_BYTES);
	else if (table == TABLE_SNAPSHOT_VOLUMES)
		memcpy(cp->page, table_capture_page(&cp->snaps.volumes, i), PAGE_BYTES);
	else
		root_cache_encode_volumes(&cp->cache, i, (struct disk_volumes *)(void *)cp->page);
}

static uint64_t content_crc(const struct checkpoint *cp)
{
	return crc64(0, cp->page + PAGE_HEADER_BYTES, PAGE_BYTES - PAGE_HEADER_BYTES);
}

static int assign_volumes(struct checkpoint *cp)
{
	struct table *t = &cp->tables[TABLE_VOLUMES];
	uint32_t pages = (cp->cache.volume_count + VOLUMES_PER_PAGE - 1) / VOLUMES_PER_PAGE;
	uint64_t *crcs = cp->cache.page_crcs;
	int rc = table_resize(t, cp->s->space, pages);

	for (uint32_t i = 0; i < pages && rc == 0; i++) {
		if (crcs[i] == 0) {
			content_encode(cp, TABLE_VOLUMES, i);
			crcs[i] = content_crc(cp);
		}
		if (t->pages[0][i].ref.address == DISK_NONE || t->pages[0][i].content != crcs[i])
			rc = table_freshen(t, cp->s->space, i);
		t->pages[0][i].content = crcs[i];
	}
	return rc;
}

/* Encoding every group's page only to find it unchanged would dominate a checkpoint. */
static int assign_groups(struct checkpoint *cp)
{
	struct table *t = &cp->tables[TABLE_GROUPS];
	int rc = table_resize(t, cp->s->space, cp->cache.root_count);

	for (uint32_t i = 0; i < cp->cache.root_count && rc == 0; i++) {
		uint64_t content = cp->cache.digests[i];

		if (t->pages[0][i].ref.address == DISK_NONE || t->pages[0][i].content != content)
			rc = table_freshen(t, cp->s->space, i);
		t->pages[0][i].content = content;
	}
	return rc;
}

void checkpoint_count_tables(struct checkpoint *cp)
{
	uint64_t pages = 1;

	for (uint32_t i = 0; i < TABLE_COUNT; i++)
		for (uint32_t level = 0; level < cp->tables[i].levels; level++)
			pages += cp->tables[i].count[level];
	space_set_table_pages(cp->s->space, pages);
}

/* Fresh addresses for every page that changed, except in the allocation tables. */
static int assign_tables(struct checkpoint *cp)
{
	struct space *sp = cp->s->space;
	uint64_t old_root = cp->root_address;
	int rc = assign_groups(cp);

	if (rc == 0)
		rc = assign_volumes(cp);
	if (rc == 0)
		rc = labels_capture(cp->s, &cp->labels, &cp->tables[TABLE_LABELS]);
	if (rc == 0)
		rc = snapshots_capture(cp->s, &cp->snaps, &cp->tables[TABLE_SNAPSHOTS],
				       &cp->tables[TABLE_SNAPSHOT_VOLUMES]);
	if (rc == 0)
		rc = space_page_take(sp, &cp->root_address);
	if (rc == 0 && old_root != DISK_NONE)
		space_page_drop(sp, old_root);
	cp->assign = (struct table_assign){0};
	return rc;
}

static int step_tables(struct checkpoint *cp)
{
	struct space *sp = cp->s->space;

	for (; cp->table < TABLE_COUNT; cp->table++, cp->at = 0) {
		struct table *t = &cp->tables[cp->table];

		for (; table_next_fresh(t, 0, &cp->at); cp->at++) {
			if (!may_put(cp))
				return 1; /* wait: see may_put */
			if (cp->table == TABLE_SEGMENTS)
				space_segments_encode(sp, cp->at,
						      (struct disk_segments *)(void *)cp->page);
			else if (cp->table == TABLE_BITMAPS)
				space_bitmaps_encode(sp, cp->at,
						     (struct disk_bitmaps *)(void *)cp->page);
			else if (cp->table == TABLE_REFS)
				space_refs_encode(sp, cp->at, (struct disk_refs *)(void *)cp->page);
			else
				content_encode(cp, cp->table, cp->at);
			table_put(t, 0, cp->at, cp->page, cp->progress->seq + 1, &cp->s->uuid, &cp->writer);
			put_twin(cp, t->pages[0][cp->at].ref.address, cp->page);
		}
	}
	space_captured(sp);
	cp->s->capturing = false; /* K3 */
	store_imports_go(cp->s);
	return 0;
}

static int step_index(struct checkpoint *cp)
{
	for (; cp->table < TABLE_COUNT; cp->table++, cp->level = 1) {
		struct table *t = &cp->tables[cp->table];

		for (; cp->level < t->levels; cp->level++, cp->at = 0) {
			for (; table_next_fresh(t, cp->level, &cp->at); cp->at++) {
				if (!may_put(cp))
					return 1; /* wait: see may_put */
				table_index_encode(t, cp->level, cp->at,
						   (struct disk_table_index *)(void *)cp->page);
				table_put(t, cp->level, cp->at, cp->page, cp->progress->seq + 1, &cp->s->uuid,
					  &cp->writer);
				put_twin(cp, t->pages[cp->level][cp->at].ref.address, cp->page);
			}
		}
	}
	return 0;
}

uint32_t checkpoint_stalled(struct checkpoint *cp)
{
	return stall_look(&cp->flush_stall, (cp->op.waits & BIT_FLUSH) != 0, cp->progress->seq);
}

/* All pages have reached the disk: flush, with every home write before.  K2 */
static int step_drain(struct checkpoint *cp)
{
	int rc;

	if (!page_writer_idle(&cp->writer) || !page_writer_idle(&cp->twins))
		return 1; /* wait: pages */
	rc = writers_rc(cp);
	if (rc < 0)
		return rc;
	cache_written(cp->s->cache);
	if (SEEDED_BUG(cp->s->opts.mutant, STORE_MUTANT_NO_HOME_FLUSH))
		return 0;
	completion_arm(&cp->flush.done, &cp->op, BIT_FLUSH);
	disk_io(cp->s->disk, &cp->flush, DISK_FLUSH, 0, 0, NULL, 0);
	return 0;
}

static int step_root(struct checkpoint *cp)
{
	struct disk_root *root = (void *)cp->page;
	struct page_name name = {.address = cp->root_address, .kind = PAGE_ROOT};

	if (!page_writer_room(&cp->writer) || !page_writer_room(&cp->twins))
		return 1; /* wait: a slot of the writer */
	memset(root, 0, sizeof(*root));
	root->seq = cp->progress->seq + 1;
	root->segment_count = space_segment_count(cp->s->space);
	root->segments = table_root(&cp->tables[TABLE_SEGMENTS], (uint32_t)root->segment_count);
	root->bitmaps = table_root(&cp->tables[TABLE_BITMAPS], 0);
	root->groups = table_root(&cp->tables[TABLE_GROUPS], cp->cache.root_count);
	root->volumes = table_root(&cp->tables[TABLE_VOLUMES], cp->cache.volume_count);
	root->refs = table_root(&cp->tables[TABLE_REFS], 0);
	root->snapshots = table_root(&cp->tables[TABLE_SNAPSHOTS], cp->snaps.entry_slots);
	root->snapshot_volumes =
		table_root(&cp->tables[TABLE_SNAPSHOT_VOLUMES], cp->snaps.volume_slots);
	root->labels = table_root(&cp->tables[TABLE_LABELS], 0);
	root->overflow_pages = space_overflow_pages(cp->s->space);
	root->scrub = cp->s->scrub_bookmark;
	root->audit = cp->s->audit_state.saved;
	cp->root_crc = page_seal(root, &name, cp->progress->seq + 1, &cp->s->uuid);
	page_writer_put(&cp->writer, cp->root_address, root);
	page_writer_push(&cp->writer);
	put_twin(cp, cp->root_address, root);
	page_writer_push(&cp->twins);
	return 0;
}

static void write_super(struct checkpoint *cp)
{
	struct disk_super next = *supers_content(cp->s->supers);

	next.root_address = cp->root_address;
	next.root_crc = cp->root_crc;
	next.root_seq = cp->progress->seq + 1;
	limits_clear(&next);
	shared_log_describe(cp->s->shared.log, &next);
	next.compat &= ~STORE_COMPAT_LOST_PAGE;
	next.compat |= cp->s->lost_page ? STORE_COMPAT_LOST_PAGE : 0;
	next.incompat |= STORE_INCOMPAT_SHARING;
	if (cp->snaps.entry_slots > 0)
		next.incompat |= STORE_INCOMPAT_SNAPSHOTS | STORE_INCOMPAT_SNAPSHOT_SLOTS;
	next.incompat |= cp->s->replaces ? STORE_INCOMPAT_REPLACE : 0;
	next.incompat |= cp->snaps.any_past ? STORE_INCOMPAT_PAST : 0;
	next.incompat |= space_has_wide_counts(cp->s->space) ? STORE_INCOMPAT_WIDE_COUNTS : 0;
	next.incompat |= space_overflow_pages(cp->s->space) > 0 ? STORE_INCOMPAT_OVERFLOW_PAGES : 0;
	if (space_grown_bytes(cp->s->space) != 0) { /* the root counts these segments, too */
		next.grown_bytes = space_grown_bytes(cp->s->space);
		next.incompat |= STORE_INCOMPAT_GROWN;
	}
	completion_arm(&cp->super, &cp->op, BIT_SUPER);
	supers_write(cp->s->supers, &next, &cp->super);
}
