/* SPDX-License-Identifier: Apache-2.0 */
/* The store's side of admission.h: the space that admitted writes will need when they are destaged. */
#ifndef TS_STORE_LEDGER_H
#define TS_STORE_LEDGER_H

#include "engine/store/admission.h"
#include "engine/store/journal/index.h"

#define LEDGER_ENTRIES 24u /* more than the checkpoints of a sweep's revolution */
#define LEDGER_LEAF_GROUPS 8192u

struct charge {
	uint64_t blocks; /* of new data or reservations */
	uint64_t pages;	 /* of new metadata */
	uint64_t growth; /* blocks that count against the quota */
};

/* The part of a charge that is for the leaves of one slice of a sweep. */
struct slice_charge {
	uint32_t blocks, pages, growth;
};

struct replica_ledger {
	struct ledger_entry {
		struct lsn lsn; /* settled once destaging has passed the record that begins here */
		struct charge charge;
		struct slice_charge slices[INDEX_SLICES];
	} entries[LEDGER_ENTRIES]; /* oldest first */
	uint32_t count;
	struct charge split;	 /* of a write whose last record is yet to come; in no entry */
	uint64_t checkpoint;	 /* that was next when the newest entry was made */
	uint64_t growth;	 /* the sum over the entries */
	struct lsn reshaped;	 /* end of the last record that can change what the maps share */
	struct lsn trimmed;	 /* within the last record that discards blocks */
	uint64_t admitted_chain; /* of the last record that a follower admitted */
	struct op op;		 /* waits for `load` */
	struct replica_allocated load; /* brings a leaf into the cache */
};

/* What is known about the leaves of one inner page, a bit for each; see replica/page_charge.c. */
struct leaf_group {
	uint64_t key;
	uint64_t own_leaf, own_addresses; /* the map alone has this page */
	uint64_t paid;			  /* an admitted write has been charged for its pages */
	struct lsn paid_since;		  /* `paid` expires with the charge of this record */
};

struct store_ledger {
	uint64_t blocks, pages;	 /* the sums over all replicas */
	uint64_t reserved_bytes; /* for volumes */
	struct mono_ns advanced; /* when destaging last finished a batch or settled a charge */
	struct mono_ns urgent_until;
	struct leaf_group leaf_groups[LEDGER_LEAF_GROUPS]; /* a cache */
};

/* usage.c */
void usage_refresh(struct store *s); /* after maps or volumes have changed */
uint64_t usage_margin_bytes(const struct store *s);
uint64_t usage_less_metadata(uint64_t free_bytes); /* the part of it that data can take */
/* The space for new data, before reservations are subtracted. */
uint64_t usage_room_bytes(const struct store *s, bool follower);
uint64_t usage_reserved_room_bytes(const struct store *s); /* for writes to reserved space */
/* leaf_own for an import.  -ERR_FULL also if its pages would take space that is promised to others. */
struct leaf;
MUST_CHECK int usage_import_leaf_own(const struct replica *staging, struct leaf *l);

/* Only the live, unshared, reserved and provisioned bytes are complete. */
struct replica_usage replicas_usage(const struct store *s);

#endif
