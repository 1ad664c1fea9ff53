/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Journal watermarks.
 *
 * A disk cannot show that its newest records are missing.  Before a write is acknowledged, we
 * therefore copy the journal's durable LSN to a table in host memory, which costs one store
 * instruction.  The next process on this machine compares each journal with its watermark.
 *
 * The table describes the store only if every process that opened the store has updated it.  It
 * names the incarnation of the last one, and starts empty when the superblock has another.
 *
 * A process can be killed between any two assignments.  The table is volatile to keep their order.
 */
#include "engine/store/watermark.h"

#include <string.h>

#include "engine/base/log.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define WATERMARK_MAGIC UINT64_C(0x314b524d52545754) /* changes with the layout */
#define WATERMARK_SLOTS 1360u

struct watermark_id {
	uint64_t word[2];
};

struct watermark_slot {
	struct watermark_id group;
	uint64_t lsn; /* 0: the slot is free */
};

struct watermark_table {
	uint64_t magic;
	struct watermark_id store;
	uint64_t lineage;
	uint64_t incarnation;
	uint64_t
		previous; /* still in the superblock if that process ended while opening the store */
	struct watermark_slot slots[WATERMARK_SLOTS];
};

static_assert(sizeof(struct watermark_table) <= WATERMARK_BYTES, "the table fits");

static struct watermark_id id_of(const struct uuid *uuid)
{
	struct watermark_id id;

	memcpy(&id, uuid->b, sizeof(id));
	return id;
}

static struct uuid uuid_of(struct watermark_id id)
{
	struct uuid uuid;

	memcpy(uuid.b, &id, sizeof(id));
	return uuid;
}

static bool names(struct watermark_id id, const struct uuid *uuid)
{
	return memcmp(&id, uuid->b, sizeof(id)) == 0;
}

static volatile struct watermark_slot *slot_find(const struct store *s, const struct uuid *group)
{
	volatile struct watermark_table *t = s->watermarks.table;

	for (uint32_t i = 0; t != NULL && i < WATERMARK_SLOTS; i++)
		if (t->slots[i].lsn != 0 && names(t->slots[i].group, group))
			return &t->slots[i];
	return NULL;
}

static volatile struct watermark_slot *slot_of(struct replica *r)
{
	struct replica_watermark *w = &r->watermark;

	if (r->staging || r->deleted)
		return NULL;
	if (!w->searched)
		w->slot = slot_find(r->s, &r->group);
	w->searched = true;
	return w->slot;
}

/* Take a free slot, or else one whose replica has vanished.  There are more slots than groups. */
static volatile struct watermark_slot *slot_take(struct replica *r)
{
	for (uint32_t i = 0; i < 2 * WATERMARK_SLOTS; i++) {
		volatile struct watermark_slot *slot =
			&r->s->watermarks.table->slots[i % WATERMARK_SLOTS];
		struct uuid owner = uuid_of(slot->group);

		if (slot->lsn != 0 &&
		    (i < WATERMARK_SLOTS || store_find_replica(r->s, &owner, false) != NULL))
			continue;
		slot->lsn = 0;
		slot->group = id_of(&r->group);
		return slot;
	}
	return NULL;
}

struct lsn watermark_get(struct replica *r)
{
	volatile struct watermark_slot *slot = slot_of(r);

	return (struct lsn){slot != NULL ? slot->lsn : 0};
}

struct lsn watermark_find(const struct store *s, const struct uuid *group)
{
	volatile struct watermark_slot *slot = slot_find(s, group);

	return (struct lsn){slot != NULL ? slot->lsn : 0};
}

void watermark_set(struct replica *r)
{
	uint64_t durable = journal_durable(r->journal).v;

	if (r->s->watermarks.table == NULL || r->staging || r->deleted)
		return;
	if (durable == 0)
		watermark_remove(r);
	else if (slot_of(r) == NULL)
		r->watermark.slot = slot_take(r);
	if (r->watermark.slot != NULL)
		r->watermark.slot->lsn = durable;
}

void watermark_remove(struct replica *r)
{
	if (slot_of(r) != NULL)
		r->watermark.slot->lsn = 0;
	r->watermark.slot = NULL;
}

void watermark_raise(struct replica *r)
{
	volatile struct watermark_slot *slot = slot_of(r);
	uint64_t durable = journal_durable(r->journal).v;

	if (slot != NULL && durable > slot->lsn)
		slot->lsn = durable;
}

uint64_t watermark_lineage(const struct store *s)
{
	return s->watermarks.lineage;
}

static void table_clear(struct store *s)
{
	volatile struct watermark_table *t = s->watermarks.table;

	t->magic = 0;
	for (uint32_t i = 0; i < WATERMARK_SLOTS; i++)
		t->slots[i].lsn = 0;
	t->store = id_of(&s->uuid);
	t->lineage = s->watermarks.lineage;
}

static void report_short_journals(struct store *s)
{
	LIST_FOR_EACH(link, &s->entries) {
		struct replica *r = container_of(link, struct replica_entry, link)->r;
		uint64_t mark = watermark_get(r).v, tail = journal_tail(r->journal).v;

		if (mark > tail)
			log_warn(s->env->log, "store",
				 "group %s: the journal ends at LSN %llu, but reached LSN %llu "
				 "before the restart",
				 r->name, (unsigned long long)tail, (unsigned long long)mark);
	}
}

void watermarks_open(struct store *s, uint64_t stored, uint64_t next)
{
	volatile struct watermark_table *t = s->device->host_memory;

	s->watermarks.lineage = next;
	if (t == NULL || s->device->host_memory_bytes < sizeof(*t))
		return;
	s->watermarks.table = t;
	if (t->magic != WATERMARK_MAGIC || !names(t->store, &s->uuid) ||
	    (t->incarnation != stored && t->previous != stored))
		table_clear(s);
	t->previous = stored;
	t->incarnation = next;
	t->magic = WATERMARK_MAGIC;
	s->watermarks.lineage = t->lineage;
	report_short_journals(s);
}
