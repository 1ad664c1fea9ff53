/* SPDX-License-Identifier: Apache-2.0 */
/* The writable space that purging maintains. */
#ifndef TS_STORE_HEADROOM_H
#define TS_STORE_HEADROOM_H

#include <stdint.h>

struct store;

/* How much is missing to STORE_ROOM_LITTLE.  What merging has duplicated is no reason to purge. */
uint64_t store_missing_headroom(const struct store *s);
/* Something waits for space: for the next minutes, merging takes none of what deletions free. */
void store_note_space_claim(struct store *s);

#endif
