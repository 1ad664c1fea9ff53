/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission of writes.
 *
 * Each admitted write is charged with the space that destaging it can take, and the charge is
 * settled when it has been destaged.  While space is plentiful we charge the worst case.  Otherwise
 * we look each block up: it is free of charge if the volume alone holds it, or if an earlier write
 * has paid for it.  That is why a full store still accepts overwrites.
 *
 * A trim takes no blocks, but it copies the shared map pages that it changes, and is charged for them.
 * It may use a little of the margin, so that a full store can still trim next to a snapshot's blocks.
 *
 * A write that does not fit waits while destaging can change the answer, and is refused otherwise.
 */
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/map/map_trim.h"
#include "engine/store/replica/charges.h"
#include "engine/store/replica/journal_pool.h"
#include "engine/store/replica/page_charge.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/ledger.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define GIVE_NS_MAX (5 * SEC_NS)     /* a reader may hold what was given up for longer */
#define PLENTY_PART 8u		     /* of the free space can be charged without looking */
#define GRACE_PART 4u		     /* of the margin is for all volumes, and of that for each */
#define TRIM_PART 8u		     /* of the margin is for the pages of trims */
#define LEAVES_LOADED_MAX 64u	     /* for one extent; others are assumed to need space */
#define URGENT_NS (200 * MS_NS)	     /* destaging hurries for this long after a write waited */
#define FREEING_WAIT_NS (2 * SEC_NS) /* for trims and deletions to take effect */
#define STALL_NS (10 * SEC_NS)	     /* for any destaging to make progress */

struct cost {
	struct charge charge;
	/* Paid for by a write that this one replaces, whose charge is settled before ours. */
	struct charge prepaid;
	uint64_t covered;    /* of charge.blocks: by a reservation */
	uint64_t infill;     /* of charge.blocks: holes in entries that have other blocks */
	uint64_t trim_pages; /* of charge.pages: for trims of thin volumes */
	bool zeroes;	     /* it reserves blocks instead of allocating them */
	bool unsure;	     /* it may be lower when a leaf is loaded or a record is destaged */
	struct record_extent missing; /* the first block whose leaf is not cached, if count is 1 */
};

static uint64_t now_ns(const struct store *s)
{
	return clock_now(s->env->clock).v;
}

static void load_step(struct op *op)
{
	replica_wake(container_of(op, struct replica, ledger.op));
}

void ledger_init(struct replica *r)
{
	op_init(&r->ledger.op, r->env->ready, load_step);
}

struct recovered_pages {
	struct replica *replica;
	uint64_t count;
};

static void charge_recovered(void *arg, uint32_t volume, uint64_t block)
{
	struct recovered_pages *pages = arg;
	const struct record_extent x = {.volume = (uint16_t)volume, .block = block, .count = 1};

	pages->count += page_charge(pages->replica, &x, true);
}

void ledger_recovered(struct replica *r)
{
	struct lsn tail = journal_tail(r->journal);
	uint64_t blocks = index_count(r->index) + (tail.v - r->commit.v) / BLOCK_BYTES;
	struct recovered_pages pages = {r};

	r->ledger.reshaped = r->ledger.trimmed = tail;
	index_visit_blocks(r->index, charge_recovered, &pages);
	ledger_charge(r, (struct lsn){tail.v - 1}, &(struct charge){blocks, pages.count, blocks},
		      NULL);
}

void ledger_appended(struct replica *r, const struct record *rec)
{
	const struct record_view *v = &rec->view;

	r->ledger.reshaped = lsn_min(r->ledger.reshaped, v->begin); /* after a cut */
	r->ledger.trimmed = lsn_min(r->ledger.trimmed, v->end);
	if (v->type != RECORD_WRITE && v->type != RECORD_EPOCH && v->type != RECORD_NOTE &&
	    v->type != RECORD_LABEL)
		r->ledger.reshaped = v->end;
}

bool ledger_is_urgent(const struct store *s)
{
	uint64_t room = space_free_bytes(s->space);

	if (s->ledger.reserved_bytes != 0)
		room = min_u64(room, store_writable_bytes(s));
	return now_ns(s) < s->ledger.urgent_until.v || store_admitted_bytes(s) > room / 4 * 3;
}

/* --- the cost of a write --- */

static void leaf_request(struct replica *r, uint32_t volume, uint64_t block)
{
	struct replica_ledger *l = &r->ledger;

	if (l->op.waits != 0)
		return;
	l->load = (struct replica_allocated){.volume = volume, .count = 1, .block = block};
	completion_arm(&l->load.done, &l->op, 1);
	replica_allocated(r, &l->load);
}

/* What is known about a block that is about to be written. */
struct block_state {
	enum index_kind journaled;
	bool stored, unshared, reserved, has_neighbors; /* in the map */
};

static void block_discount(struct block_state b, bool zeroing, struct cost *c)
{
	if (b.journaled == INDEX_DATA) {
		c->charge.blocks--;
		c->charge.growth--;
		c->prepaid.blocks += !b.unshared;
		c->prepaid.growth += !b.stored;
		return;
	}
	if (b.journaled != INDEX_NONE)
		b = (struct block_state){.reserved = b.journaled == INDEX_ZERO};
	if (b.unshared || (b.reserved && zeroing))
		c->charge.blocks--;
	else
		c->covered += b.reserved;
	c->infill += !b.stored && b.has_neighbors;
	c->charge.growth -= b.stored || b.reserved;
}

/* Subtract the blocks of [begin, end), which lies in one leaf, that need less than the worst case. */
static void leaf_discount(const struct replica *r, const struct record_extent *x,
			  const struct leaf *l, uint64_t begin, uint64_t end, struct cost *c)
{
	const struct disk_leaf *leaf = l != NULL ? cpage_leaf(&l->page) : NULL;
	bool journaled = index_may_have(r->index, x->volume, begin / LEAF_BLOCKS);
	bool is_private = l != NULL && leaf_is_private(l);
	uint16_t unshared = 0;

	for (uint64_t block = begin; block < end && (journaled || l != NULL); block++) {
		uint32_t i = block % LEAF_BLOCKS / CHUNK_BLOCKS, k = block % CHUNK_BLOCKS;
		uint32_t rest = ((1u << min_u64(end - block, CHUNK_BLOCKS)) - 1) << k;
		struct block_state b = {.journaled = INDEX_NONE};

		if (is_private && (k == 0 || block == begin))
			unshared = leaf_unshared(l, i, (uint16_t)rest);
		if (journaled)
			b.journaled = index_get(r->index, x->volume, block).kind;
		if (leaf != NULL) {
			b.stored = mask_has(chunk_stored(&leaf->chunks[i]), k);
			b.unshared = mask_has(unshared, k);
			b.reserved = mask_has(leaf->reserved[i], k);
			b.has_neighbors =
				(chunk_stored(&leaf->chunks[i]) | leaf->chunks[i].zero) != 0;
		}
		block_discount(b, x->kind == EXTENT_ZERO, c);
	}
}

static void extent_discount(struct replica *r, const struct record_extent *x, struct map *m,
			    struct cost *c)
{
	uint64_t end = x->block + x->count, next;
	uint32_t leaves = 0;

	for (uint64_t block = x->block; block < end; block = next, leaves++) {
		struct leaf *l;

		next = min_u64(end, (block / LEAF_BLOCKS + 1) * LEAF_BLOCKS);
		if (map_leaf_get(m, block / LEAF_BLOCKS, &l) == 0) {
			leaf_discount(r, x, l, block, next, c);
		} else if (leaves < LEAVES_LOADED_MAX) {
			if (!c->unsure)
				c->missing = (struct record_extent){
					.volume = x->volume, .block = block, .count = 1};
			c->unsure = true;
		}
		if (l != NULL)
			leaf_unpin(l);
	}
}

static struct cost trim_cost(struct replica *r, const struct record_extent *x, bool exact)
{
	const struct map *m = replica_map(r, x->volume);
	struct cost c = {0};
	uint64_t missing;

	if (SEEDED_BUG(r->s->opts.mutant, STORE_MUTANT_TRIM_UNCHARGED))
		return c;
	if (exact && m != NULL && !r->streamed_trims.overflowed) {
		if (map_trim_pages(m, x->block, x->block + x->count, &c.charge.pages, &missing) ==
		    0)
			return c;
		c.missing =
			(struct record_extent){.volume = x->volume, .block = missing, .count = 1};
		c.unsure = true;
	}
	c.charge.pages = page_charge_trim(r, x);
	return c;
}

static struct cost write_cost(struct replica *r, const struct record_extent *x, bool exact)
{
	struct cost c = {.charge = {.blocks = x->count, .growth = x->count}};
	struct map *m = replica_map(r, x->volume);

	if (exact && m != NULL)
		extent_discount(r, x, m, &c);
	if (c.charge.blocks > 0)
		c.charge.pages = page_charge(r, x, false);
	else if (c.prepaid.blocks > 0)
		c.prepaid.pages = page_charge(r, x, false);
	c.zeroes = x->kind == EXTENT_ZERO;
	return c;
}

static struct cost cost_of(struct replica *r, const struct admit_request *q, bool exact,
			   struct slice_charge ret_slices[INDEX_SLICES])
{
	struct cost sum = {.unsure = !maps_are_current(r)};

	exact &= maps_are_current(r);
	memset(ret_slices, 0, INDEX_SLICES * sizeof(*ret_slices));
	for (uint32_t i = 0; i < q->extent_count; i++) {
		const struct record_extent *x = &q->extents[i];
		bool trims = x->kind == EXTENT_DISCARD;
		struct cost c = trims ? trim_cost(r, x, exact) : write_cost(r, x, exact);
		bool thick = replica_map(r, x->volume) != NULL &&
			     r->volumes[x->volume].v.options.reserve;

		if (thick)
			c.charge.growth = c.prepaid.growth = 0;
		else if (trims)
			sum.trim_pages += c.charge.pages;
		charge_add(&sum.charge, &c.charge);
		charge_add(&sum.prepaid, &c.prepaid);
		charge_add(&c.prepaid, &c.charge);
		ledger_attribute(r, x, &c.prepaid, ret_slices);
		sum.covered += thick ? c.charge.blocks : c.covered;
		sum.zeroes |= c.zeroes;
		sum.infill += c.infill;
		sum.unsure |= c.unsure;
		sum.missing = sum.missing.count != 0 ? sum.missing : c.missing;
	}
	return sum;
}

/* --- the decision --- */

static uint64_t unreserved_bytes(const struct cost *c)
{
	return c->covered == c->charge.blocks
		       ? charge_bytes(0, c->trim_pages)
		       : charge_bytes(c->charge.blocks - c->covered, c->charge.pages);
}

/* Does the write fit beside `pending` bytes, once the journals have shrunk? */
static bool fits_eventually(const struct store *s, const struct cost *c, bool follower,
			    uint64_t pending)
{
	if (unreserved_bytes(c) == 0) /* a reservation holds even if metadata has eaten into it */
		return pending + c->charge.blocks * BLOCK_BYTES <= usage_reserved_room_bytes(s);
	return pending + unreserved_bytes(c) <=
	       sub_or_zero(usage_room_bytes(s, follower), s->ledger.reserved_bytes);
}

/* Does it fit now, even if it and all pending writes took `factor` times their charge? */
static bool fits_now(const struct store *s, const struct cost *c, bool follower, uint64_t factor)
{
	uint64_t own = charge_bytes(c->charge.blocks, c->charge.pages);
	uint64_t all = (store_admitted_bytes(s) + own) * factor;

	return own == 0 ||
	       (fits_eventually(s, c, follower, all - own) &&
		(c->zeroes || all <= space_free_bytes(s->space)) &&
		(s->ledger.pages + c->charge.pages) * factor <= space_spare_pages(s->space));
}

/* Is it a trim that fits into its part of the margin, which lies before the part for holes? */
static bool trim_fits(const struct store *s, const struct cost *c, uint64_t pending)
{
	uint64_t margin = usage_margin_bytes(s);

	return c->charge.blocks == 0 &&
	       fits_eventually(s, c, true, pending + margin / 2 - margin / TRIM_PART);
}

/*
 * A filesystem writes its bitmaps and inode tables later than the data that they describe, and stops
 * if that fails.  So on a full store, each volume can still fill a few holes next to its blocks.
 */
static bool grace_take(struct replica *r, const struct admit_request *q, const struct cost *c)
{
	struct map *m = replica_map(r, q->extents[0].volume);
	uint64_t pool = usage_margin_bytes(r->s) / GRACE_PART, pending = store_admitted_bytes(r->s);

	if (c->charge.blocks == 0)
		return trim_fits(r->s, c, pending) && fits_now(r->s, c, true, 1);
	if (m == NULL || c->infill < c->charge.blocks || fits_eventually(r->s, c, false, 0) ||
	    (m->grace_blocks + c->charge.blocks) * BLOCK_BYTES > pool / GRACE_PART ||
	    !fits_eventually(r->s, c, true, pending + pool) || !fits_now(r->s, c, true, 1))
		return false;
	m->grace_blocks += c->charge.blocks;
	return true;
}

static uint64_t quota_left(const struct replica *r, const struct admit_request *q)
{
	struct replica_usage u;

	if (q->quota_bytes == 0)
		return UINT64_MAX;
	replica_usage(r, &u);
	return sub_or_zero(q->quota_bytes, u.quota_bytes) / BLOCK_BYTES;
}

static bool has_pending_trims(const struct replica *r)
{
	return r->entry != NULL && r->entry->folded.v < lsn_min(r->ledger.trimmed, r->commit).v;
}

bool store_is_freeing(const struct store *s)
{
	FOR_EACH_ACTIVE(e, s)
		if (has_pending_trims(e->r))
			return true;
	return store_gives_back(s);
}

/* Wait if it can help, or refuse.  `certain`: destaging will decide; `possible`: frees might. */
static enum admit_result wait_or(enum admit_result refusal, struct replica *r,
				 const struct admit_request *q, bool certain, bool possible)
{
	struct store *s = r->s;
	uint64_t now = now_ns(s), progress = max_u64(q->since.v, s->ledger.advanced.v);

	if (!certain && !possible)
		return refusal;
	s->ledger.urgent_until.v = now + URGENT_NS;
	store_kick(s);
	if (certain && now < min_u64(progress + STALL_NS, q->since.v + 2 * STALL_NS))
		return ADMIT_WAIT;
	return now < q->since.v + FREEING_WAIT_NS ? ADMIT_WAIT : refusal;
}

static enum admit_result wait_for_space(struct replica *r, const struct admit_request *q,
					const struct cost *c, bool follower)
{
	struct store *s = r->s;
	uint64_t bytes = charge_bytes(c->charge.blocks, c->charge.pages);
	bool fits = fits_eventually(s, c, follower, 0) || trim_fits(s, c, 0);

	if (fits && !c->unsure && bytes > space_free_bytes(s->space))
		journal_pool_reclaim(s);
	store_audit_hurry(s);
	return wait_or(ADMIT_FULL, r, q,
		       fits || c->unsure || (!c->zeroes && store_history_give(s)) ||
			       (c->charge.blocks > 0 && store_holds_space_back(s)),
		       (follower || c->charge.blocks > 0) && store_is_freeing(s));
}

static bool has_data(const struct admit_request *q)
{
	for (uint32_t i = 0; i < q->extent_count; i++)
		if (q->extents[i].kind == EXTENT_DATA)
			return true;
	return false;
}

/* A record without extents, such as a deletion, always gets into the journal. */
static bool must_stop(const struct replica *r, const struct admit_request *q)
{
	return q->extent_count > 0 && replica_must_stop_writing(r, has_data(q));
}

/* Does the write fit? */
static enum admit_result judge(struct replica *r, struct admit_request *q, const struct cost *c,
			       uint64_t quota, bool follower)
{
	if (must_stop(r, q))
		return wait_or(ADMIT_FULL, r, q, replica_destage_stall(r) == DESTAGE_RUNNING,
			       false);
	if (c->charge.growth > 0 && r->ledger.growth + c->charge.growth > quota)
		return wait_or(ADMIT_QUOTA, r, q, c->unsure || c->charge.growth <= quota,
			       has_pending_trims(r));
	if (!fits_now(r->s, c, follower, 1) && !grace_take(r, q, c))
		return wait_for_space(r, q, c, follower);
	if (q->cost_bytes > q->limit_bytes)
		return wait_or(ADMIT_LIMIT, r, q, c->unsure, false);
	return ADMIT_OK;
}

static enum admit_result admit(struct replica *r, struct admit_request *q, bool follower)
{
	struct lsn tail = journal_tail(r->journal);
	struct slice_charge slices[INDEX_SLICES];
	struct cost c = cost_of(r, q, false, slices);
	uint64_t quota = quota_left(r, q);
	enum admit_result result;
	bool plenty;

	journal_set_follower(r->journal, follower);
	plenty = fits_now(r->s, &c, follower, PLENTY_PART) &&
		 r->ledger.growth + c.charge.growth <= quota / PLENTY_PART &&
		 unreserved_bytes(&c) <= q->limit_bytes / PLENTY_PART && !must_stop(r, q);
	if (!plenty)
		c = cost_of(r, q, true, slices);
	q->cost_bytes = unreserved_bytes(&c);
	result = plenty ? ADMIT_OK : judge(r, q, &c, quota, follower);
	if (result != ADMIT_OK && c.missing.count != 0)
		leaf_request(r, c.missing.volume, c.missing.block); /* it may lower the cost */
	if (result != ADMIT_OK)
		return result;
	for (uint32_t i = 0; i < q->extent_count; i++) {
		if (q->extents[i].kind == EXTENT_DISCARD)
			r->ledger.trimmed.v = tail.v + 1;
		else if (c.charge.blocks > 0)
			(void)page_charge(r, &q->extents[i], true);
	}
	charge_add(&c.charge, &c.prepaid);
	if (q->split)
		ledger_charge_split(r, &c.charge);
	else
		ledger_charge(r, tail, &c.charge, slices);
	return ADMIT_OK;
}

enum admit_result replica_admit(struct replica *r, struct admit_request *q)
{
	return admit(r, q, false);
}

enum admit_result replica_admit_record(struct replica *r, const struct record *rec,
				       struct mono_ns since)
{
	struct record_extent extents[RECORD_EXTENTS_MAX];
	struct admit_request q = {.extents = extents,
				  .extent_count = rec->view.extent_count,
				  .limit_bytes = UINT64_MAX,
				  .since = since};
	enum admit_result result;

	if (r->ledger.admitted_chain == rec->view.chain)
		return ADMIT_OK;
	for (uint32_t i = 0; i < rec->view.extent_count; i++) {
		extents[i] = record_extent_at(rec->head->data, &rec->view, i);
		/* A reservation that does not fit here is left out, and then only a trim remains. */
		if (extents[i].kind == EXTENT_ZERO)
			extents[i].kind = EXTENT_DISCARD;
	}
	result = admit(r, &q, true);
	if (result == ADMIT_OK)
		r->ledger.admitted_chain = rec->view.chain;
	return result;
}

bool store_history_give(struct store *s)
{
	uint64_t now = clock_now(s->env->clock).v;
	bool any = false;

	for (struct replica *r = store_first_replica(s); r != NULL; r = store_next_replica(s, r))
		any = replica_history_give(r) || any;
	if (any) {
		s->history_given.v = now;
		fold_kick(&s->fold_queue);
	}
	return any || (store_gives_back(s) && now - s->history_given.v < GIVE_NS_MAX);
}
