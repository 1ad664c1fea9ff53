/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Making sure that a post hook succeeds, because the application may be frozen until then.
 *
 * Before a pre hook starts, a note in STATE/post names the post hook.  The note is deleted when that
 * hook has succeeded, so the agent finds it and repeats the hook after any failure or crash.  A run
 * that is recorded with a failed post hook also says so in the group's labels, and a new primary
 * takes the duty over.
 */
#include "tools/cmd/protect/post_hook.h"

#include <limits.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "tools/cmd/protect/hook.h"

static json_t *note_new(const char *group, const struct policy *p, const char *snapshot)
{
	return json_pack("{ss ss ss ss}", "group", group, "policy", p->name, "hook", p->post,
			 "snapshot", snapshot);
}

static void note_path(const struct context *c, const json_t *note, char ret[PATH_MAX])
{
	char owner[2 * NAME_BYTES];

	FORMAT(owner, "%s/%s", member_text(note, "group"), member_text(note, "policy"));
	format_into(ret, PATH_MAX, "%s/post/%016llx", c->state,
		    (unsigned long long)crc64(0, owner, strlen(owner)));
}

static int run_for_note(const struct context *c, const json_t *note, const char *hook,
			const char *result, struct ts_error *error)
{
	struct hook_call call = {.name = hook,
				 .event = result != NULL ? "post-snapshot" : "pre-snapshot",
				 .group = member_text(note, "group")};

	call.environment = json_pack("{ss ss ss*}", "TWINSHORE_POLICY", member_text(note, "policy"),
				     "TWINSHORE_SNAPSHOT", member_text(note, "snapshot"),
				     "TWINSHORE_RESULT", result);
	return hook_run(c, &call, error);
}

static int run_post(const struct context *c, json_t *note, const char *result,
		    struct ts_error *error)
{
	int rc = run_for_note(c, note, member_text(note, "hook"), result, error);
	struct ts_error ignored;
	char path[PATH_MAX];

	note_path(c, note, path);
	if (rc == 0)
		unlink(path);
	else if (access(path, F_OK) < 0)
		(void)!document_save(path, json_incref(note), &ignored);
	return rc;
}

int pre_hook_run(const struct context *c, const char *group, const struct policy *p,
		 const char *snapshot, struct ts_error *error)
{
	json_t *note = note_new(group, p, snapshot);
	char path[PATH_MAX];
	int rc = 0;

	note_path(c, note, path);
	if (p->post[0] != '\0')
		rc = hook_check(c, p->post, error) < 0
			     ? -1
			     : document_save(path, json_incref(note), error);
	if (rc == 0 && p->pre[0] != '\0')
		rc = run_for_note(c, note, p->pre, NULL, error);
	json_decref(note);
	return rc;
}

int post_hook_run(const struct context *c, const char *group, const struct policy *p,
		  const char *snapshot, bool created, struct ts_error *error)
{
	json_t *note = note_new(group, p, snapshot);
	int rc = p->post[0] != '\0' ? run_post(c, note, created ? "ok" : "failed", error) : 0;

	json_decref(note);
	return rc;
}

/* If this fails, the primary runs the hook once more. */
static int record_success(const struct context *c, const char *group, const char *policy,
			  struct ts_error *error)
{
	struct group_views views = {0};
	int rc = views_load(c, group, &views, error);
	struct outcome o = {0};

	if (rc == 0)
		outcome_load(views.items[0].labels, PROTECT_SNAPSHOT, policy, &o);
	if (o.owes_post_hook) {
		char *text;

		o.owes_post_hook = false;
		o.error[0] = '\0';
		text = outcome_encode(&o);
		rc = view_set_label(c, &views.items[0], PROTECT_SNAPSHOT, policy, text, error);
		free(text);
	}
	views_free(&views);
	return rc;
}

static int post_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	const char *policy = member_text(job->document, "policy");
	struct ts_error ignored;

	if (run_post(c, job->document, "unknown", error) < 0)
		return FAIL(error, "hook",
			    "the application may still be frozen by policy %s; retrying: %s",
			    policy, error->message);
	context_event(c, job->group, "hook", false, "the post hook of policy %s has succeeded",
		      policy);
	if (JOB_VIEW(job) != NULL)
		return record_success(c, job->group, policy, error);
	(void)!record_success(c, job->group, policy, &ignored);
	return 0;
}

void post_hooks_offer(struct jobs *j)
{
	jobs_offer_notes(j, j->context->state, "post", NULL,
			 &(struct job){.queue = QUEUE_SNAPSHOT,
				       .kind = POST_HOOK_KIND,
				       .run = post_job,
				       .urgent = true});
}

void post_hook_offer_inherited(struct jobs *j, const struct group_view *g, const struct policy *p)
{
	struct job job = {QUEUE_SNAPSHOT,  POST_HOOK_KIND,  g->name,	   p->name,
			  .run = post_job, .group_data = g, .urgent = true};
	char path[PATH_MAX];
	struct outcome o;

	outcome_load(g->labels, PROTECT_SNAPSHOT, p->name, &o);
	if (!o.owes_post_hook || p->post[0] == '\0')
		return;
	job.document = note_new(g->name, p, o.snapshot);
	note_path(j->context, job.document, path);
	if (access(path, F_OK) < 0)
		jobs_offer(j, &job);
	json_decref(job.document);
}
