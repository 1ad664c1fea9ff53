/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adoption.
 *
 * A store holds a group's data and history, but its sites and policies are in the quorum and in a
 * small file beside the store.  If those are gone, `group adopt` builds a view with this site alone
 * and holds it like a force-promoted group; taken.c registers it with the quorum when there is one.
 * Other copies follow once they are added again, and keep any writes of their own as a branch.
 *
 * When a site gains a quorum or more peers, the file survives but site ids may change.  Sites are
 * then recognized by the UUID of their store, and no command is needed.
 */
#include "engine/shard/ops/adopt.h"

#include <string.h>

#include "engine/base/allow.h"
#include "engine/base/err.h"
#include "engine/shard/controller/copy_search.h"
#include "engine/shard/controller/group_recovery.h"
#include "engine/shard/ops/former_copy.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_role.h"
#include "engine/shard/ops/unregistered.h"

#define ASSIGNED_ID_FIRST 32u /* below it, an id above those of the members is a distant site's */
#define REGISTER_NS (2 * SEC_NS) /* the longest wait for the quorum to register the group */
#define ANSWER_RESERVE_NS SEC_NS /* of a deadline, not spent on that wait */

static bool may_be_member(uint32_t site)
{
	return site <= QUORUM_MEMBERS_MAX || site >= ASSIGNED_ID_FIRST;
}

/* No other site has to agree on the in-sync set. */
static bool has_no_other_member(const struct vg_view *v)
{
	for (uint32_t i = 0; i < v->site_count; i++)
		if (v->site[i].id != v->primary && may_be_member(v->site[i].id))
			return false;
	return true;
}

static bool needs_new_home(struct group *g, const struct vg_view *own)
{
	const struct authority *a = g->c->site.authority;
	const struct authority_status *status = authority_status(a);

	if (!uuid_equal(&own->site[vg_site_index(own, own->primary)].replica, &g->c->store_uuid))
		return false;
	if ((own->flags & VG_FLAG_TAKEN) != 0)
		return vg_site_index(own, g->c->o.site) < 0;
	if (!has_no_other_member(own) || g->open_epoch != 0)
		return false;
	return status->alone || /* its authority file is missing, or was restored from a backup */
	       (authority_base_view(a, &g->uuid) == NULL && g->floor.cfg <= own->cfg &&
		(status->forming || group_is_forgotten(g)) && unregistered_may_register(g));
}

/* Track the store of each asynchronous replica, and follow it if its site id has changed. */
static void match_replicas(struct group *g)
{
	struct conductor *c = g->c;
	struct vg_view v = g->view;
	struct repl_peer_status peer;
	bool changed = false;

	for (const struct peer_site *p = c->peers; p < c->peers + c->peer_count; p++) {
		if (!group_peer(g, p->site)->up || group_link_status(g, p->site, &peer) < 0)
			continue;
		for (struct vg_site *s = v.site; s < v.site + v.site_count; s++) {
			bool same = uuid_equal(&s->replica, &peer.store);

			if (s->mode == VG_SITE_SYNC)
				continue;
			if (same ? vg_site_index(&v, p->site) >= 0 ||
					    conductor_peer(c, s->id) != NULL
				 : s->id != p->site || handover_durable_at(g, s).v == 0)
				continue;
			s->id = p->site;
			s->replica = peer.store;
			changed = true;
		}
	}
	v.cfg++;
	if (changed && authority_may_decide(c->site.authority, &g->uuid))
		handover_propose(g, &v);
}

bool adopt_progress(struct group *g)
{
	struct conductor *c = g->c;
	const struct vg_view *own = authority_own_view(c->site.authority, &g->uuid);
	struct vg_view v;

	(void)copy_choice_site(g); /* keeps the answer ready for `explain` */
	if (group_recovery_progress(g))
		return true;
	if (g->open_phase == OPEN_DONE && !vg_is_demoted(&g->view) &&
	    g->view.site_count > vg_sync_count(&g->view))
		match_replicas(g);
	if (own == NULL || own != authority_view(c->site.authority, &g->uuid) ||
	    replica_find(c->store, &g->uuid) == NULL || !needs_new_home(g, own))
		return false;
	v = *own;
	v.site[vg_site_index(&v, v.primary)].id = c->o.site;
	v.primary = c->o.site; /* of an earlier boot, so it is claimed as after any restart */
	v.epoch = (v.epoch > g->floor.epoch ? v.epoch : g->floor.epoch) + 1;
	v.cfg = (v.cfg > g->floor.cfg ? v.cfg : g->floor.cfg) + 1;
	if ((v.flags & VG_FLAG_TAKEN) == 0)
		v.flags |= VG_FLAGS_LOCAL | VG_FLAG_PLANNED;
	v.flags &= ~VG_FLAG_GIVEN;
	(void)!authority_own_put(c->site.authority, &v);
	return true;
}

bool conductor_group_is_unregistered(struct conductor *c, const char *name)
{
	const struct group *g = conductor_group_named(c, name, (uint32_t)strlen(name));

	return g != NULL && !g->known.view_seen && !g->known.dropped;
}

static int check_unmanaged(struct conductor_request *r, struct group *g)
{
	struct conductor *c = r->c;
	const struct vg_view *v = authority_view(c->site.authority, &g->uuid);

	if (v == NULL || group_is_forgotten(g) ||
	    (v->primary != c->o.site && conductor_peer(c, v->primary) == NULL) ||
	    (authority_status(c->site.authority)->alone && (v->flags & VG_FLAG_TAKEN) == 0))
		return 0;
	if (former_copy_may_be_last(g))
		return request_fail(
			r, -ERR_IN_USE,
			"cannot adopt group %s: it is still registered. To serve the copy "
			"at this site, run 'twinshore failover %s --to %s%s --on %s'",
			g->name, g->name, conductor_site_name(c, c->o.site),
			authority_has_quorum(c->site.authority) &&
					!handover_bypasses_quorum(g, c->o.site)
				? ""
				: " --without-quorum",
			conductor_site_name(c, c->o.site));
	if (vg_site_index(v, c->o.site) < 0)
		return request_fail(
			r, -ERR_IN_USE,
			"cannot adopt group %s: its primary is %s. To use the copy at this "
			"site, run 'twinshore clone %s@SNAPSHOT NAME --local --on %s'",
			g->name, conductor_site_name(c, v->primary), g->name,
			conductor_site_name(c, c->o.site));
	return request_fail(r, -ERR_IN_USE,
			    "cannot adopt group %s: this site is already one of its replicas. Run "
			    "'twinshore failover %s --to %s%s --on %s' instead",
			    g->name, g->name, conductor_site_name(c, c->o.site),
			    handover_bypasses_quorum(g, c->o.site) ? " --without-quorum" : "",
			    conductor_site_name(c, c->o.site));
}

static int state_risk(struct conductor_request *r, const struct group *g,
		      const struct replica_status *st)
{
	const struct copy_rank s = survey_newest(g);
	bool behind =
		copy_compare(s, (struct copy_rank){st->epoch.number, st->tail.v}) == COPY_AHEAD;
	char newest[WALL_TEXT_BYTES] = "an unknown time";

	if (st->newest.v != 0)
		wall_format_up(st->newest, newest);
	return request_fail(
		r, -ERR_REFUSED,
		"the copy of group %s here ends at %s, and %s %s newer data. Adoption resets "
		"its sites and policies and denies TCP clients until 'group set --allow off'. "
		"If no other site serves it, add --force",
		g->name, newest, behind ? conductor_site_name(r->c, s.site) : "another site",
		behind ? "has" : "may have");
}

struct vg_config adopt_config(const struct group *g)
{
	struct vg_config config = {.min_isr = 1,
				   .suspend_max_ms = (uint32_t)g->c->o.timers.suspend_max_ms};

	if (g->known.view_seen)
		memcpy(config.allow, g->view.config.allow, sizeof(config.allow));
	else
		allow_root_and_user(g->c->o.owner_uid, config.allow);
	return config;
}

static void propose_adoption(struct group *g, const struct replica_status *st)
{
	const struct conductor *c = g->c;
	struct vg_view v = {
		.vg = g->uuid,
		.cfg = g->view.cfg,
		.epoch = st->epoch.number > g->view.epoch ? st->epoch.number : g->view.epoch,
		.content_generation = (st->content_generation & UINT32_MAX) + 1,
		.flags = VG_FLAGS_LOCAL | VG_FLAG_DATA_LOSS,
		.site_count = 1,
		.site = {{.id = c->o.site, .mode = VG_SITE_SYNC}},
		.config = adopt_config(g),
	};

	memcpy(v.name, g->name, sizeof(v.name));
	v.epoch = survey_newest(g).epoch > v.epoch ? survey_newest(g).epoch : v.epoch;
	/* An archive has no cfg; the epoch is the best guess at the floors of other sites. */
	v.cfg = v.epoch > v.cfg ? v.epoch : v.cfg;
	taken_outrank(g, &v);
	vg_move(&v, c->o.site, c->incarnation, &c->store_uuid);
	v.last_forced_epoch = v.epoch;
	(void)!authority_own_put(c->site.authority, &v);
}

/* Moves and placement refuse the group until it is registered.  The adoption succeeds either way. */
static int await_registration(struct conductor_request *r, const struct group *g)
{
	const struct authority *a = r->c->site.authority;
	const struct request_state *s = request_state(r);
	uint64_t now = clock_now(r->c->env->clock).v;

	if (g == NULL || (g->view.flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN)) == 0 ||
	    !authority_has_quorum(a) || authority_status(a)->told)
		return 0;
	return now < s->again.v && now + ANSWER_RESERVE_NS < s->deadline.v ? -ERR_AGAIN : 0;
}

/* A site that does not know the group ignores the survey, but says so in a search. */
static bool others_have_answered(struct conductor_request *r, const struct group *g)
{
	const struct conductor *c = g->c;
	const struct copy_reports *reports;

	if (survey_is_complete(g))
		return true;
	reports = copy_search(g->c, &g->uuid, g->name, request_state(r)->began);
	if (reports == NULL)
		return false;
	for (const struct peer_site *p = c->peers; p < c->peers + c->peer_count; p++) {
		const struct copy_report *x = copy_report_of(reports, p->site);

		if (peer_is_connected(p) && !survey_has_answer(g, p->site) &&
		    (x == NULL || x->epoch != 0 || x->cfg != 0))
			return false;
	}
	return true;
}

static int request_adopt(struct conductor_request *r)
{
	struct conductor *c = r->c;
	struct request_state *s = request_state(r);
	struct group *g = request_group(r);
	const struct replica *replica = g != NULL ? replica_find(c->store, &g->uuid) : NULL;
	const struct vg_view *v;
	struct replica_status st;
	int rc;

	if (s->phase == REQ_WRITTEN)
		return await_registration(r, g);
	if (!authority_status(c->site.authority)->ready || (g != NULL && group_is_imported(g)))
		return -ERR_AGAIN;
	if (replica == NULL || g->known.dropped)
		return request_fail(r, -ERR_NOT_FOUND,
				    "cannot adopt group %s: it is not in this store", r->group);
	v = authority_view(c->site.authority, &g->uuid);
	if (v != NULL && vg_is_primary(v, c->o.site, c->incarnation)) {
		if (g->open_phase != OPEN_DONE)
			return -ERR_AGAIN;
		r->unchanged = s->phase == REQ_NEW;
		s->phase = REQ_WRITTEN;
		s->again.v = clock_now(c->env->clock).v + REGISTER_NS;
		return await_registration(r, g);
	}
	if (s->pass++ == 0)
		survey_start(g);
	if (!others_have_answered(r, g) || survey_delays_start(g) ||
	    clock_now(c->env->clock).v < s->again.v)
		return -ERR_AGAIN;
	replica_status(replica, &st);
	rc = check_unmanaged(r, g);
	if (rc == 0 && s->phase == REQ_NEW)
		rc = former_copy_check_others(r, g);
	if (rc < 0 || !r->force)
		return rc < 0 ? rc : state_risk(r, g, &st);
	if (s->phase == REQ_NEW)
		conductor_event(
			c, EVENT_LOSS, g, "unregistered", "adopted", 0, 0,
			"an administrator adopted the copy in this store, which ends at LSN %llu",
			(unsigned long long)st.tail.v);
	s->phase = REQ_ASKED;
	s->again.v = clock_now(c->env->clock).v + REQUEST_AGAIN_MS * MS_NS;
	propose_adoption(g, &st);
	return -ERR_AGAIN;
}

REQUEST_KIND(REQUEST_ADOPT, "", request_adopt);

bool command_group_adopt(struct conductor_request *r, const Adm__GroupAdopt *m)
{
	request_of_kind(r, REQUEST_ADOPT)->force = m->force;
	return true;
}
