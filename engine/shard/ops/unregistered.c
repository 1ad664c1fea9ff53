/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Groups that this site remembers and the quorum does not know.
 *
 * Two paths register such a group without a command: adopt.c for one that has no other member, and
 * shard/core/forgotten.c for the rest.  Both ask here first.  We gather the facts from the quorum and
 * from a search of the cluster, and quorum/rules/registration.c decides (R18).
 */
#include "engine/shard/ops/unregistered.h"

#include <stdio.h>

#include "engine/base/saturate.h"
#include "engine/quorum/rules/registration.h"
#include "engine/shard/controller/copy_search.h"
#include "engine/shard/controller/group_recovery.h"

#define CONNECT_NS (3 * SEC_NS) /* that a former standalone site waits for the others */

/* A distant site becomes primary only with an epoch that outranks any registration. */
static uint32_t silent_site(const struct group *g, const struct copy_reports *reports)
{
	const struct conductor *c = g->c;

	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++) {
		if (conductor_site_is_distant(c, s->site))
			continue;
		if (!peer_is_connected(s))
			return s->site;
		if (reports != NULL && copy_report_of(reports, s->site) == NULL)
			return s->site;
	}
	return 0;
}

/* J17: a registration opens the group without a claim, so it has to give a distant replica the same time. */
static bool awaits_distant_site(const struct group *g, const struct copy_reports *reports)
{
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (!g->claim.whole && conductor_site_is_distant(g->c, s->id) &&
		    copy_report_of(reports, s->id) == NULL && peer_journals_awaits(g, s->id))
			return true;
	return false;
}

/* A distant site receives only committed records, and a crash can lose its note of their commit. */
static uint64_t committed_end(const struct group *g, const struct copy_report *r)
{
	return conductor_site_is_distant(g->c, r->site) ? max_u64(r->commit.v, r->recovery.tail)
							: r->commit.v;
}

static void take_reports(struct group *g, const struct vg_view *own,
			 const struct copy_reports *reports, struct registration_facts *f)
{
	const struct replica_status local = group_local_status(g);
	struct copy_rank newest = {local.epoch.number, local.tail.v};

	f->asked = !awaits_distant_site(g, reports);
	f->silent = silent_site(g, reports);
	for (const struct copy_report *r = reports->of; r < reports->of + reports->count; r++) {
		const struct copy_rank committed = {r->epoch, committed_end(g, r), .site = r->site};

		if (r->epoch != 0 && copy_compare(committed, newest) == COPY_AHEAD)
			newest = committed;
		if ((r->flags & COPY_EXCLUDES) != 0 && r->cfg > own->cfg && r->cfg > g->floor.cfg)
			f->newer = r->site;
		if ((r->flags & COPY_DELETED) != 0)
			f->deleted = r->site;
		if ((r->flags & COPY_NAMESAKE) != 0)
			f->namesake = r->site;
		/* The list of sites here may be as old as the view. */
		if (r->highest_site != g->c->o.site && !conductor_site_is_distant(g->c, r->site) &&
		    conductor_peer(g->c, r->highest_site) == NULL)
			f->silent = r->highest_site;
	}
	if (newest.site != 0)
		f->newer = newest.site;
}

static struct registration_facts gather(struct group *g)
{
	struct conductor *c = g->c;
	const struct vg_view *own = authority_own_view(c->site.authority, &g->uuid);
	const struct vg_view *former = authority_standalone_view(c->site.authority, &g->uuid);
	struct registration_facts f = {
		.standalone =
			former != NULL && own->cfg <= former->cfg && g->floor.cfg <= former->cfg,
		.confirmed = group_is_forgotten(g),
		.forgetful = authority_status(c->site.authority)->forgetful,
		.silent = silent_site(g, NULL),
		.mutant = c->o.mutant,
	};
	const struct copy_reports *reports;

	if (registration_decide(&f) != REGISTRATION_PENDING || (!f.standalone && !f.confirmed) ||
	    (f.silent != 0 && clock_now(c->env->clock).v < c->boot.v + CONNECT_NS))
		return f;
	reports = copy_search(c, &g->uuid, own->name, c->boot);
	if (reports != NULL)
		take_reports(g, own, reports, &f);
	return f;
}

bool unregistered_may_register(struct group *g)
{
	const struct registration_facts f = gather(g);

	return registration_decide(&f) == REGISTRATION_ALLOWED;
}

static enum unregistered silence_of(struct conductor *c, uint32_t site)
{
	const struct peer_site *peer = conductor_peer(c, site);

	if (peer == NULL)
		return UNREGISTERED_SITE_UNLISTED;
	return peer_is_connected(peer) ? UNREGISTERED_STORE_CLOSED : UNREGISTERED_SITE_SILENT;
}

static enum registration obstacle_of(struct group *g, uint32_t *ret_site)
{
	struct registration_facts f;
	enum registration result;

	if (authority_awaits_recovery(g->c->site.authority, &g->uuid))
		return group_recovery_obstacle(g, ret_site);
	f = gather(g);
	result = registration_decide(&f);
	*ret_site = result == REGISTRATION_OUTDATED	    ? f.newer
		    : result == REGISTRATION_NAME_CONTESTED ? f.namesake
							    : f.silent;
	return result;
}

void unregistered_status(struct group *g, struct group_status *s)
{
	if (!group_is_forgotten(g) || (s->state != GROUP_SUSPENDED && s->state != GROUP_STARTING))
		return;
	s->state = GROUP_SUSPENDED; /* also if the site's own file is behind the floor */
	switch (obstacle_of(g, &s->outlook.unregistered_site)) {
	case REGISTRATION_SITE_SILENT:
		s->outlook.unregistered = silence_of(g->c, s->outlook.unregistered_site);
		break;
	case REGISTRATION_OUTDATED:
		s->outlook.unregistered = UNREGISTERED_OUTDATED;
		break;
	case REGISTRATION_MAYBE_DELETED:
		s->outlook.unregistered = UNREGISTERED_MAYBE_DELETED;
		break;
	case REGISTRATION_NAME_CONTESTED:
		s->outlook.unregistered = UNREGISTERED_NAME_CONTESTED;
		break;
	case REGISTRATION_NEEDS_CONSENT:
		s->outlook.unregistered = UNREGISTERED_NEEDS_CONSENT;
		break;
	case REGISTRATION_ALLOWED:
	case REGISTRATION_PENDING:
		forgotten_status(g, &s->outlook);
		break;
	}
}
