/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What leaves a cordoned node.
 *
 * A cordon does not say whether the node will come back.  Its site is therefore put into maintenance, which is
 * cheap: the engine passes its vote on and gives it no new replicas.  The maintenance is short and is renewed while
 * the site runs, so it hardly delays the rebuilds if the node stays away.
 *
 * The site is drained as well if sites.evacuate says so.  With "auto", that is when an autoscaler is removing the
 * node, or when some group has all its copies on cordoned nodes, as in the replacement of a node pool.  The engine
 * chooses all targets.  The roster has "yielding" (since when) and "evacuating" until the node is uncordoned.
 */
#include "tools/cmd/operator/nodes.h"

#define MAINTENANCE_S 60u
#define VOTE_WAIT_S 30	/* the engine may keep a vote where it is, for the sake of the zones */
#define MOVES_MS 10000u /* for one site in one pass */

/* Karpenter and the Cluster Autoscaler taint a node instead of cordoning it. */
bool taint_announces_removal(const json_t *taint)
{
	return is_among(
		text_at(taint, "key"),
		"karpenter.sh/disrupted karpenter.sh/disruption ToBeDeletedByClusterAutoscaler");
}

bool node_is_being_removed(const json_t *node)
{
	FOR_ITEMS(taint, at(node, "spec.taints"))
	if (taint_announces_removal(taint))
		return true;
	return is_terminating(node);
}

bool node_is_cordoned(const json_t *node)
{
	return flag(node, "spec.unschedulable") || node_is_being_removed(node);
}

static bool policy_is(const struct pass *p, const char *policy)
{
	return equal(text_at(p->settings, "evacuate"), policy);
}

static bool stays(const struct pass *p, const json_t *site)
{
	return has_key(p->selected, text_at(site, "node")) && !node_is_cordoned(node_of(p, site)) &&
	       site_is_up(p, site);
}

/* Whether this site has a copy of a placed group whose copies are all on cordoned nodes. */
static bool is_stranded(const struct pass *p, const Adm__ClusterGroup *g, const char *site)
{
	const char *holders[] = {g->primary, g->peer, g->second_peer, ""};
	bool here = false;

	for (const char **name = holders; is_set(*name); name++) {
		if (!node_is_cordoned(node_of(p, roster_site(p, *name))))
			return false;
		here |= equal(*name, site);
	}
	return here && g->copies != 0;
}

/* Returns whether the site must be drained.  A single copy moves alone, and a stopped site cannot drain itself. */
static bool rescue_groups(const struct pass *p, const json_t *site, char *name)
{
	uint64_t deadline_ns = deadline_after(MOVES_MS);
	bool up = site_is_up(p, site);

	for (size_t i = 0; i < p->cluster->n_groups && monotonic_ns() < deadline_ns; i++) {
		const Adm__ClusterGroup *g = p->cluster->groups[i];

		if (!is_stranded(p, g, name))
			continue;
		if (up && g->copies > 1)
			return true;
		if (!is_set(g->move) &&
		    admin_ask(p, p->informant,
			      REQUEST_OF(GROUP_MOVE, group_move, .group = g->name, .from = name),
			      ADM__RESPONSE__BODY_GROUP_MOVE) == NULL)
			operator_log("%s", failure.message);
	}
	return false;
}

static int set_mode(const struct pass *p, const json_t *site, const char *mode, uint32_t seconds,
		    const char *cancel)
{
	return admin_ask(p, site,
			 REQUEST_OF(SITE_MODE, site_mode, .mode = (char *)mode, .seconds = seconds,
				    .cancel = (char *)cancel),
			 ADM__RESPONSE__BODY_DONE) != NULL
		       ? 0
		       : -1;
}

static int evacuate(struct pass *p, json_t *site, const Adm__ClusterSite *report)
{
	set_at(site, "evacuating", json_true());
	if (report->mode_code == ADM__SERVICE_MODE__CODE__DRAIN)
		return roster_save(p);
	event_record(p, "Node", node_of(p, site), false, "Evacuating",
		     format("the copies of site %s are moving to other nodes", report->name));
	return roster_set_flag(p, site, "draining", true) < 0 ? -1
							      : set_mode(p, site, "drain", 0, "");
}

static int yield(struct pass *p, json_t *site, const Adm__ClusterSite *report)
{
	bool drains = policy_is(p, "always") || flag(site, "evacuating") ||
		      node_is_being_removed(node_of(p, site));

	drains = !policy_is(p, "never") && (rescue_groups(p, site, report->name) || drains);
	if (!site_is_up(p, site) || is_terminating(pod_of(p, site)))
		return 0;
	if (!has_key(site, "yielding"))
		set_at(site, "yielding", json_integer(wall_s()));
	if (drains)
		return evacuate(p, site, report);
	drop_at(site, "", "evacuating");
	if (roster_save(p) < 0)
		return -1;
	if (report->mode_code == ADM__SERVICE_MODE__CODE__DRAIN ||
	    report->mode_seconds > MAINTENANCE_S / 2)
		return 0;
	return set_mode(p, site, "maintenance", MAINTENANCE_S, "");
}

/* A longer maintenance is the administrator's.  membership.c cancels the drain. */
static int resume(struct pass *p, json_t *site, const Adm__ClusterSite *report)
{
	if (!has_key(site, "yielding") || !site_is_up(p, site))
		return 0;
	if (report->mode_code == ADM__SERVICE_MODE__CODE__MAINTENANCE &&
	    report->mode_seconds <= MAINTENANCE_S &&
	    set_mode(p, site, "normal", 0, "maintenance") < 0)
		return -1;
	drop_at(site, "", "yielding evacuating");
	return roster_save(p);
}

int cordon_reconcile(struct pass *p)
{
	/* With fewer sites that stay, new volumes need those on the cordoned nodes. */
	size_t needed = policy_is(p, "always") ? 1 : 2, staying = 0;
	int rc = 0;

	if (!has_quorum(p))
		return 0;
	FOR_ITEMS(site, p->sites)
	staying += stays(p, site);
	FOR_ITEMS(site, p->sites)
	{
		const Adm__ClusterSite *report = site_report(p, text_at(site, "name"));

		if (report != NULL && !node_is_cordoned(node_of(p, site)))
			rc |= resume(p, site, report);
		else if (report != NULL && staying >= needed)
			rc |= yield(p, site, report);
	}
	return rc;
}

static bool awaits_vote_transfer(const struct pass *p, const json_t *site)
{
	bool votes = false, successor = false;

	if (p->quorum == NULL || number_at(site, "yielding") + VOTE_WAIT_S < wall_s())
		return false;
	for (size_t i = 0; i < p->quorum->n_members; i++)
		votes |= equal(p->quorum->members[i]->name, text_at(site, "name"));
	for (size_t i = 0; i < p->quorum->n_followers; i++)
		successor |= stays(p, roster_site(p, p->quorum->followers[i]->name));
	return votes && successor;
}

const char *cordon_obstacle(const struct pass *p, const json_t *site)
{
	bool always = p->managed && policy_is(p, "always");
	const Adm__Response *response;

	if (awaits_vote_transfer(p, site))
		return "its vote is passing to another site";
	if (!always && !flag(site, "evacuating"))
		return NULL;
	response = admin_ask(
		p, site, REQUEST_OF(CLUSTER, cluster, .drain_site = (char *)text_at(site, "name")),
		ADM__RESPONSE__BODY_CLUSTER);
	if (response == NULL)
		return format("%s", failure.message);
	for (size_t i = 0; i < response->cluster->n_groups; i++) {
		const Adm__ClusterGroup *g = response->cluster->groups[i];

		if (!g->blocks)
			return format("group %s has yet to move to another node", g->name);
		if (always)
			return format("group %s cannot move: %s", g->name, g->note);
	}
	return NULL;
}
