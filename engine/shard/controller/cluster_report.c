/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the sites know about each other for placement.
 *
 * Each store reports its site's zone and mode, and its own free space, over the replication links: when a
 * session begins, and when it is asked.  If it has a zone or is in a special mode, it also reports every
 * second, or every ten on a dormant link.  Reports never enter the quorum's log.  Liveness is that of the
 * links, and the numbers of replicas and primaries come from the views.
 *
 * A store that has just started cannot hear from a site that is down.  The first report is therefore
 * followed by the zones and maintenance periods of the other sites, which count until those speak.
 */
#include <stdio.h>

#include "engine/base/saturate.h"
#include "engine/base/size.h"
#include "engine/port/net.h"
#include "engine/shard/controller/cluster.h"
#include "engine/shard/controller/cluster_summary.h"
#include "engine/shard/controller/copy_search.h"
#include "engine/shard/controller/site_links.h"
#include "engine/shard/controller/unreliable.h"
#include "engine/shard/state/move_record.h"
#include "engine/store/admission.h"

#define REPORT_NS SEC_NS
#define DORMANT_REPORT_NS (10 * SEC_NS)
#define ASK_NS (200 * MS_NS)
#define RECENT_NS (500 * MS_NS)	 /* a command does not ask again for a younger report */
#define CURRENT_NS (5 * SEC_NS)	 /* nothing is placed by an older one */
#define ANNOUNCE_NS (5 * SEC_NS) /* of a return to the normal mode */
#define HEADROOM_PART 16u	 /* of a store, which new groups leave for the existing ones */

#define OTHER_BYTES_MAX (9u + SITE_NAME_BYTES_MAX)

static uint64_t now_ns(const struct conductor *c)
{
	return clock_now(c->env->clock).v;
}

static const struct conductor_site *own_site(const struct conductor *c)
{
	const struct conductor_site *s = c->site.sites;

	while (s->id != c->o.site)
		s++;
	return s;
}

/* --- this store --- */

static enum site_mode own_mode(const struct conductor *c, uint32_t *ret_seconds)
{
	const struct store_site_mode stored = store_site_mode_get(c->store);
	uint64_t until = stored.until_s, mode = stored.mode;
	uint64_t now = mode == SITE_MODE_MAINTENANCE ? clock_wall(c->env->clock).v / SEC_NS : 0;

	*ret_seconds = 0;
	if (mode != SITE_MODE_MAINTENANCE)
		return mode == SITE_MODE_DRAIN ? SITE_MODE_DRAIN : SITE_MODE_NORMAL;
	if (now >= until)
		return SITE_MODE_NORMAL;
	*ret_seconds = until - now < UINT32_MAX ? (uint32_t)(until - now) : UINT32_MAX;
	return SITE_MODE_MAINTENANCE;
}

void cluster_set_mode(struct conductor *c, enum site_mode mode, uint32_t seconds,
		      struct completion *done)
{
	uint64_t until = clock_wall(c->env->clock).v / SEC_NS + seconds;

	store_site_mode_set(c->store, (struct store_site_mode){mode, until}, done);
}

static void look_at_all_groups(struct conductor *c)
{
	c->cluster->attention = true;
	c->cluster->pass_at.v = 0;
}

void cluster_mode_changed(struct conductor *c)
{
	c->cluster->report_at.v = 0;
	c->cluster->announce_until.v = now_ns(c) + ANNOUNCE_NS;
	look_at_all_groups(c);
	op_wake(&c->op);
}

/* The limit for every move and rebuild.  A larger copy would wait for its snapshots for ever. */
uint64_t cluster_writable_bytes(const struct conductor *c)
{
	struct store_status st;

	store_status_brief(c->store, &st);
	return sub_or_zero(store_spare_bytes(c->store), st.replica_cost_bytes);
}

uint64_t cluster_missing_bytes(const struct conductor *c, uint64_t bytes)
{
	struct store_status st;

	store_status_brief(c->store, &st);
	return sub_or_zero(add_or_max(bytes, store_room_threshold(c->store, STORE_ROOM_LOW) +
						     st.replica_cost_bytes),
			   store_writable_bytes(c->store));
}

uint64_t cluster_reclaimable_bytes(const struct conductor *c)
{
	return sub_or_zero(c->room.reclaimable_bytes, cluster_missing_bytes(c, 0));
}

bool cluster_accepts(const struct conductor *c)
{
	struct store_status st;

	store_status_brief(c->store, &st);
	if (store_is_draining(c->store))
		return false;
	return !c->store_failed && !c->stopping && !c->stale.older && st.has_chunks_for_replica &&
	       c->group_count < conductor_group_limit(c) &&
	       add_or_max(store_writable_bytes(c->store), c->room.reclaimable_bytes) >
		       st.bytes / HEADROOM_PART + st.replica_cost_bytes;
}

/* --- messages --- */

void cluster_message_begin(struct conductor *c, enum cluster_message type, struct cursor *ret)
{
	c->msg = (struct link_msg){.kind = LINK_CLUSTER};
	cursor_init(ret, c->msg.view, LINK_VIEW_BYTES_MAX);
	put_u8(ret, (uint8_t)type);
}

/* Every message may be lost: its sender repeats it, or asks again. */
void cluster_message_send(struct conductor *c, const struct cursor *out, uint32_t link)
{
	assert(cursor_ok(out));
	c->msg.view_bytes = (uint32_t)(out->at - c->msg.view);
	if (c->repl != NULL)
		(void)!repl_link_send(c->repl, link, &c->msg);
}

static void send_report(struct conductor *c, uint32_t link, bool asks)
{
	const char *zone = own_site(c)->zone;
	uint64_t host = cluster_host(c, c->o.site);
	struct cursor out;
	uint32_t seconds;

	cluster_message_begin(c, CLUSTER_REPORT, &out);
	put_u8(&out, asks);
	put_u8(&out, cluster_accepts(c));
	put_u8(&out, (uint8_t)own_mode(c, &seconds));
	put_u32(&out, seconds);
	put_u64(&out, cluster_writable_bytes(c));
	put_u8(&out, (uint8_t)strlen(zone));
	put_bytes(&out, zone, strlen(zone));
	put_u8(&out, authority_status(c->site.authority)->restart_fault);
	put_u64(&out, cluster_reclaimable_bytes(c));
	put_u64(&out, host);
	put_u8(&out, c->store_failed);
	cluster_message_send(c, &out, link);
}

static void report_received(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	const struct peer_site *s = conductor_peer(c, m->site);
	struct store_offer o = {.site = m->site, .session = m->session, .heard = {now_ns(c)}};
	bool asks = get_u8(in) != 0;
	uint8_t mode, zone_bytes;

	o.accepts = get_u8(in) != 0;
	mode = get_u8(in);
	o.mode = mode < SITE_MODES ? (enum site_mode)mode : SITE_MODE_NORMAL;
	o.accepts = o.accepts && mode < SITE_MODES;
	o.mode_until.v = now_ns(c) + get_u32(in) * SEC_NS;
	o.writable_bytes = get_u64(in);
	zone_bytes = get_u8(in);
	if (s == NULL || m->shard >= SHARDS_MAX || zone_bytes > SITE_NAME_BYTES_MAX)
		return;
	get_bytes(in, o.zone, zone_bytes);
	o.restart_fault = cursor_left(in) != 0 ? get_u8(in) : 0;
	o.reclaimable_bytes = cursor_left(in) != 0 ? get_u64(in) : 0;
	o.host = cursor_left(in) != 0 ? get_u64(in) : 0;
	o.failed = cursor_left(in) != 0 && get_u8(in) != 0;
	if (!cursor_ok(in) || (zone_bytes != 0 && !site_name_is_valid(o.zone)))
		return;
	if (c->cluster->offers[s - c->peers][m->shard].mode != o.mode ||
	    (o.mode != SITE_MODE_NORMAL &&
	     c->cluster->offers[s - c->peers][m->shard].session != o.session))
		look_at_all_groups(c);
	if (c->cluster->offers[s - c->peers][0].session == 0)
		c->cluster->offers[s - c->peers][0].site = 0; /* what others said of it */
	c->cluster->offers[s - c->peers][m->shard] = o;
	if (asks)
		send_report(c, repl_link(m->site, m->shard), false);
}

static const char *zone_of(const struct conductor *c, const struct peer_site *s)
{
	const struct store_offer *offers = c->cluster->offers[s - c->peers], *newest = NULL;

	for (const struct store_offer *o = offers; o < offers + s->link_count; o++)
		if (o->site == s->site && (newest == NULL || o->heard.v > newest->heard.v))
			newest = o;
	return newest != NULL ? newest->zone : NULL;
}

static void send_others(struct conductor *c, const struct conductor_peer *to)
{
	struct cursor out;

	cluster_message_begin(c, CLUSTER_OTHERS, &out);
	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++) {
		const char *zone = zone_of(c, s);
		uint32_t seconds;

		if (cluster_mode(c, s->site, &seconds) != SITE_MODE_MAINTENANCE)
			seconds = 0;
		if (s->site == to->site || zone == NULL || (zone[0] == '\0' && seconds == 0))
			continue;
		if (cursor_left(&out) < OTHER_BYTES_MAX) {
			cluster_message_send(c, &out, to->link);
			cluster_message_begin(c, CLUSTER_OTHERS, &out);
		}
		put_u32(&out, s->site);
		put_u32(&out, seconds);
		put_u8(&out, (uint8_t)strlen(zone));
		put_bytes(&out, zone, strlen(zone));
	}
	if (out.at > c->msg.view + 1)
		cluster_message_send(c, &out, to->link);
}

static bool has_own_report(const struct conductor *c, const struct peer_site *s)
{
	const struct store_offer *offers = c->cluster->offers[s - c->peers];

	for (const struct store_offer *o = offers; o < offers + s->link_count; o++)
		if (o->site == s->site && o->session != 0)
			return true;
	return false;
}

/* Of several accounts, the longest maintenance stands: it only delays a rebuild. */
static void take_account(struct conductor *c, const struct store_offer *account)
{
	const struct peer_site *s = conductor_peer(c, account->site);
	struct store_offer *known = s != NULL ? &c->cluster->offers[s - c->peers][0] : NULL;

	if (s == NULL || has_own_report(c, s) ||
	    (known->site == s->site && known->mode == SITE_MODE_MAINTENANCE &&
	     known->mode_until.v >= account->mode_until.v))
		return;
	*known = *account;
	if (account->mode != SITE_MODE_NORMAL)
		look_at_all_groups(c);
}

static void others_received(struct conductor *c, struct cursor *in)
{
	while (cursor_left(in) != 0) {
		struct store_offer o = {.site = get_u32(in)};
		uint32_t seconds = get_u32(in);
		uint8_t zone_bytes = get_u8(in);

		if (zone_bytes > SITE_NAME_BYTES_MAX)
			return;
		get_bytes(in, o.zone, zone_bytes);
		if (!cursor_ok(in) || (zone_bytes != 0 && !site_name_is_valid(o.zone)))
			return;
		o.mode = seconds != 0 ? SITE_MODE_MAINTENANCE : SITE_MODE_NORMAL;
		o.mode_until.v = now_ns(c) + seconds * SEC_NS;
		take_account(c, &o);
	}
}

void cluster_receive(struct conductor *c, const struct link_msg *m)
{
	struct cursor in;
	uint8_t type;

	cursor_init_read(&in, m->view, m->view_bytes);
	type = get_u8(&in);
	if (type == CLUSTER_REPORT)
		report_received(c, m, &in);
	else if (type == CLUSTER_OTHERS)
		others_received(c, &in);
	else if (type == CLUSTER_ADMIT_ASK)
		cluster_admit_asked(c, m, &in);
	else if (type == CLUSTER_ADMIT_ANSWER)
		cluster_admit_answered(c, m, &in);
	else if (type == CLUSTER_STALLED)
		copy_stall_received(c, m, &in);
	else if (type == CLUSTER_LOSS)
		loss_notice_received(c, m, &in);
	else if (type == CLUSTER_RELEASE_ASK)
		cluster_release_asked(c, m, &in);
	else if (type == CLUSTER_RELEASE_ANSWER)
		cluster_release_answered(c, m, &in);
	else if (type == CLUSTER_SUMMARY_ASK)
		summary_asked(c, m, &in);
	else if (type == CLUSTER_SUMMARY_ANSWER)
		summary_answered(c, m, &in);
	else if (type == CLUSTER_LINKS_ASK)
		site_links_asked(c, m, &in);
	else if (type == CLUSTER_LINKS_ANSWER)
		site_links_answered(c, m, &in);
	else if (type == CLUSTER_COPY_ASK)
		copy_search_asked(c, m, &in);
	else if (type == CLUSTER_COPY_ANSWER)
		copy_search_answered(c, m, &in);
}

static void greet_new_sessions(struct conductor *c)
{
	if (c->cluster->link_changes == c->link_changes)
		return;
	c->cluster->link_changes = c->link_changes;
	for (uint32_t i = 0; i < c->peer_count; i++) {
		for (uint32_t shard = 0; shard < c->peers[i].link_count; shard++) {
			const struct conductor_peer *p = &c->peers[i].links[shard];

			if (!p->up || c->cluster->greeted[i][shard] == p->session)
				continue;
			c->cluster->greeted[i][shard] = p->session;
			send_report(c, p->link, false);
			send_others(c, p);
		}
	}
}

void cluster_reports_progress(struct conductor *c)
{
	struct cluster_state *state = c->cluster;
	bool announces, with_dormant;
	uint32_t seconds;

	greet_new_sessions(c);
	if (now_ns(c) < state->report_at.v)
		return;
	state->report_at.v = now_ns(c) + REPORT_NS;
	if (own_mode(c, &seconds) != SITE_MODE_NORMAL)
		authority_yield_vote(c->site.authority);
	announces = now_ns(c) < state->announce_until.v || c->store_failed;
	if (own_site(c)->zone[0] == '\0' && own_mode(c, &seconds) == SITE_MODE_NORMAL && !announces)
		return;
	with_dormant = announces || now_ns(c) >= state->dormant_report_at.v;
	if (with_dormant)
		state->dormant_report_at.v = now_ns(c) + DORMANT_REPORT_NS;
	FOR_EACH_LINK(p, c)
		if (p->up && (with_dormant || !(link_is_dormant(c, p) || link_is_quiet(c, p))))
			send_report(c, p->link, false);
}

/* --- the other sites --- */

/* The report of a connected store, if it is of this session and not older than `age_ns`. */
static const struct store_offer *offer_of(const struct conductor *c, const struct peer_site *s,
					  uint32_t shard, uint64_t age_ns)
{
	const struct store_offer *o = &c->cluster->offers[s - c->peers][shard];

	return s->links[shard].up && o->site == s->site && o->session == s->links[shard].session &&
			       now_ns(c) - o->heard.v <= age_ns
		       ? o
		       : NULL;
}

/* A dormant link that has left a question unanswered is woken, to find out whether its site is alive. */
static void ask_for_reports(struct conductor *c)
{
	for (uint32_t i = 0; i < c->peer_count; i++) {
		for (uint32_t shard = 0; shard < c->peers[i].link_count; shard++) {
			const struct conductor_peer *p = &c->peers[i].links[shard];
			struct store_offer *o = &c->cluster->offers[i][shard];

			if (!p->up)
				continue;
			if (o->asked)
				repl_link_wake(c->repl, p->link);
			o->asked = true;
			send_report(c, p->link, true);
		}
	}
}

bool cluster_refresh(struct conductor *c)
{
	bool recent = true;

	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++)
		for (uint32_t shard = 0; shard < s->link_count; shard++)
			recent = recent &&
				 (!s->links[shard].up || offer_of(c, s, shard, RECENT_NS) != NULL);
	if (!recent && now_ns(c) >= c->cluster->ask_at.v) {
		c->cluster->ask_at.v = now_ns(c) + ASK_NS;
		ask_for_reports(c);
	}
	return recent;
}

static const struct peer_site *find_peer(const struct conductor *c, uint32_t site)
{
	return conductor_peer((struct conductor *)(uintptr_t)c, site);
}

uint64_t cluster_host(const struct conductor *c, uint32_t site)
{
	const struct peer_site *s = find_peer(c, site);
	uint8_t id[NET_HOST_ID_BYTES];

	if (site == c->o.site && c->cluster->host == 0 && net_host_id(c->env->net, id))
		c->cluster->host = net_host_digest(id);
	if (site == c->o.site)
		return c->cluster->host;
	for (uint32_t shard = 0; s != NULL && shard < s->link_count; shard++)
		if (offer_of(c, s, shard, UINT64_MAX) != NULL)
			return offer_of(c, s, shard, UINT64_MAX)->host;
	return 0;
}

/* A connected site is in the strongest mode that one of its stores reports in its current session. */
enum site_mode cluster_mode(const struct conductor *c, uint32_t site, uint32_t *ret_seconds)
{
	const struct peer_site *s = find_peer(c, site);
	enum site_mode mode = SITE_MODE_NORMAL;

	if (site == c->o.site)
		return own_mode(c, ret_seconds);
	*ret_seconds = 0;
	for (uint32_t shard = 0; s != NULL && shard < s->link_count; shard++) {
		const struct store_offer *o = &c->cluster->offers[s - c->peers][shard];

		if (o->site != site || o->mode <= mode ||
		    (o->mode == SITE_MODE_MAINTENANCE && now_ns(c) >= o->mode_until.v) ||
		    (peer_is_connected(s) && offer_of(c, s, shard, UINT64_MAX) == NULL))
			continue;
		mode = o->mode;
		if (mode == SITE_MODE_MAINTENANCE)
			*ret_seconds = (uint32_t)((o->mode_until.v - now_ns(c)) / SEC_NS);
	}
	return mode;
}

uint8_t cluster_restart_fault(const struct conductor *c, uint32_t site)
{
	const struct peer_site *s = find_peer(c, site);

	if (site == c->o.site)
		return authority_status(c->site.authority)->restart_fault;
	for (uint32_t shard = 0; s != NULL && shard < s->link_count; shard++)
		if (offer_of(c, s, shard, CURRENT_NS) != NULL)
			return offer_of(c, s, shard, CURRENT_NS)->restart_fault;
	return RESTART_FAULT_NONE;
}

uint64_t cluster_site_writable_bytes(const struct conductor *c, uint32_t site)
{
	const struct peer_site *s = find_peer(c, site);
	uint64_t total = 0;

	for (uint32_t shard = 0; s != NULL && shard < s->link_count; shard++) {
		const struct store_offer *o = offer_of(c, s, shard, CURRENT_NS);

		if (o != NULL && !s->links[shard].gone)
			total += o->writable_bytes;
	}
	return total;
}

bool cluster_store_has_failed(const struct conductor *c, const struct conductor_peer *p)
{
	const struct peer_site *s = find_peer(c, p->site);

	for (uint32_t shard = 0; s != NULL && shard < s->link_count; shard++) {
		const struct store_offer *o = offer_of(c, s, shard, UINT64_MAX);

		if (&s->links[shard] == p)
			return o != NULL && o->failed;
	}
	return false;
}

static uint64_t offered_bytes(const struct store_offer *o)
{
	return add_or_max(o->writable_bytes, o->reclaimable_bytes);
}

/* Kept data counts only between stores that both lack the writable space. */
static bool is_better_offer(const struct store_offer *a, const struct store_offer *b,
			    uint64_t bytes)
{
	return max_u64(a->writable_bytes, b->writable_bytes) >= bytes
		       ? a->writable_bytes > b->writable_bytes
		       : offered_bytes(a) > offered_bytes(b);
}

const struct conductor_peer *cluster_best_store(const struct conductor *c, uint32_t site,
						uint64_t bytes)
{
	const struct peer_site *s = find_peer(c, site);
	const struct conductor_peer *best = NULL;
	const struct store_offer *most = NULL;

	for (uint32_t shard = 0; s != NULL && shard < s->link_count; shard++) {
		const struct store_offer *o = offer_of(c, s, shard, CURRENT_NS);

		if (o != NULL && o->accepts && !s->links[shard].gone &&
		    (best == NULL || is_better_offer(o, most, bytes))) {
			most = o;
			best = &s->links[shard];
		}
	}
	return best;
}

struct site_set cluster_available_sites(struct conductor *c, const struct vg_view *v)
{
	const struct group *g = conductor_group(c, &v->vg);
	bool lost_here = site_store_is_missing(c, v) ||
			 (g != NULL && shard_may_act(c, &v->vg) &&
			  (c->store_failed || vg_is_replaced(v, c->o.site, &c->store_uuid)));
	struct site_set set = site_set_of(lost_here ? 0 : c->o.site);
	struct repl_peer_status link;

	for (uint32_t i = 0; i < v->site_count; i++) {
		const struct peer_site *s = conductor_peer(c, v->site[i].id);

		for (uint32_t k = 0; s != NULL && k < s->link_count; k++)
			if (s->links[k].up && !s->links[k].gone &&
			    repl_peer_status(c->repl, s->links[k].link, &link) == 0 &&
			    !vg_is_replaced(v, s->site, &link.store))
				site_set_add(&set, s->site);
	}
	return set;
}

bool cluster_has_in_sync_copy(struct conductor *c, const struct vg_view *v)
{
	const struct site_set available = cluster_available_sites(c, v);

	for (uint32_t i = 0; i < available.count; i++)
		if (vg_in_isr(v, available.ids[i]))
			return true;
	return false;
}

/* A reinstalled site connects and offers its space, but learns of no group until `quorum replace`. */
static bool awaits_admission(const struct conductor *c, uint32_t site)
{
	const struct authority_status *q = authority_status(c->site.authority);

	for (uint32_t i = 0; q->has_quorum && i < q->member_count; i++)
		if (q->member[i].id == site)
			return q->member[i].needs_replacing && !q->member[i].reachable;
	return false;
}

static void describe_peer(const struct conductor *c, const struct peer_site *s,
			  struct plan_site *ret)
{
	const struct conductor_peer *best = cluster_best_store(c, s->site, 0);
	const struct conductor_peer *largest = cluster_best_store(c, s->site, UINT64_MAX);
	const struct store_offer *offers = c->cluster->offers[s - c->peers];
	uint64_t lost_at = 0;

	if (zone_of(c, s) != NULL)
		ret->zone = zone_of(c, s);
	ret->failed = true;
	for (uint32_t shard = 0; shard < s->link_count; shard++) {
		ret->failed &= !s->links[shard].up || cluster_store_has_failed(c, &s->links[shard]);
		if (s->links[shard].lost_at.v > lost_at)
			lost_at = s->links[shard].lost_at.v;
		ret->store_count += s->links[shard].up;
		ret->reported |= offer_of(c, s, shard, CURRENT_NS) != NULL;
	}
	ret->reported &= !awaits_admission(c, s->site);
	ret->connected = ret->store_count > 0;
	ret->lost_ms = ret->connected ? 0 : (now_ns(c) - lost_at) / MS_NS;
	ret->never_seen = !ret->connected && !s->seen;
	ret->accepts = best != NULL;
	ret->unreliable = best != NULL && link_is_unreliable(c, best);
	ret->writable_bytes = best != NULL ? offers[best - s->links].writable_bytes : 0;
	if (largest != NULL)
		ret->reclaimable_bytes = sub_or_zero(offered_bytes(&offers[largest - s->links]),
						     ret->writable_bytes);
}

/* `quorum remove` takes a site out without a change to the configuration file. */
static bool is_in_quorum(const struct conductor *c, const struct conductor_site *site)
{
	const struct authority_status *q = authority_status(c->site.authority);

	if (site->is_distant || q->foreign || q->alone || q->told)
		return !site->is_distant;
	for (uint32_t i = 0; i < q->member_count; i++)
		if (q->member[i].id == site->id)
			return true;
	for (uint32_t i = 0; i < q->follower_count; i++)
		if (q->follower[i].id == site->id)
			return true;
	return false;
}

void cluster_sites(const struct conductor *c, struct cluster_facts *ret)
{
	ret->plan = (struct plan_cluster){ret->sites, c->o.site_count, c->o.mutant,
					  conductor_group_limit(c)};
	for (uint32_t i = 0; i < c->o.site_count; i++) {
		const struct conductor_site *site = &c->site.sites[i];
		struct plan_site *s = &ret->sites[i];
		uint32_t seconds;

		*s = (struct plan_site){.id = site->id,
					.name = site->name,
					.zone = site->zone,
					.mode = cluster_mode(c, site->id, &seconds),
					.in_quorum = is_in_quorum(c, site),
					.async = site->is_async};
		if (site->id == c->o.site) {
			s->connected = s->reported = true;
			s->accepts = cluster_accepts(c);
			s->failed = c->store_failed;
			s->unreliable = c->health.disk.sick;
			s->writable_bytes = cluster_writable_bytes(c);
			s->reclaimable_bytes = cluster_reclaimable_bytes(c);
			s->store_count = c->o.map != NULL ? c->o.map->shard_count : 1;
		} else if (find_peer(c, site->id) != NULL) {
			describe_peer(c, find_peer(c, site->id), s);
		}
	}
}

void cluster_gather(const struct conductor *c, struct cluster_facts *ret)
{
	const struct vg_view *v;

	cluster_sites(c, ret);
	for (uint32_t i = 0; (v = authority_view_at(c->site.authority, i)) != NULL; i++)
		plan_count_view(&ret->plan, v);
}
