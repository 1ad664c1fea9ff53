/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `service list`, `move`, `stop`, `start` and `maintenance`.
 *
 * A command only records at the primary what is wanted.  The runners do it, also if the command is interrupted.  The
 * command then waits, so that its success means that it has happened.  Only a live move is recalled at an interruption,
 * because it slows the guest down for as long as it lasts.
 */
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/quantity.h"
#include "tools/cmd/ctl/cluster_listing.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/service_session.h"
#include "tools/cmd/ctl/service_survey.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/columns.h"
#include "tools/lib/cli/service_show.h"

#define MAINTENANCE_NS_DEFAULT (3600 * SEC_NS)
#define MAINTENANCE_NS_MAX (SEC_NS * 3600 * 24 * 30)
constexpr uint64_t OUTCOME_MS = 120'000; /* for the end of a live move that has timed out */
constexpr uint64_t PROGRESS_MS = 1000;

struct goal {
	const char *verb, *machine; /* NULL: any machine */
	uint32_t failures;	    /* before the command */
	bool cold;
	/* Of a live move. */
	uint64_t failure_ns, shown_ms;
	char failure[SERVICE_REASON_BYTES]; /* the last one before it */
};

static int judge_running(struct service_session *s, void *arg)
{
	const struct goal *goal = arg;
	const Adm__Service *m = s->service;
	const char *name = SERVICE_NAME(&s->definition);
	bool is_there = goal->machine == NULL || strcmp(m->machine, goal->machine) == 0;
	bool is_vacant = m->machine[0] == '\0';

	if (m->live)
		return 1; /* until its source has settled it */
	if (is_there &&
	    strcmp(m->state, m->maintenance_due_ns != 0 ? "maintenance" : "running") == 0 &&
	    !m->stopped)
		return 0;
	if (m->stopped)
		return FAIL(&s->error, "failed",
			    "cannot %s service %s: another command has stopped it", goal->verb,
			    name);
	if (m->failures > goal->failures &&
	    (goal->machine != NULL ? strcmp(m->failure_machine, goal->machine) == 0
				   : m->failures >= m->standbys + !is_vacant))
		return FAIL_HINT(&s->error, "failed",
				 "See the journal there. The service's machines keep trying.",
				 "cannot %s service %s: it has failed on %s: %s", goal->verb, name,
				 m->failure_machine, m->failure);
	if (is_vacant && m->obstacle[0] != '\0')
		return FAIL_HINT(&s->error, "in_use", "It starts as soon as that has changed.",
				 "cannot %s service %s: %s", goal->verb, name, m->obstacle);
	if (!is_there && m->target[0] == '\0' && strcmp(m->state, "running") == 0)
		return FAIL(&s->error, "failed", "cannot move service %s to %s: it stays on %s",
			    name, goal->machine, m->machine);
	return 1;
}

static volatile sig_atomic_t interruptions;

/* A second one ends the command. */
static void note_interruption(int number)
{
	interruptions = 1;
	(void)signal(number, SIG_DFL);
}

/* Whatever else than a commit ends a live move also records a failure. */
static int judge_migrated(struct service_session *s, void *arg)
{
	struct goal *goal = arg;
	const Adm__Service *m = s->service;

	if (m->failure_time_ns != goal->failure_ns || strcmp(m->failure, goal->failure) != 0)
		return FAIL_HINT(
			&s->error, "failed",
			"'twinshore service list' shows where it runs. With --cold, the guest shuts down and boots again.",
			"cannot move service %s: on %s, %s", SERVICE_NAME(&s->definition),
			m->failure_machine, m->failure);
	if (!m->live)
		return judge_running(s, goal);
	if (s->ctl->progress && ctl_now_ms() - goal->shown_ms >= PROGRESS_MS) {
		ctl_note("waiting: %u%% of the guest's memory is at %s", m->sent_percent,
			 m->target);
		goal->shown_ms = ctl_now_ms();
	}
	if (interruptions != 0 && m->timeout_s != 0 &&
	    service_session_act(s, SERVICE_ACTION(RECALL), "") < 0)
		return -1;
	return s->service != NULL ? 1
				  : FAIL(&s->error, "not_found", "the service has been removed");
}

static int await_migration(struct service_session *s, struct goal *goal)
{
	goal->failure_ns = s->service->failure_time_ns;
	COPY(goal->failure, s->service->failure);
	s->extra_ms = OUTCOME_MS + (s->ctl->timeout_given ? 0 : s->service->timeout_s * 1000ULL);
	(void)signal(SIGINT, note_interruption);
	(void)signal(SIGTERM, note_interruption);
	return service_session_await(s, SERVICE_ACTION(QUERY), judge_migrated, goal);
}

static int judge_stopped(struct service_session *s, void *arg)
{
	if (!s->service->stopped)
		return FAIL(&s->error, "failed",
			    "cannot stop service %s: another command has started it",
			    SERVICE_NAME(&s->definition));
	return s->service->machine[0] != '\0';
}

static int change(struct ctl *ctl, const char *name, Adm__ServiceRequest__Action action,
		  struct goal goal)
{
	Adm__ServiceRequest m = ADM__SERVICE_REQUEST__INIT;
	struct service_session s = {ctl};
	int rc = service_parse_name(ctl, name, &s.definition);

	if (rc != 0)
		return rc;
	m.action = action;
	m.machine = (char *)(goal.machine != NULL ? goal.machine : "");
	m.cold = goal.cold;
	m.timeout_s = ctl->timeout_given ? (ctl->timeout_ms + 999) / 1000 : 0;
	if (service_session_open(&s) < 0 || service_session_call(&s, &m, ctl->timeout_ms) < 0)
		return service_session_finish(&s, -1);
	goal.failures = s.service != NULL ? s.service->failures : 0;
	if (goal.machine != NULL && s.service != NULL && s.service->live &&
	    strcmp(s.service->target, goal.machine) == 0)
		return service_session_finish(&s, await_migration(&s, &goal));
	rc = action == SERVICE_ACTION(STOP)
		     ? service_session_await(&s, action, judge_stopped, NULL)
		     : service_session_await(&s, SERVICE_ACTION(QUERY), judge_running, &goal);
	if (rc == 0 && s.service != NULL && s.service->failures > goal.failures)
		ctl_note("on %s, %s", s.service->failure_machine, s.service->failure);
	return service_session_finish(&s, rc);
}

int cmd_service_move(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *to = NULL;
	bool cold = false;
	const struct opt opts[] = {{"--to", &to}, {"--cold", NULL, &cold}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc == 0)
		rc = to == NULL ? ctl_usage(ctl, "--to MACHINE is required")
				: ctl_name(ctl, "machine", to);
	return rc != 0 ? rc
		       : change(ctl, name, SERVICE_ACTION(MOVE),
				(struct goal){"move", to, .cold = cold});
}

int cmd_service_stop(struct ctl *ctl, int argc, char **argv)
{
	const char *name;
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 1, &name);

	return rc != 0 ? rc : change(ctl, name, SERVICE_ACTION(STOP), (struct goal){"stop"});
}

int cmd_service_start(struct ctl *ctl, int argc, char **argv)
{
	const char *name;
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 1, &name);

	return rc != 0 ? rc : change(ctl, name, SERVICE_ACTION(START), (struct goal){"start"});
}

/* An owner that reports a fault has seen the maintenance by its next report. */
static int judge_maintained(struct service_session *s, void *asked_ms)
{
	const Adm__Service *m = s->service;

	if (m->maintenance_due_ns == 0)
		return FAIL(
			&s->error, "failed",
			"cannot begin the maintenance of service %s: another command has ended it",
			SERVICE_NAME(&s->definition));
	if (strcmp(m->state, "failing") == 0)
		return ctl_now_ms() - *(uint64_t *)asked_ms < SERVICE_REPORTED_MS;
	return m->machine[0] != '\0' && strcmp(m->state, "maintenance") != 0;
}

int cmd_service_maintenance(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *period = NULL;
	bool cancel = false;
	const struct opt opts[] = {{"--for", &period}, {"--cancel", NULL, &cancel}, {NULL}};
	Adm__ServiceRequest m = ADM__SERVICE_REQUEST__INIT;
	uint64_t ns = MAINTENANCE_NS_DEFAULT;
	struct service_session s = {ctl};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = service_parse_name(ctl, name, &s.definition)) != 0)
		return rc;
	if (period != NULL && cancel)
		return ctl_usage(ctl, "--for cannot be combined with --cancel");
	if (period != NULL &&
	    (duration_parse(period, &ns) < 0 || ns < SEC_NS || ns > MAINTENANCE_NS_MAX))
		return ctl_usage(ctl, "invalid --for '%s': expected a duration from 1s to 30d",
				 period);
	m.action = SERVICE_ACTION(MAINTAIN);
	m.maintenance_s = cancel ? 0 : (uint32_t)(ns / SEC_NS);
	if (service_session_open(&s) < 0 || service_session_call(&s, &m, ctl->timeout_ms) < 0)
		return service_session_finish(&s, -1);
	if (!cancel)
		rc = service_session_await(&s, SERVICE_ACTION(QUERY), judge_maintained,
					   &(uint64_t){ctl_now_ms()});
	else if (s.service != NULL && !s.service->stopped)
		rc = service_session_await(&s, SERVICE_ACTION(QUERY), judge_running,
					   &(struct goal){"resume", NULL, s.service->failures});
	return service_session_finish(&s, rc);
}

/* --- list --- */

struct listing {
	const struct ctl *ctl;
	struct json json;
	struct columns table;
	FILE *rows;
};

static void add_row(void *listing, const char *group, const Adm__Service *service)
{
	struct listing *l = listing;

	if (l->ctl->json)
		service_json(&l->json, NULL, group, service);
	else
		service_print_row(l->rows, group, service);
}

/* A machine with services of its own need not be able to ask for the status. */
static int fetch_status(struct ctl *ctl, const char *group, bool has_local, struct snapshot *ret)
{
	*ret = (struct snapshot){0};
	if (has_local && strcmp(ctl->admin, ADMIN_DEFAULT) == 0) {
		*ret = access(ADMIN_DEFAULT, F_OK) == 0 ? status_peek(ctl, group) : *ret;
		return 0;
	}
	if (group[0] == '\0')
		cluster_mode_widen(ctl);
	return ctl->cluster && group[0] == '\0' ? cluster_snapshot(ctl, ret)
						: status_query(ctl, group, ret);
}

int cmd_service_list(struct ctl *ctl, int argc, char **argv)
{
	struct service_definition d;
	struct listing l = {ctl};
	const char *group = "";
	struct snapshot all;
	bool has_local;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 1, &group);

	if (rc != 0 || (group[0] != '\0' && (rc = ctl_name(ctl, "group", group)) != 0))
		return rc;
	has_local = !service_has_admin_options(ctl) && service_definition_next(&(size_t){0}, &d);
	rc = fetch_status(ctl, group, has_local, &all);
	if (rc != 0)
		return rc;
	if (ctl->json) {
		json_document(&l.json, stdout);
		json_open(&l.json, "services", '[');
	} else {
		l.rows = columns_begin(&l.table, stdout);
		fputs(SERVICE_HEADINGS, l.rows);
	}
	services_visit(&(struct service_visitor){ctl, add_row, &l}, &all, group, has_local);
	if (ctl->json)
		json_end(&l.json);
	else
		columns_end(&l.table);
	return CTL_DONE;
}
