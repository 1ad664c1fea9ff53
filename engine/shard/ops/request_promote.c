/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands `demote` and `promote`: a planned move in two durable steps (see handover.c).
 *
 * engine/quorum/rules/promotion.c decides whether a site may promote; this file words the refusals.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/rules/promotion.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_role.h"

#define NEWS_NS SEC_NS /* for a demotion that was just answered to arrive here */

static bool is_connected(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = group_peer(g, site);

	return p != NULL && p->up;
}

int request_refuse_demoted(struct conductor_request *r, const struct group *g)
{
	if (handover_is_running(g))
		return request_fail(r, -ERR_BUSY,
				    "cannot change group %s: a switchover is in progress", g->name);
	return request_fail(
		r, -ERR_READONLY,
		"cannot change group %s: it is demoted. Run 'twinshore promote %s --on SITE' for the "
		"site that should serve it",
		g->name, g->name);
}

/* A replica that is still waited for: any connected one, or any at all while none has drained. */
static uint32_t undrained_site(const struct group *g)
{
	const struct vg_view *v = &g->view;

	for (uint32_t i = 0; i < v->site_count; i++)
		if (v->site[i].id != v->primary && (v->flags & VG_FLAG_SETTLED(i)) == 0 &&
		    ((v->flags & VG_FLAGS_SETTLED) == 0 || is_connected(g, v->site[i].id)))
			return v->site[i].id;
	return 0;
}

/* A replica that no quorum informs must have the demotion on disk before this site may go away. */
static bool replicas_remember(const struct group *g)
{
	const struct vg_view *v = &g->view;

	for (uint32_t i = 0; i < v->site_count; i++)
		if (v->site[i].mode != VG_SITE_SYNC && is_connected(g, v->site[i].id) &&
		    handover_bypasses_quorum(g, v->site[i].id) &&
		    handover_stored_cfg(g, i) < v->cfg)
			return false;
	return true;
}

static int check_unpaused(struct conductor_request *r, const struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		const char *name = conductor_site_name(r->c, g->view.site[i].id);

		if (site_set_has(&g->send.paused, g->view.site[i].id) &&
		    is_connected(g, g->view.site[i].id))
			return request_fail(
				r, -ERR_BUSY,
				"cannot demote group %s: replication to %s is paused. Run 'twinshore resume %s %s'",
				g->name, name, g->name, name);
	}
	return 0;
}

static int request_demote(struct conductor_request *r)
{
	struct group *g = request_group(r);
	int rc = request_group_refusal(r, g, r->group);
	struct vg_view v;

	if (rc == 0)
		rc = check_unpaused(r, g);
	if (rc < 0)
		return rc;
	if (handover_is_running(g))
		return request_refuse_demoted(r, g);
	handover_keep_demoted(g);
	op_wake(&g->op);
	if (vg_is_demoted(&g->view)) {
		r->unchanged |= request_state(r)->phase == REQ_NEW;
		request_state(r)->phase = REQ_ASKED;
		if (undrained_site(g) != 0)
			return request_fail(
				r, -ERR_AGAIN,
				"group %s is demoted, but %s does not have all its writes yet",
				g->name, conductor_site_name(r->c, undrained_site(g)));
		return handover_is_quiesced(g) && replicas_remember(g) ? 0 : -ERR_AGAIN;
	}
	if (!authority_may_decide(r->c->site.authority, &g->uuid))
		return request_fail(r, -ERR_AGAIN, "cannot demote group %s: no quorum", g->name);
	if (request_state(r)->phase == REQ_NEW)
		conductor_event(r->c, EVENT_ROLE, g, "primary", "demoted", 0, 0,
				"an administrator requested the demotion");
	request_state(r)->phase = REQ_ASKED;
	v = g->view;
	v.cfg++;
	v.flags = (v.flags & ~VG_FLAGS_DEMOTION) | VG_FLAG_DEMOTED;
	handover_propose(g, &v);
	return -ERR_AGAIN;
}

static uint32_t fenced_sites(const struct conductor_request *r, const struct group *g)
{
	uint32_t sites = 0;

	for (uint32_t i = 0; i < g->view.site_count; i++)
		if (request_is_fenced(r, conductor_site_name(g->c, g->view.site[i].id)))
			sites |= 1u << i;
	return sites;
}

static int check_rivals(struct conductor_request *r, struct group *g)
{
	uint32_t rivals = rivals_exclude(g, fenced_sites(r, g));
	const struct promotion_facts f = rivals_facts(g, 0);
	uint32_t unreachable = rivals & ~f.connected, promoting = rivals & promotion_contenders(&f);
	uint32_t first = unreachable != 0 ? unreachable : promoting != 0 ? promoting : rivals;
	const char *name;

	if (rivals == 0)
		return 0;
	first = vg_sites(&g->view, first).ids[0];
	name = conductor_site_name(r->c, first);
	if (unreachable == 0 && promoting != 0) /* of two sites that see each other, one yields */
		return request_fail(r, first < f.self ? -ERR_REFUSED : -ERR_AGAIN,
				    "cannot promote group %s: it is being promoted at %s. Run "
				    "'twinshore status' to see the outcome",
				    g->name, name);
	return request_fail(r, unreachable != 0 ? -ERR_REFUSED : -ERR_AGAIN,
			    "cannot promote group %s: %s %s and may have been promoted. Make sure "
			    "that it was not and will not be, then add --fenced %s",
			    g->name, name,
			    unreachable != 0 ? "is unreachable" : "has not confirmed", name);
}

int request_check_move(struct conductor_request *r, const struct group *g, uint32_t to)
{
	const struct promotion_facts f = rivals_facts(g, vg_site_mask(&g->view, to));
	uint32_t unreachable = promotion_rivals(&f) & ~f.connected;
	const char *name;

	if (!vg_is_demoted(&g->view) || unreachable == 0)
		return 0;
	name = conductor_site_name(r->c, vg_sites(&g->view, unreachable).ids[0]);
	return request_fail(r, -ERR_REFUSED,
			    "cannot move group %s: %s is unreachable and may have been promoted. "
			    "Make sure that it was not and will not be, then run 'twinshore "
			    "promote %s --fenced %s' on %s",
			    g->name, name, g->name, name, conductor_site_name(r->c, to));
}

static bool is_recalled(const struct group *g)
{
	int self = vg_site_index(&g->view, g->c->o.site);

	return self >= 0 && (g->view.flags & VG_FLAG_RECALLED(self)) != 0;
}

static int check_drained(struct conductor_request *r, struct group *g)
{
	const struct vg_view *v = &g->view;
	const char *self = conductor_site_name(r->c, r->c->o.site);
	const char *primary = conductor_site_name(r->c, v->primary);
	const char *flag = handover_bypasses_quorum(g, r->c->o.site) ? " --without-quorum" : "";
	const struct promotion_facts f = rivals_facts(g, 0);

	if (!vg_is_demoted(v))
		return request_fail(
			r,
			clock_now(r->c->env->clock).v < request_state(r)->again.v ? -ERR_AGAIN
										  : -ERR_REFUSED,
			"cannot promote group %s: its primary %s is not demoted. Run 'twinshore demote "
			"%s --on %s' or, if it is lost, 'twinshore failover %s --to %s%s --on %s'",
			g->name, primary, g->name, primary, g->name, self, flag, self);
	if (promotion_is_drained(&f))
		return 0;
	if (is_recalled(g))
		return request_fail(
			r, is_connected(g, v->primary) ? -ERR_AGAIN : -ERR_REFUSED,
			"cannot promote group %s: another site has begun a promotion and may be "
			"serving it. Reconnect %s or, if it is lost, run 'twinshore failover %s "
			"--to %s%s --on %s'",
			g->name, primary, g->name, self, flag, self);
	return request_fail(
		r, is_connected(g, v->primary) ? -ERR_AGAIN : -ERR_REFUSED,
		"cannot promote group %s: this site may lack writes from %s. Let it catch "
		"up or, if %s is lost, run 'twinshore failover %s --to %s%s --on %s'",
		g->name, primary, primary, g->name, self, flag, self);
}

/* A site of the pair that has restarted must first follow its peer or claim the group. */
static int check_confirmed(struct conductor_request *r, const struct group *g)
{
	const struct promotion_facts f = rivals_facts(g, 0);

	if (promotion_is_confirmed(&f))
		return 0;
	if (r->kind == REQUEST_FAILOVER || (!f.lacks_writes && !peer_wait_needs_operator(g)))
		return -ERR_AGAIN;
	return request_fail(
		r, -ERR_REFUSED,
		"cannot promote group %s: this site has restarted and may lack writes. "
		"Start %s or, if it is lost, run 'twinshore failover %s --to %s --on %s'",
		g->name, conductor_site_name(r->c, group_critical_peer(g)), g->name,
		conductor_site_name(r->c, r->c->o.site), conductor_site_name(r->c, r->c->o.site));
}

static void promoted_view(struct group *g, struct vg_view *v)
{
	const struct conductor *c = g->c;

	*v = g->view;
	if (v->primary == c->o.site) {
		v->cfg++;
		v->flags &= ~VG_FLAGS_DEMOTION;
		return;
	}
	if (handover_bypasses_quorum(g, c->o.site)) {
		v->flags |= VG_FLAGS_LOCAL;
		taken_outrank(g, v);
	}
	vg_move(v, c->o.site, c->incarnation, &c->store_uuid);
	v->flags |= VG_FLAG_PLANNED;
	/* The old primary may have committed the record of another epoch without this site. */
	if (!vg_in_isr(&g->view, c->o.site) || (v->flags & VG_FLAG_TAKEN) != 0)
		v->last_forced_epoch = v->epoch;
}

int request_promote(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct conductor *c = r->c;
	struct group *g = request_group(r);
	struct vg_view v;
	int rc;

	if (g == NULL || !g->known.view_seen || g->known.dropped ||
	    vg_site_index(&g->view, c->o.site) < 0)
		return request_group_refusal(r, g, r->group);
	if (s->again.v == 0) {
		s->again.v = clock_now(c->env->clock).v + NEWS_NS;
		rivals_withdraw(g); /* this command asks the other sites anew */
	}
	r->text[0] = '\0';
	rc = s->phase == REQ_NEW ? check_confirmed(r, g) : 0;
	if (rc < 0)
		return rc;
	if (g->view.primary == c->o.site && (g->open_phase != OPEN_DONE || handover_is_running(g)))
		return -ERR_AGAIN;
	if (g->view.primary == c->o.site && !vg_is_demoted(&g->view))
		return 0;
	rc = check_drained(r, g);
	if (rc < 0)
		return rc;
	rc = check_rivals(r, g);
	if (rc == -ERR_REFUSED) {
		rivals_withdraw(g);
		return rc;
	}
	if (g->view.primary == c->o.site || !handover_bypasses_quorum(g, c->o.site)) {
		if (!authority_may_decide(c->site.authority, &g->uuid))
			return request_fail(r, -ERR_AGAIN, "cannot promote group %s: no quorum",
					    g->name);
	} else if (is_connected(g, g->view.primary) && !survey_has_answer(g, g->view.primary)) {
		return -ERR_AGAIN; /* its answer follows the news that it was promoted again */
	}
	if (rc < 0)
		return rc;
	if (s->phase == REQ_NEW)
		conductor_event(c, EVENT_ROLE, g, "demoted", "primary", 0, 0,
				"an administrator requested the promotion");
	s->phase = REQ_ASKED;
	promoted_view(g, &v);
	handover_propose(g, &v);
	return -ERR_AGAIN;
}

REQUEST_KIND(REQUEST_DEMOTE, "role_args", request_demote, .while_demoted = true);
REQUEST_KIND(REQUEST_PROMOTE, "role_args", request_promote);

bool command_demote(struct conductor_request *r, const Adm__Demote *m)
{
	r->kind = REQUEST_DEMOTE;
	return true;
}

bool command_promote(struct conductor_request *r, const Adm__Promote *m)
{
	return request_take_fenced(request_of_kind(r, REQUEST_PROMOTE), m->fenced, m->n_fenced);
}
