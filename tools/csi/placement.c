/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Placement of new groups.
 *
 * In each pool, the roles that the class asks for go to the sites that it names.  Otherwise the
 * primary is the first reachable site in the configuration, and a replica is the eligible site with
 * the most free space.  Pools whose chosen sites are all reachable are preferred, then the pool
 * whose fullest chosen site has the most free space.
 */
#include "tools/csi/placement.h"

enum role { PRIMARY, SYNC, ASYNC };

struct candidate {
	const struct site *site;
	bool reachable, chosen;
	uint64_t free_bytes;
};

struct choice {
	const struct storage_class *class;
	const char *near;
	struct candidate candidates[POOL_SITES_MAX];
	struct placement placement;
};

/* An outage is not an error, but a site that answers under another name is. */
static int measure(struct call *call, const struct pool *pool, struct candidate *candidate)
{
	Adm__Response *response;
	int rc = pool_call(call, pool, candidate->site, REQUEST_OF(STATUS, status),
			   ADM__RESPONSE__BODY_STATUS, &response);

	if (rc != 0)
		return rc == GRPC_INVALID_ARGUMENT ? rc : 0;
	candidate->reachable = response->status->store != NULL &&
			       (ts_store_state(response->status->store) == TS_STORE_OK ||
				ts_store_state(response->status->store) == TS_STORE_DEGRADED);
	if (candidate->reachable)
		candidate->free_bytes = response->status->store->free;
	else
		call_set_error(call, "the store of site %s has failed", candidate->site->name);
	return 0;
}

static bool needs_sync(const struct storage_class *class)
{
	return class->replication.value == REPLICATE_SYNC ||
	       class->replication.value == REPLICATE_BOTH || class->sync.text[0] != '\0' ||
	       class->group.config.min_isr == 2;
}

static bool is_eligible(const struct storage_class *class, const struct site *site, enum role role)
{
	const char *named[] = {class->primary.text, class->sync.text, class->async.text};

	if (named[role][0] != '\0')
		return streq(named[role], site->name);
	return !streq(named[SYNC], site->name) && !streq(named[ASYNC], site->name) &&
	       (role == ASYNC || !site->async ||
		(role == PRIMARY && site->local && !needs_sync(class)));
}

static bool is_better(const struct choice *choice, enum role role, const struct candidate *a,
		      const struct candidate *b)
{
	if (role == ASYNC && a->site->async != b->site->async)
		return a->site->async;
	if (a->reachable != b->reachable)
		return a->reachable;
	return role == PRIMARY ? streq(a->site->name, choice->near) : a->free_bytes > b->free_bytes;
}

/* NULL if no site is eligible. */
static const struct site *assign(struct choice *choice, enum role role)
{
	struct placement *placement = &choice->placement;
	struct candidate *best = NULL;

	for (size_t i = 0; i < placement->pool->n_sites; i++) {
		struct candidate *c = &choice->candidates[i];

		if (!c->chosen && is_eligible(choice->class, c->site, role) &&
		    (best == NULL || is_better(choice, role, c, best)))
			best = c;
	}
	if (best == NULL)
		return NULL;
	best->chosen = true;
	placement->degraded |= !best->reachable;
	if (best->reachable && best->free_bytes < placement->free_bytes)
		placement->free_bytes = best->free_bytes;
	return best->site;
}

static bool tunes_async(const struct storage_class *class)
{
	return class->mode.value != 0 || class->group.config.rpo_s != 0 ||
	       class->group.config.bandwidth_bytes_s != 0;
}

static int no_site(struct call *call, const struct pool *pool, const char *role, const char *named)
{
	const char *sites = pool->sites[0]->name;

	for (size_t i = 1; i < pool->n_sites; i++)
		sites = call_printf(call, "%s, %s", sites, pool->sites[i]->name);
	return call_fail(call, GRPC_INVALID_ARGUMENT,
			 "cannot choose %s%s in pool %s, whose sites are %s",
			 named[0] != '\0' ? call_printf(call, "'%s' as ", named) : "", role,
			 pool->name, sites);
}

static int place_in_pool(struct call *call, struct choice *choice)
{
	const struct storage_class *class = choice->class;
	struct placement *p = &choice->placement;
	uint64_t kind = class->replication.value;
	bool sync = needs_sync(class);
	bool async =
		kind == REPLICATE_ASYNC || kind == REPLICATE_BOTH || class->async.text[0] != '\0';
	bool automatic = kind == REPLICATE_AUTO && !sync && !async, reachable;

	if ((sync && (kind == REPLICATE_NONE || kind == REPLICATE_ASYNC)) ||
	    (async && (kind == REPLICATE_NONE || kind == REPLICATE_SYNC)))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "sync, async or min-isr contradicts 'replication: %s'",
				 class->replication.text);
	for (size_t i = 0; i < p->pool->n_sites; i++) {
		choice->candidates[i].site = p->pool->sites[i];
		if (measure(call, p->pool, &choice->candidates[i]) != 0)
			return GRPC_INVALID_ARGUMENT;
	}
	p->primary = assign(choice, PRIMARY);
	reachable = !p->degraded;
	if (sync || (automatic && p->primary != NULL && !p->primary->async))
		p->sync = assign(choice, SYNC);
	if (async || (automatic && p->sync == NULL))
		p->async = assign(choice, ASYNC);
	if (p->primary == NULL)
		return no_site(call, p->pool, "the primary", class->primary.text);
	if (sync && p->sync == NULL)
		return no_site(call, p->pool, "a sync site", class->sync.text);
	if (async && p->async == NULL)
		return no_site(call, p->pool, "an async site", class->async.text);
	if (tunes_async(class) && p->async == NULL)
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "mode, rpo and async-bandwidth need an async site; "
				 "set replication to async or both");
	return reachable ? 0 : GRPC_UNAVAILABLE; /* measure has recorded the cause */
}

int placement_choose(struct call *call, const struct storage_class *class, const struct pool *pool,
		     const char *near, struct placement *ret)
{
	const char *outage = NULL;

	*ret = (struct placement){0};
	if (pool == NULL)
		pool = pool_named(call->config, class->pool.text);
	for (size_t i = 0; i < call->config->n_pools; i++) {
		struct choice choice = {
			class, near,
			.placement = {call->config->pools[i], .free_bytes = UINT64_MAX}};
		const struct placement *p = &choice.placement;
		int rc;

		if (pool != NULL && p->pool != pool)
			continue;
		rc = place_in_pool(call, &choice);
		if (rc == GRPC_UNAVAILABLE)
			outage = call_printf(call, "%s", call->error);
		if (rc == 0 && (ret->pool == NULL ||
				(p->degraded != ret->degraded ? ret->degraded
							      : p->free_bytes > ret->free_bytes)))
			*ret = *p;
	}
	if (ret->pool != NULL)
		return 0;
	return outage != NULL ? call_fail(call, GRPC_UNAVAILABLE, "%s", outage)
			      : GRPC_INVALID_ARGUMENT;
}
