/* SPDX-License-Identifier: Apache-2.0 */
/* The space that admitted writes hold until they are destaged; see charges.c. */
#ifndef TS_STORE_CHARGES_H
#define TS_STORE_CHARGES_H

#include "engine/store/state/replica_state.h"

/* A page needs its place and one for its next version. */
static inline uint64_t charge_bytes(uint64_t blocks, uint64_t pages)
{
	return (blocks + 2 * pages) * BLOCK_BYTES;
}

static inline void charge_add(struct charge *sum, const struct charge *c)
{
	sum->blocks += c->blocks;
	sum->pages += c->pages;
	sum->growth += c->growth;
}

/* Add the charge of an extent to its slice.  An extent that spans leaves belongs to none. */
void ledger_attribute(const struct replica *r, const struct record_extent *x,
		      const struct charge *c, struct slice_charge slices[INDEX_SLICES]);
/* Charge the record that begins at `lsn`.  `slices` are parts of `c`, or NULL. */
void ledger_charge(struct replica *r, struct lsn lsn, const struct charge *c,
		   const struct slice_charge *slices);
/* Charge a write that will take several records. */
void ledger_charge_split(struct replica *r, const struct charge *c);

#endif
