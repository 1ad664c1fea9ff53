/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/volume/throttle.h: what the clients of one volume may do per second, all together (volume set).
 *
 * Whatever reads or changes content has a turn, in order of arrival; with a limit the turns of what is too much come later.
 * What was not used is kept for THROTTLE_BURST_NS.  Nothing else waits: no flush, no other volume, no thread.
 */
#ifndef TS_VOLUME_THROTTLE_H
#define TS_VOLUME_THROTTLE_H

#include "engine/base/list.h"
#include "engine/base/op.h"
#include "engine/sched/policy/bucket.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "proto/volume_options.h"

#define THROTTLE_BURST_NS (250 * MS_NS)

struct throttle {
	/* fields are private */
	struct clock *clock;
	struct op op;
	struct timer timer;
	struct list waiting;
	struct bucket ios, bytes;
};

struct turn {
	/* fields are private */
	struct list_link link;
	struct op *op; /* woken when it has come */
	uint64_t bytes;
};

void throttle_init(struct throttle *t, struct env *env);
/* Nobody waits, or the world is dead. */
void throttle_fini(struct throttle *t);
/* The limits of o from now on, for those that wait, too. */
void throttle_limit(struct throttle *t, const struct volume_options *o);
/* An operation that moves so many bytes asks for its turn: it has come at once, or op is woken. */
void throttle_enter(struct throttle *t, struct turn *turn, uint64_t bytes, struct op *op);
static inline bool throttle_may_run(const struct turn *turn)
{
	return !list_linked(&turn->link);
}
/* It ends, whether its turn had come or not. */
void throttle_leave(struct throttle *t, struct turn *turn);
/* Operations that wait look whether they still shall run. */
void throttle_wake(struct throttle *t);

#endif
