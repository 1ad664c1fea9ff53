/* SPDX-License-Identifier: Apache-2.0 */
/* Discarding the free space of a store on its device. */
#ifndef TS_STORE_DISCARD_H
#define TS_STORE_DISCARD_H

#include "engine/store/store.h"

struct discard;

/* When the store is ready.  *ret is NULL if it is not to discard.  Returns 0 or -ERR_NOMEM. */
MUST_CHECK int discard_open(struct store *s, struct discard **ret);
/* Of a closing store.  If a discard is in flight, `wake` is woken when it has ended. */
bool discard_is_idle(struct discard *d, struct op *wake);
void discard_close(struct discard **d);

#endif
