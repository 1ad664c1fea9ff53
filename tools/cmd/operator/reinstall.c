/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A site whose store is missing: a disk that is not mounted, or a machine that was installed again?
 *
 * The roster has the "machine" on which the site last answered.  On that machine, the site waits for its disk.  On
 * another one, or if the node is annotated, it gets an empty store and the quorum admits it again.  It keeps its
 * name, so the engine refills it without a spare node.  That happens only while the quorum works and each of its
 * groups is current elsewhere; giving up a last copy is the administrator's decision.
 */
#include "tools/cmd/operator/nodes.h"

#define ANNOTATION_REPLACE "twinshore/replace-disk"
#define MACHINE_DIGITS 16u

/* Images may share a machine id, and a Node object may outlive its machine, so any change counts. */
static const char *machine_of(const json_t *node)
{
	return digest_of(format("%s %s %s", text_at(node, "metadata.uid"),
				text_at(node, "status.nodeInfo.machineID"),
				text_at(node, "status.nodeInfo.systemUUID")),
			 MACHINE_DIGITS);
}

static bool is_annotated(const json_t *node)
{
	return equal(text_at(node, "metadata.annotations." ANNOTATION_REPLACE), "true");
}

/* Whether the site has a current copy of the group, and no running site has another. */
static bool depends_on(const struct pass *p, const Adm__ClusterGroup *g, const json_t *site)
{
	const char *current[] = {g->primary, g->in_sync > 1 ? g->peer : "",
				 g->in_sync > 2 ? g->second_peer : "", ""};
	bool here = false;

	for (const char **name = current; is_set(*name); name++) {
		if (roster_site(p, *name) == site)
			here = true;
		else if (site_is_up(p, roster_site(p, *name)))
			return false;
	}
	return here;
}

static const char *obstacle(const struct pass *p, const json_t *site, const json_t *node)
{
	if (!is_annotated(node) &&
	    equal(or_else(text_at(site, "machine"), machine_of(node)), machine_of(node)))
		return "mount its disk, or if that is lost, annotate the node with " ANNOTATION_REPLACE
		       "=true";
	if (!has_quorum(p))
		return "it gets a new one when the other sites have a quorum";
	for (size_t i = 0; i < p->cluster->n_groups; i++)
		if (depends_on(p, p->cluster->groups[i], site))
			return format(
				"it gets no new one, because no running site has a current copy of group %s",
				p->cluster->groups[i]->name);
	return NULL;
}

static bool has_only_founders(const struct pass *p)
{
	FOR_ITEMS(founder, at(p->roster, "founders"))
	if (site_report(p, text_at(founder, "name")) == NULL)
		return false;
	return p->cluster->n_sites == QUORUM_SITES;
}

static int begin(struct pass *p, json_t *site, const json_t *node)
{
	const char *name = text_at(site, "name"), *cause = obstacle(p, site, node);

	if (cause != NULL) {
		event_record(p, "Node", node, true, "StoreMissing",
			     format("site %s has no store; %s", name, cause));
		return 0;
	}
	/* An empty founder would look for the first members.  Its file changes one pass before it may start. */
	if (!flag(site, "rejoins") && !has_only_founders(p))
		return roster_set_flag(p, site, "rejoins", true);
	if (roster_set_flag(p, site, "reinstalling", true) < 0)
		return -1;
	event_record(
		p, "Node", node, false, "SiteReinstalling",
		format("site %s gets a new store, which is filled from the other sites", name));
	return pod_delete(p, pod_of(p, site)); /* ends kubelet's back-off */
}

static int readmit(struct pass *p, const json_t *site)
{
	if (!has_quorum(p) || admin_survey_quorum(p) < 0 ||
	    roster_site(p, p->quorum->leader) == NULL)
		return 0;
	for (size_t i = 0; i < p->quorum->n_followers; i++)
		if (equal(p->quorum->followers[i]->name, text_at(site, "name")))
			return 0; /* the leader admits it by itself */
	if (admin_ask(p, roster_site(p, p->quorum->leader),
		      REQUEST_OF(QUORUM_CHANGE, quorum_change, .what = (char *)"replace",
				 .name = (char *)text_at(site, "name")),
		      ADM__RESPONSE__BODY_DONE) == NULL)
		event_record(p, "Node", node_of(p, site), true, "JoinFailed",
			     format("%s", failure.message));
	return 0;
}

/* The pod's status can be older than the Node's, so only an answer proves that this machine has the store. */
static int confirm(struct pass *p, json_t *site, const json_t *node)
{
	const Adm__Response *response =
		admin_ask(p, site, REQUEST_OF(QUORUM, quorum), ADM__RESPONSE__BODY_QUORUM);

	if (flag(site, "reinstalling") &&
	    (response == NULL || !equal(response->quorum->quorum->state, "ok")))
		return readmit(p, site);
	if (response == NULL)
		return 0;
	if (flag(site, "reinstalling") && is_annotated(node) &&
	    kube_request(p->kube, "PATCH", format("/api/v1/nodes/%s", text_at(site, "node")),
			 PACK("{s{s{sn}}}", "metadata", "annotations", ANNOTATION_REPLACE)) == NULL)
		return -1;
	drop_at(site, "", "reinstalling");
	set_text(site, "machine", machine_of(node));
	return roster_save(p);
}

int reinstall_reconcile(struct pass *p)
{
	int rc = 0;

	FOR_ITEMS(site, p->sites)
	{
		const json_t *node = json_object_get(p->selected, text_at(site, "node")),
			     *pod = pod_of(p, site);

		if (!is_ready(node) || !flag(site, "joined") || flag(site, "removing"))
			continue;
		if (flag(site, "reinstalling"))
			rc |= pod_is_running(pod) ? confirm(p, site, node) : 0;
		else if (pod_exit_status(pod) == EXIT_STORE_MISSING)
			rc |= begin(p, site, node);
		else if (is_ready(pod) && !equal(text_at(site, "machine"), machine_of(node)))
			rc |= confirm(p, site, node);
	}
	return rc;
}
