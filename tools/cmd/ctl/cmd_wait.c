/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore wait`.
 *
 * The command polls one site until all conditions hold in the same round.  It uses only ordinary
 * queries.  A daemon that is down and a group that does not
 * exist yet are reasons to keep waiting; any other error ends the command.  A timeout reports what
 * was last in the way.
 */
#include <errno.h>
#include <poll.h>
#include <string.h>

#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/client/twinshore.h"

#define POLL_MS 100
#define QUERY_MS_MIN 1000U
#define QUERY_MS_MAX 10000U
#define SNAPSHOT_PREFIX "snapshot="

struct waiter {
	struct ctl ctl; /* for the queries, which print nothing */
	const char *name;
	const Adm__Group *group; /* in this round */
	const char *condition;	 /* that is being checked */
	struct ts_error error; /* of a query; otherwise only its message, for what is in the way */
	bool found;
};

#define EXPLAIN(w, ...) snprintf((w)->error.message, sizeof((w)->error.message), __VA_ARGS__)

static bool exists(struct waiter *w)
{
	return ts_group_role(w->group) != TS_ROLE_NONE;
}

static bool has_state(struct waiter *w)
{
	return strcmp(w->group->state, w->condition) == 0;
}

static bool has_role(struct waiter *w)
{
	enum ts_group_state state = ts_group_state(w->group);

	return strcmp(w->group->role, w->condition) == 0 && state != TS_GROUP_STARTING &&
	       state != TS_GROUP_SUSPENDED && state != TS_GROUP_BLOCKED && state != TS_GROUP_FAILED;
}

static int find_snapshot(const struct ctl *ctl, const Adm__Response *r, void *arg)
{
	struct waiter *w = arg;

	for (size_t i = 0; i < r->snapshots->n_snapshots; i++) {
		const Adm__Snapshot *s = r->snapshots->snapshots[i];

		w->found |= strcmp(s->name, w->condition + strlen(SNAPSHOT_PREFIX)) == 0 &&
			    !s->missing && !s->past;
	}
	return 0;
}

static bool has_snapshot(struct waiter *w)
{
	w->found = false;
	EXPLAIN(w, "this site does not have the snapshot");
	return client_stream(&w->ctl,
			     REQUEST_OF(SNAPSHOT_LIST, snapshot_list, .group = (char *)w->name,
					.without_owned = true),
			     ADM__RESPONSE__BODY_SNAPSHOTS, find_snapshot, w) == 0 &&
	       w->found;
}

static bool sites_are_up(struct waiter *w)
{
	const Adm__ClusterReply *r;

	if (cluster_query(&w->ctl, REQUEST_OF(CLUSTER, cluster, .no_groups = true), &r) != 0)
		return false;
	for (size_t i = 0; i < r->n_sites; i++) {
		const Adm__ClusterSite *site = r->sites[i];

		if (site->state_code == ADM__SITE_STATE__CODE__DOWN ||
		    site->state_code == ADM__SITE_STATE__CODE__UNKNOWN) {
			EXPLAIN(w, "site %s is %s", site->name, site->state);
			return false;
		}
	}
	EXPLAIN(w, "there is no quorum");
	return r->confirmed;
}

static const struct condition {
	const char *word; /* one that ends with '=' takes a name */
	bool (*holds)(struct waiter *w);
} conditions[] = {
	{"exists", exists},	    {"primary", has_role},   {"secondary", has_role},
	{"in-sync", has_state},	    {"degraded", has_state}, {SNAPSHOT_PREFIX, has_snapshot},
	{"sites-up", sites_are_up},
};

static const struct condition *condition_of(const char *text)
{
	for (size_t i = 0; i < ARRAY_COUNT(conditions); i++)
		if (strncmp(text, conditions[i].word, strcspn(text, "=") + 1) == 0)
			return &conditions[i];
	return NULL;
}

/* Another given condition that cannot hold together with this one, or NULL. */
static const char *conflict_of(struct ctl *ctl, const struct condition *condition)
{
	bool exclusive = condition->holds == has_role || condition->holds == has_state;
	const char *text;
	int at = 0;

	while (exclusive && (text = ctl_next(ctl, "--for", &at)) != NULL) {
		const struct condition *other = condition_of(text);

		if (other != NULL && other != condition && other->holds == condition->holds)
			return text;
	}
	return NULL;
}

static int check_arguments(struct ctl *ctl, const char *group)
{
	int at = 0, rc = group != NULL ? ctl_name(ctl, "group", group) : 0;
	const char *text;

	while (rc == 0 && (text = ctl_next(ctl, "--for", &at)) != NULL) {
		const struct condition *condition = condition_of(text);

		if (condition == NULL)
			rc = ctl_usage(
				ctl,
				"unknown condition '%s': expected exists, primary, secondary, "
				"in-sync, degraded, snapshot=NAME or sites-up",
				text);
		else if (group == NULL && condition->holds != sites_are_up)
			rc = ctl_usage(ctl, "--for %s requires a group", text);
		else if (conflict_of(ctl, condition) != NULL)
			rc = ctl_usage(ctl, "a group cannot be both %s and %s", text,
				       conflict_of(ctl, condition));
		else if (condition->holds == has_snapshot)
			rc = ctl_name(ctl, "snapshot", text + strlen(SNAPSHOT_PREFIX));
		if (condition != NULL &&
		    (condition->holds == has_role || condition->holds == has_snapshot) &&
		    !ctl->cluster_given && !cluster_entry_is_arbitrary(ctl))
			ctl->cluster = false; /* the question is about this site */
	}
	return rc;
}

static bool all_hold(struct waiter *w)
{
	struct snapshot status;
	int at = 0;

	client_forget();
	w->error = (struct ts_error){.message = "this site does not have the group"};
	w->condition = ctl_next(&w->ctl, "--for", &at);
	if (w->name != NULL) {
		if (status_query(&w->ctl, w->name, &status) != 0 || status.group_count == 0)
			return false;
		w->group = status.groups[0];
	}
	for (; w->condition != NULL; w->condition = ctl_next(&w->ctl, "--for", &at)) {
		if (w->name != NULL)
			EXPLAIN(w, "group %s is %s, and this site's role is %s%s%s", w->name,
				w->group->state, w->group->role,
				w->group->reason[0] != '\0' ? ": " : "", w->group->reason);
		if (!condition_of(w->condition)->holds(w))
			return false;
	}
	return true;
}

static bool is_temporary(const struct ts_error *error)
{
	static const char *const codes[] = {"",	       "not_found",  "not_primary", "unreachable",
					    "timeout", "closed",     "suspended",   "no_quorum",
					    "busy",    "unavailable"};

	for (size_t i = 0; i < ARRAY_COUNT(codes); i++)
		if (strcmp(error->code, codes[i]) == 0)
			return error->sys_errno != EACCES;
	return false;
}

int cmd_wait(struct ctl *ctl, int argc, char **argv)
{
	const char *given = NULL;
	const struct opt opts[] = {{"--for", &given}, {NULL}};
	struct waiter w = {0};
	uint64_t began_ms = ctl_now_ms();
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 1, &w.name);

	if (rc == 0)
		rc = given != NULL ? check_arguments(ctl, w.name)
				   : ctl_usage(ctl, "--for is required");
	if (rc != 0)
		return rc;
	w.ctl = *ctl;
	w.ctl.quiet = w.ctl.no_follow = true;
	w.ctl.last_error = &w.error;
	for (uint64_t waited_ms = 0; waited_ms < ctl->timeout_ms;
	     waited_ms = ctl_now_ms() - began_ms) {
		uint32_t left_ms = ctl->timeout_ms - (uint32_t)waited_ms;

		w.ctl.timeout_ms = left_ms < QUERY_MS_MIN   ? QUERY_MS_MIN
				   : left_ms > QUERY_MS_MAX ? QUERY_MS_MAX
							    : left_ms;
		if (all_hold(&w))
			return ctl_done(ctl, w.name != NULL ? "group" : NULL, w.name);
		if (!is_temporary(&w.error))
			return ctl_fail(ctl, w.error.exit_code, w.error.code, w.error.hint, "%s",
					w.error.message);
		poll(NULL, 0, POLL_MS);
	}
	return ctl_fail(ctl, CTL_TIMEOUT, "timeout",
			"Check 'twinshore status', or wait longer with --timeout.",
			"timed out waiting for %s: %s", w.condition, w.error.message);
}
