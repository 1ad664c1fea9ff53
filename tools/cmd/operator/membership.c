/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sites that join and leave.
 *
 * A new site is added to the cluster once its container runs, so a node without its disk never becomes a member.
 *
 * A site leaves when its node no longer matches the selector, or is deleted.  It is drained, or if it is down its
 * groups are rebuilt at once.  Until it is empty, restoring the label cancels this.  It is then marked as
 * "removing" in the roster, removed from the cluster, and only after that stopped.  Its files and devices are
 * never erased.  A running site is not removed while fewer than three would remain, because the quorum would
 * then tolerate no failure; one that is down protects nothing.
 */
#include "tools/cmd/operator/nodes.h"

#define MOVES_MS 20000u /* in one pass */

static bool is_leaving(const struct pass *p, const json_t *site)
{
	/* A restored directory can be that of a site which was removed while it was down. */
	if (flag(site, "restored") && flag(site, "joined") &&
	    site_report(p, text_at(site, "name")) == NULL && pod_is_failing(pod_of(p, site)))
		return true;
	return flag(site, "removing") || !has_key(p->selected, text_at(site, "node"));
}

static void tell(struct pass *p, const json_t *site, bool warning, const char *reason,
		 const char *message)
{
	json_t *node = json_object_get(p->nodes, text_at(site, "node"));

	event_record(p, json_is_object(node) ? "Node" : "ConfigMap",
		     json_is_object(node) ? node : p->owner, warning, reason, message);
}

static int hold_removal(struct pass *p, const json_t *site, const char *cause)
{
	tell(p, site, true, "RemovalBlocked",
	     format("cannot remove site %s yet: %s", text_at(site, "name"), cause));
	return 0;
}

/* Counts the sites that are up and stay.  *ret is one of them. */
static size_t staying(const struct pass *p, const json_t **ret)
{
	size_t count = 0;

	*ret = NULL;
	FOR_ITEMS(site, p->sites)
	if (!is_leaving(p, site) && site_is_up(p, site) && (count++ == 0 || site == p->informant))
		*ret = site;
	return count;
}

static int join(struct pass *p, json_t *site)
{
	char *name = format("%s", text_at(site, "name"));
	const char *host = text_at(site, "address");

	if (site_report(p, name) != NULL) {
		tell(p, site, false, "SiteAdded", format("site %s has joined the pool", name));
		return roster_set_flag(p, site, "joined", true);
	}
	if (pod_is_running(pod_of(p, site)) &&
	    admin_ask(p, p->informant,
		      REQUEST_OF(SITE_ADD, site_add, .name = name,
				 .address = (char *)host_and_port(host, PORT_REPLICATION),
				 .quorum_address = (char *)host_and_port(host, PORT_QUORUM)),
		      ADM__RESPONSE__BODY_DONE) == NULL)
		tell(p, site, true, "JoinFailed", format("%s", failure.message));
	return 0;
}

static int cancel_drain(struct pass *p, json_t *site)
{
	const Adm__ClusterSite *report = site_report(p, text_at(site, "name"));

	if (!site_is_up(p, site))
		return 0;
	if (report != NULL && report->mode_code != ADM__SERVICE_MODE__CODE__MAINTENANCE &&
	    admin_ask(p, site,
		      REQUEST_OF(SITE_MODE, site_mode, .mode = (char *)"normal",
				 .cancel = (char *)"drain"),
		      ADM__RESPONSE__BODY_DONE) == NULL)
		return -1;
	return roster_set_flag(p, site, "draining", false);
}

/* Returns the number of groups that still have a replica at the site, or -1. */
static int evacuate(struct pass *p, json_t *site, const json_t *other,
		    const Adm__ClusterSite *report)
{
	uint64_t deadline_ns = deadline_after(MOVES_MS);
	bool up = site_is_up(p, site), told = false;
	const Adm__Response *response;

	if (up && report->mode_code != ADM__SERVICE_MODE__CODE__DRAIN &&
	    (roster_set_flag(p, site, "draining", true) < 0 ||
	     admin_ask(p, site, REQUEST_OF(SITE_MODE, site_mode, .mode = (char *)"drain"),
		       ADM__RESPONSE__BODY_DONE) == NULL))
		return -1;
	response = admin_ask(p, other, REQUEST_OF(CLUSTER, cluster, .drain_site = report->name),
			     ADM__RESPONSE__BODY_CLUSTER);
	if (response == NULL)
		return -1;
	for (size_t i = 0; i < response->cluster->n_groups && monotonic_ns() < deadline_ns; i++) {
		const Adm__ClusterGroup *g = response->cluster->groups[i];
		const char *cause = g->blocks ? g->note : NULL;

		if (cause == NULL && !up && !is_set(g->move) &&
		    admin_ask(p, other,
			      REQUEST_OF(GROUP_MOVE, group_move, .group = g->name,
					 .from = report->name),
			      ADM__RESPONSE__BODY_GROUP_MOVE) == NULL)
			cause = failure.message;
		if (cause != NULL && !told)
			told = hold_removal(p, site, format("group %s: %s", g->name, cause)) == 0;
	}
	return (int)response->cluster->n_groups;
}

static int forget(struct pass *p, const json_t *site)
{
	const char *name = object_name(p, format("site-%s", text_at(site, "name")));

	if (object_delete(p, "statefulsets", name) < 0 ||
	    object_delete(p, "configmaps", name) < 0 || object_delete(p, "secrets", name) < 0)
		return -1;
	tell(p, site, false, "SiteRemoved",
	     format("site %s has left the pool; its directory and devices on %s have not been erased",
		    text_at(site, "name"), text_at(site, "node")));
	for (size_t i = 0; i < json_array_size(p->sites); i++)
		if (json_array_get(p->sites, i) == site)
			json_array_remove(p->sites, i);
	return roster_save(p);
}

static int leave(struct pass *p, json_t *site)
{
	char *name = format("%s", text_at(site, "name"));
	const Adm__ClusterSite *report = site_report(p, name);
	const json_t *other;
	size_t others = staying(p, &other);
	int groups;

	if (others < QUORUM_SITES - 1)
		return hold_removal(
			p, site, "fewer than two other sites are up and match sites.nodeSelector");
	groups = report != NULL ? evacuate(p, site, other, report) : 0;
	if (groups != 0)
		return MIN(groups, 0);
	if (others < QUORUM_SITES && site_is_up(p, site))
		return hold_removal(p, site, "the quorum needs three sites; label another node");
	if (roster_set_flag(p, site, "removing", true) < 0)
		return -1;
	if (admin_ask(p, other, REQUEST_OF(SITE_REMOVE, site_remove, .name = name),
		      ADM__RESPONSE__BODY_DONE) == NULL &&
	    !failed_with("not_found"))
		return hold_removal(p, site, failure.message);
	return forget(p, site);
}

int membership_reconcile(struct pass *p)
{
	json_t *sites = scoped(json_copy(p->sites)); /* keeps a forgotten site alive */
	int rc = 0;

	if (p->cluster == NULL || !p->cluster->confirmed)
		return 0;
	FOR_ITEMS(site, sites)
	{
		if (is_leaving(p, site))
			rc |= leave(p, site);
		else if (!flag(site, "joined"))
			rc |= join(p, site);
		else if (flag(site, "draining") && !flag(site, "evacuating"))
			rc |= cancel_drain(p, site);
	}
	return rc;
}
