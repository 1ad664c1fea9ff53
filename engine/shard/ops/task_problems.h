/* SPDX-License-Identifier: Apache-2.0 */
/* A store's copy of the problems of backups and other tasks, for its answers about the cluster. */
#ifndef TS_OPS_TASK_PROBLEMS_H
#define TS_OPS_TASK_PROBLEMS_H

#include "engine/shard/state/status.h"

struct conductor;

struct task_problem {
	struct uuid group;
	struct group_health health; /* `serves` is unused */
};

/* Replace the list.  Returns false, and keeps the old one, if there is no memory. */
bool task_problems_set(struct conductor *c, const struct task_problem *list, uint32_t count);
/* Put the group's entry into `health` if it is more severe. */
void task_problems_apply(const struct conductor *c, const struct uuid *group,
			 struct group_health *health);

#endif
