/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/older.c
 * Purpose.     A store that is older than it was: somebody put an earlier copy of it back.
 * Invariants.  OL1 A site in isr whose floor at boot is below `joined` of the view was let in by an ADD, or
 *                  claimed, in a life of its store that this one does not remember: it lacks acknowledged
 *                  writes, perhaps, and serves nothing, grants nothing, follows nobody.  `joined` is a floor
 *                  that was durable here before the ADD or the CLAIM: a crash alone does not look like this.
 *              OL2 It then counts as a new disk: a mark in the floors changes the identity that the store
 *                  is known by, and the site starts again.  From then on it is as replaced as an empty one
 *                  (rules J15): not believed, dropped, filled from its peer.
 *              OL3 A running site is judged by the floors that it has earned since (tenure.c): a copy of it may have
 *                  taken its place while it was paused.
 * States.      looked at in every step of every group -> OLDER -> marked, durable -> the site ends.
 * Failure.     A copy taken since the site last joined the pair, and put back within that membership, is
 *              not recognised here, nor one of before if the site came in without having heard that it had left;
 *              the peer's tail (J4: it leaves the CLAIM to whoever has committed more) and J3 are what is left then.
 * Limits.      Sites alone are not judged: nobody has more than they.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/shard/group/features.h"
#include "engine/store/floors.h"

#define W_OLDER 4u /* of the conductor */

void older_store_identity(const struct store *s, struct uuid *ret)
{
	struct store_status st;
	uint64_t word;

	store_status_brief(s, &st);
	*ret = st.uuid;
	memcpy(&word, ret->b, sizeof(word));
	word ^= store_counter_get(s, STORE_STALE_INCARNATION); /* 0: never put back */
	memcpy(ret->b, &word, sizeof(word));
}

void older_look(struct group *g)
{
	struct conductor *c = g->c;
	const struct vg_view *v = &g->view;
	struct membership_facts f;

	if (!g->known.view_seen || c->stale.older || c->peer_count == 0 ||
	    authority_status(c->site.authority)->alone ||
	    vg_is_replaced(v, c->o.site, &c->store_uuid) ||
	    vg_is_primary(v, c->o.site, c->incarnation))
		return;
	f = tenure_membership(g);
	if (!membership_is_stale(&f))
		return; /* OL1 */
	if (g->known.dropped ||
	    (g->claim.boot_cfg == 0 && authority_base_view(c->site.authority, &g->uuid) == NULL))
		return; /* only remembered: it may have been deleted, and its floor with it */
	c->stale.older = true;
	log_error(c->env->log, "volume",
		  "group %s: this store is older than the one that site %s last had in sync; "
		  "treating it as a new disk and resyncing from the peer",
		  g->name, conductor_site_name(c, c->o.site));
	conductor_event(c, EVENT_STORE, g, "ok", "older", 0, 0,
			"the store was restored from an earlier copy and is treated as a new disk");
	completion_arm(&c->stale.older_done, &c->op, W_OLDER);
	store_counter_raise(c->store, STORE_STALE_INCARNATION, c->incarnation,
			    &c->stale.older_done); /* OL2 */
}

void older_progress(struct conductor *c)
{
	if (!c->stale.older || c->stale.older_told || completion_armed(&c->stale.older_done) ||
	    c->stale.older_done.rc < 0)
		return; /* a failed floor has failed the store */
	c->stale.older_told = true;
	if (c->o.site_op != NULL)
		op_wake(c->o.site_op);
}
