/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a change of an allow list does not do.
 *
 * A list is checked when a client connects.  An excluded client therefore keeps working until its next
 * reconnection, typically at a switchover, and then hangs.  Only the site that serves a client knows of it, so
 * we ask all sites.  The change itself has succeeded, so a site that does not answer only limits the warning.
 */
#include "tools/cmd/ctl/excluded_clients.h"

#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/lib/cli/cluster_mode.h"

static void add_excluded(const Adm__Response *response, struct name_list *ret)
{
	if (response->body_case != ADM__RESPONSE__BODY_CLIENTS)
		return;
	for (size_t i = 0; i < response->clients->n_clients; i++) {
		const Adm__Activity *m = response->clients->clients[i];
		bool named = m->certificate[0] != '\0';
		char text[400];

		if (!m->excluded)
			continue;
		snprintf(text, sizeof(text), "%.63s/%.63s%s%.63s at %.64s%s%.64s%s", m->group,
			 m->volume, m->snapshot[0] != '\0' ? "@" : "", m->snapshot, m->address,
			 named ? " (" : "", m->certificate, named ? ")" : "");
		name_list_add(ret, text);
	}
}

/* Without an admin connection to a site, the cluster's status still has the worst problem of its groups. */
static void add_reported(const Adm__ClusterReply *reply, const char *site, const char *group,
			 struct name_list *ret)
{
	for (size_t i = 0; i < reply->n_groups; i++) {
		const Adm__ClusterGroup *g = reply->groups[i];
		char text[160];

		if (g->problem == NULL || strcmp(g->problem->cause, "client-excluded") != 0 ||
		    strcmp(g->primary, site) != 0 ||
		    (group[0] != '\0' && strcmp(g->name, group) != 0))
			continue;
		snprintf(text, sizeof(text), "a client of %.63s at %.63s", g->name, site);
		name_list_add(ret, text);
	}
}

void excluded_clients_find(const struct ctl *ctl, const char *only_site, const char *group,
			   struct excluded_clients *ret)
{
	const Adm__ClusterReply *health = NULL;
	struct ts_cluster *cluster;
	const struct ts_site *site;
	struct ctl quiet = *ctl;

	*ret = (struct excluded_clients){0};
	quiet.quiet = true;
	if (cluster_ask(&quiet, REQUEST_OF(CLIENT_LIST, client_list, .group = (char *)group),
			&cluster) != 0) {
		name_list_add(&ret->unasked, "any site");
		return;
	}
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++) {
		if (only_site != NULL && strcmp(site->name, only_site) != 0)
			continue;
		for (size_t k = 0; k < site->response_count; k++)
			add_excluded(site->responses[k], &ret->clients);
		if (site->failed && !ts_error_is(&site->error, "not_found"))
			name_list_add(&ret->unasked, site->name);
	}
	quiet.cluster = false;
	if (ret->unasked.count == 0 ||
	    cluster_query(&quiet, REQUEST_OF(CLUSTER, cluster, .check_health = true), &health) != 0)
		return;
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (site->failed && (only_site == NULL || strcmp(site->name, only_site) == 0))
			add_reported(health, site->name, group, &ret->clients);
}

void warn_of_excluded_clients(const struct ctl *ctl, const char *group)
{
	struct excluded_clients found;

	excluded_clients_find(ctl, NULL, group, &found);
	if (found.clients.count != 0)
		ctl_note(
			"warning: the list excludes %s. Such a client keeps working until the next "
			"switchover or failover, and then hangs or cannot write; detach it or allow "
			"it again",
			found.clients.text);
	else if (found.unasked.count != 0)
		ctl_note("cannot list the clients of %s; 'twinshore status --cluster' reports any "
			 "that the change excludes",
			 found.unasked.text);
}

void warn_of_own_allow_lists(const struct ctl *ctl)
{
	struct ts_cluster_groups groups;
	struct name_list own = {0};
	struct ts_cluster *cluster;
	struct ctl quiet = *ctl;

	quiet.quiet = true;
	if (cluster_list(&quiet, &cluster, &groups) != 0)
		return;
	for (size_t i = 0; i < groups.count; i++)
		if (groups.items[i].status != NULL && groups.items[i].status->allow[0] != '\0')
			name_list_add(&own, groups.items[i].name);
	if (own.count != 0)
		ctl_note(
			"the change does not apply to groups with a list of their own: %s; "
			"'twinshore group set GROUP --allow off' returns a group to the cluster's list",
			own.text);
}
