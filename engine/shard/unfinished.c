/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Freeing unfinished copies that will not be resumed.
 *
 * The staging replica of an interrupted copy stays in the store, also across restarts, so that the next
 * attempt can continue with it.  It must not hold space for ever.  Once a second we drop those that
 * nobody is writing to, if the store is almost full, or if no site has named their group although a
 * peer has been connected for a long time.  A deleted group takes its copy along (conductor.c).
 */
#include "engine/shard/private.h"

#include "engine/base/log.h"

#define LOOK_NS SEC_NS
#define UNKNOWN_NS (600 * SEC_NS)

static bool is_in_use(const struct conductor *c, const struct group *g, const struct uuid *group)
{
	if (c->importing && uuid_equal(&c->imported, group))
		return true;
	return g != NULL && (g->follow.follower != NULL || g->wait.close_busy ||
			     g->wait.replica_busy || earlier_holds_staging(g));
}

static bool has_peer(struct conductor *c)
{
	FOR_EACH_LINK(p, c)
		if (p->up)
			return true;
	return c->peer_count == 0;
}

void conductor_import_keep(struct conductor *c, const struct uuid *group)
{
	c->expiry.kept_import = group != NULL ? *group : (struct uuid){0};
}

void unfinished_progress(struct conductor *c)
{
	struct mono_ns now = clock_now(c->env->clock);
	bool full, forgotten;
	struct replica *next;

	if (now.v < c->expiry.copies_next.v || c->stopping || c->store_failed)
		return;
	c->expiry.copies_next.v = now.v + LOOK_NS;
	if (!has_peer(c) || c->expiry.connected_since.v == 0)
		c->expiry.connected_since = now;
	full = store_room(c->store) == STORE_ROOM_LITTLE;
	forgotten = now.v - c->expiry.connected_since.v > UNKNOWN_NS;
	for (struct replica *r = replica_next_staging(c->store, NULL); r != NULL; r = next) {
		struct replica_status st;
		const struct group *g;

		next = replica_next_staging(c->store, r);
		replica_status(r, &st);
		g = conductor_group(c, &st.group);
		if (is_in_use(c, g, &st.group) ||
		    (!full && uuid_equal(&c->expiry.kept_import, &st.group)) ||
		    !(full || (forgotten && (g == NULL || !g->known.view_seen))))
			continue;
		log_info(c->env->log, "volume", "group %s: discarding an unfinished copy: %s",
			 st.name, full ? "the store is almost full" : "no site has the group");
		(void)replica_stage_drop(c->store, &st.group);
	}
}
