/* SPDX-License-Identifier: Apache-2.0 */
/* The map pages that a write can add; see page_charge.c. */
#ifndef TS_STORE_PAGE_CHARGE_H
#define TS_STORE_PAGE_CHARGE_H

#include "engine/store/map/map.h"
#include "engine/store/replica.h"

/* Do the maps show what a write that is appended now will find? */
bool maps_are_current(const struct replica *r);
/* The pages that an extent can need, unless an earlier write has paid.  `pay`: this one now has. */
uint64_t page_charge(struct replica *r, const struct record_extent *x, bool pay);
/* The most pages that a trim can add. */
uint64_t page_charge_trim(struct replica *r, const struct record_extent *x);
/* Destaging has changed this leaf, which is private. */
void page_charge_note_leaf(struct replica *r, const struct leaf *l);

#endif
