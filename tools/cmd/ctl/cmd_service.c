/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `service list`, `move`, `stop` and `start`.
 *
 * A command only records at the primary what is wanted.  The runners do it, also if the command is interrupted.  The
 * command then waits, so that its success means that it has happened.
 */
#include <string.h>
#include <unistd.h>

#include "tools/cmd/ctl/cluster_listing.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/service_session.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/columns.h"
#include "tools/lib/cli/service_show.h"

#define LIST_CALL_MS 3000U

struct goal {
	const char *verb, *machine; /* NULL: any machine */
	uint32_t failures;	    /* before the command */
};

static int judge_running(struct service_session *s, void *arg)
{
	const struct goal *goal = arg;
	const Adm__Service *m = s->service;
	const char *name = SERVICE_NAME(&s->definition);
	bool is_there = goal->machine == NULL || strcmp(m->machine, goal->machine) == 0;
	bool is_vacant = m->machine[0] == '\0';

	if (is_there && strcmp(m->state, "running") == 0 && !m->stopped)
		return 0;
	if (m->stopped)
		return FAIL(&s->error, "failed",
			    "cannot %s service %s: another command has stopped it", goal->verb,
			    name);
	if (m->failures > goal->failures &&
	    (goal->machine != NULL ? strcmp(m->failure_machine, goal->machine) == 0
				   : m->failures >= m->standbys && is_vacant))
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
	struct service_session s = {ctl};
	int rc = service_parse_name(ctl, name, &s.definition);

	if (rc != 0)
		return rc;
	if (service_session_open(&s) < 0 ||
	    service_session_act(&s, action, goal.machine != NULL ? goal.machine : "") < 0)
		return service_session_finish(&s, -1);
	goal.failures = s.service != NULL ? s.service->failures : 0;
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
	const struct opt opts[] = {{"--to", &to}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc == 0)
		rc = to == NULL ? ctl_usage(ctl, "--to MACHINE is required")
				: ctl_name(ctl, "machine", to);
	return rc != 0 ? rc : change(ctl, name, SERVICE_ACTION(MOVE), (struct goal){"move", to});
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

/* --- list --- */

struct listing {
	const struct ctl *ctl;
	struct json json;
	struct columns table;
	FILE *rows;
};

static void add_row(struct listing *l, const char *group, const Adm__Service *service)
{
	if (l->ctl->json)
		service_json(&l->json, NULL, group, service);
	else
		service_print_row(l->rows, group, service);
}

static bool is_known(const struct snapshot *all, const struct service_definition *d)
{
	for (size_t i = 0; i < all->group_count; i++)
		for (size_t k = 0; k < all->groups[i]->n_services; k++)
			if (strcmp(all->groups[i]->name, d->group) == 0 &&
			    strcmp(all->groups[i]->services[k]->name, d->volumes.items[0]) == 0)
				return strcmp(all->groups[i]->services[k]->state, "unknown") != 0;
	return false;
}

static bool is_local(const char *group, const char *volume)
{
	struct service_definition d;
	struct ts_error ignored;

	return service_definition_load(group, volume, &d, &ignored) == 0;
}

static void add_local(struct listing *l, const struct service_definition *d)
{
	struct service_session s = {l->ctl, *d};
	Adm__ServiceRequest query = ADM__SERVICE_REQUEST__INIT;
	Adm__Service unknown = ADM__SERVICE__INIT;
	const char *name = SERVICE_NAME(d);

	if (service_session_open(&s) < 0 ||
	    service_session_call(&s, &query,
				 l->ctl->timeout_given ? l->ctl->timeout_ms : LIST_CALL_MS) < 0)
		ctl_note("the state of %s is unknown: %s", name, s.error.message);
	else if (s.service == NULL)
		ctl_note("group %s no longer has the service %s; add it again, or remove it",
			 d->group, name);
	unknown.name = (char *)d->volumes.items[0];
	unknown.state = (char *)"unknown";
	add_row(l, d->group, s.service != NULL ? s.service : &unknown);
	service_session_close(&s);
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
	for (const Adm__Group *const *g = all.groups; g < all.groups + all.group_count; g++)
		for (size_t i = 0; i < (*g)->n_services; i++)
			if (!has_local || strcmp((*g)->services[i]->state, "unknown") != 0 ||
			    !is_local((*g)->name, (*g)->services[i]->name))
				add_row(&l, (*g)->name, (*g)->services[i]);
	for (size_t at = 0; has_local && service_definition_next(&at, &d);)
		if ((group[0] == '\0' || strcmp(group, d.group) == 0) && !is_known(&all, &d))
			add_local(&l, &d);
	if (ctl->json)
		json_end(&l.json);
	else
		columns_end(&l.table);
	return CTL_DONE;
}
