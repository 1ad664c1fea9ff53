/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission of a new replica by the store that will receive it (PL4).
 *
 * When a site is lost, all primaries that had a peer there decide at the same moment, so the views alone
 * cannot limit the copies to one target.  A primary therefore asks the target's store before it proposes
 * a copy.  The store counts the copies that the views show and those that it has just admitted, and
 * checks its space, for which it purges kept data.  An admission outlasts the time in which the primary may use it.
 */
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/controller/capacity.h"
#include "engine/shard/controller/cluster.h"

#define ASK_NS (100 * MS_NS)
#define ASKING_NS SEC_NS	 /* a question occupies one of the source's slots for this long */
#define GRANTED_NS (2 * SEC_NS)	 /* at the primary */
#define ADMITTED_NS (6 * SEC_NS) /* at the target */
#define ROUTE_NS (5 * SEC_NS) /* to find that other store; after it, that store is out of service */
#define DECLINED_NS (10 * SEC_NS) /* other sites are tried meanwhile */

static uint64_t now_ns(const struct conductor *c)
{
	return clock_now(c->env->clock).v;
}

/* --- the primary --- */

bool cluster_is_asking(const struct group *g)
{
	const struct group_cluster *own = g->cluster;

	return own->target.site != 0 && own->target.cfg == g->view.cfg &&
	       now_ns(g->c) < own->target.asked.v + ASKING_NS;
}

/* A site with several stores may still have an earlier replica of the group on one of them. */
static const struct conductor_peer *store_for(const struct group *g, uint32_t site, uint64_t bytes)
{
	const struct conductor_peer *routed = group_peer(g, site);

	return routed != NULL && routed->up ? routed : cluster_best_store(g->c, site, bytes);
}

static bool has_other_target(const struct group *g, uint32_t site, uint64_t bytes)
{
	struct plan_need need = plan_need_of(&g->view, 0);
	struct cluster_facts facts;

	need.bytes = bytes;
	need.declined = site_set_of(site);
	cluster_sites(g->c, &facts);
	return plan_place(&facts.plan, &need) != 0;
}

bool cluster_is_admitted(struct group *g, uint32_t site, uint64_t bytes, struct uuid *ret_store)
{
	struct group_cluster *own = g->cluster;
	const struct conductor_peer *store = store_for(g, site, bytes);
	uint64_t now = now_ns(g->c);
	struct cursor out;

	if (own->target.site != site || own->target.cfg != g->view.cfg) {
		own->target.site = site;
		own->target.cfg = g->view.cfg;
		own->target.asked.v = own->target.granted_until.v = 0;
		own->target.elsewhere_since.v = 0;
		own->target.busy_since.v = now;
	}
	*ret_store = own->target.store;
	if (now < own->target.granted_until.v) {
		own->target.asked.v = now;
		return true;
	}
	/* A store that stays busy or silent must not hold up a copy that could go elsewhere. */
	if (now >= own->target.busy_since.v + plan_stall_ms(&g->view) * MS_NS) {
		own->target.busy_since.v = now;
		if (plan_is_urgent(&g->view) && has_other_target(g, site, bytes)) {
			site_set_add(&own->target.declined, site);
			own->target.declined_until.v = now + DECLINED_NS;
		}
	}
	if (store == NULL || now < own->target.asked.v + ASK_NS)
		return false;
	own->target.asked.v = now;
	cluster_message_begin(g->c, CLUSTER_ADMIT_ASK, &out);
	put_bytes(&out, g->uuid.b, sizeof(g->uuid.b));
	put_u64(&out, g->view.cfg);
	put_u64(&out, bytes);
	put_u8(&out, plan_is_urgent(&g->view));
	cluster_message_send(g->c, &out, store->link);
	return false;
}

void cluster_admit_answered(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	struct uuid group, store;
	struct group_cluster *own;
	struct group *g;
	uint64_t cfg;
	uint8_t answer;

	get_bytes(in, group.b, sizeof(group.b));
	cfg = get_u64(in);
	answer = get_u8(in);
	get_bytes(in, store.b, sizeof(store.b));
	g = cursor_ok(in) ? conductor_group(c, &group) : NULL;
	own = g != NULL ? g->cluster : NULL;
	if (own == NULL || own->target.site != m->site || own->target.cfg != cfg)
		return;
	if (answer != ADMISSION_ELSEWHERE)
		own->target.elsewhere_since.v = 0;
	else if (own->target.elsewhere_since.v == 0)
		own->target.elsewhere_since.v = now_ns(c);
	if (answer == ADMISSION_ELSEWHERE && now_ns(c) < own->target.elsewhere_since.v + ROUTE_NS)
		return;
	if (answer == ADMISSION_GRANTED) {
		own->target.store = store;
		own->target.granted_until.v = now_ns(c) + GRANTED_NS;
		c->cluster->pass_at.v = 0;
	} else if (answer != ADMISSION_BUSY) {
		site_set_add(&own->target.declined, m->site);
		own->target.declined_until.v = now_ns(c) + DECLINED_NS;
	}
}

/* --- the target --- */

/* A copy whose primary is unreachable receives nothing, and must not keep others out. */
static bool is_receiving(const struct group *g)
{
	const struct conductor_peer *primary = group_peer(g, g->view.primary);

	return g->known.view_seen && plan_under_construction(&g->view) == g->c->o.site &&
	       primary != NULL && primary->up && !damage_stops_copy(g) && !copy_is_stalled(g);
}

/* An admission ends when its group has stepped beyond the view that it was given for. */
static bool is_pending(struct conductor *c, const struct admitted_copy *a)
{
	const struct group *g = conductor_group(c, &a->group);
	const struct conductor_peer *primary = g != NULL ? group_peer(g, g->view.primary) : NULL;

	return now_ns(c) < a->until.v && (primary == NULL || !primary->up || g->view.cfg <= a->cfg);
}

static enum admission admit(struct conductor *c, const struct admitted_copy *asked)
{
	struct admitted_copy *place = NULL, *all = c->cluster->admitted;
	const struct group *own = conductor_group(c, &asked->group);
	uint64_t promised = 0;
	uint32_t count = 0, seconds;

	if (!cluster_accepts(c) || cluster_mode(c, c->o.site, &seconds) != SITE_MODE_NORMAL ||
	    capacity_for_replicas(c) < asked->bytes || c->health.disk.sick)
		return ADMISSION_DECLINED;
	if (!shard_may_act(c, &asked->group))
		return ADMISSION_ELSEWHERE;
	if (own != NULL && own->known.dropped)
		return ADMISSION_BUSY;
	if (SEEDED_BUG(c->o.mutant, PLAN_MUTANT_NO_TARGET_LIMIT))
		return ADMISSION_GRANTED;
	for (struct admitted_copy *a = all; a < all + ARRAY_COUNT(c->cluster->admitted); a++) {
		const struct group *g = conductor_group(c, &a->group);
		bool same = uuid_equal(&a->group, &asked->group), pending = is_pending(c, a);

		if (same || (!pending && (g == NULL || !is_receiving(g)))) {
			place = same || place == NULL ? a : place;
			continue;
		}
		count += pending && a->urgent >= asked->urgent;
		promised += a->bytes; /* although a part of it may have arrived */
	}
	LIST_FOR_EACH(n, &c->groups) {
		const struct group *g = container_of(n, struct group, link);

		count += g != own && is_receiving(g) && plan_is_urgent(&g->view) >= asked->urgent;
	}
	if (place == NULL || count >= PLAN_COPIES_AT_ONCE)
		return ADMISSION_BUSY;
	if (cluster_writable_bytes(c) < add_or_max(asked->bytes, promised)) {
		if (promised == 0) /* otherwise, what is missing shows when those have arrived */
			(void)room_claim(c, cluster_missing_bytes(c, asked->bytes));
		return ADMISSION_BUSY;
	}
	*place = *asked;
	return ADMISSION_GRANTED;
}

void cluster_admit_asked(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	struct admitted_copy asked = {.until = {now_ns(c) + ADMITTED_NS}};
	enum admission answer;
	struct cursor out;

	get_bytes(in, asked.group.b, sizeof(asked.group.b));
	asked.cfg = get_u64(in);
	asked.bytes = get_u64(in);
	asked.urgent = cursor_left(in) != 0 && get_u8(in) != 0;
	if (!cursor_ok(in))
		return;
	answer = admit(c, &asked);
	cluster_message_begin(c, CLUSTER_ADMIT_ANSWER, &out);
	put_bytes(&out, asked.group.b, sizeof(asked.group.b));
	put_u64(&out, asked.cfg);
	put_u8(&out, (uint8_t)answer);
	put_bytes(&out, c->store_uuid.b, sizeof(c->store_uuid.b));
	cluster_message_send(c, &out, repl_link(m->site, m->shard));
}

/* --- the other stores of this site --- */

uint64_t capacity_of_group(struct conductor *c, const struct uuid *group)
{
	return cluster_group_bytes(conductor_group(c, group));
}

uint64_t capacity_for_replicas(const struct conductor *c)
{
	return cluster_accepts(c) ? cluster_writable_bytes(c) + cluster_reclaimable_bytes(c) : 0;
}

uint64_t capacity_for_rebuild(struct conductor *c, const struct vg_view *v)
{
	uint32_t seconds;

	if (!currency_is_established(c) || !authority_has_quorum(c->site.authority) ||
	    plan_is_left_alone(v) || cluster_mode(c, c->o.site, &seconds) != SITE_MODE_NORMAL)
		return 0;
	FOR_EACH_LINK(p, c)
		if (p->site == v->primary && p->up && !p->gone)
			return capacity_for_replicas(c);
	return 0;
}
