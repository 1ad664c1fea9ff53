/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Placement of new groups.
 *
 * The engine's rules choose the synchronous sites where there is a choice (spread.c).  The rest is
 * decided here: in a pair, for a class that names sites, and for the asynchronous
 * replica.  A named site gets its role.  Otherwise the primary is the first site in the configuration
 * that can take a group, and a replica is the eligible site with the most free space.  Pools whose
 * chosen sites are all reachable are preferred, then the pool whose fullest chosen site has the most
 * free space.
 */
#include "tools/cmd/csi/placement.h"

#include "tools/cmd/csi/spread.h"

#define LOCAL_SITE_WAIT_MS 60000u

enum role { PRIMARY, SYNC, ASYNC };

struct candidate {
	const struct site *site;
	bool reachable, accepts, chosen;
	bool ignored; /* unless the class names it */
	uint64_t free_bytes;
	uint64_t
		reclaimable_bytes; /* of kept data, which counts as capacity but attracts nothing */
};

struct choice {
	const struct storage_class *class;
	const struct preference *preference;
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
	if (spread_awaits_admission(response->status->quorum)) {
		call_set_error(call, "site %s has not joined the quorum", candidate->site->name);
		return 0;
	}
	candidate->reachable = response->status->store != NULL &&
			       (ts_store_state(response->status->store) == TS_STORE_OK ||
				ts_store_state(response->status->store) == TS_STORE_DEGRADED);
	candidate->accepts = candidate->reachable && !streq(response->status->store->room, "full");
	if (!candidate->reachable) {
		call_set_error(call, "the store of site %s has failed", candidate->site->name);
		return 0;
	}
	candidate->free_bytes = response->status->store->free;
	candidate->reclaimable_bytes = response->status->store->reclaimable;
	candidate->accepts |= candidate->reclaimable_bytes != 0;
	return 0;
}

/* `cluster` may be NULL. */
static int measure_all(struct call *call, const Adm__ClusterReply *cluster, struct choice *choice)
{
	const struct pool *pool = choice->placement.pool;

	for (size_t i = 0; i < pool->n_sites; i++) {
		struct candidate *c = &choice->candidates[i];
		const Adm__ClusterSite *report = spread_report(cluster, pool->sites[i]->name);

		c->site = pool->sites[i];
		c->ignored = c->site->learned && (report == NULL || spread_is_distant(report));
		if (report == NULL || (report->state_code != ADM__SITE_STATE__CODE__UP &&
				       report->state_code != ADM__SITE_STATE__CODE__DOWN)) {
			if (measure(call, pool, c) != 0)
				return GRPC_INVALID_ARGUMENT;
		} else if (report->state_code == ADM__SITE_STATE__CODE__UP) {
			c->reachable = c->accepts = true;
			c->free_bytes = report->writable;
			c->reclaimable_bytes = report->reclaimable;
		} else {
			call_set_error(call, "pool %s: site %s is down", pool->name, report->name);
		}
		if (report != NULL && (report->mode_code != ADM__SERVICE_MODE__CODE__NORMAL ||
				       report->state_code == ADM__SITE_STATE__CODE__NO_SPACE ||
				       report->state_code == ADM__SITE_STATE__CODE__STORE_FAILED))
			c->accepts = false;
		c->accepts &= !strings_contain(choice->preference->crowded,
					       choice->preference->n_crowded, c->site->name);
	}
	return 0;
}

/* `list` is one name, or two with a comma between them. */
static bool names(const char *list, const char *site)
{
	const char *comma = strchr(list, ',');

	if (comma == NULL)
		return streq(list, site);
	return streq(comma + 1, site) ||
	       (strncmp(list, site, strlen(site)) == 0 && list + strlen(site) == comma);
}

static bool is_eligible(const struct storage_class *class, const struct candidate *c,
			enum role role)
{
	const struct site *site = c->site;
	const char *named[] = {class->primary.text, class->sync.text, class->async.text};

	if (named[role][0] != '\0')
		return role == SYNC ? names(named[SYNC], site->name)
				    : streq(named[role], site->name);
	return !c->ignored && !names(named[SYNC], site->name) && !streq(named[ASYNC], site->name) &&
	       (role == ASYNC || !site->async ||
		(role == PRIMARY && site->local && !storage_class_needs_sync(class)));
}

static bool is_better(const struct choice *choice, enum role role, const struct candidate *a,
		      const struct candidate *b)
{
	const char *near = choice->preference->near;

	if (role == ASYNC && a->site->async != b->site->async)
		return a->site->async;
	if (a->reachable != b->reachable)
		return a->reachable;
	if (role == PRIMARY && near != NULL &&
	    (streq(a->site->name, near) || streq(b->site->name, near)))
		return streq(a->site->name, near);
	if (a->accepts != b->accepts)
		return a->accepts;
	return role != PRIMARY && a->free_bytes > b->free_bytes;
}

/* `given` is the site if it has been chosen already.  NULL if no site is eligible. */
static const struct site *assign(struct choice *choice, enum role role, const struct site *given)
{
	struct placement *placement = &choice->placement;
	struct candidate *best = NULL;

	for (size_t i = 0; i < placement->pool->n_sites; i++) {
		struct candidate *c = &choice->candidates[i];

		if (given != NULL ? c->site == given
				  : !c->chosen && is_eligible(choice->class, c, role) &&
					    (best == NULL || is_better(choice, role, c, best)))
			best = c;
	}
	if (best == NULL)
		return NULL;
	best->chosen = true;
	placement->degraded |= !best->reachable;
	if (best->reachable && best->free_bytes + best->reclaimable_bytes < placement->free_bytes)
		placement->free_bytes = best->free_bytes + best->reclaimable_bytes;
	return best->site;
}

/* The emptiest distant site of the cluster, and one that is down only if all are. */
static const Adm__ClusterSite *find_distant(const struct choice *choice,
					    const Adm__ClusterReply *cluster)
{
	const struct site *primary = choice->placement.primary;
	const Adm__ClusterSite *best = NULL;

	for (size_t i = 0; cluster != NULL && primary != NULL && i < cluster->n_sites; i++) {
		const Adm__ClusterSite *s = cluster->sites[i];

		if (spread_is_distant(s) && s->mode_code != ADM__SERVICE_MODE__CODE__DRAIN &&
		    !streq(s->name, primary->name) && !names(choice->class->sync.text, s->name) &&
		    (best == NULL || s->writable > best->writable))
			best = s;
	}
	return best;
}

/* The primary needs only the name of a distant site, so the driver does not have to reach it. */
static const struct site *assign_async(struct call *call, struct choice *choice,
				       const Adm__ClusterReply *cluster)
{
	struct placement *p = &choice->placement;
	bool is_given = choice->class->async.text[0] != '\0';
	const Adm__ClusterSite *distant;
	Adm__Response *response;
	struct site *site;

	for (size_t i = 0; i < p->pool->n_sites; i++)
		is_given |= p->pool->sites[i]->async;
	if (is_given || !storage_class_needs_async(choice->class))
		return assign(choice, ASYNC, NULL);
	if (cluster == NULL && p->primary != NULL &&
	    pool_call(call, p->pool, p->primary, REQUEST_OF(CLUSTER, cluster, .no_groups = true),
		      ADM__RESPONSE__BODY_CLUSTER, &response) == 0)
		cluster = response->cluster;
	distant = find_distant(choice, cluster);
	if (distant == NULL || (p->sync != NULL && streq(p->sync->name, distant->name))) {
		if (!choice->preference->only_asks)
			csi_log("warning: pool %s has no distant site for an asynchronous replica",
				p->pool->name);
		return assign(choice, ASYNC, NULL);
	}
	if (distant->state_code == ADM__SITE_STATE__CODE__DOWN)
		p->degraded = true;
	else if (distant->writable + distant->reclaimable < p->free_bytes)
		p->free_bytes = distant->writable + distant->reclaimable;
	site = call_alloc(call, sizeof(*site));
	*site = (struct site){distant->name, .async = true, .learned = true};
	return site;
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

/*
 * A group stays with its first primary, so one timeout must not send its I/O to the other data center.
 * The claim waits while the remote site is still connected to the local one.
 */
static bool waits_for_local_site(struct call *call, const struct choice *choice)
{
	const struct placement *p = &choice->placement;
	const struct candidate *local = &choice->candidates[0];
	const Adm__ClusterSite *report;
	Adm__Response *response;

	if (!p->pool->marks_local || p->primary->local || local->reachable ||
	    !is_eligible(choice->class, local, PRIMARY) ||
	    !pool_site_began_timing_out(local->site, LOCAL_SITE_WAIT_MS) ||
	    pool_call(call, p->pool, p->primary, REQUEST_OF(CLUSTER, cluster, .no_groups = true),
		      ADM__RESPONSE__BODY_CLUSTER, &response) != 0)
		return false;
	report = spread_report(response->cluster, local->site->name);
	return report != NULL && report->state_code != ADM__SITE_STATE__CODE__DOWN;
}

static int place_in_pool(struct call *call, struct choice *choice)
{
	const struct storage_class *class = choice->class;
	struct placement *p = &choice->placement;
	uint64_t kind = class->replication.value;
	bool sync = storage_class_needs_sync(class), async = storage_class_needs_async(class);
	bool automatic = storage_class_is_automatic(class), reachable;
	uint32_t copies = storage_class_copies(class);
	const Adm__ClusterReply *cluster;
	int rc;

	if ((sync && (kind == REPLICATE_NONE || kind == REPLICATE_ASYNC)) ||
	    (async && (kind == REPLICATE_NONE || kind == REPLICATE_SYNC)))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "copies, sync, async or min-isr contradicts 'replication: %s'",
				 class->replication.text);
	if (class->group.config.copies != 0 && class->group.config.copies != copies)
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "sync, min-isr or replication contradicts 'copies: %u'",
				 class->group.config.copies);
	cluster = spread_survey(call, p->pool, choice->preference);
	rc = measure_all(call, cluster, choice);
	if (rc == 0 && cluster != NULL && class->primary.text[0] == '\0' &&
	    class->sync.text[0] == '\0')
		rc = spread_choose(call, cluster,
				   &(struct spread){choice->preference, class->async.text, copies},
				   p);
	if (rc != 0)
		return rc;
	p->primary = assign(choice, PRIMARY, p->primary);
	reachable = !p->degraded;
	if (sync || (automatic && p->primary != NULL && !p->primary->async))
		p->sync = assign(choice, SYNC, p->sync);
	if (copies > 2)
		p->second_sync = assign(choice, SYNC, p->second_sync);
	if (async || (automatic && p->sync == NULL))
		p->async = assign_async(call, choice, cluster);
	if (p->primary == NULL)
		return no_site(call, p->pool, "the primary", class->primary.text);
	if (sync && p->sync == NULL)
		return no_site(call, p->pool, "a sync site", class->sync.text);
	if (copies > 2 && p->second_sync == NULL)
		return no_site(call, p->pool, "two sync sites", class->sync.text);
	if (async && p->async == NULL)
		return no_site(call, p->pool, "an async site", class->async.text);
	if (tunes_async(class) && p->async == NULL)
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "mode, rpo and async-bandwidth need an async site; "
				 "set replication to async or both");
	if (waits_for_local_site(call, choice))
		return call_fail(call, GRPC_UNAVAILABLE,
				 "pool %s: the local site %s is running but not responding",
				 p->pool->name, p->pool->sites[0]->name);
	return reachable ? 0 : GRPC_UNAVAILABLE; /* measure has recorded the cause */
}

int placement_choose(struct call *call, const struct storage_class *class, const struct pool *pool,
		     const struct preference *preference, struct placement *ret)
{
	const char *outage = NULL;
	int status = GRPC_INVALID_ARGUMENT;

	*ret = (struct placement){0};
	if (pool == NULL)
		pool = pool_named(call->config, class->pool.text);
	for (size_t i = 0; i < call->config->n_pools; i++) {
		struct choice choice = {
			class, preference,
			.placement = {call->config->pools[i], .free_bytes = UINT64_MAX}};
		const struct placement *p = &choice.placement;
		int rc;

		if (pool != NULL && p->pool != pool)
			continue;
		rc = place_in_pool(call, &choice);
		if (rc == GRPC_UNAVAILABLE || (rc == GRPC_RESOURCE_EXHAUSTED && outage == NULL)) {
			outage = call_printf(call, "%s", call->error);
			status = rc;
		}
		if (rc == 0 && (ret->pool == NULL ||
				(p->degraded != ret->degraded ? ret->degraded
							      : p->free_bytes > ret->free_bytes)))
			*ret = *p;
	}
	if (ret->pool != NULL)
		return 0;
	return outage != NULL ? call_fail(call, status, "%s", outage) : status;
}
