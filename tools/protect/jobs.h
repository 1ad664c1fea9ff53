/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's child processes. */
#ifndef TS_PROTECT_JOBS_H
#define TS_PROTECT_JOBS_H

#include <sys/types.h>

#include "tools/protect/context.h"

#define JOBS_MAX 128u
#define JOB_WARNING_BYTES 256

/* Each queue has its own limits, and runs one job per group and lane at a time. */
enum job_queue {
	QUEUE_SNAPSHOT,
	QUEUE_BACKUP,
	QUEUE_DRILL,
	QUEUE_CLEANUP,
	QUEUE_HOOK,
	QUEUE_SPACE,
	QUEUE_CHECK
};

struct job {
	enum job_queue queue;
	const char *kind, *group, *name; /* identify the job */
	uint64_t version;		 /* when this changes, a failed job is retried at once */
	int (*run)(const struct context *c, const struct job *job, struct ts_error *error);
	const struct group_view *view;
	const struct policy *policy;
	json_t *document;
	uint64_t lane;	    /* jobs that would hang together share one */
	const char *target; /* that it waits for, if any */
	bool urgent;	    /* retry it every few seconds, and keep reporting its failure */
};

struct jobs {
	const struct context *context;
	struct job_slot {
		pid_t pid; /* 0: free */
		enum job_queue queue;
		char group[NAME_BYTES], subject[2 * NAME_BYTES];
		char target[NAME_BYTES];
		uint64_t version, lane;
		uint64_t activity, active_ns; /* the child's counter, and when it last changed */
		bool urgent, wanted, warned;
		bool killed; /* it may be stuck in the kernel */
		char warning[JOB_WARNING_BYTES];
	} slots[JOBS_MAX];
	struct job_report *reports; /* one per slot, shared with the children */
	json_t *failures;
	int lock_fd; /* which children that may hang must not keep; -1: none */
};

MUST_CHECK int jobs_open(struct jobs *j, const struct context *c, struct ts_error *error);
/* State that a job is needed.  It starts unless it is running, backing off or over a limit. */
void jobs_offer(struct jobs *j, const struct job *job);
/* State that a job that uses a target may go on.  An offer implies it. */
void jobs_keep(struct jobs *j, const struct job *job);
/* Offer a copy of `job` for each note in a directory of the state, unless `wanted` rejects its name. */
void jobs_offer_notes(struct jobs *j, const char *directory,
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
void job_stop_watchdog(void);		   /* what follows has its own deadline */
void job_cancel_sibling(const char *kind); /* kill the job of this kind with our group and name */

/* --- policy_jobs.c and space_relief.c --- */

void policy_offer_jobs(struct jobs *j, const struct group_view *g, const struct policy *p);
/* At the primary: the policy's snapshots, in the order of the group's history. */
MUST_CHECK int policy_snapshots(const struct context *c, const char *group, const char *policy,
				struct site_snapshots *ret, struct ts_error *error);
void space_offer_relief(struct jobs *j, const struct group_view *g, const struct policy *p);

/* --- event_hooks.c --- */

/* `memory` is an initially empty object that lasts between calls.  Without a daemon, no group is served. */
MUST_CHECK int events_offer_hooks(struct jobs *j, json_t *memory, bool daemon_is_gone,
				  struct ts_error *error);

#endif
