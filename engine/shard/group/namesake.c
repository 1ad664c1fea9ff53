/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two groups with one name.
 *
 * A quorum keeps its names unique, but a replica can outlive the quorum or hear from two of them.  The
 * site's own file is the referee, because it is durable and admits each name once: the group that it
 * lists keeps the name, and any other is addressed as NAME-XXXXXXXX.
 *
 * If the authority of the listed group announces another group of that name, as a primary does after it
 * was reinstalled, it has lost the listed one.  We then rename that one in the file, which passes the
 * name on.  Its data is untouched.
 */
#include <string.h>

#include "engine/shard/group/features.h"

static bool is_superseded_by(struct conductor *c, const struct vg_view *holder,
			     const struct vg_view *v)
{
	const struct authority *a = c->site.authority;
	const struct group *g = conductor_group(c, &holder->vg);

	if (authority_is_held(a, &holder->vg) || (g != NULL && g->open_epoch != 0) ||
	    vg_is_primary(holder, c->o.site, c->incarnation) || !currency_is_established(c))
		return false;
	if (holder->primary == v->primary)
		return true;
	/* A member's quorum knows v, so it has forgotten the holder. */
	return !authority_status(a)->told && (holder->flags & VG_FLAG_TAKEN) == 0 &&
	       v == authority_base_view(a, &v->vg) && authority_base_view(a, &holder->vg) == NULL;
}

bool namesake_contest(struct conductor *c, const struct vg_view *v)
{
	const struct vg_view *own = authority_own_view(c->site.authority, &v->vg), *holder;
	struct vg_view renamed;

	if (own != NULL && strcmp(own->name, v->name) == 0)
		return false;
	holder = authority_own_named(c->site.authority, v->name);
	if (holder == NULL || uuid_equal(&holder->vg, &v->vg))
		return false;
	if (!is_superseded_by(c, holder, v))
		return true;
	renamed = *holder;
	renamed.cfg++;
	uuid_qualify_name(&holder->vg, holder->name, renamed.name, sizeof(renamed.name));
	if (authority_own_put(c->site.authority, &renamed) < 0)
		conductor_request_review(c); /* look again */
	return true;
}

bool namesake_is_superseded(const struct group *g)
{
	size_t length = strlen(g->view.name);

	return g->known.view_seen && g->view.primary != g->c->o.site &&
	       g->primary.heard_cfg < g->view.cfg && length > 9 &&
	       g->view.name[length - 9] == '-' &&
	       memcmp(g->view.name + length - 8, UUID_TEXT(&g->uuid), 8) == 0;
}

const struct group *namesake_with_newer_data(const struct group *g)
{
	struct wall_ns newest = group_local_status(g).newest;

	LIST_FOR_EACH(n, &g->c->groups) {
		const struct group *other = container_of(n, struct group, link);
		struct replica_status st = group_local_status(other);

		if (other == g || other->known.dropped || strcmp(st.name, g->name) != 0 ||
		    namesake_is_superseded(other))
			continue;
		if (st.newest.v == 0 || st.newest.v > newest.v) /* a fresh copy has no time */
			return other;
	}
	return NULL;
}
