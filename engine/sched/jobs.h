/* SPDX-License-Identifier: Apache-2.0 */
/* The read rates of scrubs, comparisons and backups; see jobs.c. */
#ifndef TS_SCHED_JOBS_H
#define TS_SCHED_JOBS_H

#include <stdbool.h>

#include "engine/base/counters.h"
#include "engine/sched/budget.h"

/* One per store.  Starts zeroed, with the first two set. */
struct sched_jobs {
	const struct counters *counters;       /* for the clients' latency */
	const struct sched_budget *budgets[2]; /* whose clients may be waiting; NULL: none */
	uint64_t bytes_s;		       /* of all jobs, while clients are active */
	uint64_t requests;		       /* of clients, at the last look */
	struct mono_ns active_until;
	struct hist seen[2];	 /* reads and writes, when the interval began */
	uint64_t baseline_ns[2]; /* their 99th percentiles in the last rest */
	/* The current interval. */
	uint32_t interval; /* its number in the cycle */
	struct mono_ns began, ends;
	uint64_t bytes, weights, previous_weights;
};

/* Starts zeroed, with the first three set. */
struct sched_job {
	struct sched_jobs *jobs; /* NULL: only the cap applies */
	enum sched_job_class class;
	uint64_t cap_bytes_s;		  /* 0: none */
	struct mono_ns due;		  /* of its next read */
	uint64_t needed_bytes_s;	  /* to meet the deadline */
	struct mono_ns halfway, deadline; /* 0: there is none */
	struct mono_ns counted_in;	  /* the interval */
	bool has_looked;		  /* until then, the clients' requests may be old */
};

struct sched_progress {
	uint64_t done, total; /* bytes of data, or of the volumes for an incremental backup */
	uint64_t read_bytes;
	uint64_t allocated_bytes; /* in the snapshot */
};

/* Aim to end within this time; 0 means no limit. */
void sched_job_set_deadline(struct sched_job *j, uint32_t within_s, struct mono_ns now);
/* Raise the floor to the rate that meets the deadline.  Call it regularly. */
void sched_job_plan(struct sched_job *j, const struct sched_progress *progress, struct mono_ns now);
/*
 * The job reads this much, which has kept the thread busy for `took_ns` if that is known.  Sets `due`, and
 * returns whether clients are active.
 */
bool sched_job_charge(struct sched_job *j, uint64_t bytes, uint64_t took_ns, struct mono_ns now);

#endif
