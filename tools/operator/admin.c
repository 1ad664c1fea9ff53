/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to the sites.
 *
 * Each request has a connection of its own, so nothing is stale after a restart of a site or a renewal of a
 * certificate.  A pass asks one site for the state of the cluster, beginning with the one that answered last.
 */
#include "tools/operator/operator.h"

#define REQUEST_MS 8000u
#define UNCONFIRMED_MAX 3u /* answers without a quorum, each of which takes seconds */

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
	static size_t first;
	size_t count = json_array_size(p->sites), unconfirmed = 0;

	for (size_t i = 0; i < count && unconfirmed < UNCONFIRMED_MAX; i++) {
		const json_t *site = json_array_get(p->sites, (first + i) % count);
		const Adm__Response *cluster;

		if (json_is_true(at(site, "witness")) || !pod_is_running(pod_of(p, site)))
			continue;
		cluster = admin_ask(p, site, REQUEST_OF(CLUSTER, cluster),
				    ADM__RESPONSE__BODY_CLUSTER);
		if (cluster == NULL)
			continue;
		p->cluster = cluster->cluster;
		p->informant = site;
		if (p->cluster->confirmed) {
			first = (first + i) % count;
			return;
		}
		unconfirmed++;
	}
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
