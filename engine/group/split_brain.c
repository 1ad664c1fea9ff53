/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Split brain.
 *
 * If a site is force-promoted while the old primary is only cut off, both accept writes.  At first
 * contact the older epoch stops and keeps its writes as a branch snapshot.  What happens to those
 * writes is an administrator's decision, so that site reports the split brain until its branches
 * are deleted or it restarts.  The other site reports it until its rival has stopped.
 */
#include "engine/group/split_brain.h"

#include <stdio.h>

#include "engine/group/features.h"
#include "proto/record_snap.h"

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
			"'twinshore explain %s' there",
			conductor_site_name(c, rival),
			conductor_site_name(c, lost ? c->o.site : rival), g->name);
	g->features->split = (struct split_brain){
		.rival = rival, .lost = lost, .heard = clock_now(c->env->clock)};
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

bool split_brain_describe(struct group *g, char *text, size_t bytes)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);
	const char *rival = conductor_site_name(g->c, g->features->split.rival);
	struct snapshot_info info, branch = {0};

	for (uint32_t i = 0;
	     g->features->split.lost && r != NULL && replica_snapshot_at(r, i, &info); i++)
		if ((info.flags & RECORD_SNAP_BRANCH) != 0)
			branch = info;
	if (branch.name[0] != '\0')
		snprintf(
			text, bytes,
			"split brain: this site also accepted writes and now follows %s; recover what "
			"you need from its branch, then run 'twinshore snapshot delete %s@%s'",
			rival, g->name, branch.name);
	else if (!g->features->split.lost && rival_is_heard(g))
		snprintf(
			text, bytes,
			"split brain: %s also acted as primary; run 'twinshore explain %s' there, and "
			"stop it if it is still serving",
			rival, g->name);
	else if (namesake_site(g) != 0)
		snprintf(
			text, bytes,
			"split brain: %s serves a different group with this name; save what you need, "
			"then run 'twinshore group delete %s --force' on one of the two sites",
			conductor_site_name(g->c, namesake_site(g)), g->name);
	else
		return false;
	return true;
}
