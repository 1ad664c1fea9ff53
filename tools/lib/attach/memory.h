/* SPDX-License-Identifier: Apache-2.0 */
/* Locked memory of the attach helper. */
#ifndef TS_ATTACH_MEMORY_H
#define TS_ATTACH_MEMORY_H

#include "engine/base/buf.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"

enum { MEMORY_BUFS_4K = 512, MEMORY_BUFS_64K = 64, MEMORY_BUFS_1M = 32 };

/* Starts zeroed. */
struct helper_memory {
	struct op op;
	struct env *env;
	struct timer timer;
	bool used; /* since the timer was armed */
};

void memory_start(struct helper_memory *m, struct env *env, bool uses_tls);
/* Called for every client request. */
void memory_use(struct helper_memory *m);
void memory_stop(struct helper_memory *m); /* need not have been started */

#endif
