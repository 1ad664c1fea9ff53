/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a change of an allow list does not do.
 *
 * A list is checked when a client connects.  An excluded client therefore keeps working until its next
 * reconnection, typically at a switchover, and then hangs.  Only the site that serves a client knows of it, so
 * we ask all sites.  The change itself has succeeded, so a site that does not answer only limits the warning.
 */
#include "tools/ctl/excluded_clients.h"

#include "engine/base/plural.h"
#include "tools/ctl/cluster_mode.h"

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

void warn_of_excluded_clients(const struct ctl *ctl, const char *group)
{
	struct name_list excluded = {0};
	struct ts_cluster *cluster;
	const struct ts_site *site;
	struct ctl quiet = *ctl;

	quiet.quiet = true;
	if (cluster_ask(&quiet, REQUEST_OF(CLIENT_LIST, client_list, .group = (char *)group),
			&cluster) != 0) {
		ctl_note("cannot check whether the change excludes connected clients; see "
			 "'twinshore status'");
		return;
	}
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		for (size_t k = 0; k < site->response_count; k++)
			add_excluded(site->responses[k], &excluded);
	if (excluded.count != 0)
		ctl_note(
			"warning: the list excludes %zu open connection%s: %s. Such a client keeps "
			"working until the next switchover or failover, and then hangs or cannot "
			"write; detach it or allow it again",
			excluded.count, plural(excluded.count), excluded.text);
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
			"the change does not apply to %zu group%s with a list of its own: %s; "
			"'twinshore group set GROUP --allow off' returns a group to the cluster's list",
			own.count, plural(own.count), own.text);
}
