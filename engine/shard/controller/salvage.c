/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetching the snapshots that only a retired replica has (PL16).
 *
 * The primary learns of them when that replica asks whether it may be deleted, and proposes the view
 * of plan_salvage.  The replica must catch up before it lists its snapshots, so the relocation waits
 * for as long as it is being sent data.  A snapshot may be impossible to copy, so we try each site once
 * per round, and double the pause between rounds.  The site reports what it keeps in the meantime.
 */
#include "engine/shard/controller/salvage.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/controller/cluster.h"

#define ATTACH_NS (30 * SEC_NS) /* for a site that is not being sent anything */
#define ROUND_NS (60 * SEC_NS)
#define DOUBLINGS_MAX 10u

bool salvage_request(struct group *g, uint32_t site)
{
	struct salvage *s = &g->cluster->salvage;
	uint64_t now = clock_now(g->c->env->clock).v;
	struct vg_view next;
	struct vg_cmd cmd;

	if (now >= s->retry_at.v)
		s->tried = (struct site_set){0};
	if (site_set_has(&s->tried, site) || !plan_salvage(&g->view, site, &next))
		return false;
	cmd = cluster_change(&g->view, &next);
	if (authority_propose(g->c->site.authority, &cmd, 1) < 0)
		return false; /* the site asks again */
	if (s->tried.count == 0)
		s->retry_at.v = now + (ROUND_NS << min_u64(s->rounds++, DOUBLINGS_MAX));
	(void)site_set_add(&s->tried, site);
	s->site = site;
	s->expires.v = now + ATTACH_NS;
	conductor_event(g->c, EVENT_POLICY, g, "placement", "copying", 0, 0,
			"fetching the snapshots that only the replaced replica at %s has",
			conductor_site_name(g->c, site));
	return true;
}

static bool is_catching_up(const struct group *g, uint32_t site)
{
	const struct repl_source *source = group_source(g, site);
	struct repl_source_status status = {.state = REPL_CLOSED};

	if (source != NULL)
		repl_source_status(source, &status);
	return status.state == REPL_STAGING || status.state == REPL_CATCHING_UP;
}

bool salvage_awaits_list(struct group *g)
{
	const struct vg_relocation *r = &g->view.config.relocation;
	struct salvage *s = &g->cluster->salvage;
	uint64_t now = clock_now(g->c->env->clock).v;

	if (s->site == 0 || r->from != s->site || r->to != g->c->o.site ||
	    SEEDED_BUG(g->c->o.mutant, PLAN_MUTANT_SALVAGE_UNLISTED))
		return false;
	if (is_catching_up(g, s->site))
		s->expires.v = now + ATTACH_NS;
	return now < s->expires.v && !group_knows_snapshots_of(g, s->site);
}
