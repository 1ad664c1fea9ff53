/* SPDX-License-Identifier: Apache-2.0 */
/* The store's side of the list of unreadable blocks. */
#ifndef TS_STORE_UNREADABLE_STATE_H
#define TS_STORE_UNREADABLE_STATE_H

#include "engine/store/unreadable.h"

struct label_set;
struct record_view;
struct replica;

struct unreadable_list {
	struct unreadable_range *ranges; /* allocated with the first one */
	uint32_t count;
	uint64_t version;
};

/* Call this for each committed write. */
void unreadable_note_write(struct replica *r, const uint8_t *header,
			   const struct record_view *view);
/* Add the replica's ranges to a set of labels for the checkpoint.  Returns 0 or -ERR_NOMEM. */
MUST_CHECK int unreadable_to_labels(const struct replica *r, struct label_set *set);
/* Move such labels from the replica's set to the list. */
void unreadable_from_labels(struct replica *r);

#endif
