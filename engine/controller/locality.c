/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Locating the clients of a group.
 *
 * `attach` sends its host ID in the NBD handshake, and each site has its own in its reports.  A client
 * is at the site with the same ID.  One that sends none, or that might not find the next primary, is at
 * no site, and so keeps the role where it is.  engine/plan/locality.c decides from these observations.
 */
#include "engine/controller/locality.h"

#include "engine/base/seeded_bug.h"
#include "engine/controller/unreliable.h"
#include "engine/volume/activity.h"

struct census {
	uint64_t host;
	bool scattered, resumed;
};

static uint64_t now_ms(const struct group *g)
{
	return clock_now(g->c->env->clock).v / MS_NS;
}

/* Readers of snapshots count only if they could not reconnect. */
static void count_client(void *arg, const struct volume_activity *v,
			 const struct client_activity *client)
{
	struct census *found = arg;

	if (client == NULL || (v->snapshot_uuid != NULL && client->follows))
		return;
	found->scattered |= !client->follows || client->fixed_sites || client->host == 0 ||
			    (found->host != 0 && found->host != client->host);
	found->resumed |= client->resumed;
	found->host = client->host;
}

static struct plan_clients locate_clients(struct group *g)
{
	const struct vg_peers peers = vg_peers(&g->view, g->c->o.site);
	struct census found = {0};
	struct plan_clients ret;
	uint32_t seconds;

	activity_visit(g, count_client, &found);
	ret = (struct plan_clients){.resumed = found.resumed};
	if (found.scattered && !SEEDED_BUG(g->c->o.mutant, PLAN_MUTANT_LOCALITY_ANY_CLIENT))
		found.host = 0;
	if (found.host != 0 && found.host == cluster_host(g->c, g->c->o.site))
		ret.site = g->c->o.site;
	for (uint32_t i = 0; i < peers.count; i++) {
		uint32_t site = peers.ids[i];

		if (ret.site == 0 && found.host != 0 && found.host == cluster_host(g->c, site))
			ret.site = site;
		if (vg_in_isr(&g->view, site) &&
		    (cluster_mode(g->c, site, &seconds) == SITE_MODE_NORMAL ||
		     SEEDED_BUG(g->c->o.mutant, PLAN_MUTANT_LOCALITY_ANY_MODE)))
			site_set_add(&ret.normal, site);
	}
	return ret;
}

void locality_observe(struct group *g)
{
	struct plan_locality *l = &g->cluster->locality;
	const struct plan_clients clients = locate_clients(g);
	uint32_t held = l->held;

	plan_locality_update(l, &clients, now_ms(g), g->c->o.mutant);
	if (l->held != 0 && l->held != held)
		conductor_event(
			g->c, EVENT_POLICY, g, "locality", "held", 0, 0,
			"the clients run at %s, but the primary stays after this switchover",
			conductor_site_name(g->c, l->held));
}

static bool is_fit(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = group_peer(g, site);

	if (p == NULL || site_set_has(&g->send.paused, site))
		return false;
	return (!link_is_unreliable(g->c, p) && !health_is_sick(&p->health.peer) &&
		!p->health.peer.on_probation) ||
	       SEEDED_BUG(g->c->o.mutant, PLAN_MUTANT_LOCALITY_TO_SICK);
}

uint32_t locality_target(struct group *g)
{
	uint32_t site = g->cluster->locality.due;

	return site != 0 && is_fit(g, site) && locate_clients(g).site == site ? site : 0;
}

void locality_attempted(struct group *g, uint32_t site)
{
	plan_locality_attempted(&g->cluster->locality, now_ms(g));
	conductor_event(g->c, EVENT_ROLE, g, "primary", "draining", 0, 0,
			"switching over to %s, where all clients run (--locality client)",
			conductor_site_name(g->c, site));
}
