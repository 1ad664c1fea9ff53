/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The jobs of a policy: its snapshot, its backup and its drill.
 *
 * Before a pre hook starts, a note in STATE/post names the post hook.  The note is deleted when that
 * hook has succeeded, so the agent finds it and runs the hook after any crash.
 */
#include <limits.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/size.h"
#include "tools/protect/drill.h"
#include "tools/protect/hook.h"

#define POST_ATTEMPTS_MAX 5

struct host {
	struct policy_host base;
	const struct context *context;
	const struct group_view *group;
};

static struct host *host_of(struct policy_host *h)
{
	return (struct host *)h;
}

static int add_own(void *arg, const Adm__Response *response, struct ts_error *error)
{
	struct site_snapshots *list = arg;

	for (size_t i = 0; i < response->objects->n_objects; i++) {
		const Adm__Object *o = response->objects->objects[i];
		struct site_snapshot *s = APPEND(list->items, list->count);

		*s = (struct site_snapshot){.lsn = o->lsn,
					    .time_s = (int64_t)(o->time_ns / SEC_NS),
					    .readable = o->ready,
					    .in_use = o->hold_until_ns != 0};
		COPY(s->name, o->name);
	}
	return 0;
}

static int compare_lsn(const void *a, const void *b)
{
	const struct site_snapshot *x = a, *y = b;

	return (x->lsn > y->lsn) - (x->lsn < y->lsn);
}

static int host_list(struct policy_host *h, struct site_snapshots *ret, struct ts_error *error)
{
	Adm__LabelMatch owner = ADM__LABEL_MATCH__INIT, *selector = &owner;
	Adm__ObjectList list = ADM__OBJECT_LIST__INIT;

	owner.key = (char *)PROTECT_OWNER;
	owner.value = (char *)h->policy->name;
	list.kind = ADM__OBJECT_KIND__SNAPSHOT;
	list.group = (char *)host_of(h)->group->name;
	list.selector = &selector;
	list.n_selector = 1;
	list.authoritative = true;
	ret->count = 0;
	if (context_list(host_of(h)->context, &list, add_own, ret, error) < 0)
		return -1;
	if (ret->count > 0)
		qsort(ret->items, ret->count, sizeof(*ret->items), compare_lsn);
	return 0;
}

static int host_create(struct policy_host *h, const char *snapshot, struct ts_error *error)
{
	Adm__Label owner = ADM__LABEL__INIT, ship = ADM__LABEL__INIT, *labels[] = {&owner, &ship};
	Adm__SnapshotCreate m = ADM__SNAPSHOT_CREATE__INIT;
	Adm__Request request = REQUEST(SNAPSHOT_ENSURE, snapshot_ensure, &m);

	owner.key = (char *)PROTECT_OWNER;
	owner.value = (char *)h->policy->name;
	ship.key = (char *)PROTECT_SHIP;
	ship.value = (char *)h->policy->ship;
	m.group = (char *)host_of(h)->group->name;
	m.name = (char *)snapshot;
	m.labels = labels;
	m.n_labels = h->policy->ship[0] != '\0' ? 2 : 1;
	m.scheduled = true;
	if (h->policy->pre[0] != '\0') /* the application may be frozen */
		request.timeout_ms = host_of(h)->context->hook_timeout_ms;
	return ts_call(host_of(h)->context->client, &request, 0, NULL, error);
}

static int host_remove(struct policy_host *h, const char *snapshot, struct ts_error *error)
{
	return site_snapshot_delete(host_of(h)->context->client, host_of(h)->group->name, snapshot,
				    error);
}

static int host_record(struct policy_host *h, const char *prefix, const struct outcome *o,
		       struct ts_error *error)
{
	const struct host *host = host_of(h);
	char subject[2 * NAME_BYTES], *text = outcome_encode(o);
	int rc = view_set_label(host->context, host->group, prefix, h->policy->name, text, error);

	FORMAT(subject, "policy %s", h->policy->name);
	if (rc == 0 && o->error[0] != '\0')
		context_event(host->context, host->group->name, subject, true, "%s", o->error);
	free(text);
	return rc;
}

static void host_skipped(struct policy_host *h, const char *snapshot)
{
	const struct host *host = host_of(h);

	context_event(host->context, host->group->name, "backup", true,
		      "snapshot %s@%s expired before it could be backed up to %s",
		      host->group->name, snapshot, h->policy->backup);
}

static json_t *note_new(const struct host *h, const char *snapshot)
{
	return json_pack("{ss ss ss ss}", "group", h->group->name, "policy", h->base.policy->name,
			 "hook", h->base.policy->post, "snapshot", snapshot);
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
	int64_t attempts = member_number(note, "attempts") + 1;
	struct ts_error ignored;
	char path[PATH_MAX];

	note_path(c, note, path);
	json_object_set_new(note, "attempts", json_integer(attempts));
	if (rc == 0 || attempts >= POST_ATTEMPTS_MAX)
		unlink(path);
	else
		(void)!document_save(path, json_incref(note), &ignored);
	return rc;
}

static int host_pre_hook(struct policy_host *h, const char *snapshot, struct ts_error *error)
{
	const struct context *c = host_of(h)->context;
	json_t *note = note_new(host_of(h), snapshot);
	char path[PATH_MAX];
	int rc = 0;

	note_path(c, note, path);
	if (h->policy->post[0] != '\0')
		rc = hook_check(c, h->policy->post, error) < 0
			     ? -1
			     : document_save(path, json_incref(note), error);
	if (rc == 0 && h->policy->pre[0] != '\0')
		rc = run_for_note(c, note, h->policy->pre, NULL, error);
	json_decref(note);
	return rc;
}

static int host_post_hook(struct policy_host *h, const char *snapshot, bool created,
			  struct ts_error *error)
{
	json_t *note = note_new(host_of(h), snapshot);
	int rc = h->policy->post[0] != '\0'
			 ? run_post(host_of(h)->context, note, created ? "ok" : "failed", error)
			 : 0;

	json_decref(note);
	return rc;
}

static struct host host_for(const struct context *c, const struct job *job)
{
	return (struct host){{host_list, host_pre_hook, host_create, host_post_hook, host_remove,
			      host_record, host_skipped, job->policy, job->view->labels},
			     c,
			     job->view};
}

static int snapshot_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	struct host h = host_for(c, job);

	return policy_run(&h.base, wall_s(), error);
}

static int upload(struct host *h, struct backup_repo *repo, const struct site_snapshot *s,
		  struct ts_error *error)
{
	const struct policy *p = h->base.policy;
	const struct backup_source source = {h->group->name, s->name, p->name};
	const struct backup_retention rule = {.group = h->group->name,
					      .policy = p->name,
					      .group_id = h->group->id,
					      .keep = p->keep_backups};
	struct outcome o = {.lsn = (int64_t)s->lsn, .point_s = s->time_s};
	struct backup_result result;
	char size[SIZE_TEXT_BYTES];
	uint64_t deleted;

	if (backup_create(repo, h->context->client, &source, &result, error) < 0)
		return -1;
	if (result.found_damage)
		context_event(h->context, source.group, "backup", true, DAMAGE_FOUND_FORMAT,
			      source.group, p->backup);
	o.success_s = wall_s();
	COPY(o.snapshot, s->name);
	COPY(o.target, p->backup);
	if (host_record(&h->base, PROTECT_UPLOAD, &o, error) < 0)
		return -1;
	size_format_short(result.transferred_bytes, size);
	context_event(h->context, source.group, "backup", false,
		      "backed up %s@%s to %s: %s uploaded", source.group, s->name, p->backup, size);
	if (policy_retain(&h->base, error) == 0 &&
	    (backup_prune(repo, &rule, &deleted, error) == 0 || ts_error_is(error, "busy")))
		return 0;
	outcome_set_error(&o, error->message);
	return host_record(&h->base, PROTECT_UPLOAD, &o, error);
}

static int backup_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	struct host h = host_for(c, job);
	struct site_snapshots own = {0};
	struct backup_repo *repo;
	int rc = -1;

	yield_to_foreground();
	if (context_open_target(c, job->policy->backup, &repo, error) == 0 &&
	    host_list(&h.base, &own, error) == 0) {
		const struct site_snapshot *s =
			policy_next_upload(job->view->labels, job->policy, &own);

		rc = s != NULL
			     ? upload(&h, repo, s, error)
			     : FAIL(error, "not_found",
				    "cannot back up the policy's last snapshot: it is not at this site");
	}
	backup_close(repo);
	free(own.items);
	return rc;
}

/* A failed drill is a result like any other, and is not repeated before the next slot. */
static int drill_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	const struct policy *p = job->policy;
	const struct drill_plan plan = {.group = job->group,
					.snapshot = "",
					.from = p->from,
					.hook = p->check,
					.timeout_s = p->check_timeout_s};
	char name[2 * NAME_BYTES];
	struct outcome o;

	policy_outcome(job->view->labels, p, &o);
	policy_claim_run(job->view->labels, p, wall_s(), &o);
	if (drill_run(c, &plan, &o, error) < 0)
		outcome_set_error(&o, error->message);
	FORMAT(name, "policy.%s", p->name);
	return result_save(c, job->view, name, &o, error);
}

static void offer(struct jobs *j, struct job job, enum job_queue queue, const char *kind,
		  int64_t input)
{
	const char *definition = label_text(job.view->labels, PROTECT_POLICY, job.name);

	job.queue = queue;
	job.kind = kind;
	job.run = queue == QUEUE_SNAPSHOT ? snapshot_job
		  : queue == QUEUE_BACKUP ? backup_job
					  : drill_job;
	job.version = crc64((uint64_t)input, definition, strlen(definition));
	jobs_offer(j, &job);
}

void policy_offer_jobs(struct jobs *j, const struct group_view *g, const struct policy *p)
{
	const struct job job = {.group = g->name, .name = p->name, .view = g, .policy = p};
	bool drills = p->drill[0] != '\0';
	struct outcome o;
	int64_t slot_s;

	if (drills ? strcmp(p->drill, j->context->site) != 0 : !g->current)
		return;
	policy_outcome(g->labels, p, &o);
	slot_s = policy_claim_run(g->labels, p, wall_s(), &o);
	if (slot_s != 0)
		offer(j, job, drills ? QUEUE_DRILL : QUEUE_SNAPSHOT, drills ? "drill" : "snapshot",
		      slot_s + o.request_s);
	if (!drills && policy_upload_is_due(g->labels, p))
		offer(j, job, QUEUE_BACKUP, "backup", o.lsn);
}

static int post_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	return run_post(c, job->document, "unknown", error);
}

void policy_offer_post_hooks(struct jobs *j)
{
	jobs_offer_notes(
		j, "post", NULL,
		&(struct job){.queue = QUEUE_SNAPSHOT, .kind = "post-snapshot", .run = post_job});
}
