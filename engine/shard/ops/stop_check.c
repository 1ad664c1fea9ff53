/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathering the facts for `site safe-to-stop` (PL17).
 *
 * The answer must not depend on the site that gives it, so the facts come from the sites that they
 * concern: the one to be stopped, and those that remain (engine/shard/controller/site_links.c).  A site that
 * cannot hear one of them, although another site can, refuses to answer.  So does one that hears no
 * in-sync site of an affected group.  The site to be stopped can always answer, because a peer that it
 * does not hear is of no use to its groups.
 */
#include "engine/shard/ops/stop_check.h"

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/controller/cluster_summary.h"
#include "engine/shard/controller/site_links.h"
#include "engine/shard/ops/request.h"
#include "proto/deleted.h"

#define ANSWERS_NS SEC_NS

/* From the sessions of this site, which tells nothing about the links between other members. */
static bool sees_majority_without(const struct conductor *c, uint32_t site)
{
	const struct authority_status *q = authority_status(c->site.authority);
	uint32_t voters = 0, remaining = 0;

	if (q->foreign || q->alone || q->told)
		return !q->read_only;
	for (const struct authority_member *m = q->member; m < q->member + q->member_count; m++) {
		voters += !m->joining;
		remaining += m->id != site && authority_member_can_vote(q, m);
	}
	return remaining > voters / 2;
}

/* A voter that is reached through a relay can have a fault that only its neighbors know. */
static bool enough_voters_can_write(const struct conductor *c, uint32_t site)
{
	const struct authority_status *q = authority_status(c->site.authority);
	uint32_t voters = 0, remaining = 0;

	for (const struct authority_member *m = q->member; m < q->member + q->member_count; m++) {
		voters += !m->joining;
		remaining += !m->joining && m->id != site && m->disk_fault == DISK_FAULT_NONE;
	}
	return q->foreign || remaining > voters / 2;
}

static bool has_answered(struct conductor *c, const struct stop_check *check, uint32_t site)
{
	struct site_links links;

	return site_links_of(c, site, check->asked, &links);
}

/* This site hears nothing from it, but another one has a session with it. */
static bool is_hidden(struct conductor *c, const struct stop_check *check, uint32_t site)
{
	struct site_links links;

	if (has_answered(c, check, site))
		return false;
	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++)
		if (site_links_of(c, s->site, check->asked, &links) &&
		    site_links_include(&links, site))
			return true;
	return false;
}

/* Whether `site` could get a decision of the quorum after the stop. */
static bool keeps_quorum(struct conductor *c, const struct stop_check *check, uint32_t site)
{
	const struct authority_status *q = authority_status(c->site.authority);
	struct site_links links;

	if (q->alone || q->told || SEEDED_BUG(c->o.mutant, PLAN_MUTANT_STOP_OWN_LINKS) ||
	    !site_links_of(c, site, check->asked, &links))
		return sees_majority_without(c, check->site);
	return links.quorum.has_majority && !site_set_has(&links.quorum.needs, check->site) &&
	       enough_voters_can_write(c, check->site);
}

static bool any_site_keeps_quorum(struct conductor *c, const struct stop_check *check)
{
	bool any_remains = false;

	for (const struct conductor_site *s = c->site.sites; s < c->site.sites + c->o.site_count;
	     s++) {
		if (s->id == check->site || s->is_distant || !has_answered(c, check, s->id))
			continue;
		if (keeps_quorum(c, check, s->id))
			return true;
		any_remains = true;
	}
	return !any_remains && sees_majority_without(c, check->site);
}

/* A site whose answer is needed, but that this one cannot hear; 0: none. */
static uint32_t find_hidden_site(struct conductor *c, const struct stop_check *check)
{
	const struct vg_view *v;

	if (check->site == c->o.site)
		return 0;
	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++) {
		if (!is_hidden(c, check, s->site))
			continue;
		if (s->site == check->site)
			return s->site;
		for (uint32_t i = 0; (v = authority_view_at(c->site.authority, i)) != NULL; i++)
			if (vg_in_isr(v, s->site) && vg_in_isr(v, check->site))
				return s->site;
	}
	return 0;
}

/* A group that could survive the stop, but whose in-sync sites are all down or all beyond a partition. */
static const struct vg_view *find_unheard_group(struct conductor *c, const struct stop_check *check)
{
	const struct vg_view *v;

	for (uint32_t i = 0; (v = authority_view_at(c->site.authority, i)) != NULL; i++) {
		struct site_set members = vg_sites(v, v->isr);
		bool heard = false;

		if (members.count < 2 || !vg_in_isr(v, check->site) ||
		    is_deleted_group_name(v->name, &v->vg))
			continue;
		for (uint32_t k = 0; k < members.count; k++)
			heard |= has_answered(c, check, members.ids[k]);
		if (!heard)
			return v;
	}
	return NULL;
}

static bool has_deleted_store(struct conductor *c, uint32_t site)
{
	return cluster_restart_fault(c, site) == RESTART_FAULT_STORE_DELETED;
}

int stop_check_await(struct conductor_request *r, struct stop_check *check)
{
	struct conductor *c = r->c;
	struct mono_ns now = clock_now(c->env->clock);
	const struct vg_view *unheard;
	uint32_t hidden;

	if (check->asked.v == 0)
		check->asked = now;
	if (!authority_status(c->site.authority)->told && !site_links_refresh(c, check->asked) &&
	    now.v < check->asked.v + ANSWERS_NS &&
	    now.v + SEC_NS / 2 < request_state(r)->deadline.v)
		return -ERR_AGAIN;
	hidden = find_hidden_site(c, check);
	if (hidden != 0) {
		r->hint = "Ask the site that you want to stop, with --on.";
		return request_fail(r, -ERR_UNREACHABLE,
				    "cannot tell whether %s can be stopped: %s does not reach %s, "
				    "which other sites do",
				    conductor_site_name(c, check->site),
				    conductor_site_name(c, c->o.site),
				    conductor_site_name(c, hidden));
	}
	unheard = find_unheard_group(c, check);
	if (unheard != NULL) {
		r->hint = "Ask the site that you want to stop, with --on.";
		return request_fail(
			r, -ERR_UNREACHABLE,
			"cannot tell whether %s can be stopped: %s reaches no in-sync site of "
			"group %s",
			conductor_site_name(c, check->site), conductor_site_name(c, c->o.site),
			unheard->name);
	}
	check->keeps_majority = any_site_keeps_quorum(c, check);
	check->loses_store = has_deleted_store(c, check->site);
	return 0;
}

/* False only if one of the two sites says so. */
static bool are_connected(struct conductor *c, const struct stop_check *check, uint32_t a,
			  uint32_t b)
{
	struct site_links of_a, of_b;

	return (!site_links_of(c, a, check->asked, &of_a) || site_links_include(&of_a, b)) &&
	       (!site_links_of(c, b, check->asked, &of_b) || site_links_include(&of_b, a));
}

/* Two secondaries need their link only when one of them must succeed the primary. */
static bool needs_link(const struct vg_view *v, uint32_t stopping, uint32_t a, uint32_t b)
{
	return v->primary == stopping || v->primary == a || v->primary == b;
}

/* A secondary cannot ask a peer that it does not reach, so no site counts on that peer for its stop. */
static bool is_cut_from_stopping_secondary(struct conductor *c, const struct stop_check *check,
					   const struct vg_view *v, uint32_t site)
{
	return site != check->site && site != v->primary && check->site != v->primary &&
	       vg_in_isr(v, check->site) && has_answered(c, check, check->site) &&
	       !are_connected(c, check, site, check->site);
}

static struct site_set available_members(struct conductor *c, const struct stop_check *check,
					 const struct vg_view *v)
{
	const struct site_set working = cluster_available_sites(c, v);
	struct site_set members = vg_sites(v, v->isr), available = {0};

	for (const uint16_t *id = members.ids; id < members.ids + members.count; id++)
		if (has_answered(c, check, *id)
			    ? site_set_has(&working, *id) &&
				      !is_cut_from_stopping_secondary(c, check, v, *id)
			    : !vg_in_isr(v, check->site) && is_hidden(c, check, *id))
			site_set_add(&available, *id);
	return available;
}

enum plan_stop stop_check_group(struct conductor *c, const struct stop_check *check,
				const struct vg_view *v)
{
	struct plan_stop_facts f = {.site = check->site,
				    .available = available_members(c, check, v),
				    .keeps_majority = check->keeps_majority,
				    .loses_store = check->loses_store,
				    .peers_lose_stores = true};
	const uint16_t *end = f.available.ids + f.available.count;
	enum plan_stop stop;

	f.peer_lacks_snapshots = summary_is_incomplete(c, v, vg_peers(v, check->site).ids[0]);
	f.peers_lack_data = summary_needs_site(c, v, check->site);
	for (const uint16_t *a = f.available.ids; a < end; a++) {
		f.peers_lose_stores &= *a == check->site || has_deleted_store(c, *a);
		f.member_loses_quorum |= *a != check->site && has_answered(c, check, *a) &&
					 !keeps_quorum(c, check, *a);
		for (const uint16_t *b = f.available.ids; b < a; b++)
			f.members_disconnected |= needs_link(v, check->site, *a, *b) &&
						  !are_connected(c, check, *a, *b);
	}
	stop = plan_stop(v, &f);
	if (stop < PLAN_STOP_ONLY_COPY && vg_in_isr(v, check->site) &&
	    (authority_has_lost(c->site.authority, &v->vg) ||
	     (v->flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN)) != 0))
		return PLAN_STOP_NO_MAJORITY;
	return stop;
}
