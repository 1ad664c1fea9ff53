/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connected clients that an allow list excludes, as after a reload.
 *
 * A list is checked when a client connects.  An excluded client therefore keeps working until its next
 * reconnection, typically at a switchover, and then hangs.  Only the site that serves a client knows of it, so
 * we ask all sites.
 */
#include "tools/cmd/ctl/excluded_clients.h"

#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/lib/cli/cluster_mode.h"

void excluded_client_add(struct name_list *list, const Adm__Activity *m)
{
	bool named = m->certificate[0] != '\0';
	char text[400];

	snprintf(text, sizeof(text), "%.63s/%.63s%s%.63s at %.64s%s%.64s%s", m->group, m->volume,
		 m->snapshot[0] != '\0' ? "@" : "", m->snapshot, m->address, named ? " (" : "",
		 m->certificate, named ? ")" : "");
	name_list_add(list, text);
}

static void add_excluded(const Adm__Response *response, struct name_list *ret)
{
	if (response->body_case != ADM__RESPONSE__BODY_CLIENTS)
		return;
	for (size_t i = 0; i < response->clients->n_clients; i++)
		if (response->clients->clients[i]->excluded)
			excluded_client_add(ret, response->clients->clients[i]);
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

void excluded_clients_reported(const struct ctl *ctl, struct ts_cluster *cluster,
			       const char *only_site, const char *group, struct name_list *ret)
{
	const Adm__ClusterReply *health;
	const struct ts_site *site;
	struct ctl quiet = *ctl;

	quiet.quiet = true;
	quiet.cluster = false;
	if (cluster_query(&quiet, REQUEST_OF(CLUSTER, cluster, .check_health = true), &health) != 0)
		return;
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (site->failed && (only_site == NULL || strcmp(site->name, only_site) == 0))
			add_reported(health, site->name, group, ret);
}

void excluded_clients_find(const struct ctl *ctl, const char *only_site, const char *group,
			   struct excluded_clients *ret)
{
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
	if (ret->unasked.count != 0)
		excluded_clients_reported(ctl, cluster, only_site, group, &ret->clients);
}
