/* SPDX-License-Identifier: Apache-2.0 */
/* The budgets of one store's disk.  Those of its peers belong to engine/repl. */
#ifndef TS_SCHED_STORE_H
#define TS_SCHED_STORE_H

#include "engine/sched/jobs.h"

struct sched_store {
	struct sched_contention contention;
	struct sched_budget reads, writes; /* apart, because only writes wait for a flush */
	struct sched_reports reports;
	struct sched_jobs jobs;
};

static inline void sched_store_init(struct sched_store *s, const struct counters *counters)
{
	s->jobs.counters = counters;
	s->jobs.budgets[0] = &s->reads;
	s->jobs.budgets[1] = &s->writes;
	sched_budget_init(&s->reads, SCHED_DISK_READ, &s->contention);
	sched_budget_init(&s->writes, SCHED_DISK_WRITE, &s->contention);
	s->reads.share.reports = s->writes.share.reports = &s->reports;
}

/* A sparse client keeps waiting for the disk, while a deep one causes destaging. */
static inline bool sched_destage_must_yield(const struct sched_store *s, struct mono_ns now)
{
	return (now.v < s->contention.remote_waiting_until.v ||
		sched_sparse_is_waiting(&s->writes, now)) &&
	       (now.v < s->contention.remote_deep_until.v ||
		sched_was_used(&s->writes, SCHED_CLIENT, SCHED_REPORT_NS, now));
}

#endif
