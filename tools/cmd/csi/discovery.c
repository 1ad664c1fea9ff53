/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Discovery of sites.
 *
 * Sites join and leave while the controller runs.  A thread reads the configuration file again every few
 * seconds, and asks one site of each pool for the admin addresses of the others.  A listed site is added
 * once it has answered, so an address that this cluster cannot reach delays no call.
 *
 * A change is published as a new configuration.  Calls keep the one that they began with and need no lock.
 * Replaced configurations close their connections but are not freed, which costs memory only per change.
 */
#include "tools/cmd/csi/discovery.h"

#include <stdatomic.h>

#include "tools/cmd/csi/system.h"

#define INTERVAL_MS 5000
#define LIST_TIMEOUT_MS 4000u
#define PROBE_TIMEOUT_MS 1000u

static const struct csi_config *_Atomic current;
static _Atomic uint64_t due_ms; /* UINT64_MAX while a thread is looking */

const struct csi_config *discovery_config(const struct csi_config *initial)
{
	const struct csi_config *config = current;

	return config != NULL ? config : initial;
}

/* NULL if none of the addresses answers. */
static struct ts_client *connect_to(struct ts_options options)
{
	struct ts_client *client;
	struct ts_error error;

	if (ts_open(&options, &client, &error) < 0)
		return NULL;
	ts_follow(client);
	if (ts_connect(client, &error) == 0)
		return client;
	ts_close(client);
	return NULL;
}

static bool answers(struct call *call, const struct pool *pool, const char *name, const char *admin)
{
	struct ts_client *client = connect_to(pool_options(call, pool, admin, PROBE_TIMEOUT_MS));
	bool same = client != NULL && streq(ts_site_name(client), name);

	ts_close(client);
	return same;
}

int discovery_check_versions(struct call *call, const struct pool *pool)
{
	struct ts_error error;

	for (size_t i = 0; i < pool->n_sites; i++) {
		struct ts_options options =
			pool_options(call, pool, pool->sites[i]->admin, LIST_TIMEOUT_MS);
		struct ts_client *client = NULL;
		int rc = ts_open(&options, &client, &error) < 0 ? -1 : ts_connect(client, &error);

		ts_close(client);
		if (rc < 0 && ts_error_is(&error, "version"))
			return call_fail(call, GRPC_FAILED_PRECONDITION,
					 "cannot upgrade pool %s: %s. %s", pool->name,
					 error.message, error.hint);
		if (rc < 0)
			csi_log("cannot check the version of site %s: %s", pool->sites[i]->name,
				error.message);
	}
	return 0;
}

/* A learned site is local only if the pool has no synchronous site elsewhere. */
static void add_site(struct call *call, struct pool *pool, const char *name, const char *admin)
{
	bool local = pool->marks_local && pool->n_sites > 1;
	struct site *site;

	if (pool->n_sites == POOL_SITES_MAX || site_named(pool, name) != NULL)
		return;
	for (size_t i = 0; i < pool->n_sites; i++)
		local = local && pool->sites[i]->local != pool->sites[i]->async;
	site = call_alloc(call, sizeof(*site));
	*site = (struct site){call_printf(call, "%s", name), call_printf(call, "%s", admin),
			      .local = local, .learned = true};
	pool->sites[pool->n_sites++] = site;
}

/* Sites that were known keep their order, whichever site lists them. */
static void learn(struct call *call, struct pool *pool, const struct pool *known)
{
	struct ts_client *client = NULL;
	const char *name, *admin;

	if (pool->admin_certs == NULL) /* sites list addresses only over TLS */
		return;
	client = connect_to(pool_options(call, known, NULL, LIST_TIMEOUT_MS));
	for (size_t k = 0; k < known->n_sites; k++) {
		const struct site *site = known->sites[k];
		bool listed = client == NULL;

		for (uint32_t i = 0; !listed && ts_listed_site(client, i, &name, &admin); i++)
			listed = streq(name, site->name) && streq(admin, site->admin);
		if (listed && site->learned)
			add_site(call, pool, site->name, site->admin);
	}
	for (uint32_t i = 0; client != NULL && ts_listed_site(client, i, &name, &admin); i++)
		if (site_named(pool, name) == NULL && answers(call, pool, name, admin))
			add_site(call, pool, name, admin);
	ts_close(client);
}

static char *describe(struct call *call, const struct csi_config *config)
{
	char *text = "";

	for (size_t p = 0; p < config->n_pools; p++) {
		const struct pool *pool = config->pools[p];

		text = call_printf(call, "%s%spool %s has", text, p > 0 ? "; " : "", pool->name);
		for (size_t i = 0; i < pool->n_sites; i++)
			text = call_printf(
				call, "%s %s=%s%s%s", text, pool->sites[i]->name,
				pool->sites[i]->admin, pool->sites[i]->async ? "(async)" : "",
				pool->marks_local && pool->sites[i]->local ? "(local)" : "");
	}
	return text;
}

/* Returns whether the result has been published, and with it the memory of `call`. */
static bool refresh(struct call *call, struct call *scratch)
{
	const struct csi_config *old = call->config;
	struct csi_config file = {0}, *next = call_alloc(call, sizeof(*next));
	struct ts_error error;

	if (csi_config_load(&call->memory, old->path, &file, &error) < 0) {
		csi_log("keeping the previous configuration: %s", error.message);
		return false;
	}
	*next = *old;
	next->n_pools = file.n_pools;
	next->pools = file.pools;
	for (size_t p = 0; p < next->n_pools; p++) {
		const struct pool *known = pool_named(old, next->pools[p]->name);

		if (known != NULL)
			learn(call, next->pools[p], known);
	}
	if (streq(describe(scratch, next), describe(scratch, old)))
		return false;
	for (size_t p = 0; p < next->n_pools; p++)
		if (pool_open(call, next->pools[p], pool_named(old, next->pools[p]->name)) != 0) {
			csi_log("keeping the previous configuration: %s", call->error);
			return false;
		}
	current = next;
	for (size_t p = 0; p < old->n_pools; p++)
		pool_retire(old->pools[p], pool_named(next, old->pools[p]->name));
	csi_log("%s", describe(scratch, next));
	return true;
}

static void *look(void *arg)
{
	static struct region published; /* only to keep that memory referenced */
	struct call call = {.config = current}, scratch = call;

	if (refresh(&call, &scratch))
		*(struct region *)region_allocate(&published, sizeof(call.memory)) = call.memory;
	else
		call_end(&call);
	call_end(&scratch);
	due_ms = monotonic_ms() + INTERVAL_MS;
	return NULL;
}

void discovery_start(const struct csi_config *config)
{
	current = config;
	look(NULL);
}

int discovery_tick(void)
{
	uint64_t now_ms = monotonic_ms(), next_ms = due_ms;

	if (current == NULL)
		return -1;
	if (next_ms > now_ms)
		return next_ms - now_ms < INTERVAL_MS ? (int)(next_ms - now_ms) : INTERVAL_MS;
	due_ms = UINT64_MAX;
	if (!thread_start(look, NULL))
		due_ms = now_ms + INTERVAL_MS;
	return INTERVAL_MS;
}
