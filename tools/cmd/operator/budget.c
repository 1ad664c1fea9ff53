/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which site pods may be evicted.
 *
 * The chart's disruption budget allows no eviction.  When a node is cordoned, the operator asks whether its
 * site is safe to stop, switches its primaries over, and moves the pod by a label into a second budget.  That
 * one allows one eviction among all its pods, so the API server keeps two drains from taking a pair at once.
 * The question is repeated in each pass.  While the answer is no, events name the groups in the way.
 *
 * Readiness cannot do this job: it would have to fail for a pod that must stay, and a budget protects an
 * unready pod least.
 *
 * Sites tolerate a cordon, so an evicted one would return to the cordoned node and be running when that
 * reboots.  A label on the node, which the pods' affinity excludes, keeps it away until the node is uncordoned.
 */
#include "tools/cmd/operator/nodes.h"

#define LABEL_EVICTABLE "twinshore/evictable"
#define SWITCHING_MS 20000u /* in one pass */
#define GROUPS_NAMED 3u

struct verdict {
	const json_t *site;
	json_t *pod, *node;
	const char *obstacle; /* NULL: none */
	bool wanted;	      /* its node is cordoned */
	bool evictable;
};

static const char *quorum_obstacle(const struct pass *p, const char *site)
{
	json_t *absent = PACK("[]");
	size_t voters = 0, remaining = 0;

	for (size_t i = 0; p->quorum != NULL && i < p->quorum->n_members; i++) {
		const Adm__Member *m = p->quorum->members[i];
		bool present = !m->joining && m->disk_fault[0] == '\0' &&
			       (m->reachable || equal(m->name, p->quorum->self));

		voters += !m->joining;
		remaining += present && !equal(m->name, site);
		if (!present && !equal(m->name, site))
			append_text(absent, m->name);
	}
	if (remaining > voters / 2)
		return NULL;
	return format("the quorum would lose its majority%s%s",
		      json_array_size(absent) > 0 ? "; it is waiting for " : "",
		      json_array_size(absent) > 0 ? summarize(absent) : "");
}

static const char *stop_obstacle(const struct pass *p, const char *site,
				 const Adm__ClusterReply *answer)
{
	const char *text = NULL;
	size_t count = 0;

	for (size_t i = 0; i < answer->n_groups; i++) {
		const Adm__ClusterGroup *g = answer->groups[i];

		if (g->blocks && count++ < GROUPS_NAMED)
			text = format("%s%sgroup %s: %s", or_else(text, ""),
				      text != NULL ? "; " : "", g->name, g->note);
	}
	if (count > GROUPS_NAMED)
		text = format("%s; and %zu more groups", text, count - GROUPS_NAMED);
	if (answer->loses_quorum)
		text = format(
			"%s%s%s", or_else(text, ""), text != NULL ? "; " : "",
			or_else(quorum_obstacle(p, site), "the quorum would lose its majority"));
	return text;
}

static bool stays(const struct verdict *all, size_t count, const char *site)
{
	for (size_t i = 0; i < count; i++)
		if (equal(text_at(all[i].site, "name"), site))
			return !all[i].wanted;
	return false;
}

/* A switchover pauses I/O for less time than a failover.  Returns whether any has succeeded. */
static bool switch_over(const struct pass *p, const struct verdict *all, const struct verdict *v,
			const Adm__ClusterReply *answer)
{
	uint64_t deadline_ns = deadline_after(SWITCHING_MS);
	bool any = false;

	for (size_t i = 0; i < answer->n_groups && monotonic_ns() < deadline_ns; i++) {
		const Adm__ClusterGroup *g = answer->groups[i];
		char *peer = g->in_sync > 2 && !stays(all, json_array_size(p->sites), g->peer)
				     ? g->second_peer
				     : g->peer;

		if (!equal(g->primary, text_at(v->site, "name")) ||
		    !stays(all, json_array_size(p->sites), peer))
			continue;
		if (admin_ask(p, v->site,
			      REQUEST_OF(SWITCHOVER, switchover, .group = g->name, .site = peer),
			      ADM__RESPONSE__BODY_DONE) != NULL)
			any = true;
		else
			operator_log("cannot switch group %s over to %s: %s", g->name, peer,
				     failure.message);
	}
	return any;
}

/* The site itself knows best whom it can reach. */
static void judge(const struct pass *p, const struct verdict *all, struct verdict *v)
{
	char *name = format("%s", text_at(v->site, "name"));
	bool up = site_is_up(p, v->site), confirmed = p->cluster != NULL && p->cluster->confirmed;
	const Adm__Response *response;

	v->evictable = !up && (!pod_is_running(v->pod) ||
			       (confirmed && p->managed && site_report(p, name) == NULL));
	if (v->evictable)
		return;
	for (const struct verdict *other = all; other < all + json_array_size(p->sites); other++)
		if (other != v && is_terminating(other->pod) && site_is_up(p, other->site))
			v->obstacle = format("site %s is stopping", text_at(other->site, "name"));
	if (v->obstacle == NULL && up && v->wanted)
		v->obstacle = cordon_obstacle(p, v->site);
	if (v->obstacle == NULL && json_is_true(at(v->site, "witness"))) {
		v->obstacle = confirmed ? quorum_obstacle(p, name) : "no site has a quorum";
	} else if (v->obstacle == NULL) {
		response = admin_ask(p, up ? v->site : p->informant,
				     REQUEST_OF(CLUSTER, cluster, .stop_site = name),
				     ADM__RESPONSE__BODY_CLUSTER);
		v->obstacle = response != NULL ? stop_obstacle(p, name, response->cluster)
					       : format("%s", failure.message);
		if (response != NULL && v->obstacle == NULL && up &&
		    !is_set(label_at(v->pod, LABEL_EVICTABLE)) &&
		    switch_over(p, all, v, response->cluster))
			return; /* the next pass asks again */
	}
	v->evictable = v->obstacle == NULL;
}

/* The second budget does not count unready pods, so a site that runs but is unready must be alone in it. */
static void limit_unready(const struct pass *p, struct verdict *all, size_t count)
{
	for (const struct verdict *first = all; first < all + count; first++) {
		if (!first->evictable || is_ready(first->pod) || !site_is_up(p, first->site))
			continue;
		for (struct verdict *v = all; v < all + count; v++)
			if (v != first && v->evictable && site_is_up(p, v->site)) {
				v->evictable = false;
				v->obstacle = format(
					"site %s is not ready and its node is cordoned too; drain or uncordon that node first",
					text_at(first->site, "name"));
			}
		return;
	}
}

static const char *stopped_label(const struct pass *p)
{
	return format("twinshore/stopped-%s", p->release);
}

static int label_node(struct pass *p, const json_t *node, const char *value)
{
	return object_label(p, format("/api/v1/nodes/%s", text_at(node, "metadata.name")), node,
			    stopped_label(p), value, false);
}

/* A pod that has changed since it was read may just have been evicted, which voids the verdicts of this pass. */
static int label_pod(struct pass *p, const json_t *pod, const char *value)
{
	return object_label(p, object_path(p, "pods", text_at(pod, "metadata.name")), pod,
			    LABEL_EVICTABLE, value, true);
}

/* In this order, the second budget never allows more than one eviction. */
static int apply(struct pass *p, const struct verdict *all, size_t count)
{
	json_t *labels = copy_of(at(p->settings, "podLabels"));
	int ready = 0;

	for (const struct verdict *v = all; v < all + count; v++) {
		if (!v->evictable && v->pod != NULL && label_pod(p, v->pod, NULL) < 0)
			return -1;
		ready += v->evictable && is_ready(v->pod);
	}
	set_text(labels, LABEL_EVICTABLE, "true");
	if (object_ensure(p, "poddisruptionbudgets", object_name(p, "sites-evictable"),
			  PACK("{s{si ss s{sO}}}", "spec", "minAvailable", MAX(ready - 1, 0),
			       "unhealthyPodEvictionPolicy", "AlwaysAllow", "selector",
			       "matchLabels", labels),
			  true) < 0)
		return -1;
	for (const struct verdict *v = all; v < all + count; v++)
		if (v->evictable &&
		    (label_node(p, v->node, "true") < 0 || label_pod(p, v->pod, "true") < 0))
			return -1;
	return 0;
}

/* kubelet also checks the affinity when it restarts, so the label must not stay beside a pod that is needed. */
static int reopen_nodes(struct pass *p, const struct verdict *all, size_t count)
{
	json_t *nodes = kube_request(
		p->kube, "GET",
		format("/api/v1/nodes?labelSelector=%s", url_escape(stopped_label(p))), NULL);

	FOR_ITEMS(node, at(nodes, "items"))
	{
		bool needed = false, evictable = false;

		for (const struct verdict *v = all; v < all + count; v++)
			if (equal(text_at(v->node, "metadata.name"),
				  text_at(node, "metadata.name"))) {
				needed |= !is_terminating(v->pod);
				evictable |= v->evictable;
			}
		if (!evictable && (needed || !node_is_cordoned(node)) &&
		    label_node(p, node, NULL) < 0)
			return -1;
	}
	return nodes != NULL ? 0 : -1;
}

static void report(struct pass *p, const struct verdict *v)
{
	const char *name = text_at(v->site, "name");

	if (v->obstacle != NULL) {
		const char *message = format("cannot evict site %s: %s", name, v->obstacle);

		event_record(p, "Node", v->node, true, "DrainBlocked", message);
		event_record(p, "Pod", v->pod, true, "DrainBlocked", message);
	} else if (v->evictable) {
		event_record(p, "Pod", v->pod, false, "SafeToEvict",
			     format("site %s can be stopped", name));
	}
}

/* One undecided verdict for each site, or NULL. */
static struct verdict *open_verdicts(struct pass *p)
{
	size_t count = json_array_size(p->sites);
	struct verdict *all = scope_allocate((count + 1) * sizeof(*all));

	for (struct verdict *v = all; v < all + count; v++) {
		v->site = json_array_get(p->sites, (size_t)(v - all));
		v->pod = pod_of(p, v->site);
		if (node_get(p, text_at(v->pod, "spec.nodeName"), &v->node) < 0)
			return NULL;
		v->wanted = node_is_cordoned(v->node);
		if (v->wanted && admin_survey_quorum(p) < 0)
			p->cluster = NULL; /* the informant has just gone */
	}
	return all;
}

bool budget_prepare_restart(struct pass *p, const json_t *site, const char **obstacle)
{
	struct verdict *all = open_verdicts(p), *v = all;

	if (all == NULL || admin_survey_quorum(p) < 0 || !has_quorum(p)) {
		*obstacle = "the state of the pool is not known";
		return false;
	}
	while (v->site != site)
		v++;
	judge(p, all, v);
	*obstacle = v->obstacle;
	return v->evictable;
}

int budget_reconcile(struct pass *p)
{
	size_t count = json_array_size(p->sites);
	struct verdict *all = open_verdicts(p);

	if (all == NULL)
		return -1;
	for (struct verdict *v = all; v < all + count; v++)
		if (v->wanted && !is_terminating(v->pod))
			judge(p, all, v);
	limit_unready(p, all, count);
	if (apply(p, all, count) < 0)
		return -1;
	for (const struct verdict *v = all; v < all + count; v++)
		report(p, v);
	return reopen_nodes(p, all, count);
}
