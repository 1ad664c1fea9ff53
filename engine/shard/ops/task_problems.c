/* SPDX-License-Identifier: Apache-2.0 */
/* The problems of tasks, which engine/daemon/admin/task_health.c publishes. */
#include "engine/shard/ops/task_problems.h"

#include <stdlib.h>

#include "engine/shard/state/shard.h"

struct task_problems {
	uint32_t count;
	struct task_problem items[];
};

bool task_problems_set(struct conductor *c, const struct task_problem *list, uint32_t count)
{
	struct task_problems *copy = malloc(sizeof(*copy) + count * sizeof(*list));

	if (copy == NULL)
		return false;
	for (copy->count = 0; copy->count < count; copy->count++)
		copy->items[copy->count] = list[copy->count];
	free(c->task_problems);
	c->task_problems = copy;
	return true;
}

void task_problems_apply(const struct conductor *c, const struct uuid *group,
			 struct group_health *health)
{
	bool serves = health->serves;

	for (uint32_t i = 0; serves && c->task_problems != NULL && i < c->task_problems->count;
	     i++) {
		const struct task_problem *p = &c->task_problems->items[i];

		if (uuid_equal(&p->group, group) && p->health.severity > health->severity)
			*health = p->health;
	}
	health->serves = serves;
}
