/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The site at which a request to a cluster runs.
 *
 * Most requests name a group, and go where router.c finds it.  The others name a site, act on the
 * entry, or need a member of the quorum.
 */
#include <poll.h>
#include <string.h>

#include "proto/admin/command_table.h"
#include "tools/lib/client/cluster.h"
#include "tools/lib/client/request.h"

#define OPENING_POLL_MS 50

/* The quorum names a primary a moment before that site has opened the group. */
static bool is_opening(const struct tsi_location *l)
{
	return l->primary != NULL && !l->primary->info.failed &&
	       (l->best.status == NULL || l->best.site != &l->primary->info ||
		ts_group_state(l->best.status) == TS_GROUP_STARTING);
}

struct ts_site *ts_cluster_locate(struct ts_cluster *cluster, const char *group,
				  struct ts_error *error)
{
	uint64_t deadline_ms = tsi_now_ms() + cluster->table.patience_ms;
	struct tsi_location l = tsi_locate(&cluster->table, group, cluster->members[0]);

	while (is_opening(&l) && tsi_now_ms() < deadline_ms) {
		poll(NULL, 0, OPENING_POLL_MS);
		l = tsi_locate(&cluster->table, group, cluster->members[0]);
	}
	if (l.namesakes[0] != NULL)
		tsi_fail(error, "invalid", "Name the site with --on.",
			 "cannot choose a group: %s and %s each have one named %s",
			 l.namesakes[0]->name, l.namesakes[1]->name, group);
	else if (tsi_location_site(&l) != NULL)
		return &tsi_location_site(&l)->info;
	else if (l.primary != NULL || l.successor.primary != NULL)
		tsi_fail_primary(&l, group, error);
	else
		tsi_fail(error, "not_found", "", "cannot find group %s at any site", group);
	return NULL;
}

static const Adm__GroupCreate *creation_of(const Adm__Request *request)
{
	return admin_command_arguments(request)->descriptor == &adm__group_create__descriptor
		       ? request->group_create
		       : NULL;
}

/* The site that the request itself names as the place to run, or "". */
static const char *named_site(const Adm__Request *request)
{
	if (request->command_case == ADM__REQUEST__COMMAND_FAILOVER)
		return request->failover->site;
	if (request->command_case == ADM__REQUEST__COMMAND_SITE_MODE)
		return request->site_mode->site;
	return creation_of(request) != NULL ? creation_of(request)->primary_site : "";
}

/* Whether the request would make the site both the primary and its own replica. */
static bool names_as_replica(const Adm__GroupCreate *m, const struct ts_site *site)
{
	return m != NULL && m->near[0] == '\0' &&
	       (strcmp(m->sync_site, site->name) == 0 || strcmp(m->async_site, site->name) == 0);
}

/* These go through the quorum, and must work while the group's sites are down. */
static bool runs_anywhere(const Adm__Request *request)
{
	return request->command_case == ADM__REQUEST__COMMAND_GROUP_MOVE ||
	       request->command_case == ADM__REQUEST__COMMAND_GROUP_ABSENT ||
	       request->command_case == ADM__REQUEST__COMMAND_GROUP_DELETE_LOST;
}

static bool entry_has_group(struct ts_cluster *cluster, const char *group)
{
	return tsi_site_ask(cluster->members[0],
			    REQUEST_OF(STATUS, status, .group = (char *)group)) &&
	       cluster->members[0]->info.response_count != 0;
}

/* A site cannot take itself out of the cluster or the quorum. */
static bool is_about(const Adm__Request *request, const struct ts_site *site)
{
	if (request->command_case == ADM__REQUEST__COMMAND_SITE_REMOVE)
		return strcmp(request->site_remove->name, site->name) == 0;
	return request->command_case == ADM__REQUEST__COMMAND_QUORUM_CHANGE &&
	       strcmp(request->quorum_change->name, site->name) == 0;
}

static bool needs_voter(const Adm__Request *request)
{
	return request->command_case == ADM__REQUEST__COMMAND_QUORUM_CHANGE &&
	       strcmp(request->quorum_change->what, "recover") != 0;
}

static bool has_vote(const struct ts_site *site)
{
	const Adm__Quorum *quorum = site->responses[0]->status->quorum;

	for (size_t i = 0; i < quorum->n_members; i++)
		if (strcmp(quorum->members[i]->name, site->name) == 0)
			return true;
	return false;
}

/* A site with a quorum that the request is not about, preferably a voter; otherwise the entry. */
static struct ts_site *site_for_membership(struct ts_cluster *cluster, const Adm__Request *request)
{
	struct ts_site *site, *found = NULL;

	ts_cluster_ask(cluster, REQUEST_OF(STATUS, status));
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (tsi_has_quorum(site) && !is_about(request, site) &&
		    (found == NULL || (!has_vote(found) && has_vote(site))))
			found = site;
	return found != NULL ? found : &cluster->members[0]->info;
}

/* An entry that was chosen freely gives way when it has failed. */
static struct ts_site *usable_entry(struct ts_cluster *cluster)
{
	for (size_t i = 0; cluster->entry_is_arbitrary && i < cluster->count; i++)
		if (tsi_site_reach(cluster->members[i]))
			return &cluster->members[i]->info;
	return &cluster->members[0]->info;
}

bool ts_cluster_reroute(struct ts_cluster *cluster, const char *address,
			const Adm__Request *request, const struct ts_error *error)
{
	const struct admin_command *command = admin_command_find(request);
	struct ts_site *site;

	if (!cluster->entry_is_arbitrary || command == NULL || command->role != ADMIN_ROLE_VIEWER ||
	    (error->detail != NULL && ts_error_is(error, "unreachable")) || /* another site is */
	    !(ts_error_is(error, "canceled") || ts_error_is(error, "closed") ||
	      ts_error_is(error, "unreachable")))
		return false;
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++) {
		if (site->failed || strcmp(site->admin, address) != 0)
			continue;
		site->failed = true;
		site->error = *error;
		site->error.detail = NULL;
		return true;
	}
	return false;
}

struct ts_site *ts_cluster_route(struct ts_cluster *cluster, const Adm__Request *request,
				 struct ts_error *error)
{
	const struct admin_command *command = admin_command_find(request);
	struct ts_site *entry = usable_entry(cluster), *site;
	const char *group;

	if (command == NULL || runs_anywhere(request))
		return entry;
	if (is_about(request, entry) || needs_voter(request))
		return site_for_membership(cluster, request);
	if (named_site(request)[0] != '\0')
		return ts_cluster_select(cluster, named_site(request), error);
	if (cluster->entry_is_arbitrary && names_as_replica(creation_of(request), entry)) {
		tsi_fail(error, "usage", "Name it with --primary, or use --copies.",
			 "cannot choose the primary of group %s", request->group_create->name);
		return NULL;
	}
	group = creation_of(request) != NULL ? creation_of(request)->near
					     : admin_command_group(command, request);
	if (request->command_case == ADM__REQUEST__COMMAND_SCRUB && group[0] != '\0') {
		if (!cluster->entry_is_arbitrary && entry_has_group(cluster, group))
			return entry;
	} else if (admin_command_is_local(command, request)) {
		if (!cluster->entry_is_arbitrary)
			return entry;
		tsi_fail_ambiguous(error, command->name);
		return NULL;
	}
	if (group[0] == '\0')
		return entry;
	site = ts_cluster_locate(cluster, group, error);
	for (size_t i = 0; site == NULL && i < cluster->count; i++)
		if (request->command_case == ADM__REQUEST__COMMAND_EXPLAIN &&
		    tsi_reports_of(&cluster->members[i]->info, NULL, 0) != 0)
			entry = &cluster->members[i]->info; /* it has a former copy */
	/* The daemon words the error for an unknown group, and explains one that is out of reach. */
	return site == NULL && (ts_error_is(error, "not_found") ||
				request->command_case == ADM__REQUEST__COMMAND_EXPLAIN)
		       ? entry
		       : site;
}
