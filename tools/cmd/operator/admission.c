/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How a node gets into the roster.
 *
 * A pod inspects each selected node that has no site (inspection.c).  A node that is unfit leaves no trace in the
 * roster, and is inspected again until it is fit.  A node that holds a site of this pool gets that site back.
 *
 * Without a roster, nothing is decided until every ready node has reported.  If one holds a site, its pool is
 * restored, and no new one is founded beside the data.  The sites then start with their own quorum directories,
 * so this is an ordinary restart to the engine.  A pool is identified by its founders.
 */
#include "tools/cmd/operator/nodes.h"

#define LABEL_INSPECTION "twinshore/inspection"
#define REPEAT_S 30
#define REPORT_VALID_S 600
#define PATIENCE_S 120
#define NAME_DIGITS 12u

static void reject(struct pass *p, const json_t *node, const char *cause)
{
	event_record(p, "Node", node, true, "NodeRejected",
		     format("cannot run a site on %s: %s", text_at(node, "metadata.name"), cause));
}

/* Its name changes with everything that could change its report.  `kubectl drain` wants it to have a controller. */
static json_t *inspection_pod(const struct pass *p, const json_t *node, json_t *devices)
{
	json_t *spec = copy_of(at(p->settings, json_array_size(devices) > 0 ? "inspections.devices"
									    : "inspections.file"));
	const char *digest;

	set_text(spec, "nodeName", text_at(node, "metadata.name"));
	json_array_extend(at(json_array_get(at(spec, "containers"), 0), "command"), devices);
	digest = digest_of(format("%s %s", text_at(node, "metadata.uid"), serialize(spec)),
			   NAME_DIGITS);
	return PACK("{s{ss s{ss} s[{ss ss sO sO sb}]} sO}", "metadata", "name",
		    object_name(p, format("inspect-%s", digest)), "labels", LABEL_INSPECTION,
		    p->release, "ownerReferences", "apiVersion", "v1", "kind", "ConfigMap", "name",
		    at(p->owner, "metadata.name"), "uid", at(p->owner, "metadata.uid"),
		    "controller", 1, "spec", spec);
}

/* The node's report, or NULL.  A pod that is still needed is taken out of `unused`. */
static json_t *inspect(struct pass *p, const json_t *node, json_t *devices, json_t *unused)
{
	json_t *wanted = inspection_pod(p, node, devices), *report;
	const char *name = text_at(wanted, "metadata.name");
	json_t *pod = json_object_get(unused, name);
	const char *text = text_at(json_array_get(at(pod, "status.containerStatuses"), 0),
				   "state.terminated.message");
	int64_t age_s = wall_s() - utc_parse(text_at(pod, "metadata.creationTimestamp"));
	bool ended = is_among(or_else(text_at(pod, "status.phase"), "Pending"), "Succeeded Failed");

	if (pod == NULL) {
		if (kube_request(p->kube, "POST", object_path(p, "pods", ""), wanted) == NULL)
			reject(p, node, failure.message);
		return NULL;
	}
	report = is_terminating(pod) ? NULL : scoped(parse_reply(text, strlen(text)));
	if (report == NULL && !is_terminating(pod) && (ended || age_s > PATIENCE_S))
		reject(p, node,
		       format("pod %s has not inspected it: %.300s", name,
			      or_else(text, or_else(text_at(pod, "status.message"),
						    "see the pod's events"))));
	if (!ended ||
	    age_s < (report == NULL || is_set(text_at(report, "problem")) ||
				     has_key(report, "identity") || has_key(report, "unidentified")
			     ? REPEAT_S
			     : REPORT_VALID_S))
		json_object_del(unused, name);
	if (report != NULL && !flag(report, "nbd"))
		event_record(
			p, "Node", node, true, "NbdMissing",
			"the kernel has no nbd module; this node can store volumes, but its pods cannot mount them");
	return report;
}

/* Fills `reports` by node.  Returns the number of nodes that have not reported, or -1. */
static int inspect_all(struct pass *p, json_t *reports)
{
	json_t *unused = PACK("{}"), *devices;
	json_t *pods = kube_request(p->kube, "GET",
				    format("%s?labelSelector=%s", object_path(p, "pods", ""),
					   url_escape(format(LABEL_INSPECTION "=%s", p->release))),
				    NULL);
	int pending = 0;

	if (pods == NULL)
		return -1;
	FOR_ITEMS(pod, at(pods, "items"))
	json_object_set(unused, text_at(pod, "metadata.name"), pod);
	FOR_KEYS(name, p->selected)
	{
		const json_t *node = json_object_get(p->selected, name);

		if (site_on(p, name) == NULL && is_ready(node) && !node_is_being_removed(node) &&
		    is_set(node_address(node)) && (devices = node_devices(p, node)) != NULL)
			pending += json_object_set(reports, name,
						   inspect(p, node, devices, unused)) < 0;
	}
	FOR_KEYS(name, unused)
	if (pod_delete(p, json_object_get(unused, name)) < 0)
		return -1;
	return pending;
}

static void restore_site(struct pass *p, const json_t *node, json_t *saved)
{
	const char *name = text_at(saved, "name");
	json_t *site = roster_site(p, name);

	if (site != NULL && (node_of(p, site) != NULL || flag(site, "removing"))) {
		reject(p, node,
		       format("it has the directory of site %s, which belongs to node %s", name,
			      text_at(site, "node")));
		return;
	}
	if (site == NULL) {
		site = saved;
		drop_at(site, "", "reinstalling machine");
		set_at(site, "restored", json_true());
		json_array_append(p->sites, site);
	}
	roster_place(p, site, node);
	event_record(p, "Node", node, false, "SiteRestored",
		     format("site %s was found on this node's disk", name));
}

static void admit(struct pass *p, const json_t *node, const json_t *report)
{
	json_t *saved = at(report, "identity.site");
	const char *name = text_at(saved, "name");

	if (json_array_size(p->sites) >= CLUSTER_SITES_MAX)
		event_record(p, "Node", node, true, "PoolFull",
			     format("cannot run a site on this node: a pool has at most %u",
				    CLUSTER_SITES_MAX));
	else if (saved != NULL &&
		 !json_equal(at(report, "identity.founders"), at(p->roster, "founders")))
		reject(p, node,
		       format("it holds site %s of another pool; if that is no longer needed, move its directory out of sites.hostPath",
			      name));
	else if (saved != NULL && (!has_quorum(p) || site_report(p, name) != NULL))
		restore_site(p, node, saved);
	else if (is_set(text_at(report, "problem")))
		reject(p, node, text_at(report, "problem"));
	else if (has_quorum(p))
		roster_add(p, node);
}

static bool restore_pool(struct pass *p, json_t *reports)
{
	const json_t *newest = NULL;

	FOR_KEYS(name, reports)
	{
		const json_t *identity = at(json_object_get(reports, name), "identity");

		if (number_at(identity, "time") > number_at(newest, "time"))
			newest = identity;
	}
	if (newest == NULL)
		return false;
	json_object_set(p->roster, "founders", at(newest, "founders"));
	set_at(p->roster, "serial", json_integer(wall_s())); /* above all that were used */
	return true;
}

static void found_pool(struct pass *p, json_t *reports)
{
	json_t *fit = PACK("[]");

	FOR_KEYS(name, reports)
	{
		json_t *node = json_object_get(p->selected, name),
		       *report = json_object_get(reports, name);

		if (has_key(report, "unidentified")) {
			event_warn(
				p, "StoresFound",
				format("cannot start a new pool: node %s holds the store of site %s; restore the ConfigMap %s, "
				       "or move that directory out of sites.hostPath",
				       name, text_at(report, "unidentified"),
				       object_name(p, "roster")));
			return;
		}
		if (is_set(text_at(report, "problem")))
			reject(p, node, text_at(report, "problem"));
		else
			json_array_append(fit, node);
	}
	if (json_array_size(fit) >= QUORUM_SITES)
		roster_found(p, fit);
	else
		event_warn(
			p, "WaitingForNodes",
			format("the pool needs %u ready and suitable nodes that match sites.nodeSelector %s, and has %zu",
			       QUORUM_SITES, serialize(at(p->settings, "nodeSelector")),
			       json_array_size(fit)));
}

int admission_reconcile(struct pass *p)
{
	json_t *reports = PACK("{}");
	bool founded = json_array_size(at(p->roster, "founders")) > 0;
	int pending = inspect_all(p, reports);

	if (pending < 0 || (pending > 0 && !founded))
		return MIN(pending, 0);
	if (founded || restore_pool(p, reports)) {
		FOR_KEYS(name, reports)
		admit(p, json_object_get(p->selected, name), json_object_get(reports, name));
	} else {
		found_pool(p, reports);
	}
	return roster_save(p);
}
