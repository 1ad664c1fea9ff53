/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Registering groups with a recovered quorum.
 *
 * Every site that remembers a group searches the cluster for its copies, and quorum/rules/recovery.c tells
 * it whether it has the one to resume from.  That site proposes a view, which the quorum accepts only
 * while it has none.  Nothing is stored meanwhile, so a restart merely repeats the search.
 */
#include "engine/shard/controller/group_recovery.h"

#include <stdio.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/quorum/fsm/heads.h"
#include "engine/shard/controller/copy_search.h"

#define PROPOSE_NS (500 * MS_NS)
#define RIVAL_SEARCH_NS (5 * SEC_NS)

static uint32_t flags_of(const struct group *g, const struct replica_status *st)
{
	const struct conductor *c = g->c;
	bool intact = st->epoch.number != 0 && !st->has_hole && tenure_missing_bytes(g) == 0 &&
		      !c->stale.older && !vg_is_replaced(&g->view, c->o.site, &c->store_uuid);
	uint32_t flags = 0;

	if (intact && vg_is_sync(&g->view, c->o.site))
		flags |= RECOVERY_CANDIDATE;
	if (!intact && vg_in_isr(&g->view, c->o.site))
		flags |= RECOVERY_DAMAGED;
	if (st->epoch.site == c->o.site)
		flags |= RECOVERY_OPENER;
	if (g->view.config.ack == VG_ACK_RECEIVED && g->claim.whole &&
	    vg_in_isr(&g->view, c->o.site))
		flags |= RECOVERY_HAS_MEMORY;
	return flags;
}

struct recovery_copy group_recovery_copy(struct conductor *c, const struct uuid *group)
{
	const struct authority *a = c->site.authority;
	const struct group *g = conductor_group(c, group);
	const struct store_floor floor = conductor_floor(c, group);
	struct recovery_copy copy = {.floor_epoch = floor.epoch, .floor_cfg = floor.cfg};
	struct replica_status st;

	/* A group that has yet to take its first view gives no answer. */
	if (c->currency.established && !c->store_failed &&
	    (g == NULL || g->known.view_seen || authority_view(a, group) == NULL))
		copy.generation = authority_status(a)->generation;
	if (g == NULL)
		return copy;
	st = group_local_status(g);
	copy.epoch = st.epoch.number;
	copy.tail = st.tail.v;
	if (!g->known.view_seen)
		return copy;
	copy.floor_epoch = max_u64(floor.epoch, g->view.epoch);
	copy.floor_cfg = max_u64(floor.cfg, g->view.cfg);
	copy.flags = flags_of(g, &st);
	if (g->view.cfg >= floor.cfg)
		copy.sites = vg_sites(&g->view, UINT32_MAX);
	if (vg_is_primary(&g->view, c->o.site, c->incarnation) &&
	    !vg_is_replaced(&g->view, c->o.site, &c->store_uuid)) {
		copy.epoch = g->view.epoch;
		copy.tail = RECOVERY_TAIL_OPEN;
	}
	return copy;
}

static void gather_sites(struct group *g, const struct copy_reports *reports,
			 struct recovery_facts *f)
{
	const struct roster *r = authority_roster(g->c->site.authority);

	for (const struct roster_site *s = r->sites; s < r->sites + r->count; s++) {
		const struct copy_report *report = copy_report_of(reports, s->id);
		const struct peer_site *peer = conductor_peer(g->c, s->id);

		if (s->id == f->self) {
			f->accepts_loss = s->accepts_loss;
			continue;
		}
		f->sites[f->site_count++] = (struct recovery_site){
			.id = s->id,
			.distant = s->distant,
			.fenced = s->fenced && (peer == NULL || !peer_is_connected(peer)),
			.answered = report != NULL,
			.copy = report != NULL ? report->recovery : (struct recovery_copy){0},
		};
	}
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (roster_find(r, s->id) == NULL)
			f->sites[f->site_count++] =
				(struct recovery_site){.id = s->id, .fenced = true};
}

/* Without a placeholder, the group may be one that was deleted or has lost its name (R18). */
static enum registration check_identity(struct group *g, const struct copy_reports *reports,
					const struct recovery_facts *f, uint32_t *ret_site)
{
	const struct authority *a = g->c->site.authority;
	const char *name = recovery_newest_view(f)->name;
	const struct vg_view *named = authority_placeholder_named(a, name);
	const struct uuid mark = fsm_unconfirmed_deletion(&g->uuid);

	if (named == NULL)
		named = authority_view_by_name(a, name);
	if (named != NULL && !uuid_equal(&named->vg, &g->uuid)) {
		*ret_site = named->primary;
		return REGISTRATION_NAME_CONTESTED;
	}
	for (const struct copy_report *r = reports->of; r < reports->of + reports->count; r++) {
		*ret_site = r->site;
		if ((r->flags & COPY_DELETED) != 0)
			return REGISTRATION_MAYBE_DELETED;
		if ((r->flags & COPY_NAMESAKE) != 0 && f->placeholder == NULL)
			return REGISTRATION_NAME_CONTESTED;
	}
	return f->placeholder == NULL && !f->serving &&
			       (authority_status(a)->forgetful || authority_was_deleted(a, &mark))
		       ? REGISTRATION_MAYBE_DELETED
		       : REGISTRATION_ALLOWED;
}

static enum registration decide(struct group *g, struct recovery_facts *f,
				struct recovery_decision *ret)
{
	struct conductor *c = g->c;
	const struct copy_reports *reports =
		group_is_forgotten(g) && authority_roster(c->site.authority) != NULL
			? copy_search(c, &g->uuid, g->view.name, c->boot)
			: NULL;
	const struct head *noted = authority_head(c->site.authority, &g->uuid);
	enum registration identity;

	*ret = (struct recovery_decision){RECOVERY_AWAITS_SITE, 0};
	*f = (struct recovery_facts){
		.self = c->o.site,
		.view = &g->view,
		.placeholder = authority_placeholder(c->site.authority, &g->uuid),
		.own = group_recovery_copy(c, &g->uuid),
		.serving =
			group_is_current(g) && !handover_is_running(g) && !vg_is_demoted(&g->view),
		.nonce = (uint32_t)(c->boot.v / 1000),
		.mutant = c->o.mutant,
	};
	if (noted != NULL)
		f->noted = (struct copy_rank){noted->epoch, noted->commit.v, .site = noted->site};
	if (reports == NULL || f->own.generation == 0)
		return REGISTRATION_PENDING;
	identity = check_identity(g, reports, f, &ret->site);
	if (identity != REGISTRATION_ALLOWED)
		return identity;
	gather_sites(g, reports, f);
	*ret = recovery_decide(f);
	if (ret->verdict == RECOVERY_ELSEWHERE)
		return ret->site != 0 ? REGISTRATION_OUTDATED : REGISTRATION_PENDING;
	if (ret->verdict == RECOVERY_NEEDS_CONSENT)
		return REGISTRATION_NEEDS_CONSENT;
	return ret->verdict == RECOVERY_AWAITS_SITE ? REGISTRATION_SITE_SILENT
						    : REGISTRATION_ALLOWED;
}

enum registration group_recovery_obstacle(struct group *g, uint32_t *ret_site)
{
	struct recovery_decision decision;
	struct recovery_facts facts;
	enum registration result = decide(g, &facts, &decision);

	*ret_site = decision.site;
	return result;
}

static bool has_idle_replica(struct group *g)
{
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++) {
		const struct conductor_peer *link = group_contact(g, s->id);

		if (!vg_in_isr(&g->view, s->id) && link != NULL && link->up &&
		    group_source(g, s->id) == NULL)
			return true;
	}
	return false;
}

/* R22: a connected replica that does not attach may have followed another recovery. */
static void outrank_rivals(struct group *g)
{
	struct conductor *c = g->c;
	const struct vg_view *base = authority_base_view(c->site.authority, &g->uuid);
	struct mono_ns *due = &g->cluster->recovery.propose_at, now = clock_now(c->env->clock);
	const struct copy_reports *reports;
	struct vg_view v;

	if (authority_status(c->site.authority)->generation == 0 || now.v < due->v ||
	    g->view.last_forced_epoch == 0 || base == NULL || base->cfg != g->view.cfg ||
	    !group_is_current(g) || handover_is_running(g) || !has_idle_replica(g) ||
	    SEEDED_BUG(c->o.mutant, RECOVERY_MUTANT_STAY_BELOW))
		return;
	reports = copy_search(c, &g->uuid, g->view.name, *due);
	if (reports == NULL)
		return;
	due->v = now.v + RIVAL_SEARCH_NS;
	for (const struct copy_report *r = reports->of; r < reports->of + reports->count; r++) {
		if (vg_site_index(base, r->site) < 0 || !recovery_outrank(base, &r->recovery, &v))
			continue;
		if (authority_give_back(c->site.authority, &v) == 0)
			conductor_event(
				c, EVENT_EPOCH, g, "", "", 0, 0,
				"%s has followed another recovery of the quorum; opening a later "
				"epoch, in which it keeps its own writes as a branch",
				conductor_site_name(c, r->site));
		return;
	}
}

bool group_recovery_progress(struct group *g)
{
	struct conductor *c = g->c;
	uint64_t now = clock_now(c->env->clock).v;
	struct recovery_decision decision;
	struct recovery_facts facts;
	struct vg_view v;

	if (!authority_awaits_recovery(c->site.authority, &g->uuid)) {
		outrank_rivals(g);
		return false;
	}
	if (now < g->cluster->recovery.propose_at.v ||
	    decide(g, &facts, &decision) != REGISTRATION_ALLOWED)
		return true;
	g->cluster->recovery.propose_at.v = now + PROPOSE_NS;
	recovery_view(&facts, decision.verdict, c->incarnation, &v);
	if (authority_give_back(c->site.authority, &v) < 0 || g->cluster->recovery.cfg == v.cfg)
		return true;
	g->cluster->recovery.cfg = v.cfg;
	if (decision.verdict == RECOVERY_RESUME_WITH_LOSS)
		conductor_event(
			c, EVENT_LOSS, g, conductor_site_name(c, decision.site),
			conductor_site_name(c, c->o.site), 0, 0,
			"resuming after the quorum's recovery; an operator accepted the loss "
			"of any later writes at %s",
			conductor_site_name(c, decision.site));
	else
		conductor_event(c, EVENT_POLICY, g, "forgotten", "known", 0, 0,
				"registering group %.64s with the recovered quorum", v.name);
	return true;
}

bool group_recovery_facts(struct conductor *c, const struct vg_view *v, struct loss_facts *ret)
{
	const struct authority *a = c->site.authority;
	const struct uuid mark = fsm_unconfirmed_deletion(&v->vg);
	const char *fenced = NULL, *present = NULL;

	if (!vg_is_placeholder(v) && !authority_awaits_recovery(a, &v->vg))
		return false;
	for (const struct vg_site *x = v->site; x < v->site + v->site_count; x++) {
		const struct roster_site *s = roster_find(authority_roster(a), x->id);

		if (s != NULL && s->fenced)
			fenced = s->name;
		else if (s != NULL && x->mode == VG_SITE_SYNC)
			present = s->name;
	}
	if (!vg_is_placeholder(v) && authority_was_deleted(a, &mark)) {
		fenced = NULL; /* consent would not resume it, and `explain` here says why */
		present = conductor_site_name(c, c->o.site);
	}
	*ret = (struct loss_facts){.awaits_recovery = true, .fenced = fenced, .running = present};
	return true;
}
