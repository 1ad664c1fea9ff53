/* SPDX-License-Identifier: Apache-2.0 */
/* The store's side of admission.h: the space that admitted writes will need when they are destaged. */
#ifndef TS_STORE_LEDGER_H
#define TS_STORE_LEDGER_H

#include "engine/store/admission.h"

#define LEDGER_ENTRIES 24u /* more than the checkpoints of a sweep's revolution */
#define LEDGER_LEAF_GROUPS 8192u

struct charge {
	uint64_t blocks; /* of new data or reservations */
	uint64_t pages;	 /* of new metadata */
	uint64_t growth; /* blocks that count against the quota */
};

struct replica_ledger {
	struct ledger_entry {
		struct lsn lsn; /* settled once destaging has passed the record that begins here */
		struct charge charge;
	} entries[LEDGER_ENTRIES]; /* oldest first */
	uint32_t count;
	uint64_t checkpoint;	 /* that was next when the newest entry was made */
	uint64_t growth;	 /* the sum over the entries */
	struct lsn reshaped;	 /* end of the last record that can change what the maps share */
	struct lsn trimmed;	 /* within the last record that discards blocks */
	uint64_t admitted_chain; /* of the last record that a follower admitted */
	struct op op;		 /* waits for `load` */
	struct replica_allocated load; /* brings a leaf into the cache */
};

struct store_ledger {
	uint64_t blocks, pages;	 /* the sums over all replicas */
	uint64_t reserved_bytes; /* for volumes */
	struct mono_ns settled;	 /* when a charge was settled last */
	struct mono_ns urgent_until;
	/* A cache of the leaves whose pages are paid for, by their inner page. */
	struct charged_leaves {
		uint64_t key, leaves;
		struct lsn first; /* the entry expires with the charge of this record */
	} charged[LEDGER_LEAF_GROUPS];
};

/* usage.c */
void usage_refresh(struct store *s); /* after maps or volumes have changed */
uint64_t usage_margin_bytes(const struct store *s);
/* The space for new data, before reservations are subtracted. */
uint64_t usage_room_bytes(const struct store *s, bool follower);

#endif
