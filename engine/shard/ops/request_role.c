/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/request_role.c
 * Purpose.     An operator changes the primary: switchover (planned, said at the primary) and failover
 *              (by hand, said at the site that takes over).
 * Invariants.  R7 A switchover only asks: the rules end admission, drain and propose.  The wish ends by
 *                 itself after SWITCH_MS, and then admission goes on, unless the proposal is out: then
 *                 cfg decides (R8).
 *              R3 A failover to an in-sync member is a CLAIM that does not wait for silence; the grace
 *                 stays.  Nothing is lost.
 * States.      REQ_NEW -> REQ_ASKED -> done, as request.c.
 * Failure.     A sentence: what stands in the way, and which site is the primary now.
 * Limits.      A wish holds admission back for SWITCH_MS, less than suspend_max.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/utf8.h"
#include "engine/shard/controller/cluster_summary.h"
#include "engine/shard/ops/former_copy.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/private.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_role.h"

#define SWITCH_MS 4000u
#define SERVE_MS \
	2000u /* after the grant: how long the answer waits for the new primary to stream */

static uint64_t now_of(const struct conductor *c)
{
	return clock_now(c->env->clock).v;
}

static bool wished(const struct group *g)
{
	return (g->wish.switch_to != 0 && now_of(g->c) < g->wish.switch_until.v) ||
	       handover_is_running(g);
}

/* The target is not one that every write waits for, so the group is demoted first. */
static bool needs_handover(const struct group *g, uint32_t to)
{
	return !vg_is_sync(&g->view, to) || vg_is_demoted(&g->view);
}

/* May this group change to site `to` now?  1: ask; 0: it is there already; or the refusal. */
static int switch_check(struct conductor_request *r, struct group *g, uint32_t to)
{
	struct conductor *c = r->c;
	struct conductor_peer *p = group_peer(g, to);
	uint32_t going = handover_is_running(g) ? handover_target(g) : g->wish.switch_to;
	int rc;

	if (vg_site_index(&g->view, to) < 0)
		return request_fail(r, -ERR_NOT_FOUND, "group %s has no replica at %s", g->name,
				    conductor_site_name(c, to));
	if (g->view.primary == to && vg_is_demoted(&g->view))
		return request_refuse_demoted(r, g);
	if (g->view.primary == to)
		return to != c->o.site || g->open_phase == OPEN_DONE ? 0 : -ERR_AGAIN;
	if (g->view.primary != c->o.site)
		return request_fail(r, -ERR_NOT_PRIMARY,
				    "cannot change group %s on a secondary; its primary is %s",
				    g->name, conductor_site_name(c, g->view.primary));
	if (g->open_phase != OPEN_DONE)
		return -ERR_AGAIN;
	if (site_set_has(&g->send.paused, to))
		return request_fail(r, -ERR_BUSY,
				    "replication to %s is paused; run 'twinshore resume %s %s'",
				    role_args(r)->site, g->name, role_args(r)->site);
	if (!vg_in_isr(&g->view, to) && g->rules.proposed && g->rules.proposal.kind == VG_ADD &&
	    g->rules.proposal.cfg == g->view.cfg && authority_has_quorum(c->site.authority))
		return -ERR_AGAIN; /* wait: the peer may already report that it is in sync */
	if (!vg_in_isr(&g->view, to) && !needs_handover(g, to))
		return request_fail(
			r, -ERR_BUSY,
			"%s is not in the in-sync set of group %s; wait until 'twinshore status' "
			"shows in-sync",
			conductor_site_name(c, to), g->name);
	if (p == NULL || !p->up)
		return request_fail(r, -ERR_UNREACHABLE, "%s is not connected",
				    conductor_site_name(c, to));
	if (wished(g) && going != to)
		return request_fail(r, -ERR_BUSY,
				    "a switchover of group %s to %s is already in progress",
				    g->name, conductor_site_name(c, going));
	if (!wished(g) && authority_has_lost(c->site.authority, &g->uuid))
		return request_fail(
			r, -ERR_STALE,
			"cannot change the primary of group %s: etcd has lost its state; "
			"see 'twinshore explain %s'",
			g->name, g->name);
	/* Once proposed, the switch suspends I/O until the quorum decides (R7). */
	if (!wished(g) && !needs_handover(g, to) && !authority_has_quorum(c->site.authority) &&
	    !authority_may_decide(c->site.authority, &g->uuid))
		return request_fail(r, -ERR_AGAIN,
				    "cannot change the primary of group %s: no quorum", g->name);
	rc = wished(g) ? 0 : request_check_move(r, g, to);
	return rc < 0 ? rc : 1;
}

static void switch_ask(struct conductor_request *r, struct group *g, uint32_t to)
{
	struct mono_ns until = request_state(r)->deadline;

	if (!wished(g))
		conductor_event(g->c, EVENT_ROLE, g, "primary", "draining", 0, 0,
				"an operator requested a switchover to %s",
				conductor_site_name(g->c, to));
	if (until.v > now_of(g->c)) /* leave time to revert a demotion */
		until.v -= (until.v - now_of(g->c)) / 8;
	if (needs_handover(g, to))
		handover_start(g, to, until);
	else
		g->wish.switch_to = to;
	group_switchover_begins(g);
	g->wish.switch_until.v = now_of(g->c) + SWITCH_MS * MS_NS;
	op_wake(&g->op);
}

/* After the grant: the new primary serves the group, or it cannot be asked. */
static bool switch_is_complete(const struct group *g)
{
	if (g->view.primary == g->c->o.site)
		return g->open_phase == OPEN_DONE;
	if (!vg_is_sync(&g->view, g->c->o.site)) /* in snapshot mode no stream follows */
		return g->primary.heard_epoch == g->view.epoch &&
		       g->primary.heard_commit.v > g->io.told_commit.v;
	return g->follow.follower_state == REPL_STREAMING ||
	       (now_of(g->c) >= g->wish.switch_until.v + SERVE_MS * MS_NS &&
		!summary_awaits_primary(g->c, &g->view));
}

/* What became of it: -ERR_AGAIN: not decided yet. */
static int switch_outcome(struct conductor_request *r, struct group *g, uint32_t to, uint64_t epoch)
{
	struct conductor *c = r->c;

	if (g->view.epoch > epoch && g->view.primary == to)
		return switch_is_complete(g) ? 0 : -ERR_AGAIN;
	if (g->view.epoch > epoch)
		return request_fail(r, -ERR_BUSY, "group %s moved to %s in the meantime", g->name,
				    conductor_site_name(c, g->view.primary));
	if (wished(g) || (g->rules.proposed && g->rules.proposal.kind == VG_SWITCH))
		return -ERR_AGAIN;
	if (needs_handover(g, to))
		return request_fail(
			r, -ERR_BUSY,
			"cannot move group %s: %s. Retry with a longer --timeout, or stop "
			"its clients first with 'twinshore demote %s'",
			g->name,
			authority_may_decide(c->site.authority, &g->uuid)
				? "the replica did not catch up in time"
				: "no quorum",
			g->name);
	return request_fail(r, -ERR_BUSY,
			    "cannot drain the writes of group %s to %s within %u ms; %s remains "
			    "the primary",
			    g->name, conductor_site_name(c, to), SWITCH_MS,
			    conductor_site_name(c, c->o.site));
}

/* Every group that is primary here and has a copy there; one that cannot go is named, the others go. */
static int switch_all(struct conductor_request *r, uint32_t to)
{
	struct conductor *c = r->c;
	struct request_state *s = request_state(r);
	uint32_t left = 0, refused = 0;
	char why[REQUEST_TEXT_BYTES] = "";
	int rc = -ERR_AGAIN, first = 0;

	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (!g->known.view_seen || g->known.dropped)
			continue;
		if (g->view.primary == to && g->ops->switch_all_deadline.v == s->deadline.v &&
		    !switch_is_complete(g))
			left++;
		if (g->view.primary != c->o.site || vg_site_index(&g->view, to) < 0)
			continue;
		rc = switch_check(r, g, to);
		if (rc == 1 && g->ops->switch_all_deadline.v != s->deadline.v) {
			g->ops->switch_all_deadline =
				s->deadline; /* each attempt pauses its writes */
			s->phase = REQ_ASKED;
			if (!wished(g))
				switch_ask(r, g, to);
		}
		if (rc == -ERR_AGAIN || (rc == 1 && (wished(g) || g->rules.proposed))) {
			left++;
			continue;
		}
		if (rc == 1)
			rc = request_fail(r, -ERR_BUSY, "cannot drain the writes of group %s",
					  g->name);
		if (first == 0) {
			first = rc;
			memcpy(why, r->text, sizeof(why));
		}
		refused++;
	}
	if (left > 0)
		return -ERR_AGAIN;
	if (refused == 0)
		return 0;
	return request_fail(r, first, "%u %s at %s; first error: %.300s", refused,
			    refused == 1 ? "group remains" : "groups remain",
			    conductor_site_name(c, c->o.site), why);
}

static int request_switchover(struct conductor_request *r)
{
	struct conductor *c = r->c;
	struct request_state *s = request_state(r);
	uint32_t to = request_site_named(c, role_args(r)->site);
	struct group *g;
	int rc;

	if (to == 0)
		return request_no_site(r, role_args(r)->site);
	if (role_args(r)->all)
		return to == c->o.site
			       ? request_fail(
					 r, -ERR_INVALID,
					 "cannot switch over to %s from the same site; run this "
					 "command on the current primary",
					 role_args(r)->site)
			       : switch_all(r, to);
	g = request_group(r);
	if (g == NULL || !g->known.view_seen || g->known.dropped)
		return request_group_refusal(r, g, r->group);
	if (s->phase == REQ_ASKED)
		return switch_outcome(r, g, to, s->epoch);
	rc = switch_check(r, g, to);
	if (rc != 1)
		return rc;
	s->phase = REQ_ASKED;
	s->epoch = g->view.epoch;
	switch_ask(r, g, to);
	return -ERR_AGAIN;
}

/* --- failover by hand --- */

/* J12: this site has restarted, and the other member, which may have more, does not answer. */
static int failover_forgetful(struct conductor_request *r, struct group *g)
{
	const char *other = conductor_site_name(g->c, group_critical_peer(g));
	bool received = g->view.config.ack == VG_ACK_RECEIVED;

	if (!peer_wait_needs_operator(g) ||
	    clock_now(g->c->env->clock).v < g->wish.loss_accepted_until.v)
		return 0;
	if (!role_args(r)->failover.accept_unknown) {
		struct replica_status st = group_local_status(g);

		role_args(r)->loss = (struct failover_loss){
			.stated = true, .newest = st.tail, .newest_time = st.newest};
		if (received)
			snprintf(role_args(r)->loss.newer_at, sizeof(role_args(r)->loss.newer_at),
				 "%s", other);
		return request_fail(
			r, -ERR_REFUSED,
			received
				? "group %s uses --ack received and this site has restarted, so it may "
				  "lack unflushed writes that %s has; restore that site, or add: "
				  "--accept-loss unknown"
				: "cannot promote group %s: this site has restarted, and %s has not "
				  "confirmed that no write is missing here; restore that site, or "
				  "add: --accept-loss unknown",
			g->name, other);
	}
	conductor_event(g->c, EVENT_LOSS, g, other, role_args(r)->site, 0, 0,
			"forced by %.60s, accepting the loss of %s writes%s%s",
			role_args(r)->failover.who[0] != '\0' ? role_args(r)->failover.who
							      : "an operator",
			received ? "unflushed" : "unconfirmed",
			role_args(r)->failover.reason[0] != '\0' ? "; " : "",
			role_args(r)->failover.reason);
	g->wish.loss_accepted_until = request_state(r)->deadline;
	return 0;
}

/* This site has everything acknowledged: it only has to want it.  R3 */
static int failover_in_sync(struct conductor_request *r, struct group *g)
{
	struct request_state *s = request_state(r);

	if (s->phase == REQ_NEW && !authority_may_decide(g->c->site.authority, &g->uuid)) {
		request_fail(r, -ERR_AGAIN, "cannot change the primary of group %s: no quorum",
			     g->name);
		return -ERR_AGAIN; /* wait: perhaps it is choosing a leader */
	}
	if (s->phase == REQ_NEW && authority_has_lost(g->c->site.authority, &g->uuid))
		return request_fail(
			r, -ERR_STALE,
			"cannot change the primary of group %s: etcd has lost its state; "
			"stop the other site and add --without-quorum",
			g->name);
	if (failover_forgetful(r, g) < 0) {
		g->wish.take_over_until.v = 0;
		return -ERR_REFUSED;
	}
	if (s->phase == REQ_NEW)
		conductor_event(g->c, EVENT_ROLE, g, "secondary", "claiming", 0, 0,
				"an operator asked %s to take over",
				conductor_site_name(g->c, g->c->o.site));
	g->wish.take_over_until = s->deadline;
	s->phase = REQ_ASKED;
	op_wake(&g->op);
	return -ERR_AGAIN;
}

/* The quorum cannot help this primary: it is unreachable, or etcd may have lost the group. */
static bool is_stuck(const struct group *g)
{
	const struct authority *a = g->c->site.authority;
	const struct conductor_peer *p = group_peer(g, group_critical_peer(g));

	if (!authority_may_decide(a, &g->uuid))
		return true;
	return outlook_is_lost_by_etcd(g) && !authority_is_held(a, &g->uuid) &&
	       (!g->eff.may_read || (vg_isr_count(&g->view) > 1 && p != NULL && !p->up));
}

static int request_failover(struct conductor_request *r)
{
	struct conductor *c = r->c;
	uint32_t to = request_site_named(c, role_args(r)->site);
	struct group *g = request_group(r);

	if (to == 0)
		return request_no_site(r, role_args(r)->site);
	if (g == NULL || !g->known.view_seen || g->known.dropped)
		return request_group_refusal(r, g, r->group);
	if (to != c->o.site)
		return request_fail(r, -ERR_INVALID,
				    "cannot promote another site; repeat this command with --on %s",
				    role_args(r)->site);
	if (vg_site_index(&g->view, to) < 0 && !former_copy_exists(g))
		return request_fail(r, -ERR_NOT_FOUND, "group %s has no replica at %s", g->name,
				    role_args(r)->site);
	if (group_is_forgotten(g) && !role_args(r)->failover.without_quorum)
		return request_fail(
			r, -ERR_INVALID,
			"the quorum was recreated without group %s; its last primary, %s, will "
			"register it automatically when every site is reachable; if "
			"one is permanently lost, add --without-quorum",
			g->name, conductor_site_name(c, g->view.primary));
	if (tenure_check_failover(r, g) < 0)
		return -ERR_REFUSED;
	if (damage_in_journal(g)) {
		int refusal = damage_check_failover(r, g);

		if (refusal < 0)
			return refusal;
	}
	if (survey_site_ahead(g) != 0 && role_args(r)->failover.without_quorum)
		request_state(r)->forced = true;
	if (!request_state(r)->forced && vg_is_demoted(&g->view) && vg_in_isr(&g->view, to) &&
	    authority_may_decide(c->site.authority, &g->uuid))
		return failover_forgetful(r, g) < 0 ? -ERR_REFUSED : request_promote(r);
	/* It is there already; but one that waits for a quorum to drop its dead peer has to take the group. */
	if (g->open_phase == OPEN_DONE && g->open_epoch == g->view.epoch &&
	    !request_state(r)->forced && (!role_args(r)->failover.without_quorum || !is_stuck(g)))
		return 0;
	if (request_state(r)->forced || !vg_in_isr(&g->view, to) ||
	    role_args(r)->failover.without_quorum || vg_is_replaced(&g->view, to, &c->store_uuid)) {
		request_state(r)->forced = true;
		return request_force(r, g);
	}
	return failover_in_sync(r, g);
}

/* The operator's reason is recorded first, whichever path the failover takes. */
static int run_failover(struct conductor_request *r)
{
	struct role_args *a = role_args(r);
	int rc;

	if (a->failover.reason[0] != '\0' && !request_state(r)->announced)
		conductor_event(r->c, EVENT_ROLE, request_group(r), "failover", "requested", 0, 0,
				"%s requested a failover to %s: %s",
				a->failover.who[0] != '\0' ? a->failover.who : "an operator",
				a->site, a->failover.reason);
	request_state(r)->announced = true;
	rc = request_failover(r);
	if (rc == -ERR_REFUSED && a->loss.stated)
		return request_force_name_copies(r, request_group(r));
	return rc;
}

REQUEST_KIND(REQUEST_SWITCHOVER, "role_args", request_switchover, .site_wide = true);
REQUEST_KIND(REQUEST_FAILOVER, "role_args", run_failover);

bool request_take_target(struct conductor_request *r, const char *site)
{
	return request_require(r, site[0] != '\0', "no target site was specified") &&
	       request_take_site(r, site, role_args(r)->site);
}

bool request_take_fenced(struct conductor_request *r, char *const *sites, size_t count)
{
	struct failover_spec *f = &role_args(r)->failover;

	if (count > SITES_MAX)
		return request_refuse(r, -ERR_INVALID, "", "at most %u sites can be fenced",
				      SITES_MAX);
	while (f->fenced_count < count &&
	       request_take_site(r, sites[f->fenced_count], f->fenced[f->fenced_count]))
		f->fenced_count++;
	return f->fenced_count == count;
}

bool command_switchover(struct conductor_request *r, const Adm__Switchover *m)
{
	role_args(request_of_kind(r, REQUEST_SWITCHOVER))->all = m->all;
	return request_take_target(r, m->site) &&
	       request_require(r, m->all == (m->group[0] == '\0'),
			       "specify either a group or --all");
}

bool command_failover(struct conductor_request *r, const Adm__Failover *m)
{
	struct failover_spec *f = &role_args(request_of_kind(r, REQUEST_FAILOVER))->failover;

	*f = (struct failover_spec){m->without_quorum, m->accept_unknown, m->accept,
				    m->accept_bytes};
	memcpy(f->who, r->caller.name, sizeof(f->who));
	if (!utf8_escape(m->reason, f->reason, sizeof(f->reason)))
		log_warn(r->c->env->log, "admin", "truncated the failover reason: %s", m->reason);
	return request_take_fenced(r, m->fenced, m->n_fenced) && request_take_target(r, m->site);
}
