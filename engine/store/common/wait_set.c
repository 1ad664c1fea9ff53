/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waiting for more completions than an operation has bits.
 *
 * The slots are the wait bits of a few helper operations, called lanes, which pass each wake-up on to
 * the owner.  When the owner's bit is clear, no lane is queued, so the set can then be freed.
 */
#include "engine/store/common/wait_set.h"

#include "engine/base/attr.h"

static void finish_if_idle(struct wait_set *set)
{
	for (uint32_t i = 0; i < ARRAY_COUNT(set->lanes); i++)
		if (set->lanes[i].op.waits != 0)
			return;
	for (uint32_t i = 0; i < ARRAY_COUNT(set->lanes); i++)
		op_unqueue(&set->lanes[i].op);
	if (completion_armed(&set->idle))
		completion_fire(&set->idle, 0);
}

static void lane_step(struct op *op)
{
	struct wait_set *set = container_of(op, struct wait_lane, op)->set;

	op_wake(set->owner);
	finish_if_idle(set);
}

void wait_set_init(struct wait_set *set, struct op *owner, uint32_t bit)
{
	*set = (struct wait_set){.owner = owner, .bit = bit};
	for (uint32_t i = 0; i < ARRAY_COUNT(set->lanes); i++) {
		op_init(&set->lanes[i].op, owner->ready, lane_step);
		set->lanes[i].set = set;
	}
}

uint32_t wait_set_free_slot(const struct wait_set *set)
{
	uint32_t i = 0;

	assert(set->count < WAIT_SET_SLOTS);
	while (set->lanes[i].taken == UINT32_MAX)
		i++;
	return i * WAIT_LANE_SLOTS + (uint32_t)__builtin_ctz(~set->lanes[i].taken);
}

void wait_set_arm(struct wait_set *set, uint32_t slot, struct completion *c)
{
	struct wait_lane *lane = &set->lanes[slot / WAIT_LANE_SLOTS];
	uint32_t bit = 1u << slot % WAIT_LANE_SLOTS;

	assert((lane->taken & bit) == 0);
	lane->taken |= bit;
	set->count++;
	completion_arm(c, &lane->op, bit);
	if (!completion_armed(&set->idle))
		completion_arm(&set->idle, set->owner, set->bit);
}

bool wait_set_collect(struct wait_set *set, uint32_t *ret_slot)
{
	for (uint32_t i = 0; i < ARRAY_COUNT(set->lanes); i++) {
		struct wait_lane *lane = &set->lanes[i];
		uint32_t fired = lane->taken & ~lane->op.waits;

		if (fired == 0)
			continue;
		*ret_slot = i * WAIT_LANE_SLOTS + (uint32_t)__builtin_ctz(fired);
		lane->taken &= ~(fired & -fired);
		if (--set->count == 0)
			finish_if_idle(set);
		return true;
	}
	return false;
}

void wait_set_discard(struct wait_set *set)
{
	for (uint32_t slot; wait_set_collect(set, &slot);)
		;
}
