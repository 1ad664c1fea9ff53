/* SPDX-License-Identifier: Apache-2.0 */
/* Construction and teardown of a store, shared by format, open and close. */
#ifndef TS_STORE_CORE_H
#define TS_STORE_CORE_H

#include "engine/store/state/store_state.h"

/* From when the store is ready to its end; store_opts.disk_stall_ms of 0: none. -ERR_NOMEM. */
int stall_watch_open(struct store *s, struct stall_watch **ret);
void stall_watch_close(struct stall_watch **w);
MUST_CHECK int store_create(struct env *env, struct disk *disk, const struct store_opts *opts,
			    struct store **ret);
MUST_CHECK int store_create_parts(
	struct store *s); /* after the superblock is known: space, cache, ... */
void store_free(struct store **s);
void store_opening_abandon(struct store *s);

#endif
