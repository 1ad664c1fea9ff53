/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to the sites.
 *
 * Each request has a connection of its own, so nothing is stale after a restart of a site or a renewal of a
 * certificate.  A pass asks the site that the client library chooses for the state of the cluster.
 */
#include "tools/cmd/operator/operator.h"

#include "tools/cmd/operator/nodes.h"
#include "tools/lib/client/twinshore_cluster.h"

#define REQUEST_MS 8000u

static void free_response(void *response)
{
	ts_response_free(response);
}

const Adm__Response *admin_ask(const struct pass *p, const json_t *site, Adm__Request *request,
			       Adm__Response__BodyCase body)
{
	struct ts_options options = p->admin;
	Adm__Response *response = NULL;
	struct ts_client *client;

	options.addresses = text_at(site, "admin");
	options.timeout_ms = REQUEST_MS;
	if (ts_open(&options, &client, &failure) == 0 &&
	    ts_call(client, request, 0, &response, &failure) == 0)
		scope_own(response, free_response);
	ts_close(client);
	failure.detail = NULL; /* it belonged to the handle */
	if (response != NULL && response->body_case != body)
		return fail_null("protocol", "", "site %s gave an unexpected response",
				 text_at(site, "name"));
	return response;
}

/* For `twinshore` in the operator's pod.  The pods of the sites get no administrator's key. */
int admin_configure_client(struct pass *p)
{
	json_t *addresses = PACK("[]"), *config;

	FOR_ITEMS(site, p->sites)
	if (!json_is_true(at(site, "witness")) && !json_is_true(at(site, "removing")))
		json_array_append(addresses, at(site, "admin"));
	if (json_array_size(addresses) == 0)
		return 0;
	config = PACK("{sb sO ss ss ss}", "cluster", 1, "addresses", addresses, "ca",
		      CONFIG_DIRECTORY "/ca.crt", "cert", CONFIG_DIRECTORY "/tls.crt", "key",
		      CONFIG_DIRECTORY "/tls.key");
	return object_ensure(p, "configmaps", object_name(p, "client"),
			     PACK("{s{ss}}", "data", "client.yaml", serialize(config)), true);
}

void admin_survey(struct pass *p)
{
	struct ts_options options = p->admin;
	const Adm__Response *response;
	struct ts_cluster *cluster;
	const json_t *entry;
	size_t count = 0;

	options.timeout_ms = REQUEST_MS;
	options.addresses = "";
	FOR_ITEMS(site, p->sites)
	if (!json_is_true(at(site, "witness")) && pod_is_running(pod_of(p, site)) &&
	    count++ < TS_ADDRESSES_MAX)
		options.addresses = format("%s%s%s", options.addresses, count > 1 ? "," : "",
					   text_at(site, "admin"));
	if (count == 0 || ts_cluster_open(&options, &cluster, &failure) < 0)
		return;
	entry = roster_site(p, ts_cluster_site(cluster, 0)->name);
	ts_cluster_close(cluster);
	response = entry != NULL ? admin_ask(p, entry, REQUEST_OF(CLUSTER, cluster),
					     ADM__RESPONSE__BODY_CLUSTER)
				 : NULL;
	if (response == NULL)
		return;
	p->cluster = response->cluster;
	p->informant = entry;
}

int admin_survey_quorum(struct pass *p)
{
	const Adm__Response *response;

	if (p->informant == NULL || p->quorum != NULL)
		return 0;
	response =
		admin_ask(p, p->informant, REQUEST_OF(QUORUM, quorum), ADM__RESPONSE__BODY_QUORUM);
	if (response == NULL)
		return -1;
	p->quorum = response->quorum->quorum;
	return 0;
}

const Adm__ClusterSite *site_report(const struct pass *p, const char *name)
{
	for (size_t i = 0; p->cluster != NULL && i < p->cluster->n_sites; i++)
		if (equal(p->cluster->sites[i]->name, name))
			return p->cluster->sites[i];
	return NULL;
}

bool site_is_up(const struct pass *p, const json_t *site)
{
	const char *name = text_at(site, "name");

	if (p->cluster == NULL || !p->cluster->confirmed)
		return pod_is_running(pod_of(p, site));
	if (site_report(p, name) != NULL)
		return site_report(p, name)->state_code != ADM__SITE_STATE__CODE__DOWN;
	for (size_t i = 0; p->quorum != NULL && i < p->quorum->n_members; i++)
		if (equal(p->quorum->members[i]->name, name))
			return p->quorum->members[i]->reachable;
	return false;
}
