/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/core/orphan.c
 * Purpose.     Groups whose data is here and that nobody serves here: what an import brings, and what the authority
 *              does not know.  They are read by snapshot, and deleted by hand.
 * Invariants.  OR1 One import at a time; while it runs its group is not followed, so that the staging replica is the
 *                  import's.  Following begins when it has ended, with what it brought.
 *              OR2 Nothing is imported into a group that this site serves or follows: its content is the primary's.
 *              OR3 What is deleted here alone, and only by force, is of a group that the authority does not know, or has
 *                  forgotten, or that does not have this site: the copy goes, the group stays where it is.
 * Ownership.   Whoever imports holds the conductor (conductor_attach), too.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/core/private.h"
#include "engine/store/snapshot.h"

bool conductor_has_io(const struct conductor *c)
{
	LIST_FOR_EACH(n, &c->groups) {
		const struct group *g = container_of(n, struct group, link);

		if (g->io.ios != 0 || g->catalog.export_ios != 0 || g->io.flight_count != 0)
			return true;
	}
	return false;
}

static int import_refuse(char *text, int rc, const char *name, const char *why)
{
	snprintf(text, REQUEST_TEXT_BYTES, "group %s: %s", name, why);
	return rc;
}

int conductor_import_begin(struct conductor *c, const struct uuid *group, const char *name,
			   char *text)
{
	const struct vg_view *v = authority_view(c->site.authority, group);
	const struct group *g = conductor_group(c, group);

	if (c->importing || !shard_may_act(c, group))
		return import_refuse(text, -ERR_BUSY, name,
				     "another import is in progress at this site; wait for it to "
				     "finish");
	if (g == NULL && group_name_is_taken(c, name, group))
		return import_refuse(
			text, -ERR_EXISTS, name,
			"cannot import the archive: a different group now has this name. "
			"Import it under another name with --as NAME");
	if (v != NULL && vg_site_index(v, c->o.site) >= 0) /* OR2 */
		return import_refuse(
			text, -ERR_IN_USE, name,
			v->primary == c->o.site
				? "this site is its primary, and an archive cannot replace a "
				  "live replica"
				: "this site already replicates it, and an archive cannot "
				  "replace a live replica");
	if (g != NULL && (g->follow.follower != NULL || g->wait.close_busy || g->open_epoch != 0))
		return import_refuse(text, -ERR_IN_USE, name, "it is still in use at this site");
	if (g != NULL && (g->known.dropped || !authority_status(c->site.authority)->ready ||
			  (g->floor.cfg != 0 && !c->currency.established)))
		return import_refuse(
			text, -ERR_AGAIN, name,
			"it exists at this site, and its quorum state is not known yet");
	if (!conductor_attach(c))
		return import_refuse(text, -ERR_CLOSED, name,
				     "the daemon is stopping, or its store has failed");
	c->importing = true; /* OR1 */
	c->imported = *group;
	return 0;
}

void conductor_import_end(struct conductor *c)
{
	assert(c->importing);
	c->importing = false;
	conductor_detach(c); /* wakes it: the group is found, or followed */
	LIST_FOR_EACH(n, &c->groups)
		op_wake(&container_of(n, struct group, link)->op);
}

/* --- by hand --- */

bool group_is_orphan(const struct group *g)
{
	const struct conductor *c = g->c;
	const struct vg_view *v = authority_view(c->site.authority, &g->uuid);

	if (g->known.dropped || !authority_status(c->site.authority)->ready)
		return false;
	if (g->floor.cfg != 0 && !currency_is_established(c) && v != NULL)
		return false; /* an old view may predate this site's membership */
	return v != NULL ? vg_site_index(v, c->o.site) < 0 : !g->known.view_seen;
}
