/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `app controller`: the loop behind Recovery objects.
 *
 * Once a second it lists the objects, takes the results of finished commands, writes each status that
 * has changed, and only then starts the commands that are due.  So a run shows before it has any
 * effect.  recovery_progress.c makes the decisions.  Nothing is stored except the status and the refused
 * runs.  Objects have no finalizers: when one is deleted, its running commands finish and nothing is undone.
 */
#include <signal.h>

#include "tools/cmd/app/batch.h"
#include "tools/cmd/app/command.h"
#include "tools/cmd/app/pairing.h"
#include "tools/cmd/app/recovery_progress.h"
#include "tools/cmd/app/refusals.h"
#include "tools/cmd/app/settings.h"
#include "tools/cmd/app/status.h"

#define TICK_MS 1000U
#define INTERVAL_DEFAULT_S 300
#define SURVEY_S 15 /* while something is missing */
#define PLAN_TIMEOUT_MS (10 * 60000ULL)
#define RUN_TIMEOUT_MS \
	(24 * 3600000ULL) /* a download can be long, and --timeout limits each wait */

struct controller {
	struct invocation *invocation;
	const struct cluster *cluster;
	int64_t interval_s;
	struct batch plans, runs; /* apart, so that no dry run delays a run */
	json_t *memory; /* by UID: {status, screened, surveyed_s, protection_s}; the status may be unwritten */
	char complaint[sizeof(failure.message)];
};

/* What the sites say in one tick.  It is read when first needed. */
struct survey {
	bool done;
	struct cluster *cluster;
	struct app_group *groups;
	const char *outage;
	bool answered;
	json_t *gaps;
	json_t *entries; /* of `app status` */
};

static volatile sig_atomic_t terminated;

static void note_termination(int signal_number)
{
	terminated = true;
}

static void complain(struct controller *c)
{
	if (!equal(c->complaint, failure.message))
		ctl_note("%s", failure.message);
	COPY(c->complaint, failure.message);
}

/* A new connection follows changes of the sites and of the certificates, as the commands do. */
static void survey_read(const struct controller *c, struct survey *s)
{
	json_t *gaps = PACK("[]"), *causes = PACK("[]");

	if (s->done)
		return;
	s->done = true;
	s->gaps = gaps;
	s->cluster = cluster_open(&c->invocation->ctl, &c->invocation->options);
	s->answered =
		s->cluster != NULL && groups_survey_all(s->cluster, NULL, &s->groups, gaps) == 0;
	if (!s->answered)
		append_text(causes, failure.message);
	FOR_ITEMS(gap, gaps)
		if (json_is_true(at(gap, "unreadable")))
			append_text(causes, text_at(gap, "message"));
	s->outage = or_else(summarize(causes), NULL);
}

static bool has_seen_run(const struct app_group *g, const struct once *run)
{
	return once_is_recorded(g->labels, run->id) ||
	       once_judge(g->labels, run, PHASE_STOPPING " " PHASE_STOPPED " " PHASE_RESTORING,
			  equal(group_label(g, OWNER), g->cluster->name)) == ONCE_OUTDATED;
}

static json_t *survey_applications(const struct survey *s, const json_t *object)
{
	const struct once run = {spec_run_id(object), spec_until_s(object)};
	json_t *applications = PACK("[]");

	for (const struct app_group *g = s->groups; g != NULL; g = g->next) {
		/* A former owner's standby has outdated labels until it applies a backup. */
		const char *owner = pairing_is_standby(g) ? format("%s", pairing_state(g).owner)
							  : group_label(g, OWNER);

		if (!has_key(g->labels, APP_DRILL))
			json_array_append(applications,
					  PACK("{ss ss ss sb sb sb sb}", "namespace",
					       group_label(g, APP_NAMESPACE), "group", g->name,
					       "owner", owner, "recoverable", failover_all_takes(g),
					       "deleted", has_key(g->labels, APP_DELETED),
					       "recorded", has_seen_run(g, &run), "moved",
					       once_made_last_move(g->labels, run.id)));
	}
	return applications;
}

/* What "all" leaves out, although the user may expect it. */
static void note_skipped(const struct survey *s, const struct reconciliation *r)
{
	const char *from = text_at(r->object, "spec.from");
	bool releases = equal(text_at(r->object, "spec.action"), "release");
	json_t *texts = PACK("[]");

	if (!s->answered || at(r->object, "spec.namespaces") != NULL)
		return;
	for (const struct app_group *g = s->groups; g != NULL; g = g->next)
		if (has_key(g->labels, APP_DELETED) && group_is_ours(g) == releases &&
		    equal(group_label(g, OWNER), or_else(from, group_label(g, OWNER))) &&
		    reconcile_item(r->status, group_label(g, APP_NAMESPACE)) == NULL)
			append_text(texts, format("%s was deleted", group_label(g, APP_NAMESPACE)));
	FOR_ITEMS(gap, s->gaps)
		if (!releases && !json_is_true(at(gap, "unreadable")))
			append_text(texts, text_at(gap, "message"));
	json_object_del(r->status, "skipped");
	if (json_array_size(texts) > 0)
		set_text(r->status, "skipped", summarize(texts));
}

static struct reconciliation reconciliation_of(const struct controller *c, const json_t *object,
					       const json_t *memory)
{
	return (struct reconciliation){object, at(memory, "status"), c->cluster->name, wall_s(),
				       c->interval_s};
}

static json_t *remember(const struct controller *c, const json_t *object)
{
	json_t *memory = json_object_get(c->memory, text_at(object, "metadata.uid"));

	if (memory != NULL && number_at(memory, "status.observedGeneration") ==
				      number_at(object, "metadata.generation"))
		return memory;
	return PACK("{sO}", "status", reconcile_begin(object, c->cluster->name, wall_s()));
}

/* Record a refused run, or refuse one that is recorded.  No command may start until this succeeds. */
static int screen_run(const struct controller *c, const struct reconciliation *r, json_t *memory)
{
	const char *phase = text_at(r->status, "phase");
	int rc;

	if (has_key(memory, "screened") || !has_key(r->status, "run") || equal(phase, "Ignored"))
		return 0;
	rc = equal(phase, "Refused") ? refusals_add(c->cluster, r->object)
				     : refusals_contain(c->cluster, r->object);
	if (rc < 0)
		return -1;
	if (rc > 0)
		reconcile_refuse(r->status, r->now_s);
	json_object_set(memory, "screened", json_true());
	return 0;
}

/* A run survives a change of the generation, and a plan does not. */
static const char *task_id(const json_t *object, const char *namespace)
{
	return format("%s %s %s", text_at(object, "metadata.uid"), namespace,
		      or_else(spec_run_id(object),
			      format("%lld", (long long)number_at(object, "metadata.generation"))));
}

static void take_results(const struct reconciliation *r, const json_t *tasks)
{
	FOR_ITEMS(task, tasks) {
		const char *namespace = text_at(task, "namespace");
		json_t *item = reconcile_item(r->status, namespace);

		if (item != NULL && equal(text_at(task, "id"), task_id(r->object, namespace)))
			reconcile_result(r, item, (enum recovery_step)number_at(task, "step"),
					 at(task, "report"));
	}
}

static bool is_time(json_t *memory, const char *key, int64_t period_s)
{
	int64_t now_s = (int64_t)(monotonic_ns() / SEC_NS);

	if (has_key(memory, key) && now_s - member_number(memory, key) < period_s)
		return false;
	json_object_set_new(memory, key, json_integer(now_s));
	return true;
}

static void consult_sites(const struct controller *c, struct survey *s,
			  const struct reconciliation *r, json_t *memory)
{
	int64_t period_s =
		condition_holds(r->status, "Ready") ? c->interval_s : MIN(SURVEY_S, c->interval_s);

	if (reconcile_needs_survey(r) && is_time(memory, "surveyed_s", period_s)) {
		survey_read(c, s);
		reconcile_select(r, s->answered ? survey_applications(s, r->object) : NULL,
				 s->outage);
		note_skipped(s, r);
	}
	if (reconcile_tracks_protection(r) &&
	    is_time(memory, "protection_s", MIN(4 * SURVEY_S, c->interval_s))) {
		survey_read(c, s);
		if (s->answered && s->entries == NULL)
			s->entries = status_applications(s->cluster, NULL, PACK("[]"));
		reconcile_protection(r, s->entries);
	}
}

/* The object's resourceVersion makes this fail if its spec has changed meanwhile. */
static int write_status(const struct controller *c, const struct reconciliation *r)
{
	const char *name = text_at(r->object, "metadata.name"),
		   *phase = text_at(r->status, "phase");
	json_t *changed;

	if (json_equal(r->status, at(r->object, "status")))
		return 0;
	changed = copy_of(r->object);
	json_object_set(changed, "status", r->status);
	if (kube_request(c->cluster->kube, "PUT",
			 format(RECOVERIES_PATH "/%s/status", url_escape(name)), changed) == NULL)
		return -1;
	if (!equal(phase, text_at(r->object, "status.phase")))
		ctl_note("recovery %s: %s: %s", name, phase, text_at(r->status, "message"));
	return 0;
}

static json_t *command_line(const struct controller *c, const json_t *object, const json_t *item,
			    enum recovery_step step)
{
	const struct invocation *v = c->invocation;
	const char *const inherited[][2] = {{"--kubeconfig", v->options.kubeconfig},
					    {"--context", v->options.context},
					    {"--config", v->options.config},
					    {"--driver-namespace", v->options.driver_namespace},
					    {"--key-file", v->options.key_file},
					    {"--admin-ca", v->ctl.admin_ca},
					    {"--admin-cert", v->ctl.admin_cert},
					    {"--admin-key", v->ctl.admin_key},
					    {"--admin-crl", v->ctl.admin_crl}};
	json_t *words = spec_command(object, item, step);

	for (size_t i = 0; i < ARRAY_COUNT(inherited); i++)
		if (inherited[i][1] != NULL)
			json_array_append_new(words,
					      json_string_nocheck(format("%s=%s", inherited[i][0],
									 inherited[i][1])));
	return words;
}

static void start_commands(struct controller *c, const struct reconciliation *r)
{
	FOR_ITEMS(item, at(r->status, "namespaces")) {
		SCOPE;
		enum recovery_step step = reconcile_due(r, item);
		struct batch *batch = step == STEP_PLAN ? &c->plans : &c->runs;
		const char *namespace = text_at(item, "name"), *id = task_id(r->object, namespace);
		/* A drill begins by removing the copy of any other drill of its application. */
		bool drills =
			step == STEP_START && equal(text_at(r->object, "spec.action"), "drill");

		if (step == STEP_NONE || !batch_has_room(batch) || batch_has(batch, "id", id) ||
		    (drills && batch_has(batch, "drill", namespace)))
			continue;
		if (step == STEP_START)
			ctl_note("recovery %s: running the %s of %s",
				 text_at(r->object, "metadata.name"),
				 text_at(r->object, "spec.action"), namespace);
		batch_start(batch, command_line(c, r->object, item, step),
			    PACK("{ss ss ss si}", "id", id, "namespace", namespace, "drill",
				 drills ? namespace : "", "step", (int)step),
			    step == STEP_PLAN ? PLAN_TIMEOUT_MS : RUN_TIMEOUT_MS);
	}
}

static json_t *finished_tasks(struct controller *c)
{
	json_t *tasks = PACK("[]");

	for (json_t *task;
	     (task = batch_reap(&c->runs)) != NULL || (task = batch_reap(&c->plans)) != NULL;)
		json_array_append(tasks, task);
	return tasks;
}

static int tick(struct controller *c)
{
	SCOPE;
	const json_t *list = kube_request(c->cluster->kube, "GET", RECOVERIES_PATH, NULL), *tasks;
	json_t *memories = PACK("{}");
	struct survey survey = {0};
	bool complained = false;

	if (list == NULL)
		return -1;
	tasks = finished_tasks(c);
	FOR_ITEMS(object, at(list, "items")) {
		json_t *memory = remember(c, object);
		const struct reconciliation r = reconciliation_of(c, object, memory);
		bool screened;

		json_object_set(memories, text_at(object, "metadata.uid"), memory);
		take_results(&r, tasks);
		screened = screen_run(c, &r, memory) == 0;
		if (screened) {
			consult_sites(c, &survey, &r, memory);
			reconcile_summarize(&r);
		}
		if (write_status(c, &r) < 0 || !screened) {
			complain(c);
			complained = true;
		} else if (!is_terminating(object)) {
			start_commands(c, &r);
		}
	}
	json_object_clear(c->memory);
	json_object_update(c->memory, memories);
	if (!complained)
		c->complaint[0] = '\0';
	return 0;
}

int run_controller(struct invocation *v)
{
	const char *interval = NULL;
	const struct opt opts[] = {{"--interval", &interval}, {NULL}};
	struct controller c = {v, .interval_s = INTERVAL_DEFAULT_S, .plans.quiet = true,
			       .memory = PACK("{}")};

	if (command_parse(v, opts, 0, 0) < 0 ||
	    seconds_parse("--interval", interval, 5, &c.interval_s) < 0 || command_connect(v) < 0)
		return -1;
	c.cluster = v->cluster;
	signal(SIGTERM, note_termination);
	signal(SIGINT, note_termination);
	ctl_note("the recovery controller of cluster %s has started", c.cluster->name);
	while (!terminated) {
		if (tick(&c) < 0)
			complain(&c);
		sleep_ns(TICK_MS * MS_NS);
	}
	batch_kill(&c.runs);
	batch_kill(&c.plans);
	return 0;
}
