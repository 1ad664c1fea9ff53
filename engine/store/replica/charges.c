/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The charges of admitted writes.
 *
 * A replica sums its charges in a short list, with one entry for the writes between two checkpoints.
 * An entry is settled when destaging has passed it.  A sweep passes it only after a whole revolution,
 * but allocates the space of each slice as it goes.  So an entry also records what each slice owes,
 * and that part is settled with the slice's window.  Otherwise the same space would count twice.
 */
#include "engine/store/replica/charges.h"

#include <string.h>

#include "engine/port/clock.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/state/store_state.h"

uint64_t store_admitted_bytes(const struct store *s)
{
	return charge_bytes(s->ledger.blocks, s->ledger.pages);
}

/* What does not fit 32 bits is settled with its entry. */
static void slice_add(struct slice_charge *sum, struct charge c)
{
	if (sum->blocks + c.blocks <= UINT32_MAX && sum->pages + c.pages <= UINT32_MAX &&
	    sum->growth + c.growth <= UINT32_MAX)
		*sum = (struct slice_charge){(uint32_t)(sum->blocks + c.blocks),
					     (uint32_t)(sum->pages + c.pages),
					     (uint32_t)(sum->growth + c.growth)};
}

static struct charge charge_of(struct slice_charge c)
{
	return (struct charge){c.blocks, c.pages, c.growth};
}

void ledger_attribute(const struct replica *r, const struct record_extent *x,
		      const struct charge *c, struct slice_charge slices[INDEX_SLICES])
{
	if (x->block / LEAF_BLOCKS == (x->block + x->count - 1) / LEAF_BLOCKS)
		slice_add(&slices[index_slice_of(x->volume, x->block, sweep_slice_shift(r->s))],
			  *c);
}

static void entry_add(struct ledger_entry *e, struct lsn lsn, const struct charge *c,
		      const struct slice_charge *slices)
{
	e->lsn = lsn;
	charge_add(&e->charge, c);
	for (uint32_t i = 0; slices != NULL && i < INDEX_SLICES; i++)
		if (slices[i].blocks != 0 || slices[i].pages != 0 || slices[i].growth != 0)
			slice_add(&e->slices[i], charge_of(slices[i]));
}

static void entry_remove(struct replica_ledger *l, uint32_t i)
{
	memmove(l->entries + i, l->entries + i + 1, (--l->count - i) * sizeof(l->entries[0]));
}

/* Join the two neighbors that cover the least journal. */
static void entries_merge(struct replica_ledger *l)
{
	const struct ledger_entry *e = l->entries;
	uint32_t best = 1;

	for (uint32_t i = 2; i + 1 < l->count; i++)
		if (e[i + 1].lsn.v - e[i - 1].lsn.v < e[best + 1].lsn.v - e[best - 1].lsn.v)
			best = i;
	entry_add(&l->entries[best], e[best + 1].lsn, &e[best + 1].charge, e[best + 1].slices);
	entry_remove(l, best + 1);
}

static void totals_add(struct replica *r, const struct charge *c)
{
	r->ledger.growth += c->growth;
	r->s->ledger.blocks += c->blocks;
	r->s->ledger.pages += c->pages;
	space_set_committed(r->s->space, store_admitted_bytes(r->s));
}

void ledger_charge(struct replica *r, struct lsn lsn, const struct charge *c,
		   const struct slice_charge *slices)
{
	struct replica_ledger *l = &r->ledger;
	uint64_t next = checkpoint_capture_seq(&r->s->progress) + r->s->progress.limits;

	if (c->blocks == 0 && c->pages == 0 && c->growth == 0)
		return;
	/* Destaging advances to the commit LSN of a checkpoint or limit, so entries follow those. */
	if (l->count == 0 || l->checkpoint != next) {
		if (l->count == LEDGER_ENTRIES)
			entries_merge(l);
		l->entries[l->count++] = (struct ledger_entry){0};
		l->checkpoint = next;
	}
	entry_add(&l->entries[l->count - 1], lsn, c, slices);
	totals_add(r, c);
}

static void release(struct replica *r, struct charge *from, struct charge c)
{
	from->blocks -= c.blocks;
	from->pages -= c.pages;
	from->growth -= c.growth;
	r->ledger.growth -= c.growth;
	r->s->ledger.blocks -= c.blocks;
	r->s->ledger.pages -= c.pages;
}

void ledger_charge_split(struct replica *r, const struct charge *c)
{
	assert(r->ledger.split.blocks == 0 && r->ledger.split.growth == 0);
	r->ledger.split = *c;
	totals_add(r, c);
}

static void end_split(struct replica *r, struct lsn lsn)
{
	const struct charge c = r->ledger.split;

	release(r, &r->ledger.split, c);
	if (r->entry != NULL && r->entry->folded.v <= lsn.v)
		ledger_charge(r, lsn, &c, NULL);
	space_set_committed(r->s->space, store_admitted_bytes(r->s));
}

void replica_admit_last_piece(struct replica *r)
{
	end_split(r, journal_tail(r->journal));
}

void replica_admit_abandon(struct replica *r)
{
	end_split(r, (struct lsn){journal_tail(r->journal).v - 1});
}

void ledger_settle_slice(struct replica *r, uint32_t slice, struct lsn lsn)
{
	for (uint32_t i = 0; i < r->ledger.count && r->ledger.entries[i].lsn.v < lsn.v; i++) {
		struct ledger_entry *e = &r->ledger.entries[i];

		release(r, &e->charge, charge_of(e->slices[slice]));
		e->slices[slice] = (struct slice_charge){0};
	}
}

void ledger_settle(struct replica *r, struct lsn lsn)
{
	struct replica_ledger *l = &r->ledger;
	struct lsn tail = journal_tail(r->journal);

	/* A charge beyond the tail belongs to a record that was cut. */
	while (l->count > 0 && (l->entries[0].lsn.v < lsn.v || l->entries[0].lsn.v > tail.v)) {
		release(r, &l->entries[0].charge, l->entries[0].charge);
		entry_remove(l, 0);
	}
	for (uint32_t i = 0; i < r->volume_count; i++)
		if (r->volumes[i].map != NULL && r->volumes[i].map->grace_blocks != 0 &&
		    store_writable_bytes(r->s) > usage_margin_bytes(r->s))
			r->volumes[i].map->grace_blocks = 0;
	r->s->ledger.advanced.v = clock_now(r->env->clock).v;
	space_set_committed(r->s->space, store_admitted_bytes(r->s));
}
