/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/fsck/check.c
 * Purpose.     Prove a store at rest: open it for reading, walk everything it refers to, compare with
 *              what its tables say is used.
 * Invariants.  CK1 A page or chunk is reached exactly as often as its count says, and never if it is
 *                  marked free.  Each parent page counts once: what is below a shared page is walked
 *                  when the page is reached first (again, without counting, for a digest: CK4).
 *              CK2 A home block has the checksum of its leaf.  Fold may have been at work on it when the store
 *                  stopped, which is no damage, if and only if (1) its own journal has it in a record below
 *                  the commit and the first mark, where fold may be, and (2) no other tree that somebody
 *                  reads has its chunk, its leaf or a page above: what such trees share is never written in
 *                  place.  A tree that a durable checkpoint calls a ghost is read by nobody, and fold may
 *                  have dropped its references in memory (fold F8); one that this opening made a ghost, of a
 *                  record of deletion, is still the snapshot or volume that it was.
 *                  A snapshot has no journal: nothing excuses its blocks.
 *              CK3 What an inner entry says of a child (digest, newest, used) is what the child says.
 *              CK4 A digest is of the content at the journal's end: leaves overlaid by the index, so that
 *                  two sites agree whatever each has folded.
 *              CK5 A page whose second copy is right loses nothing: it is a note.
 * States.      OPEN -> JOURNAL (record by record) -> TABLES -> MAP (page by page) -> DATA (each block
 *              once, by the walk of the audit) -> UNREACHED -> CLOSE.
 * Ownership.   The walk owns its buffers; the caller owns struct store_check.
 * Failure.     Bad bytes are reported, never asserted; what lies below a bad page is not reached.
 */
#include "engine/store/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/vformat.h"
#include "engine/store/checkpoint/checkpoint.h"
#include "engine/store/core/core.h"
#include "engine/store/fsck/check_digest.h"
#include "engine/store/fsck/check_state.h"
#include "engine/store/journal/index.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/snapshot/digest.h"
#include "engine/store/snapshot/names.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/space/leaks.h"
#include "engine/store/space/refs.h"
#include "engine/store/space/table.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

static void check_step(struct op *op);
static int opened(struct checking *k);
static int journal_step(struct checking *k);
static int tables_step(struct checking *k);
static int tree_step(struct checking *k);
static int page_step(struct checking *k);
static int data_step(struct checking *k);
static void unreached(struct checking *k);
static void digests(struct checking *k);
static void check_end(struct checking *k, int rc);

void check_say(struct checking *k, enum check_line kind, const char *fmt, ...)
{
	char line[LINE_BYTES];

	if (kind == CHECK_BAD) {
		k->c->bad_count++;
		k->c->unsure = true;
	}
	if (k->c->report == NULL)
		return;
	VFORMAT(line, sizeof(line), fmt);
	k->c->report(k->c->ctx, kind, line);
}

void store_check(struct env *env, struct disk *disk, struct store_check *c)
{
	struct store_opts opts = {.memory_bytes = c->memory_bytes, .read_only = true};
	struct checking *k = calloc(1, sizeof(*k));

	c->bad_count = c->pages = c->chunks = c->blocks = c->records = c->digest_all = 0;
	c->corrected = c->too_low = 0;
	c->unsure = c->lost_page = false;
	c->reclaimable_bytes = 0;
	if (k == NULL) {
		completion_fire(&c->done, -ERR_NOMEM);
		return;
	}
	k->c = c;
	k->env = env;
	k->disk = disk;
	op_init(&k->op, env->ready, check_step);
	completion_arm(&k->part, &k->op, BIT_PART);
	store_open(env, disk, &opts, &k->s, &k->part);
}

static void check_step(struct op *op)
{
	struct checking *k = container_of(op, struct checking, op);
	int rc = 0;

	while (rc == 0) {
		if ((op->waits & BIT_PART) != 0)
			return; /* wait: the part */
		switch (k->phase) {
		case CHECK_OPEN:
			rc = opened(k);
			break;
		case CHECK_JOURNAL:
			rc = journal_step(k);
			break;
		case CHECK_TABLES:
			rc = tables_step(k);
			break;
		case CHECK_TREE:
			rc = tree_step(k);
			break;
		case CHECK_PAGE:
			rc = page_step(k);
			break;
		case CHECK_ADDRESSES:
			rc = check_addresses_step(k);
			break;
		case CHECK_DATA:
			rc = data_step(k);
			break;
		case CHECK_CLOSE:
			check_end(k, k->part.rc);
			return;
		}
	}
	if (rc > 0)
		return; /* wait: reads */
	check_end(k, rc);
}

static void check_end(struct checking *k, int rc)
{
	struct store_check *c = k->c;

	free(k->seen);
	refs_fini(&k->more);
	for (uint32_t i = 0; i < k->tree_count; i++)
		free(k->trees[i].leaves.items);
	free(k->trees);
	free(k->uptos);
	tree_walk_close(&k->walk);
	free(k->arena);
	store_free(&k->s); /* after a failure only; read-only, nothing is in flight */
	op_unqueue(&k->op);
	free(k);
	completion_fire(&c->done, rc);
}

static int opened(struct checking *k)
{
	uint64_t pages = k->disk->bytes / PAGE_BYTES + 1;

	if (k->part.rc < 0) {
		k->s = NULL;
		if (k->part.rc != -ERR_CORRUPT)
			return k->part.rc;
		check_say(k, CHECK_BAD, "cannot open %s: %s", k->disk->name, err_text(k->part.rc));
		k->part.rc = 0;
		k->phase = CHECK_CLOSE;
		return 0;
	}
	if (supers_good_copies(k->s->supers) < SUPER_COPIES)
		check_say(
			k, CHECK_NOTE,
			"superblock: %u of %u copies are good and equal; opening for writing repairs them",
			supers_good_copies(k->s->supers), SUPER_COPIES);
	if (supers_good_floors(k->s->supers) < SUPER_COPIES)
		check_say(k, CHECK_NOTE,
			  "floors: %u of %u copies are good; opening for writing repairs them",
			  supers_good_floors(k->s->supers), SUPER_COPIES);
	k->seen = calloc(pages / 8 + 1, 1);
	k->arena = aligned_alloc(PAGE_BYTES, (MAP_DEPTH_MAX + 2) * PAGE_BYTES);
	if (k->seen == NULL || k->arena == NULL)
		return -ERR_NOMEM;
	for (uint32_t i = 0; i <= MAP_DEPTH_MAX; i++)
		k->frames[i].page = k->arena + i * PAGE_BYTES;
	k->addresses = (void *)(k->arena + (MAP_DEPTH_MAX + 1) * PAGE_BYTES);
	k->c->corrected = k->s->audit_state.saved.corrected;
	k->r = store_first_replica(k->s);
	k->phase = CHECK_JOURNAL;
	return 0;
}

/* --- journals: every record that is kept, payload too --- */

static void journal_begin(struct checking *k)
{
	struct replica_status st;

	replica_status(k->r, &st);
	check_say(k, CHECK_NOTE,
		  "group %s: journal starts at %" PRIu64 ", destaged to %" PRIu64
		  ", committed to %" PRIu64 ", "
		  "ends at %" PRIu64,
		  st.name, st.trim.v, st.fold.v, st.commit.v, st.tail.v);
	if (st.has_hole)
		check_say(k, CHECK_BAD,
			  "group %s: the journal has a damaged record below a durable position",
			  st.name);
	k->jr.lsn = st.trim;
}

/* CK4: what is in the journal counts, committed or not yet.  Leaks are of what an opening finds. */
static int journal_end(struct checking *k)
{
	struct lsn *more = realloc(k->uptos, (k->upto_count + 1) * sizeof(*more));
	struct replica_status st;
	int rc;

	if (more == NULL)
		return -ERR_NOMEM;
	replica_status(k->r, &st);
	k->uptos = more;
	more[k->upto_count++] = lsn_min(st.commit, replica_mark_lsn(k->r));
	index_barrier(replica_index(k->r),
		      st.commit); /* CK2 (1): what is below stays to be found */
	rc = st.has_hole || k->c->leaks != NULL ? 0 : replica_commit(k->r, st.tail);
	if (rc < 0)
		check_say(k, CHECK_NOTE,
			  "group %s: the journal does not fit in memory, so the digest omits its "
			  "newest records",
			  st.name);
	k->r = store_next_replica(k->s, k->r);
	return 0;
}

static int journal_step(struct checking *k)
{
	struct replica_status st;
	int rc = 0;

	if (k->r == NULL) {
		k->phase = CHECK_TABLES;
		return 0;
	}
	replica_status(k->r, &st);
	if (!k->reading) {
		journal_begin(k);
	} else {
		k->reading = false;
		rc = k->jr.done.rc;
		if (rc == 0) {
			k->c->records++;
			k->jr.lsn = k->jr.record->view.end;
			record_unref(&k->jr.record);
		} else if (rc != -ERR_RANGE) {
			check_say(k, CHECK_BAD, "group %s: journal record at %" PRIu64 ": %s",
				  st.name, k->jr.lsn.v, err_text(rc));
		}
	}
	if (rc < 0 || k->c->skip_journal || k->jr.lsn.v >= st.tail.v)
		return journal_end(k);
	k->reading = true;
	completion_arm(&k->jr.done, &k->op, BIT_PART);
	replica_journal_read(k->r, &k->jr);
	return 1;
}

/* --- tables --- */

static bool mark(uint8_t *bits, uint64_t i)
{
	bool was = (bits[i / 8] >> i % 8 & 1) != 0;

	bits[i / 8] = (uint8_t)(bits[i / 8] | 1u << i % 8);
	return was;
}

/* One reference more to a unit; false: it is the first.  CK1 */
bool check_see(struct checking *k, uint64_t unit)
{
	if (!mark(k->seen, unit))
		return false;
	if (refs_wide_add(&k->more, (uint32_t)(unit / REFS_PER_SLOT),
			  (uint32_t)(unit % REFS_PER_SLOT)) < 0)
		check_say(k, CHECK_BAD, "cannot count references: out of memory");
	return true;
}

/* Was it reached before? */
bool check_see_page(struct checking *k, uint64_t address, const char *what)
{
	if (address % PAGE_BYTES != 0 || space_refs(k->s->space, address) == 0) {
		check_say(k, CHECK_BAD, "page at %" PRIu64 " (%s) is in use but marked free",
			  address, what);
		k->c->too_low++;
	}
	if (check_see(k, address / PAGE_BYTES))
		return true;
	k->c->pages++;
	k->overflow_pages += !space_page_is_used(k->s->space, address);
	return false;
}

static int tree_add(struct checking *k, struct replica *r, const struct volume_root *root,
		    const char *group)
{
	struct check_tree *more = realloc(k->trees, (k->tree_count + 1) * sizeof(*more));

	if (more == NULL)
		return -ERR_NOMEM;
	k->trees = more;
	more += k->tree_count++;
	memset(more, 0, sizeof(*more));
	snprintf(more->name, sizeof(more->name), "%s/%s", group,
		 r == NULL ? "discarded tree" : root->volume.name);
	more->r = r;
	more->root = *root;
	if (!k->c->digest || r == NULL || root->volume.deleted)
		return 0;
	more->leaf_count = (root->volume.bytes + LEAF_BYTES - 1) / LEAF_BYTES;
	return 0;
}

static void tree_is_snapshots(struct checking *k, const char *volume)
{
	struct check_tree *t = &k->trees[k->tree_count - 1];
	char *end = strrchr(t->name, '/');

	if (end != NULL)
		snprintf(end, sizeof(t->name) - (size_t)(end - t->name), "/%s", volume);
}

/* The trees of r's snapshots; digests of the pinned ones. */
static int snapshots_step(struct checking *k, struct replica *r)
{
	int rc = 0;

	LIST_FOR_EACH(link, &replica_snaps(r)->list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);
		char group[2 * NAME_BYTES_MAX + 2];

		if (k->c->digest && snap->listed && snap->pinned)
			check_say(k, CHECK_DIGEST, "snapshot %s@%s %016" PRIx64, replica_name(r),
				  snapshot_current_name(snap), snapshot_digest(snap));
		snprintf(group, sizeof(group), "%s@%s", replica_name(r),
			 snapshot_current_name(snap));
		for (uint32_t i = 0; i < snap->volume_count && rc == 0; i++) {
			struct volume_root root = snapshot_root(snap, i);

			if (root.root == CHUNK_NONE)
				continue;
			rc = tree_add(k, NULL, &root, group);
			if (rc == 0)
				tree_is_snapshots(k, root.volume.name);
		}
	}
	return rc;
}

/* Trees being given back. */
static int ghosts_step(struct checking *k)
{
	int rc = 0;

	LIST_FOR_EACH(link, &k->s->ghosts) {
		const struct ghost *g = container_of(link, struct ghost, link);
		struct volume_root root = {.root = CHUNK_NONE};

		if (rc < 0)
			continue;
		map_root_get(g->map, &root);
		rc = tree_add(k, NULL, &root, "-");
	}
	return rc;
}

static int tables_step(struct checking *k)
{
	static const char *const names[TABLE_COUNT] = {
		"segment table",    "page bitmaps",   "group table",	  "volume table",
		"reference counts", "snapshot table", "snapshot volumes", "label table"};
	struct replica_volume *volumes = calloc(VOLUMES_MAX, sizeof(*volumes));
	int rc = volumes == NULL ? -ERR_NOMEM : 0;
	uint32_t nth = 0;

	check_see_page(k, supers_content(k->s->supers)->root_address, "checkpoint root");
	for (uint32_t t = 0; t < TABLE_COUNT; t++) {
		const struct table *table = checkpoint_table(k->s->checkpoint, t);

		for (uint32_t level = 0; level < table->levels; level++)
			for (uint32_t i = 0; i < table->count[level]; i++)
				check_see_page(k, table->pages[level][i].ref.address, names[t]);
	}
	for (struct replica *r = store_first_replica(k->s); r != NULL && rc == 0;
	     r = store_next_replica(k->s, r), nth++) {
		struct replica_status st;
		uint32_t n = replica_volumes(r, volumes, VOLUMES_MAX);

		assert(nth < k->upto_count);
		replica_status(r, &st);
		for (uint32_t i = 0; i < n && rc == 0; i++) {
			struct volume_root root = {.volume = volumes[i], .root = CHUNK_NONE};
			struct map *m = replica_map(r, volumes[i].slot);

			if (m != NULL)
				map_root_get(m, &root);
			root.volume = volumes[i];
			root.volume.used_bytes = m == NULL ? 0 : map_used_bytes(m);
			rc = tree_add(k, r, &root, st.name);
			if (rc == 0)
				k->trees[k->tree_count - 1].upto = k->uptos[nth];
		}
	}
	for (struct replica *r = store_first_replica(k->s); r != NULL && rc == 0;
	     r = store_next_replica(k->s, r))
		rc = snapshots_step(k, r);
	if (rc == 0)
		rc = ghosts_step(k);
	free(volumes);
	k->phase = CHECK_TREE;
	return rc;
}

/* --- maps --- */

static void page_io(struct checking *k, struct check_frame *f, uint64_t at)
{
	completion_arm(&k->page_req.done, &k->op, BIT_PART);
	disk_io(k->disk, &k->page_req, DISK_READ, 0, at, f->page, PAGE_BYTES);
}

static void page_read(struct checking *k, const struct disk_inner_entry *entry, uint16_t level,
		      uint64_t index)
{
	struct check_frame *f = &k->frames[k->depth++];

	f->entry = *entry;
	f->level = level;
	f->index = index;
	f->next = 0;
	f->again = k->depth > 1 && f[-1].again;
	f->twin = false;
	k->phase = CHECK_PAGE;
	page_io(k, f, entry->address);
}

/* The next tree, or the end of all. */
static int tree_step(struct checking *k)
{
	while (k->tree < k->tree_count) {
		struct check_tree *t = &k->trees[k->tree];
		struct disk_inner_entry entry = {.address = t->root.root,
						 .crc = t->root.root_crc,
						 .digest = t->root.root_digest};

		if (t->root.root != CHUNK_NONE) {
			page_read(k, &entry, (uint16_t)t->root.depth, 0);
			return 1;
		}
		k->tree++;
	}
	k->phase = CHECK_DATA;
	return 0;
}

static int data_step(struct checking *k)
{
	int rc = k->c->skip_home ? 0 : check_data_step(k);

	if (rc != 0)
		return rc;
	tree_walk_close(&k->walk);
	unreached(k);
	if (k->c->digest)
		digests(k);
	k->phase = CHECK_CLOSE;
	completion_arm(&k->part, &k->op, BIT_PART);
	store_close(&k->s, &k->part);
	return 1;
}

static void compare(struct checking *k, const struct check_frame *f,
		    const struct disk_inner_entry *is)
{
	const struct check_tree *t = &k->trees[k->tree];

	if (f->entry.digest != is->digest)
		check_say(k, CHECK_BAD,
			  "%s: map page at %" PRIu64 " does not match the digest in its parent",
			  t->name, f->entry.address);
	if (k->depth > 1 && f->entry.used != is->used)
		check_say(k, CHECK_BAD,
			  "%s: map page at %" PRIu64 ": its parent counts %" PRIu64
			  " blocks, but it has %" PRIu64,
			  t->name, f->entry.address, f->entry.used, is->used);
	if (k->depth > 1 && f->entry.newest < is->newest)
		check_say(k, CHECK_BAD,
			  "%s: map page at %" PRIu64 " is newer than its parent records", t->name,
			  f->entry.address);
}

static int page_verify(struct checking *k, const struct check_frame *f)
{
	struct page_name name = {.address = f->entry.address,
				 .crc = f->entry.crc,
				 .kind = f->level == 0 ? PAGE_LEAF : PAGE_INNER,
				 .level = f->level,
				 .index = f->index};
	const void *page = f->page;
	int rc = k->page_req.done.rc;

	if (rc == 0)
		rc = page_check(page, &name, &k->s->uuid);
	if (rc == 0)
		rc = f->level == 0 ? leaf_check(page, k->s->cache->opts.disk_bytes)
				   : inner_check(page, k->s->cache->opts.disk_bytes);
	return rc;
}

/* True when its second copy is being read.  CK5 */
static bool page_is_bad(struct checking *k, struct check_frame *f)
{
	f->rc = page_verify(k, f);
	if (f->twin && f->rc == 0)
		check_say(k, CHECK_NOTE,
			  "%s: map page at %" PRIu64
			  " is corrupt, but its second copy is intact; the next "
			  "scrub will repair it",
			  k->trees[k->tree].name, f->entry.address);
	if (f->rc == 0 || f->twin)
		return false;
	f->twin = true;
	page_io(k, f, page_twin(f->entry.address, space_segment_bytes(k->s->space)));
	return true;
}

/* 0: look below; 1: what is below was seen before; or an error. */
static int page_arrived(struct checking *k, struct check_frame *f)
{
	const struct check_tree *t = &k->trees[k->tree];
	const void *page = f->page;
	struct disk_inner_entry is = {0};

	if (!f->again)
		f->again = check_see_page(k, f->entry.address, t->name);
	if (f->again && t->leaf_count == 0)
		return 1;
	if (f->rc < 0) {
		check_say(k, CHECK_BAD,
			  "%s: map page at %" PRIu64 " (level %u, number %" PRIu64 "): %s", t->name,
			  f->entry.address, f->level, f->index, err_text(f->rc));
		return f->rc;
	}
	if (f->level == 0)
		leaf_summary(page, &is);
	else
		inner_summary(page, &is);
	compare(k, f, &is);
	return 0;
}

static int page_step(struct checking *k)
{
	struct check_frame *f = &k->frames[k->depth - 1];

	if (f->next == 0 && page_is_bad(k, f))
		return 1; /* wait: the second copy */
	if (f->next == 0) {
		if (page_arrived(k, f) != 0) {
			f->level = 1; /* nothing below it */
			f->next = MAP_FAN + 1;
		} else if (f->level == 0) {
			struct check_tree *t = &k->trees[k->tree];

			if (f->index < t->leaf_count)
				check_digest_add(
					&t->leaves, (const struct disk_leaf *)(const void *)f->page,
					f->index, replica_index(t->r), t->root.volume.slot);
			check_leaf_begin(k, f);
			f->next = MAP_FAN + 1; /* as an inner page whose entries were all looked at */
			return 0;
		} else {
			f->next = 1;
		}
	}
	for (; f->next <= MAP_FAN; f->next++) {
		const struct disk_inner_entry *e =
			&((const struct disk_inner *)(const void *)f->page)->entries[f->next - 1];

		if (e->address == DISK_NONE)
			continue;
		f->next++;
		page_read(k, e, (uint16_t)(f->level - 1), f->index * MAP_FAN + f->next - 2);
		return 1;
	}
	if (--k->depth > 0)
		return 0; /* up again */
	k->tree++;
	k->phase = CHECK_TREE;
	return 0;
}

/* References found so far to a page, or to a block. */
static uint32_t found(const struct checking *k, uint64_t at)
{
	uint64_t i = at / BLOCK_BYTES;

	if ((k->seen[i / 8] >> i % 8 & 1) == 0)
		return 0;
	return 1 + refs_wide_extra(&k->more, (uint32_t)(i / REFS_PER_SLOT),
				   (uint32_t)(i % REFS_PER_SLOT));
}

/* --- what nobody reached --- */

/* One page, or the blocks of a chunk from `at` on that have the same counts; returns their number. */
static uint32_t unit_compare(struct checking *k, uint64_t at, bool page)
{
	uint32_t count = space_refs(k->s->space, at), is = found(k, at);
	uint8_t blocks = 1;
	bool unsure;

	k->c->too_low += is > count;
	if (count == is || count == 0)
		return 1; /* in use and marked free: said where it was found */
	for (uint64_t next = at + BLOCK_BYTES;
	     !page && next % CHUNK_BYTES != 0 && space_refs(k->s->space, next) == count &&
	     found(k, next) == is;
	     next += BLOCK_BYTES)
		blocks++;
	if (is < count && k->c->leaks != NULL &&
	    leaks_add(k->c->leaks, &(struct leak){at, count, is, page, blocks}) < 0)
		check_say(k, CHECK_BAD, "cannot track leaked space: out of memory");
	unsure = k->c->unsure || is > count;
	if (k->s->lost_page && !unsure) {
		k->c->reclaimable_bytes += is == 0 ? (uint64_t)blocks * BLOCK_BYTES : 0;
		return blocks;
	}
	if (is == 0)
		check_say(k, CHECK_BAD, "%s at %" PRIu64 " is marked used but nothing refers to it",
			  page ? "page" : "chunk", at);
	else
		check_say(k, CHECK_BAD,
			  "%s at %" PRIu64 " has %u references, but its reference count is %u",
			  page ? "page" : "chunk", at, is, count);
	k->c->unsure = unsure; /* what is counted too often says nothing of what is reached */
	return blocks;
}

static void unreached(struct checking *k)
{
	struct space *sp = k->s->space;
	uint64_t bytes = space_segment_bytes(sp);

	for (uint32_t i = 0; i < space_segment_count(sp); i++) {
		uint64_t off = space_segment_off(sp, i);
		enum segment_kind kind = space_segment_kind(sp, i);

		if (kind != SEGMENT_META && kind != SEGMENT_HOME)
			continue;
		for (uint64_t at = off; at < off + bytes;)
			at += unit_compare(k, at, kind == SEGMENT_META) * BLOCK_BYTES;
	}
	if (k->c->leaks != NULL)
		k->c->leaks->overflow_pages = k->overflow_pages;
	k->c->lost_page = k->s->lost_page;
	if (k->c->bad_count == 0 && k->overflow_pages != space_overflow_pages(sp) &&
	    (!k->s->lost_page || k->overflow_pages > space_overflow_pages(sp)))
		check_say(k, CHECK_BAD,
			  "%" PRIu64 " pages lie in data segments, but the checkpoint counts %" PRIu64,
			  k->overflow_pages, space_overflow_pages(sp));
	check_say(k, CHECK_NOTE,
		  "%" PRIu64 " pages, %" PRIu64 " chunks, %" PRIu64 " data blocks, %" PRIu64
		  " journal records",
		  k->c->pages, k->c->chunks, k->c->blocks, k->c->records);
}

/* --- digests --- */

static void digests(struct checking *k)
{
	char group[NAME_BYTES_MAX + 1] = "";
	struct replica *r = NULL;
	uint64_t digest = 0;

	for (uint32_t i = 0; i <= k->tree_count; i++) {
		struct check_tree *t = i < k->tree_count ? &k->trees[i] : NULL;
		struct volume_root v;

		if (r != NULL && (t == NULL || t->r != r)) {
			check_say(k, CHECK_DIGEST, "group %s %s %016" PRIx64, group,
				  UUID_TEXT(replica_uuid(r)), digest);
			k->c->digest_all = crc64(k->c->digest_all, &digest, sizeof(digest));
			digest = 0;
		}
		r = t == NULL ? NULL : t->r;
		if (r == NULL || t->root.volume.deleted)
			continue;
		snprintf(group, sizeof(group), "%s", replica_name(r));
		v = t->root;
		v.root = 0;
		v.root_digest = check_digest_tree(&t->leaves, replica_index(r), v.volume.slot);
		if (t->leaves.no_memory) {
			check_say(k, CHECK_BAD,
				  "volume %s: cannot compute the digest: out of memory", t->name);
			continue;
		}
		v.depth = MAP_DEPTH_MAX;
		check_say(k, CHECK_DIGEST, "volume %s %016" PRIx64, t->name, v.root_digest);
		digest = digest_volume(digest, &v);
	}
}
