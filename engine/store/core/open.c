/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/core/open.c
 * Purpose.     From a disk to a ready store.
 * Invariants.  O1  Nothing is taken from space before every journal has been followed: a segment that
 *                  the tables call free may belong to one.
 *              O2  The journal of a staging replica is not followed: its segments turn out free.  Its trees
 *                  become ghosts, or with keep_staging the start of the next attempt.
 *              O3  The incarnation is raised, by a random step, and durable before the store is ready.
 * States.      SUPER -> LOG -> ROOT -> TABLE (each) -> VERIFY -> REPLICAS -> RECOVER (each replica) -> SETTLE
 *              -> INCARNATION -> done.
 * Ownership.   The opening owns the store until done.
 * Failure.     Whatever does not check out is logged with its place and ends the opening.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/port/random.h"
#include "engine/store/checkpoint/checkpoint.h"
#include "engine/store/checkpoint/limits.h"
#include "engine/store/checkpoint/root_codec.h"
#include "engine/store/checkpoint/tables.h"
#include "engine/store/common/breath.h"
#include "engine/store/common/stall.h"
#include "engine/store/core/core.h"
#include "engine/store/core/discard.h"
#include "engine/store/destage/fold.h"
#include "engine/store/destage/past.h"
#include "engine/store/log/shared_log.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/scrub/audit_turn.h"
#include "engine/store/scrub/twins.h"
#include "engine/store/snapshot/past_state.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/space/leaks.h"
#include "engine/store/space/table.h"
#include "engine/store/state/store_state.h"

#define INCARNATION_STEP_MAX (1u << 24)
#define REPLICAS_PER_STEP 32u

enum open_phase {
	OPEN_SUPER,
	OPEN_LOG,
	OPEN_ROOT,
	OPEN_TABLE,
	OPEN_VERIFY,
	OPEN_REPLICAS,
	OPEN_RECOVER,
	OPEN_SETTLE,
	OPEN_INCARNATION,
};

struct store_opening {
	struct op op;
	struct store *s;
	struct store **ret;
	struct completion *done;
	enum open_phase phase;
	struct completion part;
	struct timer breath;
	struct disk_req req;
	struct disk_root *root; /* aligned */
	bool root_twin;		/* its second copy is being read */
	struct table_load load;
	uint32_t table;
	struct root_list roots;
	uint32_t next_root; /* whose replica is to be made */
	struct snapshot_load snaps;
	struct label_pages labels;
	struct replica_entry *recovering;
};

static void opening_step(struct op *op);
static int root_read(struct store_opening *o);
static int root_check(struct store_opening *o);
static void table_start(struct store_opening *o);
static int table_leaf(void *ctx, uint32_t i, const void *page);
static int replicas_begin(struct store_opening *o);
static int replicas_step(struct store_opening *o);
static int stagings_make(struct store_opening *o);
static int recover_next(struct store_opening *o);
static int replicas_recovered(struct store_opening *o);
static int raise_incarnation(struct store_opening *o);
static void opening_end(struct store_opening *o, int rc);

void store_open(struct env *env, struct disk *disk, const struct store_opts *opts,
		struct store **ret_store, struct completion *done)
{
	struct store_opening *o = calloc(1, sizeof(*o));
	int rc = -ERR_NOMEM;

	if (o != NULL)
		o->root = aligned_alloc(PAGE_BYTES, PAGE_BYTES);
	if (o != NULL && o->root != NULL)
		rc = store_create(env, disk, opts, &o->s);
	if (rc < 0) {
		if (o != NULL)
			free(o->root);
		free(o);
		completion_fire(done, rc);
		return;
	}
	o->ret = ret_store;
	o->done = done;
	op_init(&o->op, env->ready, opening_step);
	o->s->opening = o;
	*ret_store = o->s;
	completion_arm(&o->part, &o->op, 1);
	supers_load(o->s->supers, &o->part);
}

void store_opening_abandon(struct store *s)
{
	struct store_opening *o = s->opening;

	s->opening = NULL;
	if (o == NULL)
		return;
	root_list_free(&o->roots);
	snapshot_load_free(&o->snaps);
	label_pages_free(&o->labels);
	table_load_abandon(&o->load, s->abandoned);
	free(o->root);
	free(o);
}

static int breathe(struct store_opening *o)
{
	breath_take(o->s->env, &o->breath, &o->op, 1);
	return 1; /* wait: our next turn */
}

static int verify_step(struct store_opening *o)
{
	int rc = space_decoded(o->s->space);

	if (rc > 0)
		return breathe(o);
	if (rc < 0)
		log_error(o->s->env->log, "store",
			  "the segment table, page bitmaps and reference counts of %s are "
			  "inconsistent",
			  o->s->disk->name);
	o->phase = OPEN_REPLICAS;
	return rc < 0 ? rc : replicas_begin(o);
}

/* 0: go on; 1: wait; 2: done; or an error. */
static int phase_step(struct store_opening *o)
{
	int rc = o->part.rc;

	switch (o->phase) {
	case OPEN_SUPER:
		if (rc < 0)
			return rc;
		o->phase = OPEN_LOG;
		completion_arm(&o->part, &o->op, 1);
		shared_log_load(o->s->shared.log, &o->part);
		return 1;
	case OPEN_LOG:
		return rc < 0 ? rc : root_read(o);
	case OPEN_ROOT:
		rc = root_check(o);
		if (rc != 0)
			return rc;
		o->phase = OPEN_TABLE;
		o->table = TABLE_SEGMENTS;
		table_start(o);
		return 1;
	case OPEN_TABLE:
		if (o->load.done.rc < 0)
			return o->load.done.rc;
		if (o->load.mended != DISK_NONE)
			twins_suspect(o->s->twins, o->load.mended);
		o->s->recovery_read_bytes += o->load.bytes;
		if (++o->table < TABLE_COUNT) {
			table_start(o);
			return 1;
		}
		checkpoint_count_tables(o->s->checkpoint);
		space_set_overflow_pages(o->s->space, o->root->overflow_pages);
		o->phase = OPEN_VERIFY;
		return 0;
	case OPEN_VERIFY:
		return verify_step(o);
	case OPEN_REPLICAS:
		return replicas_step(o);
	case OPEN_RECOVER:
		if (o->recovering != NULL && rc < 0)
			return rc;
		rc = recover_next(o);
		if (rc != 0)
			return rc;
		o->phase = OPEN_SETTLE;
		return replicas_recovered(o);
	case OPEN_SETTLE:
		if (space_recovery_end(o->s->space)) /* O1 */
			return breathe(o);
		if (o->s->opts.leaks != NULL &&
		    (rc = leaks_drop(o->s->opts.leaks, o->s->space)) < 0)
			return rc;
		o->phase = OPEN_INCARNATION;
		rc = stagings_make(o);
		return rc < 0 ? rc : raise_incarnation(o);
	case OPEN_INCARNATION:
		return rc < 0 ? rc : 2;
	}
	UNREACHABLE("open phase");
}

static void opening_step(struct op *op)
{
	struct store_opening *o = container_of(op, struct store_opening, op);
	int rc;

	if (op->waits != 0)
		return; /* wait: the part */
	do {
		rc = phase_step(o);
	} while (rc == 0);
	if (rc == 1)
		return; /* wait: see phase_step */
	opening_end(o, rc < 0 ? rc : 0);
}

static void opening_end(struct store_opening *o, int rc)
{
	struct store *s = o->s;
	struct store **ret = o->ret;
	struct completion *done = o->done;

	store_opening_abandon(s);
	if (rc == 0)
		rc = stall_watch_open(s, &s->stall);
	if (rc == 0)
		rc = discard_open(s, &s->discard);
	if (rc == 0)
		rc = audit_open(s, &s->audit);
	if (rc == 0) {
		s->ready = true;
		usage_refresh(s);
		budget_enforce(s);
		fold_kick(&s->fold_queue);
		past_kick(s->past);
		shared_log_wake(s->shared.log);
	} else {
		*ret = NULL;
		store_free(&s);
	}
	completion_fire(done, rc);
}

static void root_read_at(struct store_opening *o, uint64_t at)
{
	o->phase = OPEN_ROOT;
	completion_arm(&o->req.done, &o->op, 1);
	disk_io(o->s->disk, &o->req, DISK_READ, 0, at, o->root, PAGE_BYTES);
}

static int root_read(struct store_opening *o)
{
	int rc = store_create_parts(o->s);

	if (rc < 0)
		return rc;
	space_recovery_begin(o->s->space); /* O1 */
	root_read_at(o, supers_content(o->s->supers)->root_address);
	return 1;
}

/* 1: the second copy is being read. */
static int root_check(struct store_opening *o)
{
	const struct disk_super *super = supers_content(o->s->supers);
	struct page_name name = {
		.address = super->root_address, .crc = super->root_crc, .kind = PAGE_ROOT};
	int rc = o->req.done.rc;

	if (rc == 0)
		rc = page_check(o->root, &name, &o->s->uuid);
	if (rc == 0 && (o->root->seq != super->root_seq ||
			o->root->segment_count != space_segment_count(o->s->space)))
		rc = -ERR_CORRUPT;
	if (rc < 0)
		log_error(o->s->env->log, "store", "checkpoint root at %llu of %s%s: %s",
			  (unsigned long long)super->root_address, o->s->disk->name,
			  o->root_twin ? ", second copy" : "", err_text(rc));
	if (rc < 0 && !o->root_twin) {
		o->root_twin = true;
		root_read_at(o, page_twin(super->root_address, super->segment_bytes));
		return 1;
	}
	if (rc < 0)
		return rc;
	if (o->root_twin)
		twins_suspect(o->s->twins, super->root_address);
	/* A repair frees everything that was below the lost page. */
	o->s->lost_page = (super->compat & STORE_COMPAT_LOST_PAGE) != 0 && o->s->opts.leaks == NULL;
	o->s->scrub_bookmark = o->root->scrub;
	o->s->audit_state.saved = o->root->audit;
	if (o->s->opts.unaudited)
		o->s->audit_state.saved = (struct disk_audit){.corrected = o->root->audit.corrected};
	checkpoint_set_durable(o->s->checkpoint, super->root_seq, super->root_address);
	return snapshot_load_begin(&o->snaps, o->s, o->root);
}

static void table_start(struct store_opening *o)
{
	const struct disk_table tables[TABLE_COUNT] = {
		o->root->segments, o->root->bitmaps,   o->root->groups,		  o->root->volumes,
		o->root->refs,	   o->root->snapshots, o->root->snapshot_volumes, o->root->labels};
	struct table_load *l = &o->load;

	memset(l, 0, sizeof(*l));
	l->env = o->s->env;
	l->disk = o->s->disk;
	l->table = checkpoint_table(o->s->checkpoint, o->table);
	l->store = o->s->uuid;
	l->root = tables[o->table];
	l->disk_bytes = super_disk_bytes(supers_content(o->s->supers));
	l->segment_bytes = supers_content(o->s->supers)->segment_bytes;
	l->leaf = table_leaf;
	l->ctx = o;
	completion_arm(&l->done, &o->op, 1);
	table_load(l);
}

static int table_leaf(void *ctx, uint32_t i, const void *page)
{
	struct store_opening *o = ctx;
	struct space *sp = o->s->space;
	int rc = -ERR_CORRUPT;

	if (o->table == TABLE_SEGMENTS && i < space_segments_pages(sp))
		rc = space_segments_decode(sp, i, page);
	else if (o->table == TABLE_BITMAPS)
		rc = space_bitmaps_decode(sp, i, page);
	else if (o->table == TABLE_GROUPS)
		rc = root_list_group(&o->roots, i, page);
	else if (o->table == TABLE_VOLUMES)
		rc = root_list_volumes(&o->roots, i, page, o->root->volumes.entries,
				       super_disk_bytes(supers_content(o->s->supers)));
	else if (o->table == TABLE_REFS)
		rc = space_refs_decode(sp, i, page);
	else if (o->table == TABLE_LABELS)
		rc = label_pages_load(&o->labels, page, o->roots.count);
	else if (o->table == TABLE_SNAPSHOTS)
		rc = snapshots_decode(&o->snaps, page, o->roots.count);
	else if (o->table == TABLE_SNAPSHOT_VOLUMES)
		rc = snapshot_volumes_decode(&o->snaps, page);
	if (rc < 0)
		log_error(o->s->env->log, "store", "page %u of table %u of %s: %s", i, o->table,
			  o->s->disk->name, err_text(rc));
	return rc;
}

/* A tree nobody owns any more. */
static int ghost_make(struct store_opening *o, const struct volume_root *v)
{
	struct map *m;
	int rc;

	if (v->root == CHUNK_NONE)
		return 0;
	rc = map_open(o->s, v, &m);
	if (rc < 0)
		return rc;
	map_discard(&m);
	container_of(list_last(&o->s->ghosts), struct ghost, link)->after = 0; /* it is durable */
	return 0;
}

static int replicas_begin(struct store_opening *o)
{
	int rc = label_pages_note(&o->labels, o->s);

	for (uint32_t i = 0; i < o->roots.ghost_count && rc == 0; i++)
		rc = ghost_make(o, &o->roots.ghosts[i]);
	return rc;
}

static int replicas_step(struct store_opening *o)
{
	int rc = 0;

	for (uint32_t n = 0; o->next_root < o->roots.count && rc == 0; n++, o->next_root++) {
		uint32_t i = o->next_root;
		const struct replica_root *root = &o->roots.roots[i];
		struct replica *r;

		if (n == REPLICAS_PER_STEP)
			return breathe(o);
		if ((root->flags & REPLICA_FLAG_STAGING) != 0)
			continue; /* stagings_make */
		rc = replica_from_root(o->s, root, &r);
		if (rc < 0)
			break;
		store_add_replica(o->s, r);
		replica_set_limit(r, limits_attach(o->s, replica_entry(r), root, i));
		rc = snapshots_attach(&o->snaps, i, r);
		if (rc == 0)
			rc = label_pages_attach(&o->labels, i, r);
	}
	o->phase = OPEN_RECOVER;
	return rc;
}

/* O2 */
static int stagings_make(struct store_opening *o)
{
	bool keep = o->s->opts.keep_staging && !o->s->opts.read_only;
	int rc = 0;

	for (uint32_t i = 0; i < o->roots.count && rc == 0; i++) {
		const struct replica_root *root = &o->roots.roots[i];

		if ((root->flags & REPLICA_FLAG_STAGING) == 0 ||
		    (keep && replica_stage_revive(o->s, root) == 0))
			continue;
		for (uint32_t k = 0; k < root->volume_count && rc == 0; k++)
			rc = ghost_make(o, &root->volumes[k]);
	}
	return rc;
}

/* 1: one more is under way; 0: all recovered. */
static int recover_next(struct store_opening *o)
{
	struct list_link *link;

	if (o->recovering != NULL)
		o->s->recovery_read_bytes += replica_recovery_read_bytes(o->recovering->r);
	link = o->recovering == NULL ? list_first(&o->s->entries)
				     : list_next(&o->s->entries, &o->recovering->link);
	if (link == NULL)
		return 0;
	o->recovering = container_of(link, struct replica_entry, link);
	completion_arm(&o->part, &o->op, 1);
	replica_recover(o->recovering->r, &o->part);
	return 1;
}

/* Never the same twice, although an earlier copy of the store was put back between two boots: else
 * this boot could take what was granted to that one for its own. */
static uint64_t incarnation_step(struct env *env)
{
	uint32_t more = 0;

	env->random->fill(env->random, &more, sizeof(more));
	return 1 + (uint64_t)(more & (INCARNATION_STEP_MAX - 1));
}

/* A clone may have come before its base. */
static int replicas_recovered(struct store_opening *o)
{
	int rc = 0;

	LIST_FOR_EACH(link, &o->s->entries) {
		if (rc == 0)
			rc = replica_recovered(container_of(link, struct replica_entry, link)->r);
	}
	return rc;
}

static int raise_incarnation(struct store_opening *o)
{
	struct disk_super next = *supers_content(o->s->supers);

	o->part.rc = 0;
	if (o->s->opts.read_only)
		return 2;
	next.incarnation += incarnation_step(o->s->env); /* O3 */
	watermarks_open(o->s, supers_content(o->s->supers)->incarnation, next.incarnation);
	next.incompat |= STORE_INCOMPAT_BLOCKS;
	/* Before the first record that needs them. */
	next.incompat |= STORE_INCOMPAT_BY_REFERENCE | STORE_INCOMPAT_LABELS | STORE_INCOMPAT_NAMES |
			 STORE_INCOMPAT_HOLDERS | STORE_INCOMPAT_XXH3;
	completion_arm(&o->part, &o->op, 1);
	supers_write(o->s->supers, &next, &o->part);
	return 1;
}
