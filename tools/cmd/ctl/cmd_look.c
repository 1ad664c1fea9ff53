/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_look.c
 * Purpose.     The commands that only look: status, events, explain, quorum status, lists, ping.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "proto/cluster_group.h"
#include "tools/lib/cli/client.h"
#include "tools/cmd/ctl/cluster_listing.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/moment.h"
#include "tools/lib/cli/show.h"
#include "tools/cmd/ctl/status_query.h"

/* Put the parts of one snapshot together; 0 or an exit code. */
static int snapshot_take(struct client *c, struct snapshot *ret)
{
	Adm__Response *r;
	int rc;

	memset(ret, 0, sizeof(*ret));
	do {
		rc = client_expect(c, ADM__RESPONSE__BODY_STATUS, &r);
		if (rc != 0)
			return rc;
		if ((ret->head == NULL) != (r->status->first != 0) ||
		    (r->status->first && (r->status->store == NULL || r->status->quorum == NULL)))
			return client_invalid_response(c->ctl);
		if (r->status->first)
			ret->head = r->status;
		rc = client_gather(c->ctl, &ret->groups, &ret->group_count, r->status->groups,
				   r->status->n_groups);
	} while (rc == 0 && !r->status->last);
	return rc;
}

static int status_send(struct client *c, const char *group, bool watch)
{
	return client_send(c, REQUEST_OF(STATUS, status, .group = (char *)group, .watch = watch));
}

int status_query(const struct ctl *ctl, const char *group, struct snapshot *ret)
{
	return status_request(ctl, REQUEST_OF(STATUS, status, .group = (char *)group), ret);
}

int status_request(const struct ctl *ctl, Adm__Request *request, struct snapshot *ret)
{
	struct client c;
	int rc = client_open(&c, ctl);

	if (rc == 0)
		rc = client_send(&c, request);
	if (rc == 0)
		rc = snapshot_take(&c, ret);
	client_close(&c);
	return rc;
}

struct snapshot status_peek(const struct ctl *ctl, const char *group)
{
	struct ctl quiet = *ctl;
	struct snapshot s;

	quiet.quiet = true;
	return status_query(&quiet, group, &s) == 0 ? s : (struct snapshot){0};
}

typedef void show_fn(FILE *out, const struct snapshot *s);

static bool lists_volumes(show_fn *show)
{
	return show == show_volumes || show == show_volumes_json;
}

/* One snapshot of all groups, or of one, told by show. */
static int look(struct ctl *ctl, const char *group, bool watch, show_fn *show)
{
	struct snapshot snapshot;
	struct client c;
	int rc = client_open(&c, ctl);

	if (rc != 0)
		return rc;
	rc = status_send(&c, group, watch);
	while (rc == 0) {
		rc = snapshot_take(&c, &snapshot);
		if (rc == 0 && watch && !ctl->json && isatty(STDOUT_FILENO))
			printf("\033[H\033[2J"); /* a fresh screen */
		if (rc == 0)
			show(stdout, &snapshot);
		for (size_t i = 0; rc == 0 && lists_volumes(show) && i < snapshot.group_count; i++)
			if (group_lacks_store(snapshot.groups[i]))
				ctl_note("left out group %s, whose store is out of service",
					 snapshot.groups[i]->name);
		client_forget();
		if (fflush(stdout) != 0 || !watch)
			break;
		c.patient = true;
	}
	client_close(&c);
	return rc;
}

int cmd_status(struct ctl *ctl, int argc, char **argv)
{
	bool watch = false;
	const struct opt opts[] = {{"--watch", NULL, &watch}, {NULL}};
	const char *group = "";
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 1, &group);

	if (rc == 0 && group[0] != '\0')
		rc = ctl_name(ctl, "group", group);
	if (rc == 0 && (ctl->cluster_given || (ctl->cluster && !watch && group[0] == '\0')))
		return watch ? ctl_usage(ctl, "specify either --watch or --cluster")
			     : cluster_show_status(ctl, group);
	return rc != 0 ? rc : look(ctl, group, watch, ctl->json ? show_status_json : show_status);
}

static int list(struct ctl *ctl, int argc, char **argv, bool needs_group, show_fn *text,
		show_fn *json)
{
	const char *group = NULL;
	struct snapshot all;
	int rc = ctl_parse(ctl, argc, argv, NULL, needs_group, 1, &group);

	if (rc != 0 || (group != NULL && (rc = ctl_name(ctl, "group", group)) != 0))
		return rc;
	if (ctl->cluster && group == NULL) {
		rc = cluster_snapshot(ctl, &all);
		if (rc == 0 && lists_volumes(text))
			cluster_report_storeless(ctl);
		if (rc == 0)
			(ctl->json ? json : text)(stdout, &all);
		return rc;
	}
	return look(ctl, group != NULL ? group : "", false, ctl->json ? json : text);
}

int cmd_group_show(struct ctl *ctl, int argc, char **argv)
{
	return list(ctl, argc, argv, true, show_group, show_groups_json);
}

int cmd_group_list(struct ctl *ctl, int argc, char **argv)
{
	return list(ctl, argc, argv, false, show_status, show_groups_json);
}

int cmd_volume_list(struct ctl *ctl, int argc, char **argv)
{
	return list(ctl, argc, argv, false, show_volumes, show_volumes_json);
}

int cmd_quorum_status(struct ctl *ctl, int argc, char **argv)
{
	Adm__Response *r;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 0, NULL);

	if (rc == 0)
		rc = client_ask(ctl, REQUEST_OF(QUORUM, quorum), ADM__RESPONSE__BODY_QUORUM, &r);
	if (rc == 0)
		(ctl->json ? show_quorum_json : show_quorum)(stdout, r->quorum->quorum);
	return rc;
}

/* A site without a replica still knows from the quorum why nobody serves a group. */
static bool explain_from_cluster(const struct ctl *ctl, const char *group)
{
	Adm__ExplainReply e = ADM__EXPLAIN_REPLY__INIT;
	Adm__ClusterGroup *g;
	Adm__Response *r;
	char *advice[2];

	if (client_ask(ctl,
		       REQUEST_OF(CLUSTER, cluster, .only_group = (char *)group,
				  .check_health = true, .explain = true),
		       ADM__RESPONSE__BODY_CLUSTER, &r) != 0 ||
	    r->cluster->n_groups != 1)
		return false;
	g = r->cluster->groups[0];
	if (!g->unavailable || g->problem == NULL)
		return false;
	advice[0] = g->problem->advice;
	advice[1] = g->problem->last_resort;
	e.group = g->name;
	e.state = (char *)"blocked";
	e.because = g->problem->text;
	e.advice = advice;
	e.n_advice = advice[1][0] != '\0' ? 2 : 1;
	e.problems = &g->problem;
	e.n_problems = 1;
	(ctl->json ? show_explain_json : show_explain)(stdout, &e);
	return true;
}

int cmd_explain(struct ctl *ctl, int argc, char **argv)
{
	struct ts_error error = {0};
	const char *group;
	struct ctl quiet;
	Adm__Response *r;
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 1, &group);

	if (rc != 0 || (rc = ctl_name(ctl, "group", group)) != 0)
		return rc;
	quiet = *ctl;
	quiet.quiet = true;
	quiet.last_error = &error;
	rc = client_ask(&quiet, REQUEST_OF(EXPLAIN, explain, .group = (char *)group),
			ADM__RESPONSE__BODY_EXPLAIN, &r);
	if (cluster_failed_site(0) != NULL)
		cluster_report_failures(ctl);
	if (rc == 0) {
		(ctl->json ? show_explain_json : show_explain)(stdout, r->explain);
		return 0;
	}
	quiet.last_error = NULL;
	if ((rc == CTL_NOT_FOUND || (error.detail != NULL && ts_error_is(&error, "unreachable"))) &&
	    explain_from_cluster(&quiet, group))
		return 0;
	error.detail = NULL; /* it belonged to the connection */
	return error.code[0] != '\0' ? client_report(ctl, &error) : client_invalid_response(ctl);
}

int cmd_ping(struct ctl *ctl, int argc, char **argv)
{
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 0, NULL);

	if (rc != 0)
		return rc;
	return client_change(ctl, REQUEST_OF(PING, ping), NULL, NULL);
}

/* Followed events are one document per line, the others one document in all. */
static void events_shown(const struct ctl *ctl, struct json *whole, const Adm__EventsReply *m,
			 bool follow, uint64_t since_ns)
{
	for (size_t i = 0; i < m->n_events; i++) {
		struct json line;

		if (m->events[i]->time_ns < since_ns)
			continue;
		if (!ctl->json) {
			show_event(stdout, m->events[i]);
		} else if (follow) {
			json_begin(&line, stdout);
			show_event_json(&line, m->events[i]);
			json_end(&line);
		} else {
			show_event_json(whole, m->events[i]);
		}
	}
}

static int events_run(struct ctl *ctl, struct client *c, bool follow, uint64_t since_ns)
{
	struct json whole;
	Adm__Response *r;
	bool more, started = false;
	int rc;

	json_begin(&whole, stdout);
	do {
		rc = client_take(c, &r);
		more = rc == 0 && r->more;
		if (rc == 0 && r->body_case == ADM__RESPONSE__BODY_EVENTS) {
			if (ctl->json && !follow && !started) {
				json_object(&whole, NULL);
				json_array(&whole, "events");
			}
			started = true;
			events_shown(ctl, &whole, r->events, follow, since_ns);
		}
		client_forget();
		if (follow && fflush(stdout) != 0)
			break;
	} while (more);
	if (rc == 0 && started && ctl->json && !follow)
		json_end(&whole);
	return rc;
}

/* A plain number is an event number; anything else is an age or a time. */
static int since_parse(const struct ctl *ctl, const char *text, uint64_t *ret_seq, uint64_t *ret_ns)
{
	struct moment m = {.kind = MOMENT_AGE};
	uint64_t now_ns = (uint64_t)time(NULL) * SEC_NS;

	*ret_ns = 0;
	if (number_parse(text, ret_seq) == 0)
		return 0;
	if (duration_parse(text, &m.age_ns) < 0 && moment_parse(text, &m) < 0)
		return ctl_invalid(ctl, "--since", text, 0,
				   "expected an event number, an age such as 10m, or a time");
	if (m.kind == MOMENT_TIME)
		*ret_ns = m.time_ns;
	else if (m.age_ns < now_ns)
		*ret_ns = now_ns - m.age_ns;
	return 0;
}

int cmd_events(struct ctl *ctl, int argc, char **argv)
{
	bool follow = false;
	const char *since = "0", *none;
	uint64_t since_ns;
	const struct opt opts[] = {{"--follow", NULL, &follow},
				   {"--since", &since, NULL},
				   {NULL, NULL, NULL}};
	Adm__EventsRequest events = ADM__EVENTS_REQUEST__INIT;
	struct client c;
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 0, &none);

	if (rc == 0)
		rc = since_parse(ctl, since, &events.since, &since_ns);
	if (rc == 0 && ctl->cluster && events.since != 0)
		return ctl_usage(ctl, "each site numbers its own events; give --since an age or a "
				      "time, or choose a site with --on");
	if (rc == 0 && ctl->cluster)
		return cluster_events(ctl, since_ns, follow);
	if (rc == 0)
		rc = client_open(&c, ctl);
	if (rc != 0)
		return rc;
	events.follow = follow;
	rc = client_send(&c, REQUEST(EVENTS, events, &events));
	c.patient = follow;
	if (rc == 0)
		rc = events_run(ctl, &c, follow, since_ns);
	client_close(&c);
	return rc;
}
