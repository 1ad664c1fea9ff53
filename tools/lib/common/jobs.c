/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Jobs as processes.
 *
 * Nothing is queued.  In each round the agent derives from durable state which jobs are needed and
 * offers them; a job that has succeeded is no longer offered.  A job runs in a forked child with its
 * own connection, so a slow backup or a crash delays no snapshot.  A failed job is retried with
 * exponential backoff, and its error is kept for status while it is still needed.
 *
 * A target can hang, even in the kernel.  The jobs that use one are therefore limited per lane, so
 * that they cannot take the slots of other targets.  They are killed when they show no activity or
 * their policy is gone, and we never wait for them to end.
 */
#include "tools/lib/common/jobs.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/utf8.h"
#include "tools/lib/common/shared_names.h"

#define URGENT_BACKOFF_S_MAX 5
#define URGENT_REPORT_NS (60 * SEC_NS)
#define ERROR_BYTES 320
#define KEY_BYTES (4 * NAME_BYTES)

/* What a child tells the agent. */
struct job_report {
	struct ts_error error;
	_Atomic uint64_t activity;
	_Atomic bool unwatched, has_warning;
	char warning[JOB_WARNING_BYTES];
	char cancel[NAME_BYTES];
};

static struct job_report *own_report; /* in a child */

void job_warn(const char *text)
{
	if (own_report == NULL)
		return;
	if (!own_report->has_warning)
		COPY(own_report->warning, text);
	own_report->has_warning = text[0] != '\0';
}

void job_note_activity(void)
{
	if (own_report != NULL)
		own_report->activity++;
}

void job_report_elsewhere(void)
{
	if (own_report != NULL)
		COPY(own_report->error.code, "again");
}

void job_stop_watchdog(void)
{
	if (own_report != NULL)
		own_report->unwatched = true;
}

void job_cancel_sibling(const char *kind)
{
	if (own_report != NULL)
		COPY(own_report->cancel, kind);
}

int jobs_open(struct jobs *j, const struct job_host *host, const struct context *c,
	      struct ts_error *error)
{
	*j = (struct jobs){host, c, .lock_fd = -1};
	j->reports = mmap(NULL, JOBS_MAX * sizeof(*j->reports), PROT_READ | PROT_WRITE,
			  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (j->reports == MAP_FAILED)
		return FAIL_ERRNO(error, "allocate", "shared memory");
	j->failures = json_object();
	shared_names_open();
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
	char key[KEY_BYTES];
	json_t *failure;

	FORMAT(key, "%s %s", kind, name != NULL ? name : "");
	for (const struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++)
		if (s->pid != 0 && s->warning[0] != '\0' && strcmp(s->group, group) == 0 &&
		    strcmp(s->subject, key) == 0)
			return s->warning;
	if (name != NULL)
		return member_text(failure_of(j, kind, group, name), "error");
	FORMAT(key, "%s %s ", group, kind);
	json_object_foreach(j->failures, name, failure)
	{
		if (starts_with(name, key))
			return jobs_error(j, kind, group, name + strlen(key));
	}
	return "";
}

bool jobs_has_run(const struct jobs *j, const char *kind, const char *group, const char *name)
{
	return failure_of(j, kind, group, name) != NULL;
}

static void finish(struct jobs *j, const struct job_slot *slot, bool succeeded)
{
	const struct ts_error *error = &j->reports[slot - j->slots].error;
	const struct job_queue_rules *q = &j->host->queues[slot->queue];
	/* The policy or the primary has changed, or the job is waiting for something. */
	bool quiet = succeeded || ts_error_is(error, "stale") ||
		     ts_error_is(error, "not_primary") || ts_error_is(error, "again");
	uint64_t now_ns = monotonic_ns(), reported_ns;
	char key[KEY_BYTES], text[ERROR_BYTES];
	const json_t *old;
	json_int_t backoff_s;

	FORMAT(key, "%s %s", slot->group, slot->subject);
	old = json_object_get(j->failures, key);
	if (succeeded && q->repeat_s == 0 && q->rest_s == 0) {
		json_object_del(j->failures, key);
		return;
	}
	utf8_escape(quiet ? "" : error->message, text, sizeof(text));
	reported_ns = (uint64_t)member_number(old, "reported_ns");
	if (!quiet && slot->group[0] != '\0' &&
	    (strcmp(member_text(old, "error"), text) != 0 ||
	     (slot->urgent && now_ns - reported_ns > URGENT_REPORT_NS))) {
		j->host->report(j->context, slot->group, slot->subject, error->message);
		reported_ns = now_ns;
	}
	backoff_s = succeeded ? q->repeat_s
			      : MIN(2 * member_number(old, "backoff_s") + MAX(q->backoff_s_min, 1),
				    slot->urgent ? URGENT_BACKOFF_S_MAX : q->backoff_s_max);
	json_object_set_new(
		j->failures, key,
		json_pack("{ss sb sI sI sI sI sI}", "error", text, "done",
			  succeeded && q->rest_s != 0, "rested_ns",
			  (json_int_t)(now_ns + MIN(now_ns - slot->begun_ns, q->rest_s * SEC_NS)),
			  "backoff_s", succeeded ? 0 : backoff_s, "retry_ns",
			  (json_int_t)(now_ns + (uint64_t)backoff_s * SEC_NS), "version",
			  (json_int_t)slot->version, "reported_ns", (json_int_t)reported_ns));
}

NORETURN static void run_child(const struct jobs *j, const struct job *job, pid_t parent,
			       struct job_report *report)
{
	struct ts_error error;

	prctl(PR_SET_PDEATHSIG, j->host->death_signal);
	if (getppid() != parent)
		_exit(1);
	if (j->host->queues[job->queue].kill_s != 0 && j->lock_fd >= 0)
		close(j->lock_fd);
	own_report = report;
	report->unwatched = job->target == NULL || job->target[0] == '\0';
	if (j->host->run(j->context, job, &report->activity, &error) == 0)
		_exit(0);
	report->error = error;
	_exit(1);
}

static bool is_due(const json_t *last, const struct job *job)
{
	uint64_t now_ns = monotonic_ns();

	return now_ns >= (uint64_t)member_number(last, "rested_ns") &&
	       ((uint64_t)member_number(last, "version") != job->version ||
		(now_ns >= (uint64_t)member_number(last, "retry_ns") &&
		 !json_is_true(json_object_get(last, "done"))));
}

/* A job that has not run yet is first.  Any other leaves slots to those that have waited longer. */
static size_t count_ahead(const struct jobs *j, const json_t *last, const struct job *job)
{
	size_t count = 0;
	const char *key;
	json_t *other;

	json_object_foreach(j->host->queues[job->queue].rest_s != 0 ? j->failures : NULL, key,
			    other)
	{
		count += member_number(other, "waits_in") == job->queue + 1 &&
			 member_number(other, "rested_ns") < member_number(last, "rested_ns");
	}
	return count;
}

/* A killed job that has not ended occupies only its lane, where a successor would hang too. */
static struct job_slot *admit(struct jobs *j, const struct job *job, size_t ahead)
{
	const struct job_queue_rules *q = &j->host->queues[job->queue];
	struct job_slot *free_slot = NULL;
	size_t running = ahead, in_lane = 0;

	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		if (s->pid == 0)
			free_slot = s;
		if (s->pid == 0 || s->queue != job->queue)
			continue;
		if (!s->killed && ++running >= q->limit)
			return NULL;
		if (s->lane == job->lane &&
		    (++in_lane == q->lane_limit || strcmp(s->group, job->group) == 0))
			return NULL;
	}
	return running < q->limit ? free_slot : NULL;
}

/* Returns whether it is running. */
static bool keep(struct jobs *j, const struct job *job)
{
	char subject[sizeof(j->slots->subject)];
	bool running = false;

	FORMAT(subject, "%s %s", job->kind, job->name);
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		if (s->pid == 0 || s->killed || strcmp(s->subject, subject) != 0 ||
		    strcmp(s->group, job->group) != 0)
			continue;
		s->wanted = s->lane == job->lane;
		running = true;
	}
	return running;
}

void jobs_keep(struct jobs *j, const struct job *job)
{
	keep(j, job);
}

void jobs_offer(struct jobs *j, const struct job *job)
{
	json_t *failure = failure_of(j, job->kind, job->group, job->name);
	bool due = !keep(j, job) && (failure == NULL || is_due(failure, job));
	struct job_slot *slot = due ? admit(j, job, count_ahead(j, failure, job)) : NULL;
	struct job_report *report;
	pid_t parent = getpid();

	json_object_set_new(failure, "needed", json_true());
	json_object_set_new(failure, "waits_in",
			    json_integer(due && slot == NULL ? job->queue + 1 : 0));
	if (slot == NULL)
		return;
	*slot = (struct job_slot){.queue = job->queue,
				  .version = job->version,
				  .lane = job->lane,
				  .begun_ns = monotonic_ns(),
				  .active_ns = monotonic_ns(),
				  .urgent = job->urgent,
				  .wanted = true};
	COPY(slot->group, job->group);
	COPY(slot->target, job->target != NULL ? job->target : "");
	FORMAT(slot->subject, "%s %s", job->kind, job->name);
	report = &j->reports[slot - j->slots];
	memset(report, 0, sizeof(*report));
	error_set(&report->error, "failed", "", "its process ended unexpectedly");
	slot->pid = fork();
	if (slot->pid == 0)
		run_child(j, job, parent, report);
	if (slot->pid < 0) {
		slot->pid = 0;
		error_set_errno(&report->error, "start", "a process");
		finish(j, slot, false);
	}
}

void jobs_offer_notes(struct jobs *j, const char *state, const char *directory,
		      bool (*wanted)(const struct context *c, const char *name),
		      const struct job *job)
{
	struct ts_error ignored; /* its owner has just deleted it */
	struct job copy = *job;
	char path[PATH_MAX];
	json_t *names;

	FORMAT(path, "%s/%s", state, directory);
	names = directory_names(path);
	for (size_t i = 0; i < json_array_size(names); i++) {
		copy.name = json_string_value(json_array_get(names, i));
		if (wanted != NULL && !wanted(j->context, copy.name))
			continue;
		FORMAT(path, "%s/%s/%s", state, directory, copy.name);
		copy.document = document_load(path, &ignored);
		copy.group = member_text(copy.document, "group");
		if (copy.document != NULL)
			jobs_offer(j, &copy);
		json_decref(copy.document);
	}
	json_decref(names);
}

static void kill_job(const struct jobs *j, struct job_slot *s)
{
	kill(s->pid, j->host->death_signal);
	s->killed = true;
	s->warning[0] = '\0';
}

static void watch(struct jobs *j, struct job_slot *s)
{
	struct job_report *report = &j->reports[s - j->slots];
	const struct job_queue_rules *q = &j->host->queues[s->queue];
	uint64_t idle_s;

	if (report->activity != s->activity || report->unwatched) {
		s->activity = report->activity;
		s->active_ns = monotonic_ns();
	}
	idle_s = (monotonic_ns() - s->active_ns) / SEC_NS;
	if (idle_s >= q->warn_s)
		FORMAT(s->warning, "backup target %s does not respond", s->target);
	else
		FORMAT(s->warning, "%.*s", report->has_warning ? JOB_WARNING_BYTES - 1 : 0,
		       report->warning);
	if (s->warning[0] != '\0' && !s->warned && s->group[0] != '\0')
		j->host->report(j->context, s->group, s->subject, s->warning);
	s->warned |= s->warning[0] != '\0';
	if (idle_s >= q->kill_s) {
		error_set(&report->error, "timeout", "", "%s", s->warning);
		kill_job(j, s);
		finish(j, s, false);
	}
}

static void cancel_sibling(struct jobs *j, const struct job_slot *of)
{
	char subject[sizeof(of->subject)];

	FORMAT(subject, "%s%s", j->reports[of - j->slots].cancel, strchr(of->subject, ' '));
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++)
		if (s->pid != 0 && strcmp(s->group, of->group) == 0 &&
		    strcmp(s->subject, subject) == 0)
			kill_job(j, s);
}

void jobs_reap(struct jobs *j)
{
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		int status = 1;

		if (s->pid == 0)
			continue;
		if (waitpid(s->pid, &status, WNOHANG) != 0) {
			s->pid = 0;
			if (WIFSIGNALED(status) && !s->killed)
				error_set(&j->reports[s - j->slots].error, "failed", "",
					  "its process ended unexpectedly, by signal %d",
					  WTERMSIG(status));
			if (!s->killed)
				finish(j, s, status == 0);
			if (j->reports[s - j->slots].cancel[0] != '\0')
				cancel_sibling(j, s);
		} else if (!s->killed && j->host->queues[s->queue].kill_s != 0) {
			watch(j, s);
		}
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
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		if (s->pid != 0 && !s->wanted && j->host->queues[s->queue].kill_s != 0)
			kill_job(j, s);
		s->wanted = false;
	}
}

size_t jobs_running(const struct jobs *j)
{
	size_t count = 0;

	for (size_t i = 0; i < JOBS_MAX; i++)
		count += j->slots[i].pid != 0 && !j->slots[i].killed;
	return count;
}

void jobs_kill(struct jobs *j)
{
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		if (s->pid != 0)
			kill_job(j, s);
	}
	for (struct job_slot *s = j->slots; s < j->slots + JOBS_MAX; s++) {
		if (s->pid != 0 && j->host->queues[s->queue].kill_s == 0) {
			waitpid(s->pid, NULL, 0);
			s->pid = 0;
		}
	}
	json_object_clear(j->failures);
}

void jobs_close(struct jobs *j)
{
	jobs_kill(j);
	json_decref(j->failures);
	munmap(j->reports, JOBS_MAX * sizeof(*j->reports));
}
