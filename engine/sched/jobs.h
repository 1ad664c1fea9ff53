/* SPDX-License-Identifier: Apache-2.0 */
/* The read rates of scrubs, comparisons and backups; see jobs.c. */
#ifndef TS_SCHED_JOBS_H
#define TS_SCHED_JOBS_H

#include "engine/base/counters.h"
#include "engine/sched/budget.h"

/* One per site, for all threads. */
struct site_activity {
	/* Takes the time at which a store was last in use, and returns the latest of any store. */
	struct mono_ns (*share)(struct site_activity *a, struct mono_ns used);
};

/* One per store.  Starts zeroed, with the first two set. */
struct sched_jobs {
	const struct counters *counters;       /* for the clients' latency */
	const struct sched_budget *budgets[2]; /* whose clients may be waiting; NULL: none */
	uint64_t bytes_s;		       /* of all jobs, while clients are active */
	uint64_t requests;		       /* of clients, at the last look */
	struct mono_ns active_until;
	struct site_activity *site; /* may be NULL */
	uint64_t operations;	    /* of clients and the disk's writes, at the last tick */
	struct mono_ns site_used;   /* by any of its stores */
	struct hist seen[2];	    /* reads and writes, when the interval began */
	uint64_t baseline_ns[2];    /* their 99th percentiles in the last rest */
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
	bool peer_is_busy;		  /* it reads at another site too, which is in use */
};

struct sched_progress {
	uint64_t done, total; /* bytes of data, or of the volumes for an incremental backup */
	uint64_t read_bytes;
	uint64_t allocated_bytes; /* in the snapshot */
};

/* The cap of a scrub or comparison, given scrub.bandwidth (0: not set) and whether a command has started it. */
static inline uint64_t sched_check_cap(uint64_t configured_bytes_s, bool is_requested)
{
	return configured_bytes_s != 0 || is_requested ? configured_bytes_s : SCHED_SCRUB_BYTES_S;
}

/* Call it regularly, with the number of writes that the store's disk has had. */
void sched_jobs_tick(struct sched_jobs *s, uint64_t disk_writes, struct mono_ns now);
/* Whether any store of the site has just served a client or stored a peer's writes. */
bool sched_site_is_busy(const struct sched_jobs *s, struct mono_ns now);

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
