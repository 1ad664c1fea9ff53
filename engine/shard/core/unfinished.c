/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Freeing unfinished copies that will not be resumed.
 *
 * The staging replica of an interrupted copy stays in the store, also across restarts, so that the next
 * attempt can continue with it.  It must not hold space for ever.  Once a second we drop those that
 * nobody is writing to, if the store is almost full, or if no site has named their group although a
 * peer has been connected for a long time.  A deleted group takes its copy along (conductor.c).
 *
 * No site knows the group of an interrupted restore.  Its copy stays for IMPORT_RESUME_HOURS, counted
 * anew after a restart, or until clients have used half of the free space and less than an eighth of
 * the store remains.
 */
#include "engine/shard/core/private.h"

#include "engine/base/log.h"
#include "engine/shard/state/move_record.h"
#include "engine/store/stage_progress.h"

#define LOOK_NS SEC_NS
#define UNKNOWN_NS (600 * SEC_NS)

static bool is_in_use(const struct conductor *c, const struct group *g, const struct uuid *group)
{
	if (c->importing && uuid_equal(&c->imported, group))
		return true;
	if (g == NULL && move_record_get(c->store, group).stage != MOVE_NONE)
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

static const char *restore_expiry_cause(struct conductor *c, struct mono_ns now)
{
	struct shard_unfinished *e = &c->unfinished;
	struct store_status st;

	store_status_brief(c->store, &st);
	if (e->import_idle_since.v == 0) {
		e->import_idle_since = now;
		e->import_free_bytes = st.free_bytes;
	}
	if (now.v - e->import_idle_since.v >= IMPORT_RESUME_HOURS * 3600 * SEC_NS)
		return "its restore was not resumed";
	return st.free_bytes < st.bytes / 8 && st.free_bytes < e->import_free_bytes / 2
		       ? "clients need its space"
		       : NULL;
}

void unfinished_progress(struct conductor *c)
{
	struct mono_ns now = clock_now(c->env->clock);
	bool full, forgotten, has_restore = false;
	struct replica *next;

	if (now.v < c->unfinished.copies_next.v || c->stopping || c->store_failed)
		return;
	c->unfinished.copies_next.v = now.v + LOOK_NS;
	if (!has_peer(c) || c->unfinished.connected_since.v == 0)
		c->unfinished.connected_since = now;
	full = store_room(c->store) == STORE_ROOM_LITTLE;
	forgotten = now.v - c->unfinished.connected_since.v > UNKNOWN_NS;
	for (struct replica *r = replica_next_staging(c->store, NULL); r != NULL; r = next) {
		struct replica_status st;
		const struct group *g;
		const char *cause = NULL;

		next = replica_next_staging(c->store, r);
		replica_status(r, &st);
		g = conductor_group(c, &st.group);
		if (is_in_use(c, g, &st.group))
			continue;
		if (full) {
			cause = "the store is almost full";
		} else if (replica_stage_progress(r).token != 0) {
			cause = restore_expiry_cause(c, now);
			has_restore = cause == NULL;
		} else if (forgotten && (g == NULL || !g->known.view_seen)) {
			cause = "no site has the group";
		}
		if (cause == NULL)
			continue;
		log_info(c->env->log, "volume", "group %s: discarding an unfinished copy: %s",
			 st.name, cause);
		(void)replica_stage_drop(c->store, &st.group);
	}
	if (!has_restore)
		c->unfinished.import_idle_since.v = 0;
}
