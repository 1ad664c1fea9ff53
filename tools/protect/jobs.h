/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's child processes. */
#ifndef TS_PROTECT_JOBS_H
#define TS_PROTECT_JOBS_H

#include <sys/types.h>

#include "tools/protect/context.h"

#define JOBS_MAX 32u

/* Each queue has its own limit, and runs one job per group at a time. */
enum job_queue { QUEUE_SNAPSHOT, QUEUE_BACKUP, QUEUE_DRILL, QUEUE_CLEANUP, QUEUE_HOOK };

struct job {
	enum job_queue queue;
	const char *kind, *group, *name; /* identify the job */
	uint64_t version;		 /* when this changes, a failed job is retried at once */
	int (*run)(const struct context *c, const struct job *job, struct ts_error *error);
	const struct group_view *view;
	const struct policy *policy;
	json_t *document;
};

struct jobs {
	const struct context *context;
	struct job_slot {
		pid_t pid; /* 0: free */
		enum job_queue queue;
		char group[NAME_BYTES], subject[2 * NAME_BYTES];
		uint64_t version;
	} slots[JOBS_MAX];
	struct ts_error *errors; /* one per slot, shared with the children */
	json_t *failures;
};

MUST_CHECK int jobs_open(struct jobs *j, const struct context *c, struct ts_error *error);
/* State that a job is needed.  It starts unless it is running, backing off or over a limit. */
void jobs_offer(struct jobs *j, const struct job *job);
/* Offer a copy of `job` for each note in a directory of the state, unless `wanted` rejects its name. */
void jobs_offer_notes(struct jobs *j, const char *directory,
		      bool (*wanted)(const struct context *c, const char *name),
		      const struct job *job);
void jobs_reap(struct jobs *j);
/* Forget the failures of jobs that were not offered since the last call. */
void jobs_forget_unneeded(struct jobs *j);
const char *jobs_error(const struct jobs *j, const char *kind, const char *group, const char *name);
size_t jobs_running(const struct jobs *j);
void jobs_kill(struct jobs *j); /* waits for them, and forgets all failures */
void jobs_close(struct jobs *j);

/* --- policy_jobs.c --- */

void policy_offer_jobs(struct jobs *j, const struct group_view *g, const struct policy *p);
/* The post hooks of runs that were interrupted. */
void policy_offer_post_hooks(struct jobs *j);

/* --- event_hooks.c --- */

/* `memory` is an initially empty object that lasts between calls.  Without a daemon, no group is served. */
MUST_CHECK int events_offer_hooks(struct jobs *j, json_t *memory, bool daemon_is_gone,
				  struct ts_error *error);

#endif
