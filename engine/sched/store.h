/* SPDX-License-Identifier: Apache-2.0 */
/* The budgets of one store's disk.  Those of its peers belong to engine/repl. */
#ifndef TS_SCHED_STORE_H
#define TS_SCHED_STORE_H

#include "engine/sched/budget.h"

struct sched_store {
	struct sched_contention contention;
	struct sched_budget reads, writes; /* apart, because only writes wait for a flush */
	struct sched_reports reports;
};

static inline void sched_store_init(struct sched_store *s)
{
	sched_budget_init(&s->reads, SCHED_DISK_READ, &s->contention);
	sched_budget_init(&s->writes, SCHED_DISK_WRITE, &s->contention);
	s->reads.share.reports = s->writes.share.reports = &s->reports;
}

#endif
