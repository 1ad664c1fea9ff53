/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The agent's scheduler.
 *
 * Once a second it compares the cluster's namespaces with the groups' labels, and decides which jobs
 * are due.  A job runs when its cause, a text that describes its input, differs from that of its
 * last success.  Jobs are child processes (tools/lib/common/jobs.h), so a slow one delays neither the heartbeats nor other
 * applications, and the memory of a large capture is returned.  The agent stores nothing: after a
 * restart every job is due once.
 */
#include <signal.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "tools/cmd/app/command.h"
#include "tools/cmd/app/heartbeat.h"
#include "tools/cmd/app/hooks.h"
#include "tools/cmd/app/publish.h"
#include "tools/cmd/app/watch.h"
#include "tools/lib/common/jobs.h"

#define TICK_MS 1000u
#define PUBLISH_MS 15000
#define INTERVAL_DEFAULT_S 60
#define INTERVAL_MAX_S 120 /* well below the age at which status reports "stale" */

enum { QUEUE_ROUTINE, QUEUE_URGENT, QUEUE_PUBLISH };

static const struct job_queue_rules queues[] = {
	[QUEUE_ROUTINE] = {4, 4, 120, .backoff_s_min = 10, .rest_s = 10},
	[QUEUE_URGENT] = {16, 16, 120, .backoff_s_min = 10, .rest_s = 10},
	[QUEUE_PUBLISH] = {1, 1, 120, .backoff_s_min = 10, .rest_s = 30},
};

struct agent {
	struct invocation *invocation;
	struct cluster *cluster;
	struct inventory namespaces;
	struct jobs jobs;
	json_t *silences; /* by group, for heartbeat_silence_ms */
	json_t *changes;  /* by namespace: when an event last arrived */
	unsigned round;	  /* counts the intervals */
	int64_t round_s;  /* when this one began */
	bool protections;
	const char *metrics; /* the address, or NULL */
	int64_t metrics_ms;  /* when they are next read */
	char complaint[sizeof(failure.message)];
};

static volatile sig_atomic_t terminated;

static int64_t now_ms(void)
{
	return (int64_t)(monotonic_ns() / MS_NS);
}

static void note_termination(int signal_number)
{
	terminated = true;
}

static void complain(struct agent *a)
{
	if (!equal(a->complaint, failure.message))
		ctl_note("%s", failure.message);
	COPY(a->complaint, failure.message);
}

/* A new program has no connections of the agent, and prints its own errors. */
static int execute_job(const struct context *unused, const struct job *job,
		       _Atomic uint64_t *activity, struct ts_error *error)
{
	const struct invocation *v = job->job_data;

	setenv(JOB_VARIABLE, serialize(job->document), 1);
	job_report_elsewhere();
	execv("/proc/self/exe", v->argv - 1);
	return FAIL_ERRNO(error, "start", "the job");
}

static void report_job(const struct context *unused, const char *namespace, const char *subject,
		       const char *text)
{
	ctl_note("%s: the job '%s' failed: %s", namespace, subject, text);
}

/* On SIGTERM, a job that is between its hooks finishes them first. */
static const struct job_host job_host = {queues, SIGTERM, execute_job, report_job};

static unsigned queue_of(const char *kind)
{
	if (equal(kind, "publish"))
		return QUEUE_PUBLISH;
	return is_among(kind, "failover hooks schedule") ? QUEUE_URGENT : QUEUE_ROUTINE;
}

static void want(struct agent *a, const char *kind, const char *namespace, const char *group,
		 const char *cause)
{
	jobs_offer(
		&a->jobs,
		&(struct job){queue_of(kind), kind, namespace, group,
			      .version = crc64(0, cause, strlen(cause)), .job_data = a->invocation,
			      .document = PACK("{ss ss ss ss}", "kind", kind, "namespace",
					       namespace, "group", group, "cause", cause),
			      .lane = crc64(crc64(0, kind, strlen(kind)), group, strlen(group))});
}

static void want_capture(struct agent *a, const char *namespace, const char *group)
{
	want(a, "capture", namespace, group,
	     format("%u %lld", a->round, (long long)member_number(a->changes, namespace)));
}

static void tend_own(struct agent *a, struct app_group *g, const char *name,
		     const json_t *namespace)
{
	struct settings settings = settings_read(namespace);

	if (has_key(g->labels, APP_AUTO_FAILOVER) && heartbeat_send(g) < 0)
		complain(a);
	if (hooks_are_abandoned(g))
		want(a, "hooks", name, g->name, group_label(g, APP_HOOKS));
	if (hooks_request(g) != NULL)
		want(a, "schedule", name, g->name, group_label(g, hooks_request(g)));
	if (has_key(g->labels, APP_AUTOMATIC))
		want(a, "failover", name, g->name, "resume");
	if (has_key(g->labels, APP_PHASE))
		return;
	want_capture(a, name, g->name);
	if (group_runs_in(g, namespace) && settings.snapshot_every_s != 0)
		want(a, "snapshot", name, g->name,
		     format("%lld", (long long)(wall_s() / settings.snapshot_every_s)));
}

static bool owner_is_lost(struct agent *a, struct app_group *g)
{
	const Adm__Group *status =
		g->served && g->home == g->site ? group_status(g, g->site) : NULL;
	const char *heartbeat = group_label(g, APP_HEARTBEAT);
	bool permitted =
		status != NULL && heartbeat_permits_failover(heartbeat, status, g->site->name);

	if (!has_key(a->silences, g->name))
		json_object_set_new(a->silences, g->name, json_object());
	return heartbeat_silence_ms(json_object_get(a->silences, g->name), heartbeat, permitted,
				    now_ms()) > 1000 * group_number(g, APP_AUTO_FAILOVER);
}

static void tend_foreign(struct agent *a, struct app_group *g, const char *name,
			 const json_t *namespace)
{
	bool standby = equal(group_standby(g), a->cluster->name);

	if (standby && group_number(g, APP_AUTO_FAILOVER) > 0 && !has_key(g->labels, APP_DELETED) &&
	    owner_is_lost(a, g))
		want(a, "failover", name, g->name, group_label(g, APP_HEARTBEAT));
	else if (standby || (equal(annotation(namespace, MARK), g->name) &&
			     !equal(annotation(namespace, STATE), PHASE_STOPPED)))
		want(a, "follow", name, g->name,
		     format("%u %s", a->round, text_at(group_record(g, APP_CAPTURE), "id")));
}

/* This precedes the survey, because the objects must also show that no site answers. */
static void publish(struct agent *a)
{
	if (a->protections)
		want(a, "publish", "Protection objects", "",
		     format("%lld %lld", (long long)a->round_s,
			    (long long)(now_ms() / PUBLISH_MS)));
	if (a->metrics == NULL || now_ms() < a->metrics_ms)
		return;
	a->metrics_ms = now_ms() + PUBLISH_MS;
	if (publish_metrics(a->cluster->kube) < 0)
		complain(a);
}

static int tick(struct agent *a, struct watch *w)
{
	SCOPE;
	json_t *known = PACK("{}");
	struct app_group *g;

	FOR_KEYS(name, w->changed)
		json_object_set_new(a->changes, name, json_integer(now_ms()));
	json_object_clear(w->changed);
	jobs_reap(&a->jobs);
	/* Without its API server, the cluster sends no heartbeat. */
	if (w->namespaces_changed ? inventory_list(&a->namespaces, "Namespace") < 0
				  : kube_request(a->cluster->kube, "GET", "/version", NULL) == NULL)
		return -1;
	w->namespaces_changed = false;
	publish(a);
	if (groups_survey(a->cluster, NULL, &g) < 0)
		return -1;
	for (; g != NULL; g = g->next) {
		const char *name = group_label(g, APP_NAMESPACE),
			   *key = format("Namespace/%s", name);
		const json_t *namespace = inventory_get(&a->namespaces, key);

		if (group_is_ours(g) || equal(annotation(namespace, MARK), g->name))
			json_object_set(known, key, json_true());
		if (group_check_located(g) < 0)
			complain(a);
		else if (!group_is_ours(g))
			tend_foreign(a, g, name, namespace);
		else if (g->served && !has_key(g->labels, APP_DRILL))
			tend_own(a, g, name, namespace);
	}
	FOR_KEYS(key, a->namespaces.objects) {
		const json_t *namespace = inventory_get(&a->namespaces, key);

		if (!has_key(known, key) && annotation_is_true(namespace, ANNOTATION "protect") &&
		    !is_set(annotation(namespace, STATE)) && !is_terminating(namespace))
			want_capture(a, key_name(key), "");
	}
	jobs_forget_unneeded(&a->jobs);
	return 0;
}

/* Each round starts new watches and then captures everything, so no change falls between two. */
static void run_round(struct agent *a, int64_t interval_s)
{
	SCOPE;
	struct watch *w = watch_start(a->cluster->kube);
	int64_t end_ms = now_ms() + 1000 * interval_s;

	if (w == NULL) {
		complain(a);
		sleep_ns(TICK_MS * MS_NS);
		return;
	}
	a->round++;
	a->round_s = wall_s();
	json_object_clear(a->changes);
	while (!terminated && !w->outdated && now_ms() < end_ms) {
		if (tick(a, w) < 0)
			complain(a);
		watch_wait(w, TICK_MS);
	}
	a->complaint[0] = '\0';
}

int run_agent(struct invocation *v)
{
	const char *interval = NULL, *job = getenv(JOB_VARIABLE);
	struct agent a = {v, .silences = PACK("{}"), .changes = PACK("{}")};
	const struct opt opts[] = {{"--interval", &interval},
				   {"--protections", NULL, &a.protections},
				   {"--metrics", &a.metrics},
				   {NULL}};
	int64_t interval_s = INTERVAL_DEFAULT_S;

	if (command_parse(v, opts, 0, 0) < 0 ||
	    seconds_parse("--interval", interval, 1, &interval_s) < 0)
		return -1;
	if (interval_s > INTERVAL_MAX_S)
		return fail("usage", "invalid --interval '%s': the limit is 2m", interval);
	if (a.metrics != NULL && !a.protections)
		return fail("usage", "--metrics requires --protections");
	if (job != NULL)
		return run_agent_job(v, scoped(json_loads(job, 0, NULL)));
	if (a.metrics != NULL && publish_metrics_listen(a.metrics) < 0)
		return -1;
	if (command_connect(v) < 0 || jobs_open(&a.jobs, &job_host, NULL, &failure) < 0)
		return -1;
	a.cluster = v->cluster;
	a.namespaces = inventory_new(a.cluster->kube, NULL);
	signal(SIGTERM, note_termination);
	signal(SIGINT, note_termination);
	ctl_note("the agent of cluster %s has started", a.cluster->name);
	while (!terminated)
		run_round(&a, interval_s);
	jobs_close(&a.jobs);
	return 0;
}
