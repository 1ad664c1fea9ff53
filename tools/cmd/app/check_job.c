/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checking a drill with a Job.
 *
 * The Job runs in the copy's namespace, so it reaches an isolated copy and can use its Secrets.  It
 * is removed with that namespace.  Unless its template says otherwise, it gets one attempt.
 */
#include "tools/cmd/app/check_job.h"

#define JOB_NAME "twinshore-check"
#define LAST_WORDS_BYTES 400U

static json_t *job_of(const json_t *template)
{
	json_t *job = PACK("{ss ss s{ss sO* sO*} sO*}", "apiVersion", "batch/v1", "kind", "Job",
			   "metadata", "name", JOB_NAME, "labels", at(template, "metadata.labels"),
			   "annotations", at(template, "metadata.annotations"), "spec",
			   copy_of(at(template, "spec")));

	if (at(job, "spec.backoffLimit") == NULL)
		set_at(job, "spec.backoffLimit", json_integer(0));
	if (at(job, "spec.template.spec.restartPolicy") == NULL)
		set_text(job, "spec.template.spec.restartPolicy", "Never");
	return job;
}

static const char *jobs_path(const char *namespace)
{
	return format("/apis/batch/v1/namespaces/%s/jobs", url_escape(namespace));
}

/* A log has the cause at its end. */
static const char *last_words(const char *message)
{
	size_t end = strlen(message), start;

	while (end > 0 && message[end - 1] == '\n')
		end--;
	start = end > LAST_WORDS_BYTES ? end - LAST_WORDS_BYTES : 0;
	while (start < end && ((uint8_t)message[start] & 0xc0) == 0x80) /* inside a character */
		start++;
	return format("%s%.*s", start > 0 ? "..." : "", (int)(end - start), message + start);
}

/* The pods are about to be deleted, so their last words go into the error. */
static const char *failure_text(const struct plan *p)
{
	const json_t *pods = kube_request(
		p->cluster->kube, "GET",
		format("/api/v1/namespaces/%s/pods?labelSelector=job-name%%3D" JOB_NAME,
		       url_escape(p->mapping.namespace)),
		NULL);

	FOR_ITEMS(pod, at(pods, "items"))
		FOR_ITEMS(container, at(pod, "status.containerStatuses")) {
			const json_t *end = at(container, "state.terminated");
			const char *words = last_words(text_at(end, "message"));

			if (number_at(end, "exitCode") != 0)
				return format("container %s of the check exited with status %d%s%s",
					      text_at(container, "name"),
					      (int)number_at(end, "exitCode"),
					      is_set(words) ? ": " : "", words);
		}
	return "the Job of the check has failed";
}

static int pending_job(struct plan *p, json_t *texts)
{
	const json_t *job =
		kube_request(p->cluster->kube, "GET",
			     format("%s/" JOB_NAME, jobs_path(p->mapping.namespace)), NULL);

	if (job == NULL)
		return -1;
	if (has_condition(job, "Failed"))
		return fail("failed", "%s", failure_text(p));
	if (!has_condition(job, "Complete"))
		append_text(texts, "Job/" JOB_NAME " has not finished");
	return 0;
}

int check_job_run(struct recovery *r, const json_t *template)
{
	struct plan *p = &r->plan;
	/* Before the drill, its namespace does not exist. */
	const char *path = format(
		"%s?fieldValidation=Strict%s",
		jobs_path(r->dry_run ? p->cluster->options.driver_namespace : p->mapping.namespace),
		r->dry_run ? "&dryRun=All" : "");

	if (kube_request(p->cluster->kube, "POST", path, job_of(template)) == NULL)
		return -1;
	return r->dry_run ? 0
			  : plan_await(p, "the check", "Pass --keep to inspect the copy.",
				       pending_job);
}
