/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Events for a pool that has no quorum, or lacks one of its members.
 *
 * Without a quorum no site knows the state of all groups, so the release and each claim of the pool get the same
 * warning.  It names the sites that are not running.  Recovery needs fencing, which is left to the administrator.
 */
#include "tools/cmd/operator/nodes.h"

#define GRACE_S 15 /* longer than an election */
#define REPEAT_S 60

static bool is_in_pool(const struct pass *p, const json_t *volume)
{
	if (!equal(text_at(volume, "spec.csi.driver"), text_at(p->settings, "csi.driver")))
		return false;
	for (size_t i = 0; p->cluster != NULL && i < p->cluster->n_groups; i++) {
		SCOPE;

		if (starts_with(text_at(volume, "spec.csi.volumeHandle"),
				format("%s/", p->cluster->groups[i]->name)))
			return true;
	}
	return json_array_size(at(p->settings, "csi.pools")) == 1;
}

static int announce(struct pass *p, bool warning, const char *reason, const char *message)
{
	json_t *volumes;

	event_record(p, "ConfigMap", p->owner, warning, reason, message);
	volumes = kube_request(p->kube, "GET", "/api/v1/persistentvolumes", NULL);
	FOR_ITEMS(volume, at(volumes, "items"))
	if (at(volume, "spec.claimRef") != NULL && is_in_pool(p, volume))
		event_record(p, "PersistentVolumeClaim",
			     PACK("{sO}", "metadata", at(volume, "spec.claimRef")), warning, reason,
			     message);
	return volumes != NULL ? 0 : -1;
}

static const char *describe(const struct pass *p)
{
	json_t *absent = PACK("[]");

	if (p->cluster == NULL)
		return "no site of the pool answers; new sites do so once their stores are written";
	for (size_t i = 0; i < p->cluster->n_sites; i++)
		if (p->cluster->sites[i]->state_code == ADM__SITE_STATE__CODE__DOWN)
			append_text(absent, p->cluster->sites[i]->name);
	FOR_ITEMS(site, p->sites)
	if (!pod_is_running(pod_of(p, site)) && !has_item(absent, at(site, "name")))
		json_array_append(absent, at(site, "name"));
	if (json_array_size(absent) == 0)
		return "the pool has no quorum; see the logs of the sites";
	return format(
		"the pool has no quorum, so volumes cannot fail over and may not be served; it is waiting for %s. "
		"If they are lost for good, run 'twinshore quorum recover' in the pod of a remaining site",
		summarize(absent));
}

static void report_missing_sites(struct pass *p)
{
	for (size_t i = 0; p->managed && i < p->cluster->n_sites; i++) {
		const Adm__ClusterSite *s = p->cluster->sites[i];

		if (s->state_code == ADM__SITE_STATE__CODE__DOWN && !s->async &&
		    roster_site(p, s->name) == NULL)
			event_warn(
				p, "SiteMissing",
				format("site %s is down, and no selected node has its disk; if it is lost, run "
				       "'twinshore group move --all --from %s' and 'twinshore site remove %s'",
				       s->name, s->name, s->name));
	}
}

int outage_report(struct pass *p)
{
	static int64_t due_s;
	static bool announced;
	bool recovered = announced && has_quorum(p);

	if (due_s == 0 || has_quorum(p) || json_array_size(p->sites) == 0)
		due_s = wall_s() + GRACE_S;
	if (has_quorum(p)) {
		announced = false;
		report_missing_sites(p);
	}
	if (recovered)
		return announce(p, false, "QuorumAvailable", "the pool has a quorum");
	if (wall_s() < due_s)
		return 0;
	due_s = wall_s() + REPEAT_S;
	announced = true;
	return announce(p, true, "NoQuorum", describe(p));
}
