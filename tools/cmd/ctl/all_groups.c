/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `switchover --all` and `failover --all`.
 *
 * The daemon moves the groups of a switchover itself, and we find those that stayed in its status
 * afterwards.  A failover is one request per group, so that each has its own statement of loss and
 * audit event; several run at once, because each waits for a grace period.  Both commands end by
 * naming every group that they left out, with the cause.
 *
 * Deleted groups fail over last, because one without a primary can be neither undeleted nor purged.
 * They serve nobody, so their outcome is only noted.
 */
#include "tools/cmd/ctl/all_groups.h"

#include <stdlib.h>
#include <string.h>

#include "tools/cmd/ctl/objects.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/json.h"

#define CONNECTIONS 32u /* half of what a daemon admits */

struct outcome {
	const char *group;
	struct ts_error error; /* exit_code 0: the group has moved */
};

struct report {
	const char *site;
	struct outcome *outcomes;
	size_t count, left_out;
	struct ts_error error; /* of the whole command */
};

static void report_json(const struct report *r, bool lists_moved)
{
	struct json j;

	json_document(&j, stdout);
	if (r->error.exit_code == 0)
		json_text(&j, "result", "done");
	else
		json_error(&j, r->error.code, r->error.message, r->error.hint);
	json_text(&j, "site", r->site);
	if (lists_moved) {
		json_array(&j, "promoted");
		for (size_t i = 0; i < r->count; i++)
			if (r->outcomes[i].error.exit_code == 0)
				json_text(&j, NULL, r->outcomes[i].group);
		json_close_array(&j);
	}
	json_array(&j, "left_out");
	for (const struct outcome *o = r->outcomes; o < r->outcomes + r->count; o++) {
		if (o->error.exit_code == 0)
			continue;
		json_object(&j, NULL);
		json_text(&j, "group", o->group);
		json_text(&j, "code", o->error.code);
		json_text(&j, "message", o->error.message);
		json_close_object(&j);
	}
	json_end(&j);
}

static int report_print(const struct ctl *ctl, const struct report *r, bool lists_moved)
{
	if (ctl->json) {
		report_json(r, lists_moved);
		return r->error.exit_code;
	}
	for (size_t i = 0; i < r->count; i++) {
		const struct outcome *o = &r->outcomes[i];

		if (o->error.exit_code != 0)
			ctl_note("left out %s: %s", o->group, o->error.message);
		else
			printf("%s is primary at %s\n", o->group, r->site);
	}
	if (r->error.exit_code == 0)
		return ctl_done(ctl, NULL, NULL);
	return ctl_fail(ctl, r->error.exit_code, r->error.code, r->error.hint, "%s",
			r->error.message);
}

static void describe_unmoved(const Adm__Group *g, const struct report *r, struct ts_error *ret)
{
	const Adm__Peer *target = ts_group_peer_named(g, r->site);

	ret->exit_code = CTL_FAILED;
	snprintf(ret->code, sizeof(ret->code), "%s", target == NULL ? "not_found" : "busy");
	if (target == NULL)
		snprintf(ret->message, sizeof(ret->message), "%s has no replica of it", r->site);
	else
		snprintf(ret->message, sizeof(ret->message),
			 "it is %s and its replica at %s is %s%s%s", g->state, r->site,
			 target->state, g->reason[0] != '\0' ? ": " : "", g->reason);
}

static int switchover_site(const struct ctl *ctl, Adm__Request *request)
{
	struct report r = {.site = request->switchover->site};
	char self[SITE_NAME_BYTES_MAX + 1];
	struct ctl there = *ctl;
	struct snapshot s;
	struct client c;
	int rc = client_open(&c, ctl);

	if (rc != 0)
		return rc;
	request->timeout_ms = ctl->timeout_ms;
	if (ts_call(c.handle, request, 0, NULL, &r.error) == 0)
		r.error.exit_code = 0;
	snprintf(self, sizeof(self), "%s", ts_site_name(c.handle));
	there.admin = ts_site_address(c.handle); /* the site that ran the command */
	s = status_peek(&there, "");
	if (s.head == NULL)
		ctl_note("cannot list the groups that stayed; run 'twinshore status'");
	r.outcomes = calloc(s.group_count + 1, sizeof(*r.outcomes));
	r.count = 0;
	for (size_t i = 0; i < s.group_count && r.outcomes != NULL; i++) {
		if (strcmp(s.groups[i]->primary, self) != 0 || strcmp(self, r.site) == 0)
			continue;
		r.outcomes[r.count].group = s.groups[i]->name;
		describe_unmoved(s.groups[i], &r, &r.outcomes[r.count++].error);
	}
	rc = report_print(ctl, &r, false);
	free(r.outcomes);
	client_close(&c);
	return rc;
}

/* Returns false if the group should have moved and has not. */
static bool switch_group(const struct ctl *ctl, const struct ts_cluster_group *g, struct report *r)
{
	struct outcome *o = &r->outcomes[r->count++];
	const Adm__Peer *peer = g->status != NULL ? ts_group_peer_named(g->status, r->site) : NULL;
	struct ctl there = *ctl;

	o->group = g->name;
	if (g->status == NULL) {
		o->error = (struct ts_error){"unreachable", "none of its sites answers", "",
					     CTL_FAILED};
		return false;
	}
	if (peer == NULL && strcmp(g->site->name, r->site) != 0) {
		describe_unmoved(g->status, r, &o->error);
		return true;
	}
	there.quiet = true;
	there.last_error = &o->error;
	there.on = g->site->name;
	return client_call(&there, REQUEST_OF(SWITCHOVER, switchover, .group = (char *)g->name,
					      .site = (char *)r->site)) == 0;
}

/* Every group of the cluster that has a replica at the site, one at a time. */
static int switchover_cluster(const struct ctl *ctl, const char *site)
{
	struct report r = {.site = site};
	struct ts_cluster_groups groups;
	struct ts_cluster *cluster;
	int rc = cluster_list(ctl, &cluster, &groups);

	if (rc != 0)
		return rc;
	if (ts_cluster_select(cluster, site, &r.error) == NULL)
		return client_report(ctl, &r.error);
	r.outcomes = calloc(groups.count + 1, sizeof(*r.outcomes));
	if (r.outcomes == NULL)
		return ctl_fail(ctl, CTL_FAILED, "failed", "", "out of memory");
	for (const struct ts_cluster_group *g = groups.items; g < groups.items + groups.count; g++)
		if (g->status == NULL ||
		    (!g->status->orphan && strcmp(g->status->primary, site) != 0))
			r.left_out += !switch_group(ctl, g, &r);
	r.error = (struct ts_error){"incomplete", .exit_code = r.left_out != 0 ? CTL_FAILED : 0};
	snprintf(r.error.message, sizeof(r.error.message), "cannot switch %zu of %zu groups to %s",
		 r.left_out, r.count, site);
	rc = report_print(ctl, &r, true);
	free(r.outcomes);
	return rc;
}

int switchover_all(const struct ctl *ctl, Adm__Request *request)
{
	return ctl->cluster ? switchover_cluster(ctl, request->switchover->site)
			    : switchover_site(ctl, request);
}

/* Send one failover on each connection, then collect the answers. */
static void failover_batch(const struct ts_options *options, Adm__Request *request,
			   struct outcome *outcomes, size_t count)
{
	struct ts_client *clients[CONNECTIONS] = {NULL};

	for (size_t i = 0; i < count; i++) {
		request->failover->group = (char *)outcomes[i].group;
		if (ts_open(options, &clients[i], &outcomes[i].error) < 0 ||
		    ts_send(clients[i], request, 0, &outcomes[i].error) < 0) {
			ts_close(clients[i]);
			clients[i] = NULL;
		}
	}
	for (size_t i = 0; i < count; i++) {
		Adm__Response *response = NULL;

		if (clients[i] != NULL &&
		    ts_receive(clients[i], NULL, &response, &outcomes[i].error) == 0)
			outcomes[i].error.exit_code = 0;
		ts_response_free(response);
		ts_close(clients[i]);
	}
}

static void failover_deleted(const struct ctl *ctl, const struct ts_options *options,
			     Adm__Request *request)
{
	struct outcome outcomes[CONNECTIONS];
	struct objects all = {0};
	struct ctl quiet = *ctl;

	quiet.quiet = true;
	if (objects_list(&quiet, OBJECT_QUERY(.kind = ADM__OBJECT_KIND__GROUP, .deleted = true),
			 &all) != 0)
		ctl_note("cannot list the deleted groups, so they were left out");
	for (size_t at = 0; at < all.count;) {
		size_t count = 0;

		for (; at < all.count && count < CONNECTIONS; at++)
			if (all.list[at]->deletion != NULL)
				outcomes[count++] = (struct outcome){all.list[at]->group};
		failover_batch(options, request, outcomes, count);
		for (const struct outcome *o = outcomes; o < outcomes + count; o++)
			if (o->error.exit_code != 0)
				ctl_note("left out the deleted group %s: %s", o->group,
					 o->error.message);
			else
				ctl_note(
					"promoted the deleted group %s too; if it had been undeleted, undelete it again",
					o->group);
	}
}

/* The exit code is 3 only if consent to data loss is all that is missing. */
static void failover_summarize(struct report *r)
{
	for (const struct outcome *o = r->outcomes; o < r->outcomes + r->count; o++) {
		if (o->error.exit_code == 0)
			continue;
		if (r->left_out++ == 0 || r->error.exit_code == CTL_REFUSED)
			r->error = o->error;
	}
	snprintf(r->error.message, sizeof(r->error.message),
		 "cannot promote %zu of %zu groups at %s", r->left_out, r->count, r->site);
	snprintf(r->error.hint, sizeof(r->error.hint),
		 "Run 'twinshore failover GROUP --to %s' for the details of one.", r->site);
}

/* A primary that requires its peer does not serve without it. */
static void note_suspended(const struct ctl *ctl)
{
	struct snapshot s = status_peek(ctl, "");

	for (size_t i = 0; i < s.group_count; i++)
		if (ts_group_state(s.groups[i]) == TS_GROUP_SUSPENDED)
			ctl_note("%s is suspended: %s", s.groups[i]->name, s.groups[i]->reason);
}

int failover_all(const struct ctl *ctl, Adm__Request *request)
{
	struct ts_options options = client_options(ctl);
	struct report r = {.site = request->failover->site};
	struct snapshot s;
	int rc = status_query(ctl, "", &s);

	if (rc == 0 && strcmp(s.head->site, r.site) != 0)
		rc = ctl_fail(ctl, CTL_FAILED, "invalid", "",
			      "cannot promote another site; repeat this command with --on %s",
			      r.site);
	if (rc == 0 && ctl->on != NULL)
		options.addresses =
			ts_cluster_site_named(cluster_handle(ctl, &r.error), ctl->on)->admin;
	r.outcomes = rc == 0 ? calloc(s.group_count + 1, sizeof(*r.outcomes)) : NULL;
	if (r.outcomes == NULL)
		return rc != 0 ? rc : ctl_fail(ctl, CTL_FAILED, "failed", "", "out of memory");
	for (; r.count < s.group_count; r.count++)
		r.outcomes[r.count].group = s.groups[r.count]->name;
	request->timeout_ms = ctl->timeout_ms;
	for (size_t at = 0; at < r.count; at += CONNECTIONS)
		failover_batch(&options, request, r.outcomes + at,
			       r.count - at < CONNECTIONS ? r.count - at : CONNECTIONS);
	failover_deleted(ctl, &options, request);
	failover_summarize(&r);
	note_suspended(ctl);
	rc = report_print(ctl, &r, true);
	free(r.outcomes);
	return rc;
}
