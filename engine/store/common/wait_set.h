/* SPDX-License-Identifier: Apache-2.0 */
/* Many completions behind one wait bit of an operation; see wait_set.c. */
#ifndef TS_STORE_WAIT_SET_H
#define TS_STORE_WAIT_SET_H

#include "engine/base/op.h"

#define WAIT_SET_SLOTS 128u
#define WAIT_LANE_SLOTS 32u

struct wait_set {
	uint32_t count; /* slots that are armed or not yet collected; the rest is private */
	uint32_t bit;
	struct op *owner;
	struct completion idle;
	struct wait_lane {
		struct op op;
		struct wait_set *set;
		uint32_t taken;
	} lanes[WAIT_SET_SLOTS / WAIT_LANE_SLOTS];
};

/* The owner waits for `bit` while anything is in flight, and is woken by each completion. */
void wait_set_init(struct wait_set *set, struct op *owner, uint32_t bit);
/* The lowest free slot.  There must be one. */
uint32_t wait_set_free_slot(const struct wait_set *set);
void wait_set_arm(struct wait_set *set, uint32_t slot, struct completion *c);
/* Free a slot whose completion has fired.  Returns false if there is none. */
bool wait_set_collect(struct wait_set *set, uint32_t *ret_slot);
/* Free all such slots. */
void wait_set_discard(struct wait_set *set);

#endif
