/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Jobs as processes.
 *
 * Nothing is queued.  In each round the agent derives from durable state which jobs are needed and
 * offers them; a job that has succeeded is no longer offered.  A job runs in a forked child with its
 * own connection, so a slow backup or a crash delays no snapshot.  A failed job is retried with
 * exponential backoff, and its error is kept for status while it is still needed.
 */
#include "tools/protect/jobs.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define BACKOFF_S_MAX 300
#define CLEANUP_BACKOFF_S_MAX 10
#define KEY_BYTES (4 * NAME_BYTES)

static const size_t limits[] = {[QUEUE_SNAPSHOT] = 16,
				[QUEUE_BACKUP] = 2,
				[QUEUE_DRILL] = 1,
				[QUEUE_CLEANUP] = 2,
				[QUEUE_HOOK] = 8};

int jobs_open(struct jobs *j, const struct context *c, struct ts_error *error)
{
	*j = (struct jobs){.context = c};
	j->errors = mmap(NULL, JOBS_MAX * sizeof(*j->errors), PROT_READ | PROT_WRITE,
			 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (j->errors == MAP_FAILED)
		return FAIL_ERRNO(error, "allocate", "shared memory");
	j->failures = json_object();
	return 0;
}

static json_t *failure_of(const struct jobs *j, const char *kind, const char *group,
			  const char *name)
{
	char key[KEY_BYTES];

	FORMAT(key, "%s %s %s", group, kind, name);
	return json_object_get(j->failures, key);
}

const char *jobs_error(const struct jobs *j, const char *kind, const char *group, const char *name)
{
	return member_text(failure_of(j, kind, group, name), "error");
}

static void finish(struct jobs *j, struct job_slot *slot, bool succeeded)
{
	const struct ts_error *error = &j->errors[slot - j->slots];
	/* The policy or the primary has changed, or the job is waiting for something. */
	bool quiet = ts_error_is(error, "stale") || ts_error_is(error, "not_primary") ||
		     ts_error_is(error, "again");
	struct outcome text;
	char key[KEY_BYTES];
	const json_t *old;
	json_int_t backoff_s;

	slot->pid = 0;
	FORMAT(key, "%s %s", slot->group, slot->subject);
	old = json_object_get(j->failures, key);
	if (succeeded) {
		json_object_del(j->failures, key);
		return;
	}
	outcome_set_error(&text, quiet ? "" : error->message);
	if (!quiet && strcmp(member_text(old, "error"), text.error) != 0)
		context_event(j->context, slot->group, slot->subject, true, "%s", error->message);
	backoff_s = MIN(2 * member_number(old, "backoff_s") + 1,
			slot->queue == QUEUE_CLEANUP ? CLEANUP_BACKOFF_S_MAX : BACKOFF_S_MAX);
	json_object_set_new(j->failures, key,
			    json_pack("{ss sI sI sI}", "error", text.error, "backoff_s", backoff_s,
				      "retry_ns",
				      (json_int_t)(monotonic_ns() + (uint64_t)backoff_s * SEC_NS),
				      "version", (json_int_t)slot->version));
}

NORETURN static void run_child(const struct jobs *j, const struct job *job, pid_t parent,
			       struct ts_error *ret)
{
	struct context c = *j->context;
	struct ts_error error;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	if (ts_open(&c.options, &c.client, &error) == 0 && job->run(&c, job, &error) == 0)
		_exit(0);
	*ret = error;
	_exit(1);
}

static struct job_slot *admit(struct jobs *j, const struct job *job)
{
	struct job_slot *free_slot = NULL;
	size_t running = 0;

	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		if (s->pid == 0)
			free_slot = s;
		else if (s->queue == job->queue &&
			 (++running == limits[job->queue] || strcmp(s->group, job->group) == 0))
			return NULL;
	}
	return free_slot;
}

void jobs_offer(struct jobs *j, const struct job *job)
{
	json_t *failure = failure_of(j, job->kind, job->group, job->name);
	struct job_slot *slot = admit(j, job);
	struct ts_error *error;
	pid_t parent = getpid();

	if (failure != NULL) {
		json_object_set_new(failure, "needed", json_true());
		if ((uint64_t)member_number(failure, "version") == job->version &&
		    monotonic_ns() < (uint64_t)member_number(failure, "retry_ns"))
			return;
	}
	if (slot == NULL)
		return;
	*slot = (struct job_slot){.queue = job->queue, .version = job->version};
	COPY(slot->group, job->group);
	FORMAT(slot->subject, "%s %s", job->kind, job->name);
	error = &j->errors[slot - j->slots];
	error_set(error, "failed", "", "its process ended unexpectedly");
	slot->pid = fork();
	if (slot->pid == 0)
		run_child(j, job, parent, error);
	if (slot->pid < 0) {
		error_set_errno(error, "start", "a process");
		finish(j, slot, false);
	}
}

void jobs_offer_notes(struct jobs *j, const char *directory,
		      bool (*wanted)(const struct context *c, const char *name),
		      const struct job *job)
{
	struct ts_error ignored; /* its owner has just deleted it */
	struct job copy = *job;
	char path[PATH_MAX];
	json_t *names;

	FORMAT(path, "%s/%s", j->context->state, directory);
	names = directory_names(path);
	for (size_t i = 0; i < json_array_size(names); i++) {
		copy.name = json_string_value(json_array_get(names, i));
		if (wanted != NULL && !wanted(j->context, copy.name))
			continue;
		FORMAT(path, "%s/%s/%s", j->context->state, directory, copy.name);
		copy.document = document_load(path, &ignored);
		copy.group = member_text(copy.document, "group");
		if (copy.document != NULL)
			jobs_offer(j, &copy);
		json_decref(copy.document);
	}
	json_decref(names);
}

void jobs_reap(struct jobs *j)
{
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		int status = 1;

		if (s->pid != 0 && waitpid(s->pid, &status, WNOHANG) != 0)
			finish(j, s, status == 0);
	}
}

void jobs_forget_unneeded(struct jobs *j)
{
	const char *key;
	json_t *failure;
	void *next;

	json_object_foreach_safe(j->failures, next, key, failure)
	{
		if (json_object_del(failure, "needed") < 0)
			json_object_del(j->failures, key);
	}
}

size_t jobs_running(const struct jobs *j)
{
	size_t count = 0;

	for (size_t i = 0; i < JOBS_MAX; i++)
		count += j->slots[i].pid != 0;
	return count;
}

void jobs_kill(struct jobs *j)
{
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		if (s->pid != 0 && kill(s->pid, SIGKILL) == 0)
			waitpid(s->pid, NULL, 0);
		s->pid = 0;
	}
	json_object_clear(j->failures);
}

void jobs_close(struct jobs *j)
{
	jobs_kill(j);
	json_decref(j->failures);
	munmap(j->errors, JOBS_MAX * sizeof(*j->errors));
}
