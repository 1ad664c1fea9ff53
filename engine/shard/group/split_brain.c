/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Split brain.
 *
 * If a site is force-promoted while the old primary is only cut off, both accept writes.  At first
 * contact the older epoch stops and keeps its writes as a branch snapshot.  What happens to those
 * writes is an administrator's decision, so that site reports the split brain until its branches
 * are deleted.  A mark among the store's floors carries that across restarts.  The other site reports
 * a split brain until its rival has stopped, and then names the site that holds the branch.
 */
#include "engine/shard/group/split_brain.h"

#include <stdio.h>

#include "engine/shard/group/features.h"
#include "engine/store/floors.h"
#include "engine/store/snapshot_catalog.h"
#include "proto/record_snap.h"

#define W_RECORD (1u << 21) /* of the group */
#define LOOK_NS SEC_NS
#define RIVAL_SILENT_NS (2 * SEC_NS)

static bool rival_is_heard(const struct group *g)
{
	return g->features->split.rival != 0 &&
	       clock_now(g->c->env->clock).v < g->features->split.heard.v + RIVAL_SILENT_NS;
}

void split_brain_seen(struct group *g, uint32_t rival, bool lost)
{
	struct conductor *c = g->c;

	if (!rival_is_heard(g) || g->features->split.lost != lost)
		conductor_event(
			c, EVENT_LOSS, g, "primary", "split brain", 0, 0,
			"split brain with %s: %s stops and keeps its writes as a branch; run "
			"'twinshore explain %s --on %s'",
			conductor_site_name(c, rival),
			conductor_site_name(c, lost ? c->o.site : rival), g->name,
			conductor_site_name(c, lost ? c->o.site : rival));
	g->features->split.rival = rival;
	g->features->split.lost = lost;
	g->features->split.heard = clock_now(c->env->clock);
	op_wake(&g->op);
}

void split_brain_load(struct group *g)
{
	struct split_brain *s = &g->features->split;

	s->rival = store_split_brain_get(g->c->store, &g->uuid);
	s->lost = s->recorded = s->rival != 0;
}

static bool newest_branch(const struct group *g, struct snapshot_info *ret)
{
	const struct replica *r = group_replica(g);
	struct snapshot_info info;
	bool found = false;

	for (uint32_t cursor = 0; r != NULL && replica_snapshot_next(r, &cursor, &info);) {
		if ((info.flags & RECORD_SNAP_BRANCH) != 0) {
			*ret = info;
			found = true;
		}
	}
	return found;
}

static void keep_mark(struct group *g)
{
	struct split_brain *s = &g->features->split;

	if (s->recorded == s->lost || completion_armed(&s->record_done) || g->c->stopping)
		return;
	s->recorded = s->lost;
	if (s->lost) {
		completion_arm(&s->record_done, &g->op, W_RECORD);
		store_split_brain_set(g->c->store, &g->uuid, s->rival, &s->record_done);
	} else {
		store_split_brain_forget(g->c->store, &g->uuid);
		conductor_request_floor_write(g->c);
	}
}

void split_brain_progress(struct group *g)
{
	struct split_brain *s = &g->features->split;
	uint64_t now = clock_now(g->c->env->clock).v;
	const struct replica *r = group_replica(g);
	struct snapshot_info branch;

	if (now >= s->look_at.v) {
		bool split = s->lost && newest_branch(g, &branch);

		s->look_at.v = now + LOOK_NS;
		s->notices = split ? NOTICE_SPLIT_BRAIN : 0;
		if (r != NULL && replica_branch_find(r, BRANCH_KEEP_SUFFIX, &branch))
			s->notices |= NOTICE_KEPT_BRANCH;
		if (r != NULL && replica_branch_find(r, "", &branch))
			s->notices |= NOTICE_ANY_BRANCH;
		/* Once it has the winner's history, any branch has been made. */
		if (!split && g->known.view_seen && !rival_is_heard(g) &&
		    group_local_status(g).epoch.number >= g->view.last_forced_epoch)
			s->lost = false;
	}
	if (g->known.dropped)
		s->lost = false;
	keep_mark(g);
}

void split_brain_told(struct group *g, uint32_t site, uint32_t notices)
{
	struct split_brain *s = &g->features->split;

	if ((notices & NOTICE_ANY_BRANCH) == 0)
		site_set_remove(&s->with_branches, site);
	else if (vg_site_index(&g->view, site) >= 0 && s->with_branches.count < SITES_MAX)
		site_set_add(&s->with_branches, site);
	notices &= NOTICE_SPLIT_BRAIN | NOTICE_KEPT_BRANCH;
	if (notices == 0 && site != s->notice_site)
		return;
	s->notice_site = notices != 0 ? site : 0;
	s->site_notices = notices;
}

void split_brain_namesake(struct group *g, const struct vg_view *other)
{
	if (g == NULL || g->open_epoch == 0 || other->primary == g->c->o.site)
		return;
	g->features->split.namesake = other->primary;
	g->features->split.namesake_heard = clock_now(g->c->env->clock);
}

static uint32_t namesake_site(const struct group *g)
{
	const struct vg_view *named = authority_view_by_name(g->c->site.authority, g->name);

	if (g->open_epoch != 0 && named != NULL && !uuid_equal(&named->vg, &g->uuid))
		return named->primary;
	return clock_now(g->c->env->clock).v < g->features->split.namesake_heard.v + RIVAL_SILENT_NS
		       ? g->features->split.namesake
		       : 0;
}

void split_brain_status(struct group *g, struct group_status *status)
{
	const struct split_brain *s = &g->features->split;
	const struct replica *r = group_replica(g);
	struct group_outlook *o = &status->outlook;
	struct snapshot_info branch;

	if (s->lost && newest_branch(g, &branch))
		o->split = SPLIT_LOST;
	else if (!s->lost && rival_is_heard(g))
		o->split = SPLIT_WON;
	else if (namesake_site(g) != 0)
		o->split = SPLIT_NAME;
	o->rival = o->split == SPLIT_NAME ? namesake_site(g) : s->rival;
	status->split_brain = o->split != SPLIT_NONE;
	if (o->split == SPLIT_LOST ||
	    (r != NULL && replica_branch_find(r, BRANCH_KEEP_SUFFIX, &branch)))
		snprintf(o->branch, sizeof(o->branch), "%s", branch.name);
	for (struct group_peer_status *p = status->peers; p < status->peers + status->peer_count;
	     p++)
		p->has_branch =
			site_set_has(&s->with_branches, p->site) || p->site == s->notice_site;
	if (s->notice_site != 0 && vg_site_index(&g->view, s->notice_site) >= 0) {
		o->branch_site = s->notice_site;
		o->branch_of_split = (s->site_notices & NOTICE_SPLIT_BRAIN) != 0;
	}
}
