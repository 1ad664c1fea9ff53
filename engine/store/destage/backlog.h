/* SPDX-License-Identifier: Apache-2.0 */
/* The windows that await a checkpoint; see backlog.c. */
#ifndef TS_STORE_BACKLOG_H
#define TS_STORE_BACKLOG_H

#include "engine/store/journal/index.h"

struct store;

constexpr uint32_t BACKLOG_WINDOWS_MAX = 8; /* unless backlog_can_wait */

/* All zero after a checkpoint. */
struct backlog {
	uint32_t windows;
	uint32_t small_windows; /* those of them that had hardly any content */
	uint64_t items;
	struct mono_ns since; /* the end of the first window */
};

void backlog_add(struct backlog *b, const struct store *s, const struct index_window *w);
/* Should the windows of further replicas share the next checkpoint? */
bool backlog_is_shared(const struct backlog *b, const struct store *s);
/* Should the dirty map pages collect more changes, unless a replica wants a checkpoint? */
bool backlog_can_wait(const struct backlog *b, const struct store *s);

#endif
