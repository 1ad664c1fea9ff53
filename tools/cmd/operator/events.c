/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Kubernetes events, and those about degraded volumes in particular.
 *
 * A failure to record an event is only logged.
 */
#include "proto/cluster_group.h"
#include "tools/cmd/operator/operator.h"
#include "tools/lib/kube/event.h"

static json_t *degraded; /* group: the message of its last event */

void event_record(struct pass *p, const char *kind, const json_t *object, bool warning,
		  const char *reason, const char *message)
{
	const struct kube_event event = {
		"twinshore-operator", kind, reason, message, object, warning};

	if (!kube_event_is_due(&event))
		return;
	operator_log("%s %s: %s", kind, text_at(object, "metadata.name"), message);
	if (kube_event_record(p->kube, &event) < 0)
		operator_log("cannot record an event: %s", failure.message);
}

void event_warn(struct pass *p, const char *reason, const char *message)
{
	event_record(p, "ConfigMap", p->owner, true, reason, message);
}

static bool is_down(const struct pass *p, const char *site)
{
	return site_report(p, site) != NULL &&
	       site_report(p, site)->state_code == ADM__SITE_STATE__CODE__DOWN;
}

/* "" if the group has all its synchronous copies. */
static const char *fault_of(const struct pass *p, const Adm__ClusterGroup *g)
{
	const char *lost = is_down(p, g->primary)	? g->primary
			   : is_down(p, g->peer)	? g->peer
			   : is_down(p, g->second_peer) ? g->second_peer
							: "";

	if (lost == g->primary && g->in_sync == 1)
		return format(
			"group %s is not served: its only current copy is at %s, which is down",
			g->name, lost);
	if (lost[0] != '\0')
		return format("group %s is degraded: its copy at %s is down", g->name, lost);
	if (g->in_sync < 2 && is_set(g->peer))
		return format("group %s is degraded: its copy at %s is not in sync", g->name,
			      g->peer);
	if (g->in_sync == 2 && cluster_group_copies(g) > 2)
		return format("group %s is degraded: two of its three copies are in sync", g->name);
	return g->in_sync < g->copies ? format("group %s is degraded: it has one copy", g->name)
				      : "";
}

/* `news` maps a group to its fault, or to "" if it has recovered. */
static int tell_claims(struct pass *p, const json_t *news)
{
	json_t *volumes = kube_request(p->kube, "GET", "/api/v1/persistentvolumes", NULL);

	FOR_ITEMS(volume, at(volumes, "items"))
	{
		SCOPE;
		const char *handle = text_at(volume, "spec.csi.volumeHandle");
		const char *group = format("%.*s", (int)strcspn(handle, "/"), handle);
		const char *fault = member_text(news, group);
		json_t *claim = at(volume, "spec.claimRef");

		if (claim != NULL && has_key(news, group) &&
		    equal(text_at(volume, "spec.csi.driver"), text_at(p->settings, "csi.driver")))
			event_record(
				p, "PersistentVolumeClaim", PACK("{sO}", "metadata", claim),
				is_set(fault), is_set(fault) ? "VolumeDegraded" : "VolumeRecovered",
				or_else(fault, format("group %s has all its copies again", group)));
	}
	return volumes != NULL ? 0 : -1;
}

int volumes_report(struct pass *p)
{
	static int64_t renewed_s;
	bool renews = renewed_s + KUBE_EVENT_REPEAT_S < wall_s();
	json_t *now = PACK("{}"), *news = PACK("{}");

	if (p->cluster == NULL || !p->cluster->confirmed)
		return 0;
	for (size_t i = 0; i < p->cluster->n_groups; i++) {
		const char *group = p->cluster->groups[i]->name,
			   *fault = fault_of(p, p->cluster->groups[i]);

		if (is_set(fault))
			json_object_set_new(now, group, json_string(fault));
		if (!equal(fault, member_text(degraded, group)) || (renews && is_set(fault)))
			json_object_set_new(news, group, json_string(fault));
	}
	if (json_object_size(news) > 0) {
		kube_events_forget(); /* an earlier text must come last again */
		if (tell_claims(p, news) < 0)
			return -1;
	}
	renewed_s = renews ? wall_s() : renewed_s;
	json_decref(degraded);
	degraded = json_incref(now);
	return 0;
}
