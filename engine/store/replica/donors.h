/* SPDX-License-Identifier: Apache-2.0 */
/* Finding the maps that may already hold the blocks of an import. */
#ifndef TS_STORE_DONORS_H
#define TS_STORE_DONORS_H

#include "engine/store/replica.h"
#include "engine/store/state/donor_state.h"

#define DONORS_OPEN_MAX 16u
#define DONORS_TRIED_MAX 32u

struct donors; /* of a store */

/* An open donor.  Its map stays valid until it is closed, except that its volume may be deleted. */
struct donor {
	struct donor_id id;
	struct map *map;	   /* NULL: closed */
	struct replica *replica;   /* of a live or staged volume */
	struct snapshot *snapshot; /* otherwise */
	uint32_t slot;
	bool thick;
};

/* The candidates of one import, in the order in which they are tried. */
struct donor_search {
	struct donor_id self, ids[DONORS_TRIED_MAX];
	uint32_t count, next;
	uint32_t lookup; /* the next block to look up by its fingerprint */
	uint32_t swept;
};

MUST_CHECK int donors_open(struct store *s, struct donors **ret);
void donors_close(struct donors **d);

/* False if the import's volume no longer exists. */
bool donor_search_begin(struct donor_search *q, const struct replica_import *im);
void donor_search_add(struct donor_search *q, const struct donor_id *id);
/* The next candidate for the blocks whose bit is set in `wanted`; false if there is none. */
bool donor_search_next(struct donors *d, struct donor_search *q, const struct replica_import *im,
		       const uint64_t *wanted, struct donor_id *ret);
/* This donor had some blocks for the staging replica. */
void donor_promote(struct replica *staging, const struct donor_id *id);
/* No donor had these blocks, so they were written, and later imports can find them. */
void donors_record(struct donors *d, const struct donor_search *q, const struct replica_import *im,
		   const uint64_t *written);

/* False if the map no longer exists, is damaged, or must not share with this import. */
bool donor_open(struct donors *d, const struct donor_id *id, const struct replica_import *im,
		struct donor *ret);
bool donor_is_current(const struct donor *donor);
void donor_close(struct donors *d, struct donor *donor);

#endif
