/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a group's view may be acted on.
 *
 * After a start, the table of views can lag behind the quorum.  These predicates report how far it
 * is confirmed; engine/shard/core/currency.c explains the rules and acts on missing views.
 */

#include "engine/shard/state/group.h"

struct store_floor conductor_floor(const struct conductor *c, const struct uuid *group)
{
	struct store_floor floor;

	store_floor_get(c->store, group, &floor);
	return floor;
}

bool currency_is_established(const struct conductor *c)
{
	const struct authority_status *as = authority_status(c->site.authority);

	return authority_is_loaded(c->site.authority) &&
	       (as->alone || as->told || as->session != 0 || as->forgot);
}

const struct vg_view *currency_view(const struct conductor *c, const struct uuid *group)
{
	const struct vg_view *v = authority_view(c->site.authority, group);

	if (v == NULL || currency_is_established(c))
		return v;
	if ((v->flags & VG_FLAG_TAKEN) != 0 && v == authority_own_view(c->site.authority, group))
		return v;
	return conductor_floor(c, group).cfg != 0 ? v : NULL;
}

bool currency_confirms(const struct group *g)
{
	const struct authority *a = g->c->site.authority;

	if (g->open_epoch != 0)
		return true;
	if (!g->known.view_seen || g->view.cfg < g->floor.cfg || g->view.epoch < g->floor.epoch)
		return false;
	if (g->primary.heard_cfg == g->view.cfg || authority_is_held(a, &g->uuid))
		return true;
	if (g->primary.heard_cfg > g->view.cfg && !authority_has_quorum(a))
		return false;
	return currency_is_established(g->c) && authority_base_view(a, &g->uuid) != NULL;
}

bool currency_is_secondhand(const struct group *g)
{
	return authority_status(g->c->site.authority)->told &&
	       vg_site_index(&g->view, g->c->o.site) < 0 &&
	       (g->known.primary_cfg == 0 || g->view.cfg < g->known.primary_cfg);
}

bool group_is_current(const struct group *g)
{
	return g->open_phase == OPEN_DONE && g->eff.may_read &&
	       clock_now(g->c->env->clock).v < g->eff.lease_until.v;
}

uint32_t conductor_groups_at(const struct conductor *c, uint32_t site, const struct uuid *store)
{
	const struct vg_view *v;
	uint32_t count = 0;

	for (uint32_t i = 0; (v = authority_view_at(c->site.authority, i)) != NULL; i++) {
		int x = vg_site_index(v, site);

		count += x >= 0 && uuid_equal(&v->site[x].replica, store);
	}
	return count;
}
