/* SPDX-License-Identifier: Apache-2.0 */
/* The child processes of an agent. */
#ifndef TS_COMMON_JOBS_H
#define TS_COMMON_JOBS_H

#include <sys/types.h>

#include "tools/lib/common/util.h"

#define JOBS_MAX 128u
#define JOB_WARNING_BYTES 256

struct context; /* the program's own state */
struct job;

/* A queue runs one job per group and lane at a time. */
struct job_queue_rules {
	size_t limit, lane_limit;
	json_int_t backoff_s_max;
	json_int_t repeat_s;	 /* after a success; 0: whenever it is offered */
	uint64_t warn_s, kill_s; /* without activity; 0: it uses no target */
	json_int_t backoff_s_min;
	/* A job runs once for each version.  It then rests for as long as it ran, up to this limit,
	 * and the jobs that have waited longest go first.  0: none of that. */
	uint64_t rest_s;
};

struct job_host {
	const struct job_queue_rules *queues;
	int death_signal; /* ends a job, also when the agent dies */
	/* In the child.  `activity` is for the watchdog. */
	int (*run)(const struct context *c, const struct job *job, _Atomic uint64_t *activity,
		   struct ts_error *error);
	/* A new failure or warning. */
	void (*report)(const struct context *c, const char *group, const char *subject,
		       const char *text);
};

struct job {
	unsigned queue;
	const char *kind, *group, *name; /* identify the job */
	uint64_t version;		 /* when this changes, a failed job is retried at once */
	int (*run)(const struct context *c, const struct job *job, struct ts_error *error);
	const void *group_data, *job_data;
	json_t *document;
	uint64_t lane;	    /* jobs that would hang together share one */
	const char *target; /* that it waits for, if any */
	bool urgent;	    /* retry it every few seconds, and keep reporting its failure */
};

struct jobs {
	const struct job_host *host;
	const struct context *context;
	struct job_slot {
		pid_t pid; /* 0: free */
		unsigned queue;
		char group[NAME_BYTES], subject[2 * NAME_BYTES];
		char target[NAME_BYTES];
		uint64_t version, lane, begun_ns;
		uint64_t activity, active_ns; /* the child's counter, and when it last changed */
		bool urgent, wanted, warned;
		bool killed; /* it may be stuck in the kernel */
		char warning[JOB_WARNING_BYTES];
	} slots[JOBS_MAX];
	struct job_report *reports; /* one per slot, shared with the children */
	json_t *failures;
	int lock_fd; /* which children that may hang must not keep; -1: none */
};

MUST_CHECK int jobs_open(struct jobs *j, const struct job_host *host, const struct context *c,
			 struct ts_error *error);
/* State that a job is needed.  It starts unless it is running, backing off or over a limit. */
void jobs_offer(struct jobs *j, const struct job *job);
/* State that a job that uses a target may go on.  An offer implies it. */
void jobs_keep(struct jobs *j, const struct job *job);
/* Offer a copy of `job` for each note in the directory STATE/DIRECTORY, unless `wanted` rejects its name. */
void jobs_offer_notes(struct jobs *j, const char *state, const char *directory,
		      bool (*wanted)(const struct context *c, const char *name),
		      const struct job *job);
void jobs_reap(struct jobs *j);
/* Forget the failures of jobs that were not offered since the last call, and kill the jobs that use
 * a target and were not kept. */
void jobs_forget_unneeded(struct jobs *j);
/* The warning of a running job, or else its last failure, or "".  A NULL name matches any. */
const char *jobs_error(const struct jobs *j, const char *kind, const char *group, const char *name);
bool jobs_has_run(const struct jobs *j, const char *kind, const char *group,
		  const char *name); /* for checks */
size_t jobs_running(const struct jobs *j);
void jobs_kill(struct jobs *j); /* waits for them, and forgets all failures */
void jobs_close(struct jobs *j);

/* In a job's process; elsewhere these do nothing. */
void job_warn(const char *text); /* shown as its error while it runs; "" withdraws it */
void job_note_activity(void);
void job_report_elsewhere(void); /* a later failure needs no report, unless a signal causes it */
void job_stop_watchdog(void);	 /* what follows has its own deadline */
void job_cancel_sibling(const char *kind); /* kill the job of this kind with our group and name */

#endif
