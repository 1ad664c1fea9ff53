/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connections to the sites.
 *
 * A route leads to one site, or to the one that the client library finds for a group.  It keeps a few client
 * handles, which calls borrow for one request; this also bounds the load on the sites.  A site that
 * has timed out is skipped for a while, so that a dead machine does not delay every call.
 */
#include "tools/cmd/csi/pool.h"

#include <pthread.h>
#include <stdatomic.h>

#include "tools/cmd/csi/absence.h"
#include "tools/lib/client/twinshore.h"

#define ROUTE_CLIENTS 4u
#define PRIMARY_TIMEOUT_MS 15000u /* outlasts a failover */
#define SITE_TIMEOUT_MS 5000u
#define SKIP_MS 15000u
#define LOST_HOST_SKIP_MS 5000u
#define SILENCE_GAP_MS 600000u /* timeouts further apart than this are separate outages */
#define BORROW_SECONDS 30

struct route {
	struct ts_options options;
	pthread_mutex_t mutex;
	pthread_cond_t returned;
	struct ts_client *idle[ROUTE_CLIENTS];
	unsigned idle_count;
	struct route *lookups; /* of a pool: handles that never wait for a primary */
	bool retired;	       /* it keeps no connection between requests */
	_Atomic uint64_t skip_until_ms;
	_Atomic uint64_t silent_since_ms; /* the first of consecutive timeouts, or 0 */
};

int engine_status(const char *code)
{
	static const struct {
		const char *code;
		int status;
	} table[] = {
		{"invalid", GRPC_INVALID_ARGUMENT},
		{"too_big", GRPC_INVALID_ARGUMENT},
		{"not_found", GRPC_NOT_FOUND},
		{"exists", GRPC_ALREADY_EXISTS},
		{"in_use", GRPC_FAILED_PRECONDITION},
		{"refused", GRPC_FAILED_PRECONDITION},
		{"read_only", GRPC_FAILED_PRECONDITION},
		{"version", GRPC_FAILED_PRECONDITION},
		{"unsupported", GRPC_FAILED_PRECONDITION},
		{"full", GRPC_RESOURCE_EXHAUSTED},
		{"range", GRPC_OUT_OF_RANGE},
		{"permission", GRPC_PERMISSION_DENIED},
		{"busy", GRPC_ABORTED},
		{"stale", GRPC_ABORTED},
		{"locked", GRPC_ABORTED},
		{"again", GRPC_UNAVAILABLE},
		{"journal_full", GRPC_UNAVAILABLE},
		{"no_quorum", GRPC_UNAVAILABLE},
		{"suspended", GRPC_UNAVAILABLE},
		{"unreachable", GRPC_UNAVAILABLE},
		{"not_primary", GRPC_UNAVAILABLE},
		{"closed", GRPC_UNAVAILABLE},
		{"canceled", GRPC_UNAVAILABLE},
		{"timeout", GRPC_DEADLINE_EXCEEDED},
	};

	for (size_t i = 0; i < ARRAY_COUNT(table); i++)
		if (streq(table[i].code, code))
			return table[i].status;
	return GRPC_INTERNAL;
}

/* Callers treat most statuses as final, so those are only used when the outcome is certain. */
static int engine_fail(struct call *call, const struct pool *pool, const struct ts_error *error)
{
	int status = engine_status(error->code);

	if (status == GRPC_NOT_FOUND && error->incomplete)
		return call_fail(call, GRPC_UNAVAILABLE,
				 "pool %s: %s, but not every site is reachable", pool->name,
				 error->message);
	if (error->uncertain && status != GRPC_DEADLINE_EXCEEDED)
		status = GRPC_UNAVAILABLE;
	return call_fail(call, status, "pool %s: %s%s%s", pool->name, error->message,
			 error->hint[0] != '\0' ? ". " : "", error->hint);
}

struct ts_options pool_options(struct call *call, const struct pool *pool, const char *addresses,
			       uint32_t timeout_ms)
{
	struct ts_options options = {.addresses =
					     addresses != NULL ? addresses : pool->sites[0]->admin,
				     .program = "twinshore-csi " CSI_VENDOR_VERSION,
				     .timeout_ms = timeout_ms};

	for (size_t i = 1; addresses == NULL && i < pool->n_sites && i < TS_ADDRESSES_MAX; i++)
		options.addresses =
			call_printf(call, "%s,%s", options.addresses, pool->sites[i]->admin);
	if (pool->admin_certs != NULL) {
		options.tls_ca = call_printf(call, "%s/ca-cert.pem", pool->admin_certs);
		options.tls_cert = call_printf(call, "%s/client-cert.pem", pool->admin_certs);
		options.tls_key = call_printf(call, "%s/client-key.pem", pool->admin_certs);
	}
	return options;
}

static void close_client(void *client)
{
	ts_close(client);
}

/* To the primary if `site` is NULL.  The handles belong to the call's memory. */
static int route_open(struct call *call, const struct pool *pool, const struct site *site,
		      struct route **ret)
{
	struct route *route = *ret = call_alloc(call, sizeof(*route));
	struct ts_error error;

	route->options = site != NULL ? pool_options(call, pool, site->admin, SITE_TIMEOUT_MS)
				      : pool_options(call, pool, NULL, PRIMARY_TIMEOUT_MS);
	pthread_mutex_init(&route->mutex, NULL);
	pthread_cond_init(&route->returned, NULL);
	for (; route->idle_count < ROUTE_CLIENTS; route->idle_count++) {
		struct ts_client **client = &route->idle[route->idle_count];

		if (ts_open(&route->options, client, &error) < 0)
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "pool %s: %s. Check admin and admin_certs.", pool->name,
					 error.message);
		region_own(&call->memory, *client, close_client);
		if (site == NULL)
			ts_follow(*client);
	}
	return 0;
}

int pool_open(struct call *call, struct pool *pool, const struct pool *previous)
{
	for (size_t i = 0; i < pool->n_sites; i++) {
		struct site *site = pool->sites[i];
		const struct site *old = previous != NULL ? site_named(previous, site->name) : NULL;

		if (old != NULL && streq(old->admin, site->admin))
			site->route = old->route;
		else if (route_open(call, pool, site, &site->route) != 0)
			return GRPC_INVALID_ARGUMENT;
	}
	if (route_open(call, pool, NULL, &pool->route) != 0)
		return GRPC_INVALID_ARGUMENT;
	return route_open(call, pool, NULL, &pool->route->lookups);
}

static void route_disconnect(struct route *route, bool retire)
{
	pthread_mutex_lock(&route->mutex);
	route->retired |= retire;
	for (unsigned i = 0; i < route->idle_count; i++)
		ts_disconnect(route->idle[i]);
	pthread_mutex_unlock(&route->mutex);
}

void pool_retire(const struct pool *pool, const struct pool *next)
{
	for (size_t i = 0; i < pool->n_sites; i++) {
		const struct site *kept =
			next != NULL ? site_named(next, pool->sites[i]->name) : NULL;

		if (kept == NULL || kept->route != pool->sites[i]->route)
			route_disconnect(pool->sites[i]->route, true);
	}
	route_disconnect(pool->route, true);
	route_disconnect(pool->route->lookups, true);
}

void pool_reconnect(const struct pool *pool)
{
	route_disconnect(pool->route, false);
	route_disconnect(pool->route->lookups, false);
}

void pool_skip_host(const struct pool *pool, const char *host)
{
	uint64_t until_ms = monotonic_ms() + LOST_HOST_SKIP_MS;
	size_t bytes = strlen(host);

	for (size_t i = 0; i < pool->n_sites; i++) {
		const struct site *site = pool->sites[i];
		bool bracketed = site->admin[0] == '[';
		const char *address = site->admin + bracketed;

		if (strncmp(address, host, bytes) == 0 &&
		    address[bytes] == (bracketed ? ']' : ':') &&
		    site->route->skip_until_ms < until_ms)
			site->route->skip_until_ms = until_ms;
	}
}

/* NULL if none becomes free in time, or if the site is being skipped. */
static struct ts_client *route_borrow(struct route *route)
{
	struct timespec end = {.tv_sec = (time_t)(monotonic_ms() / 1000) + BORROW_SECONDS};
	struct ts_client *client = NULL;
	int late = 0;

	pthread_mutex_lock(&route->mutex);
	while (route->idle_count == 0 && !late)
		late = pthread_cond_clockwait(&route->returned, &route->mutex, CLOCK_MONOTONIC,
					      &end);
	if (route->idle_count > 0 && monotonic_ms() >= route->skip_until_ms)
		client = route->idle[--route->idle_count];
	pthread_mutex_unlock(&route->mutex);
	return client;
}

static void route_return(struct route *route, struct ts_client *client)
{
	pthread_mutex_lock(&route->mutex);
	if (route->retired)
		ts_disconnect(client);
	route->idle[route->idle_count++] = client;
	pthread_cond_broadcast(&route->returned);
	pthread_mutex_unlock(&route->mutex);
}

static void route_record(struct route *route, bool timed_out)
{
	uint64_t now_ms = monotonic_ms();

	if (!timed_out) {
		if (now_ms >= route->skip_until_ms)
			route->silent_since_ms = 0;
		return;
	}
	if (route->silent_since_ms == 0 || now_ms > route->skip_until_ms + SILENCE_GAP_MS)
		route->silent_since_ms = now_ms;
	route->skip_until_ms = now_ms + SKIP_MS;
}

bool pool_site_began_timing_out(const struct site *site, uint64_t within_ms)
{
	uint64_t since_ms = site->route->silent_since_ms;

	return since_ms != 0 && monotonic_ms() - since_ms < within_ms;
}

/* Further responses are read and dropped, which keeps the connection usable. */
static int exchange(struct call *call, struct ts_client *client, const Adm__Request *request,
		    unsigned flags, Adm__Response **ret, struct ts_error *error)
{
	ProtobufCAllocator allocator = call_allocator(call);

	if (ts_send(client, request, flags, error) < 0 ||
	    ts_receive(client, &allocator, ret, error) < 0)
		return -1;
	for (bool more = (*ret)->more; more;) {
		Adm__Response *next;

		if (ts_receive(client, NULL, &next, error) < 0)
			return -1;
		more = next->more;
		ts_response_free(next);
	}
	return 0;
}

static int converse(struct call *call, const struct pool *pool, const struct site *site,
		    Adm__Request *request, Adm__Response__BodyCase body, Adm__Response **ret,
		    Adm__Loss **ret_loss)
{
	struct route *route = site != NULL ? site->route : pool->route;
	struct ts_client *client = route_borrow(route);
	unsigned flags = call->no_wait ? TS_PRIMARY : TS_PRIMARY | TS_RETRY;
	uint64_t began_ms = monotonic_ms();
	Adm__Response *response = NULL;
	bool unseen = false; /* no reachable site has the group */
	bool timed_out = false;
	struct ts_error error;
	int rc = 0;

	if (client == NULL)
		return call_fail(call, GRPC_UNAVAILABLE, "pool %s: %s is not responding",
				 pool->name, site != NULL ? site->name : "the primary");
	if (request->timeout_ms == 0)
		request->timeout_ms = call->timeout_ms;
	if (exchange(call, client, request, site != NULL ? 0 : flags, &response, &error) < 0) {
		error.incomplete |= site == NULL && pool->n_sites > TS_ADDRESSES_MAX;
		rc = engine_fail(call, pool, &error);
		unseen = site == NULL && ts_error_is(&error, "not_found") && error.incomplete;
		if (ret_loss != NULL && error.detail != NULL && error.detail->loss != NULL)
			*ret_loss = call_copy(call, &error.detail->loss->base);
		timed_out = error.detail == NULL && monotonic_ms() - began_ms > SITE_TIMEOUT_MS / 2;
	} else if (site != NULL && !streq(ts_site_name(client), site->name)) {
		rc = call_fail(
			call, GRPC_INVALID_ARGUMENT,
			"cannot use site '%s' of pool %s: the site at %s is named '%s'. "
			"Correct its name or admin address in %s (the chart's value 'pools').",
			site->name, pool->name, site->admin, ts_site_name(client),
			call->config->path);
	} else if (response->body_case != body) {
		rc = call_fail(call, GRPC_INTERNAL, "pool %s: unexpected response", pool->name);
	}
	if (site != NULL)
		route_record(route, timed_out);
	route_return(route, client);
	if (ret != NULL)
		*ret = response;
	if (unseen && request->command_case == ADM__REQUEST__COMMAND_OBJECT_LIST &&
	    absence_is_proven(call, pool, request->object_list->group))
		return call_fail(call, GRPC_NOT_FOUND, "pool %s has no group %s", pool->name,
				 request->object_list->group);
	return rc;
}

int pool_call(struct call *call, const struct pool *pool, const struct site *site,
	      Adm__Request *request, Adm__Response__BodyCase body, Adm__Response **ret)
{
	return converse(call, pool, site, request, body, ret, NULL);
}

int pool_locate(struct call *call, const struct pool *pool, const char *group,
		Adm__StatusReply **ret)
{
	struct ts_client *client = route_borrow(pool->route->lookups);
	ts_status *status = NULL;
	struct ts_error error;
	int rc;

	if (client == NULL)
		return call_fail(call, GRPC_UNAVAILABLE, "pool %s is not responding", pool->name);
	rc = ts_status_lookup(client, group, &status, &error);
	route_return(pool->route->lookups, client);
	if (rc < 0) {
		error.incomplete = pool->n_sites > TS_ADDRESSES_MAX;
		return engine_fail(call, pool, &error);
	}
	*ret = call_copy(call, &status->base);
	ts_status_free(status);
	return 0;
}

int pool_command(struct call *call, const struct pool *pool, const struct site *site,
		 Adm__Request *request, Adm__Loss **ret_loss)
{
	request->timeout_ms = PRIMARY_TIMEOUT_MS;
	return converse(call, pool, site, request, ADM__RESPONSE__BODY_DONE, NULL, ret_loss);
}

int pool_change(struct call *call, const struct pool *pool, Adm__Request *request)
{
	return pool_call(call, pool, NULL, request, ADM__RESPONSE__BODY_DONE, NULL);
}

int pool_object(struct call *call, const struct pool *pool, Adm__Request *request,
		Adm__Object **ret)
{
	Adm__Response *response = NULL;
	int rc = pool_call(call, pool, NULL, request, ADM__RESPONSE__BODY_OBJECTS, &response);

	if (rc != 0 || response == NULL)
		return rc;
	if (response->objects->n_objects == 0)
		return call_fail(call, GRPC_NOT_FOUND, "pool %s has no such object", pool->name);
	*ret = response->objects->objects[0];
	return 0;
}

/* A stream has its own connection, so that a slow reader cannot hold up other calls. */
int pool_stream(struct call *call, const struct pool *pool, Adm__Request *request,
		int (*each)(const Adm__Response *response, void *arg), void *arg)
{
	struct ts_client *client = NULL;
	struct ts_error error;
	int rc = 0;

	if (ts_open(&pool->route->options, &client, &error) < 0)
		return engine_fail(call, pool, &error);
	ts_follow(client);
	if (ts_send(client, request, TS_PRIMARY | TS_RETRY, &error) < 0)
		rc = engine_fail(call, pool, &error);
	for (bool more = true; rc == 0 && more;) {
		Adm__Response *response;

		if (ts_receive(client, NULL, &response, &error) < 0) {
			rc = engine_fail(call, pool, &error);
			break;
		}
		more = response->more;
		rc = each(response, arg);
		ts_response_free(response);
	}
	ts_close(client);
	return rc;
}
