/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites of a cluster, and queries to all of them.
 *
 * The caller's addresses are tried briefly at first, so that a dead one costs little, and then with
 * more patience.  The first site that answers is the entry, unless it lacks a quorum and another has
 * one.  Its Hello lists the rest.  Each site has an ordinary handle of its own,
 * and a query runs in one thread per site, so dead sites are waited for together.
 */
#include "tools/client/cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/client/request.h"

#define FIRST_TRY_MS 400U
#define PATIENCE_MS 2000U
#define TIMEOUT_PER_PATIENCE 15U
#define RESPONSES_MAX (1U << 20) /* of one site */

static struct ts_client *dial(const struct ts_cluster *cluster, const char *address,
			      uint32_t wait_ms, struct ts_error *error)
{
	struct ts_options options = cluster->options;
	struct ts_client *client;

	options.addresses = address;
	if (ts_open(&options, &client, error) < 0)
		return NULL;
	tsi_use_in_cluster(client, wait_ms);
	if (ts_connect(client, error) == 0) {
		tsi_use_in_cluster(client, cluster->patience_ms);
		ts_select_site(client, ts_site_name(client));
		return client;
	}
	if (ts_error_is(error, "timeout"))
		tsi_fail(error, "unreachable", "", "the daemon at %s does not answer", address);
	error->detail = NULL;
	ts_close(client);
	return NULL;
}

static struct tsi_member *member_for(struct ts_cluster *cluster, const char *name)
{
	struct tsi_member *m = (struct tsi_member *)ts_cluster_site_named(cluster, name);

	if (m != NULL || cluster->count == CLUSTER_SITES_MAX)
		return m;
	m = &cluster->members[cluster->count++];
	m->cluster = cluster;
	m->site =
		(struct ts_site){m->listed.name, m->listed.admin, m->listed.nbd, m->listed.version};
	snprintf(m->listed.name, sizeof(m->listed.name), "%s", name);
	return m;
}

/* Takes a connection to one of the caller's addresses, which is preferred to the announced one. */
static void adopt(struct ts_cluster *cluster, struct ts_client *client)
{
	struct tsi_member *m = client != NULL ? member_for(cluster, ts_site_name(client)) : NULL;

	if (m == NULL || m->client != NULL) {
		ts_close(client);
		return;
	}
	m->client = client;
	m->site.admin = ts_site_address(client);
	for (uint32_t i = 0; i < CLUSTER_SITES_MAX; i++) {
		const struct site_endpoints *listed = &tsi_listed(client)->sites[i];

		m = listed->name[0] != '\0' ? member_for(cluster, listed->name) : NULL;
		if (m != NULL && m->listed.admin[0] == '\0' && m->listed.version[0] == '\0')
			m->listed = *listed;
	}
}

/* Whether a further address of the caller may lead to a site that is otherwise out of reach. */
static bool is_worth_trying(const struct ts_cluster *cluster, const struct tsi_connection *given)
{
	bool lacks_address = cluster->count == 1;

	for (size_t i = 0; i < cluster->count; i++) {
		if (strcmp(cluster->members[i].site.admin, given->text) == 0)
			return false;
		lacks_address |= cluster->members[i].site.admin[0] == '\0';
	}
	return lacks_address || given->address.is_unix;
}

/* A site without a quorum may know an old state of the cluster, and cannot change it. */
static bool is_current(struct ts_client *client)
{
	enum ts_quorum_state state = TS_QUORUM_UNKNOWN;
	Adm__Response *response = NULL;
	struct ts_error ignored;

	if (ts_call(client, REQUEST_OF(QUORUM, quorum), 0, &response, &ignored) == 0 &&
	    response->body_case == ADM__RESPONSE__BODY_QUORUM)
		state = ts_quorum_state(response->quorum->quorum);
	ts_response_free(response);
	return state == TS_QUORUM_OK || state == TS_QUORUM_ALONE;
}

static struct ts_client *dial_entry(const struct ts_cluster *cluster, const struct ts_client *given,
				    uint32_t wait_ms, struct ts_error *error)
{
	const struct tsi_connection *address;
	struct ts_client *first = NULL;
	struct ts_error other;

	for (uint32_t i = 0; (address = tsi_given(given, i)) != NULL; i++) {
		bool reports = i == 0 || (first == NULL && ts_error_is(error, "unreachable"));
		struct ts_client *client =
			dial(cluster, address->text, wait_ms, reports ? error : &other);

		if (client != NULL && is_current(client)) {
			ts_close(first);
			return client;
		}
		if (first == NULL)
			first = client;
		else
			ts_close(client);
	}
	return first;
}

static int enter(struct ts_cluster *cluster, const struct ts_client *given, struct ts_error *error)
{
	const uint32_t waits_ms[] = {FIRST_TRY_MS, cluster->patience_ms};
	const struct tsi_connection *address;
	struct ts_error other;

	cluster->several_addresses = tsi_given(given, 1) != NULL;
	if (!cluster->several_addresses) {
		adopt(cluster, dial(cluster, tsi_given(given, 0)->text, 0, error));
		return cluster->count != 0 ? 0 : -1;
	}
	for (size_t pass = 0; pass < ARRAY_COUNT(waits_ms) && cluster->count == 0; pass++)
		adopt(cluster, dial_entry(cluster, given, waits_ms[pass], error));
	for (uint32_t i = 0; cluster->count != 0 && (address = tsi_given(given, i)) != NULL; i++)
		if (is_worth_trying(cluster, address))
			adopt(cluster, dial(cluster, address->text, cluster->patience_ms, &other));
	return cluster->count != 0 ? 0 : -1;
}

int ts_cluster_open(const struct ts_options *options, struct ts_cluster **ret,
		    struct ts_error *error)
{
	struct ts_cluster *cluster = calloc(1, sizeof(*cluster));
	struct ts_client *given = NULL;
	int rc;

	*ret = NULL;
	if (cluster == NULL)
		return tsi_fail(error, "no_memory", "", "cannot create a client: out of memory");
	cluster->options = *options;
	cluster->patience_ms = options->timeout_ms / TIMEOUT_PER_PATIENCE;
	if (cluster->patience_ms < PATIENCE_MS)
		cluster->patience_ms = PATIENCE_MS;
	rc = ts_open(options, &given, error) < 0 ? -1 : enter(cluster, given, error);
	ts_close(given);
	if (rc == 0)
		*ret = cluster;
	else
		ts_cluster_close(cluster);
	return rc;
}

void ts_cluster_forget(struct ts_cluster *cluster)
{
	for (struct tsi_member *m = cluster->members; m < cluster->members + cluster->count; m++) {
		while (m->count > 0)
			ts_response_free(m->all[--m->count]);
		free((void *)m->all);
		m->all = m->site.responses = NULL;
		m->site.response_count = 0;
	}
	while (cluster->lists != NULL) {
		struct tsi_group_list *list = cluster->lists;

		cluster->lists = list->next;
		free(list);
	}
}

void ts_cluster_close(struct ts_cluster *cluster)
{
	if (cluster == NULL)
		return;
	ts_cluster_forget(cluster);
	for (size_t i = 0; i < cluster->count; i++)
		ts_close(cluster->members[i].client);
	free(cluster);
}

struct ts_site *ts_cluster_site(struct ts_cluster *cluster, size_t index)
{
	return index < cluster->count ? &cluster->members[index].site : NULL;
}

struct ts_site *ts_cluster_site_named(struct ts_cluster *cluster, const char *name)
{
	for (size_t i = 0; i < cluster->count; i++)
		if (strcmp(cluster->members[i].listed.name, name) == 0)
			return &cluster->members[i].site;
	return NULL;
}

bool tsi_member_connect(struct tsi_member *m)
{
	struct ts_site *site = &m->site;

	if (m->client != NULL || site->failed)
		return !site->failed;
	if (site->admin[0] == '\0')
		tsi_fail(&site->error, "unreachable", "",
			 "it has announced no admin address; it is down, or lacks 'admin_listen'");
	else if (m->cluster->options.tls_cert == NULL)
		tsi_fail(
			&site->error, "config",
			"Issue one with 'twinshore pki admin', and name it in client.yaml, or run the command on that site.",
			"an administrator's certificate is required to contact it");
	else
		m->client = dial(m->cluster, site->admin, m->cluster->patience_ms, &site->error);
	site->failed = m->client == NULL || strcmp(ts_site_name(m->client), site->name) != 0;
	if (site->failed && m->client != NULL)
		tsi_fail(&site->error, "unreachable", "", "its address %s belongs to site %s",
			 site->admin, ts_site_name(m->client));
	if (!site->failed && m->client != NULL) /* it lists itself first */
		memcpy(m->listed.version, tsi_listed(m->client)->sites[0].version,
		       sizeof(m->listed.version));
	return !site->failed;
}

/* Appends the parts of one answer. */
static int collect(struct tsi_member *m, const Adm__Request *request)
{
	struct ts_error *error = &m->site.error;

	if (ts_send(m->client, request, 0, error) < 0)
		return -1;
	do {
		Adm__Response **all = m->count < RESPONSES_MAX
					      ? reallocarray(m->all, m->count + 1, sizeof(void *))
					      : NULL;

		if (all == NULL)
			return tsi_fail(error, "no_memory", "", "its response is too large");
		m->all = all;
		if (ts_receive(m->client, NULL, &all[m->count], error) < 0)
			return -1;
	} while (m->all[m->count++]->more);
	return 0;
}

static int collect_pages(struct tsi_member *m, Adm__Request request)
{
	Adm__ObjectList objects;
	Adm__ClientList clients;

	while (collect(m, &request) == 0) {
		const Adm__Response *last = m->all[m->count - 1];

		if (request.command_case == ADM__REQUEST__COMMAND_OBJECT_LIST &&
		    last->body_case == ADM__RESPONSE__BODY_OBJECTS &&
		    last->objects->next[0] != '\0') {
			objects = *request.object_list;
			objects.after = last->objects->next;
			request.object_list = &objects;
		} else if (request.command_case == ADM__REQUEST__COMMAND_CLIENT_LIST &&
			   last->body_case == ADM__RESPONSE__BODY_CLIENTS &&
			   last->clients->next != 0) {
			clients = *request.client_list;
			clients.skip = last->clients->next;
			request.client_list = &clients;
		} else {
			return 0;
		}
	}
	return -1;
}

bool tsi_member_ask(struct tsi_member *m, const Adm__Request *request)
{
	struct ts_site *site = &m->site;
	size_t first = m->count;

	site->response_count = 0;
	m->primary[0] = '\0';
	if (!tsi_member_connect(m))
		return false;
	if (collect_pages(m, *request) == 0) {
		site->responses = m->all + first;
		site->response_count = m->count - first;
		return true;
	}
	if (site->error.detail != NULL)
		snprintf(m->primary, sizeof(m->primary), "%s", site->error.detail->primary);
	site->error.detail = NULL;
	site->failed = !ts_error_is(&site->error, "not_found");
	return !site->failed;
}

static void *ask_in_thread(void *member)
{
	struct tsi_member *m = member;

	tsi_member_ask(m, m->site.request);
	return NULL;
}

size_t ts_cluster_ask(struct ts_cluster *cluster, const Adm__Request *request)
{
	size_t failed = 0;

	for (struct tsi_member *m = cluster->members; m < cluster->members + cluster->count; m++) {
		if (m->site.request == NULL)
			m->site.request = request;
		m->has_thread = pthread_create(&m->thread, NULL, ask_in_thread, m) == 0;
	}
	for (struct tsi_member *m = cluster->members; m < cluster->members + cluster->count; m++) {
		if (m->has_thread)
			pthread_join(m->thread, NULL);
		else
			ask_in_thread(m);
		m->site.request = NULL;
		failed += m->site.failed;
	}
	return failed;
}

int ts_cluster_connect(const struct ts_cluster *cluster, const struct ts_site *site,
		       struct ts_client **ret, struct ts_error *error)
{
	struct ts_options options = cluster->options;

	options.addresses = site->admin;
	if (ts_open(&options, ret, error) < 0)
		return -1;
	tsi_use_in_cluster(*ret, 0);
	return 0;
}
