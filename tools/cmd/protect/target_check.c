/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The agent's checks of backup targets.
 *
 * Only the agent can tell whether a policy would reach its target, and it must know before a
 * failover or the next run.  Every few seconds, a job looks at the key, the credentials and a
 * directory target's config.  If they have changed, or the last check has failed or is old, it opens
 * the repository and writes a throwaway object.  The verdict is kept in STATE/results/targets/NAME.
 * A command asks for a fresh one by writing a random number to NAME in results/target-requests.
 * From another machine, it puts the number into the cluster's setting, and we answer with an event.
 *
 * Once a day, and when another repository has appeared at the location, it also reviews the backups.
 */
#include "tools/cmd/protect/target_check.h"

#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/size.h"
#include "engine/os/posix/resolver_curl.h"
#include "proto/settings.h"
#include "tools/cmd/protect/target_review.h"
#include "tools/lib/client/host_names.h"

#define RECHECK_S 900
#define REVIEW_S 86400
#define LOOKUP_NS (10 * SEC_NS)
#define LOOKUP_INTERVAL_NS (60 * SEC_NS)
#define POLL_NS (20 * MS_NS)
#define VERDICTS "targets"
#define REQUESTS "target-requests"

static void path_of(const struct context *c, const char *directory, const char *name,
		    char ret[PATH_MAX])
{
	format_into(ret, PATH_MAX, "%s/results/%s/%s", c->state, directory, name);
}

static json_t *load(const struct context *c, const char *directory, const char *name)
{
	struct ts_error ignored;
	char path[PATH_MAX];

	path_of(c, directory, name, path);
	return document_load(path, &ignored);
}

static int64_t request_in(const struct context *c, const char *directory, const char *name)
{
	json_t *document = load(c, directory, name);
	int64_t request = member_number(document, "request");

	json_decref(document);
	return request;
}

/* The request in the cluster's definition of the target, or 0. */
static int64_t shared_request(const struct context *c, const char *name)
{
	struct ts_error ignored;
	char path[PATH_MAX];
	json_t *document;
	int64_t request;

	FORMAT(path, "%s/" SETTINGS_DIRECTORY "/" SETTING_TARGET "%s/document", c->state, name);
	document = document_load(path, &ignored);
	request = member_number(document, TARGET_CHECK_MEMBER);
	json_decref(document);
	return request;
}

static bool is_requested(const struct context *c, const char *name)
{
	json_t *verdict = load(c, VERDICTS, name);
	int64_t request = request_in(c, REQUESTS, name), shared = shared_request(c, name);
	bool is_due = (request != 0 && request != member_number(verdict, "request")) ||
		      (shared != 0 && shared != member_number(verdict, "shared_request"));

	json_decref(verdict);
	return is_due;
}

void target_check_subject(int64_t request, char ret[NAME_BYTES])
{
	format_into(ret, NAME_BYTES, "target-check-%08x", (unsigned)request);
}

uint64_t target_lane(const struct context *c, const char *name)
{
	struct backup_target t;
	struct ts_error ignored;

	if (backup_target_load(c->state, name, &t, &ignored) < 0)
		return 0;
	return crc64(crc64(0, t.endpoint, strlen(t.endpoint)), t.location, strlen(t.location));
}

static int64_t fingerprint(const struct context *c, const struct backup_target *t, bool writes)
{
	char definition[PATH_MAX], config[PATH_MAX];
	const char *paths[] = {definition, t->key_file, t->credentials_file, t->ca_file, config};
	uint64_t sum = crc64((uint64_t)getppid(), &writes,
			     sizeof(writes)); /* a restart may change access */

	FORMAT(definition,
	       t->shared ? "%s/" SETTINGS_DIRECTORY "/" SETTING_TARGET "%s/document"
			 : "%s/targets/%s",
	       c->state, t->name);
	FORMAT(config, "%s/config", t->location);
	for (size_t i = 0; i < ARRAY_COUNT(paths); i++) {
		struct stat st = {0};

		if (paths[i][0] == '/' && stat(paths[i], &st) == 0)
			sum = crc64(crc64(sum, &st.st_ctim, sizeof(st.st_ctim)), &st.st_ino,
				    sizeof(st.st_ino));
	}
	return (int64_t)(sum >> 1);
}

/* The repository that was last seen, and when its backups were reviewed. */
struct reviewed {
	int64_t identity, time_s;
};

static int try_target(const struct context *c, const struct backup_target *t, bool writes,
		      struct reviewed *last, struct ts_error *error)
{
	struct backup_repo *repo;
	struct reviewed now;
	int rc = 0;

	if (backup_open(t, false, &repo, error) < 0)
		return -1;
	now = (struct reviewed){backup_identity(repo), wall_s()};
	if (now.identity != last->identity || llabs(now.time_s - last->time_s) >= REVIEW_S) {
		rc = last->time_s != 0 ? review_primaries(c, repo, t->name, error) : 0;
		if (rc == 0)
			*last = now;
	}
	backup_close(repo);
	return rc == 0 && writes && !t->read_only ? backup_probe(t, false, error) : rc;
}

static int check_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	bool writes = json_is_true(job->document), fresh;
	int64_t request = request_in(c, REQUESTS, job->name), files;
	int64_t shared = shared_request(c, job->name);
	json_t *last = load(c, VERDICTS, job->name);
	struct reviewed reviewed = {member_number(last, "identity"),
				    member_number(last, "reviewed")};
	bool announces = shared != 0 && shared != member_number(last, "shared_request");
	struct ts_error ignored;
	struct backup_target t;
	char path[PATH_MAX], subject[NAME_BYTES];
	int rc = backup_target_load(c->state, job->name, &t, error);

	files = rc == 0 ? fingerprint(c, &t, writes) : 0;
	fresh = rc == 0 && !announces && member_number(last, "files") == files &&
		member_text(last, "error")[0] == '\0' &&
		(request == 0 || request == member_number(last, "request")) &&
		llabs(wall_s() - member_number(last, "time")) < RECHECK_S;
	json_decref(last);
	if (fresh)
		return 0;
	if (rc == 0)
		rc = try_target(c, &t, writes, &reviewed, error);
	target_check_subject(shared, subject);
	if (announces && rc < 0)
		context_event(c, job->name, subject, true, "%s", error->message);
	else if (announces)
		context_event(c, job->name, subject, false, "this site can use backup target %s",
			      job->name);
	path_of(c, VERDICTS, job->name, path);
	(void)!document_save(path,
			     json_pack("{sI sI sI sI sI sI ss}", "shared_request",
				       (json_int_t)shared, "identity",
				       (json_int_t)reviewed.identity, "reviewed",
				       (json_int_t)reviewed.time_s, "request", (json_int_t)request,
				       "files", (json_int_t)files, "time", (json_int_t)wall_s(),
				       "error", rc < 0 ? error->message : ""),
			     &ignored);
	return rc;
}

static void offer(struct jobs *j, const char *name, json_t *writes)
{
	uint64_t lane = target_lane(j->context, name);

	if (lane != 0)
		jobs_offer(j, &(struct job){
				      QUEUE_CHECK, TARGET_CHECK_KIND, "", name,
				      lane + (uint64_t)request_in(j->context, REQUESTS, name) +
					      (uint64_t)shared_request(j->context, name),
				      check_job, .document = writes, .lane = lane, .target = name});
}

void target_checks_offer(struct jobs *j, json_t *used)
{
	struct ts_error ignored; /* no job could load a target either */
	json_t *names = backup_target_names(j->context->state, &ignored);

	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));

		if (json_object_get(used, name) == NULL && is_requested(j->context, name))
			offer(j, name, json_true());
	}
	json_decref(names);
	for (const char *name = NULL; (name = label_next(used, "", name)) != NULL;)
		offer(j, name, json_object_get(used, name));
}

static int lookup_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	struct resolver *resolver = tsi_resolver();
	struct resolver_answer ignored; /* the resolver shares it with later jobs */
	struct backup_target t;
	struct address host;

	if (resolver != NULL && backup_target_load(c->state, job->name, &t, error) == 0 &&
	    resolver_curl_host(t.endpoint, &host))
		resolver_lookup(resolver, &host, LOOKUP_NS, &ignored);
	return 0;
}

void target_lookup_offer(struct jobs *j, const char *name)
{
	if (name_is_valid(name))
		jobs_offer(j, &(struct job){QUEUE_OWNERSHIP, "lookup", "", name,
					    monotonic_ns() / LOOKUP_INTERVAL_NS, lookup_job,
					    .lane = crc64(0, name, strlen(name))});
}

int target_check_await(const struct context *c, const char *name, struct ts_error *error)
{
	uint64_t deadline_ns = monotonic_ns() + TARGET_CHECK_AWAIT_NS;
	char path[PATH_MAX];
	json_t *verdict = NULL;
	int64_t request;
	int rc = 0;

	random_fill(&request, sizeof(request));
	request = (request & INT64_MAX) | 1;
	path_of(c, REQUESTS, name, path);
	if (document_save(path, json_pack("{sI}", "request", (json_int_t)request), error) < 0)
		return -1;
	while (member_number(verdict, "request") != request && monotonic_ns() < deadline_ns) {
		sleep_ns(POLL_NS);
		json_decref(verdict);
		verdict = load(c, VERDICTS, name);
	}
	unlink(path);
	if (member_number(verdict, "request") != request)
		rc = FAIL(error, "timeout", "its agent did not finish the check in time");
	else if (member_text(verdict, "error")[0] != '\0')
		rc = FAIL(error, "failed", "%s", member_text(verdict, "error"));
	json_decref(verdict);
	return rc;
}

void target_check_forget(const struct context *c, const char *name)
{
	char path[PATH_MAX];

	path_of(c, VERDICTS, name, path);
	unlink(path);
}
