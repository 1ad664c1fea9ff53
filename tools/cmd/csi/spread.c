/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Placement by the engine's rules.
 *
 * One site describes the cluster, and engine/shard/plan decides on those facts, as it does for `group create
 * --copies`.  What only Kubernetes knows becomes a cost of each site: the zone of the pod, the source of a
 * clone, the other replicas of a StatefulSet.  The engine is first offered the cheapest sites alone, and
 * then more of them until it finds one, so a preference never makes a claim fail.
 *
 * Groups are created as placed ones only where a third site could rebuild them.  That also keeps the quorum
 * of a pair readable by earlier releases.
 */
#include "tools/cmd/csi/spread.h"

#include <pthread.h>

#include "engine/base/list.h"
#include "engine/shard/plan/plan.h"
#include "proto/cluster_group.h"

#define SITES_TO_REBUILD 3u
#define COST_BITS 12u /* of each criterion */

/* A site's id is its index plus one. */
struct board {
	struct plan_site sites[POOL_SITES_MAX];
	const struct site *entries[POOL_SITES_MAX]; /* NULL: its address is unknown */
	uint64_t primary_cost[POOL_SITES_MAX], peer_cost[POOL_SITES_MAX];
	struct plan_cluster plan;
	uint32_t sync_count;
	bool has_outage;
};

/* The choice of a call that is still running, which the cluster may not count yet. */
struct pending {
	struct list_link link;
	const char *pool, *primary, *peer;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct list pending_list = {{&pending_list.head, &pending_list.head}};

static bool is_local_pair(const struct pool *pool)
{
	return pool->n_sites > 1 && pool->sites[1]->local && !pool->sites[1]->async;
}

const Adm__ClusterReply *spread_survey(struct call *call, const struct pool *pool,
				       const struct preference *preference)
{
	bool needs_groups = preference->n_siblings > 0 || preference->origin_group != NULL ||
			    pool->n_sites > PLAN_PARTNERS;
	Adm__Request *request = REQUEST_OF(CLUSTER, cluster, .no_groups = !needs_groups);
	const Adm__ClusterReply *unconfirmed = NULL;
	size_t count = 0, attempts = 0;

	for (size_t i = 0; i < pool->n_sites; i++)
		count += !pool->sites[i]->async;
	if (pool->sites[0]->async || (count < SITES_TO_REBUILD && !is_local_pair(pool)))
		return NULL;
	for (size_t i = 0; i < pool->n_sites && attempts < SITES_TO_REBUILD; i++) {
		Adm__Response *response;

		if (pool_call(call, pool, pool->sites[i], request, ADM__RESPONSE__BODY_CLUSTER,
			      &response) != 0)
			continue;
		if (response->cluster->confirmed)
			return response->cluster;
		unconfirmed = response->cluster;
		attempts++;
	}
	return unconfirmed;
}

const Adm__ClusterSite *spread_report(const Adm__ClusterReply *cluster, const char *site)
{
	for (size_t i = 0; cluster != NULL && i < cluster->n_sites; i++)
		if (streq(cluster->sites[i]->name, site))
			return cluster->sites[i];
	return NULL;
}

bool spread_is_distant(const Adm__ClusterSite *report)
{
	return report->async || report->state_code == ADM__SITE_STATE__CODE__ASYNC;
}

bool spread_awaits_admission(const Adm__Quorum *quorum)
{
	return quorum != NULL &&
	       (streq(quorum->state, "forming") || streq(quorum->state, "starting"));
}

static void add_site(struct board *b, const struct pool *pool, const Adm__ClusterSite *report,
		     const char *excluded)
{
	const struct site *entry = site_named(pool, report->name);
	uint32_t index = b->plan.site_count++;
	bool down = report->state_code == ADM__SITE_STATE__CODE__DOWN;
	struct plan_site *s = &b->sites[index];

	b->entries[index] = entry;
	*s = (struct plan_site){
		.id = index + 1,
		.name = report->name,
		.zone = report->zone,
		.mode = report->mode_code == ADM__SERVICE_MODE__CODE__NORMAL ? SITE_MODE_NORMAL
			: report->mode_code == ADM__SERVICE_MODE__CODE__DRAIN
				? SITE_MODE_DRAIN
				: SITE_MODE_MAINTENANCE,
		.in_quorum = true,
		.async = spread_is_distant(report) || (entry != NULL && entry->async),
		.connected = !down && entry != NULL,
		.reported = report->state_code != ADM__SITE_STATE__CODE__UNKNOWN,
		.accepts = report->state_code == ADM__SITE_STATE__CODE__UP,
		.writable_bytes = report->writable,
		.reclaimable_bytes = report->reclaimable,
		.primaries = report->primaries,
		.replicas = report->replicas,
		.incoming = report->incoming};
	b->sync_count += !s->async;
	b->has_outage |= !s->async && (!s->connected || !s->reported);
	s->async |= streq(report->name, excluded);
}

static uint32_t id_of(const struct board *b, const char *site)
{
	for (uint32_t i = 0; i < b->plan.site_count; i++)
		if (streq(b->sites[i].name, site))
			return b->sites[i].id;
	return 0;
}

/* A pool that lies in a single zone must still take groups. */
static void ignore_single_zone(struct board *b)
{
	const char *zone = NULL;

	for (uint32_t i = 0; i < b->plan.site_count; i++) {
		if (b->sites[i].async)
			continue;
		if (zone != NULL && !streq(zone, b->sites[i].zone))
			return;
		zone = b->sites[i].zone;
	}
	for (uint32_t i = 0; i < b->plan.site_count; i++)
		b->sites[i].zone = "";
}

static uint64_t then(uint64_t cost, size_t next)
{
	return cost << COST_BITS | (next >> COST_BITS == 0 ? next : (1u << COST_BITS) - 1);
}

static void compute_costs(struct board *b, uint32_t index, const Adm__ClusterReply *cluster,
			  const struct pool *pool, const struct preference *p)
{
	const char *name = b->sites[index].name;
	size_t primaries = 0, copies = 0, zone = 0;
	bool has_origin = false;
	uint64_t cost;

	for (size_t i = 0; i < cluster->n_groups; i++) {
		const Adm__ClusterGroup *g = cluster->groups[i];

		if (!streq(g->primary, name) && !cluster_group_has_peer(g, name))
			continue;
		has_origin |= p->origin_group != NULL && streq(g->name, p->origin_group);
		if (strings_contain(p->siblings, p->n_siblings, g->name)) {
			primaries += streq(g->primary, name);
			copies++;
		}
	}
	while (zone < p->n_zones && !streq(p->zones[zone], b->sites[index].zone))
		zone++;
	cost = p->near != NULL && streq(p->near, name) ? 0 : has_origin ? 1 : 2;
	cost = then(cost,
		    pool->marks_local && (b->entries[index] == NULL || !b->entries[index]->local));
	b->primary_cost[index] = then(then(then(cost, zone), primaries), copies);
	b->peer_cost[index] = then(!has_origin, copies);
}

/* The engine's choice among the cheapest sites that allow one.  If it fails, *need says for which copy. */
static bool place_cheapest(const struct board *b, const uint64_t *costs, uint32_t copies,
			   struct plan_need *need, struct plan_placement *ret)
{
	const struct plan_need initial = *need;
	struct plan_site offered[POOL_SITES_MAX];
	struct plan_cluster plan = {offered, b->plan.site_count};

	for (uint64_t limit = 0, next; limit != UINT64_MAX; limit = next) {
		next = UINT64_MAX;
		for (uint32_t i = 0; i < plan.site_count; i++) {
			offered[i] = b->sites[i];
			/* A third zone matters more than the cost. */
			offered[i].accepts &=
				costs[i] <= limit || copies > 2 || offered[i].id == initial.only;
			if (costs[i] > limit && costs[i] < next)
				next = costs[i];
		}
		*need = initial;
		if (plan_place_group(&plan, copies, need, ret))
			return true;
	}
	return false;
}

static bool place(const struct board *b, uint32_t copies, struct plan_need *need,
		  struct plan_placement *ret)
{
	uint32_t primary, peer;

	if (!place_cheapest(b, b->primary_cost, 1, need, ret) || copies < 2)
		return ret->primary != 0;
	need->only = ret->primary;
	if (!place_cheapest(b, b->peer_cost, copies, need, ret))
		return false;
	primary = ret->primary - 1;
	peer = ret->peer - 1;
	if (b->primary_cost[peer] == b->primary_cost[primary] &&
	    b->sites[peer].primaries < b->sites[primary].primaries)
		*ret = (struct plan_placement){ret->peer, ret->primary, ret->second_peer};
	return true;
}

static void count_pending(struct board *b, const struct pool *pool)
{
	LIST_FOR_EACH(link, &pending_list) {
		const struct pending *p = container_of(link, struct pending, link);

		for (uint32_t i = 0; streq(p->pool, pool->name) && i < b->plan.site_count; i++) {
			struct plan_site *s = &b->sites[i];

			s->primaries += streq(s->name, p->primary);
			s->replicas += streq(s->name, p->primary) || streq(s->name, p->peer);
		}
	}
}

static void end_pending(void *item)
{
	pthread_mutex_lock(&mutex);
	list_remove(&((struct pending *)item)->link);
	pthread_mutex_unlock(&mutex);
}

static void begin_pending(struct call *call, const struct placement *placement)
{
	struct pending *p = call_alloc(call, sizeof(*p));

	*p = (struct pending){.pool = placement->pool->name,
			      .primary = placement->primary->name,
			      .peer = placement->sync != NULL ? placement->sync->name : ""};
	list_push_back(&pending_list, &p->link);
	region_own(&call->memory, p, end_pending);
}

static void take_sites(const struct board *b, struct plan_placement chosen, struct placement *ret)
{
	ret->primary = chosen.primary != 0 ? b->entries[chosen.primary - 1] : NULL;
	ret->sync = chosen.peer != 0 ? b->entries[chosen.peer - 1] : NULL;
	ret->second_sync = chosen.second_peer != 0 ? b->entries[chosen.second_peer - 1] : NULL;
	ret->placed = b->sync_count >= SITES_TO_REBUILD;
}

/* A site can be connected to the others and yet outside the quorum, as after a reinstallation. */
static bool exclude_outsider(struct call *call, struct board *b, const struct pool *pool,
			     const struct plan_placement *chosen)
{
	const uint32_t ids[] = {chosen->primary, chosen->peer, chosen->second_peer};

	for (size_t i = 0; i < ARRAY_COUNT(ids) && ids[i] != 0; i++) {
		Adm__Response *response;

		if (pool_call(call, pool, b->entries[ids[i] - 1], REQUEST_OF(QUORUM, quorum),
			      ADM__RESPONSE__BODY_QUORUM, &response) != 0 ||
		    response->quorum->quorum == NULL ||
		    streq(response->quorum->quorum->state, "ok"))
			continue;
		b->sites[ids[i] - 1].in_quorum = false;
		b->has_outage = true;
		return true;
	}
	return false;
}

int spread_choose(struct call *call, const Adm__ClusterReply *cluster, const struct spread *spread,
		  struct placement *placement)
{
	struct board *b = call_alloc(call, sizeof(*b));
	struct plan_need need;
	const struct pool *pool = placement->pool;
	char reasons[CALL_ERROR_BYTES] = "";
	struct plan_placement chosen;
	unsigned attempts = 0;
	bool found;

	b->plan.sites = b->sites;
	for (size_t i = 0; i < cluster->n_sites && i < POOL_SITES_MAX; i++)
		add_site(b, pool, cluster->sites[i], spread->excluded);
	if (b->sync_count < SITES_TO_REBUILD && !is_local_pair(pool))
		return 0;
	ignore_single_zone(b);
	for (size_t i = 0; i < cluster->n_groups; i++)
		plan_add_partners(&b->plan, id_of(b, cluster->groups[i]->primary),
				  id_of(b, cluster->groups[i]->peer));
	for (uint32_t i = 0; i < b->plan.site_count; i++) {
		compute_costs(b, i, cluster, pool, spread->preference);
		b->sites[i].accepts &=
			!strings_contain(spread->preference->crowded, spread->preference->n_crowded,
					 b->sites[i].name);
	}
	do {
		need = (struct plan_need){.bytes = spread->preference->bytes};
		chosen = (struct plan_placement){0};
		pthread_mutex_lock(&mutex);
		if (attempts++ == 0)
			count_pending(b, pool);
		found = place(b, spread->copies, &need, &chosen);
		take_sites(b, found ? chosen : (struct plan_placement){0}, placement);
		if (placement->primary != NULL && !spread->preference->only_asks)
			begin_pending(call, placement);
		pthread_mutex_unlock(&mutex);
	} while (found && cluster->confirmed && exclude_outsider(call, b, pool, &chosen));
	if (found ||
	    b->sync_count < SITES_TO_REBUILD) /* a pair also takes groups while one site is down */
		return 0;
	plan_describe_refusal(&b->plan, &need, reasons, sizeof(reasons));
	return call_fail(call, b->has_outage ? GRPC_UNAVAILABLE : GRPC_RESOURCE_EXHAUSTED,
			 "cannot place %s in pool %s: %s", plan_missing_copy_text(&chosen),
			 pool->name, reasons);
}
