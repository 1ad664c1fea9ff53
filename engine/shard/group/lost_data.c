/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replacing a replica whose live volumes have lost data (engine/store/audit.h).
 *
 * Such a replica stays in the in-sync set, because the rest of it is good.  As a primary it hands
 * the role to an in-sync peer, and as a secondary it copies the group again.  Both need nothing
 * from the peer but a switchover and a resync.  The old replica stays until the copy is complete.
 *
 * Sites tell each other a digest of what they have lost, so that neither step leads to a peer that
 * is damaged too.  A peer that says nothing counts as sound, but may be unaudited or an older
 * release.  If the copy keeps failing or does not fit, we therefore go back to the old replica, and
 * try again much later.
 *
 * If the damaged primary is the only in-sync site, it first resyncs a peer as well as it can.  The
 * lost ranges become unreadable blocks, which can be overwritten, and the peer keeps a branch.
 */
#include "engine/shard/group/lost_data.h"

#include <stdio.h>

#include "engine/base/crc.h"
#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"
#include "engine/store/admission.h"
#include "engine/store/audit.h"
#include "engine/store/snapshot_catalog.h"

#define NOTICE_VALID_NS (6 * LOSS_NOTICE_NS)
#define SETTLE_NS (3 * LOSS_NOTICE_NS) /* until a peer would have sent its notice */
#define SWITCH_NS (10 * SEC_NS)
#define SHORTAGE_NS (60 * SEC_NS) /* for kept data to be purged */
#define RETRY_NS (3600 * SEC_NS)
#define SNAPSHOT_FAILING_MS 16000U /* the pause after a few failed copies */

static uint64_t now_ns(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

bool group_has_lost_data(const struct group *g)
{
	return store_has_lost_data(g->c->store) && group_replica(g) != NULL &&
	       replica_has_lost_data(group_replica(g));
}

uint64_t loss_digest(const struct group *g, uint32_t site)
{
	const struct loss_notice *notice;
	uint64_t digest = 0;

	if (site != g->c->o.site) {
		notice = PEER_TABLE_FIND(g->features->damage.notices, site);
		return notice != NULL && now_ns(g) < notice->until.v ? notice->digest : 0;
	}
	if (!group_has_lost_data(g))
		return 0;
	for (struct lost_range at = {0}; replica_lost_seek(group_replica(g), &at);
	     at.begin = at.end)
		digest = crc64(digest, (uint64_t[]){at.volume, at.begin, at.end},
			       3 * sizeof(uint64_t));
	return digest | 1;
}

void loss_note_peer(struct group *g, uint32_t site, uint64_t digest)
{
	if (vg_site_index(&g->view, site) >= 0)
		*PEER_TABLE_TAKE(g->features->damage.notices, &g->view, site) =
			(struct loss_notice){site, digest, {now_ns(g) + NOTICE_VALID_NS}};
}

static bool lacks_data_of(const struct group *g, uint32_t site, uint32_t other)
{
	return loss_digest(g, site) != 0 && loss_digest(g, site) != loss_digest(g, other);
}

bool loss_site_lacks_data(const struct group *g, uint32_t site)
{
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (lacks_data_of(g, site, s->id))
			return true;
	return false;
}

bool loss_site_is_needed(const struct group *g, uint32_t site)
{
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (s->id != site && vg_in_isr(&g->view, s->id) && !lacks_data_of(g, s->id, site))
			return false;
	return vg_in_isr(&g->view, site) && vg_isr_count(&g->view) > 1;
}

/* An in-sync peer may have the data, and so may the replica that a move would delete. */
bool loss_may_be_copied(const struct group *g)
{
	return vg_isr_count(&g->view) == 1 && g->view.config.relocation.to == 0;
}

/* --- the repair --- */

/* The in-sync peer that is most willing to be the primary; 0: none. */
static uint32_t successor(const struct group *g)
{
	uint32_t best = 0, best_rank = 0;

	FOR_EACH_SYNC_PEER(p, g) {
		const struct conductor_peer *link = group_peer(g, p->site);
		uint32_t rank = g->c->o.ops->role_willingness(g->c, p->site);

		if (rank > best_rank && vg_in_isr(&g->view, p->site) && link != NULL && link->up &&
		    loss_digest(g, p->site) == 0) {
			best = p->site;
			best_rank = rank;
		}
	}
	return best;
}

static bool has_sound_peer(const struct group *g)
{
	FOR_EACH_SYNC_PEER(p, g) {
		if (loss_digest(g, p->site) == 0)
			return true;
	}
	return false;
}

static bool has_sound_site(const struct group *g)
{
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (loss_digest(g, s->id) == 0)
			return true;
	return false;
}

static bool cannot_resync_peer(const struct group *g)
{
	FOR_EACH_SYNC_PEER(p, g) {
		const struct conductor_peer *link = group_peer(g, p->site);

		if (link != NULL && link->up && !vg_in_isr(&g->view, p->site))
			return damage_stops_copy(g);
	}
	return false;
}

/* An attempt would only take this site out of the in-sync set, and fill its store. */
static bool copy_cannot_fit(const struct group *g)
{
	struct replica_usage usage;

	replica_usage(group_replica(g), &usage);
	return !store_is_freeing(g->c->store) &&
	       min_u64(usage.live_bytes, replica_copy_bytes(group_replica(g))) >
		       store_writable_bytes(g->c->store) +
			       room_reclaimable_bytes(g->c, CLAIM_REQUEST);
}

static enum loss_obstacle primary_obstacle(struct group *g)
{
	if (!has_sound_peer(g))
		return has_sound_site(g) ? LOSS_DISTANT_SOURCE : LOSS_NO_SOURCE;
	if (successor(g) == 0)
		return cannot_resync_peer(g) ? LOSS_PEER_OUTDATED : LOSS_NO_SUCCESSOR;
	if (g->c->o.keep_sick_primary || !group_clients_would_follow(g) ||
	    !authority_may_decide(g->c->site.authority, &g->uuid))
		return LOSS_STAYS_PRIMARY;
	return LOSS_REPAIRING;
}

static enum loss_obstacle secondary_obstacle(const struct group *g)
{
	const struct group_damage *d = &g->features->damage;

	if (loss_digest(g, g->view.primary) != 0)
		return LOSS_NO_SOURCE;
	if (now_ns(g) < d->retry_at.v && d->failed_epoch == g->view.epoch)
		return d->failure;
	if (g->follow.rebuild || !vg_in_isr(&g->view, g->c->o.site))
		return LOSS_REPAIRING;
	if (copy_cannot_fit(g))
		return LOSS_NO_SPACE;
	return vg_requires_peer(&g->view) ? LOSS_REQUIRED : LOSS_REPAIRING;
}

static enum loss_obstacle obstacle_of(struct group *g)
{
	return g->view.primary == g->c->o.site ? primary_obstacle(g) : secondary_obstacle(g);
}

static void hand_over(struct group *g)
{
	uint32_t to = successor(g);

	if (g->open_phase != OPEN_DONE || vg_is_demoted(&g->view) || handover_is_running(g) ||
	    now_ns(g) < g->wish.switch_until.v)
		return;
	g->features->damage.act_at.v = now_ns(g) + 2 * SWITCH_NS;
	g->features->damage.copy_failures = 0; /* they would delay following the successor */
	conductor_event(
		g->c, EVENT_ROLE, g, "primary", "draining", 0, 0,
		"this site has lost data; switching over to %s to copy the group from there",
		conductor_site_name(g->c, to));
	g->c->o.ops->request_switchover(g, to, SWITCH_NS);
	group_switchover_begins(g);
}

static void copy_watch(struct group *g)
{
	const struct group_shortage *shortage = &g->features->space.shortage;
	struct group_damage *d = &g->features->damage;
	bool is_full = shortage->is && now_ns(g) > d->act_at.v + SHORTAGE_NS &&
		       now_ns(g) > shortage->since.v + SHORTAGE_NS && g->follow.follower == NULL;

	if (!is_full && !damage_stops_copy(g) && loss_digest(g, g->view.primary) == 0)
		return;
	d->failure = is_full ? LOSS_NO_SPACE : LOSS_NO_SOURCE;
	d->failed_epoch = g->view.epoch;
	d->retry_at.v = now_ns(g) + RETRY_NS;
	d->copy_failures = 0;
	conductor_event(g->c, EVENT_PEER, g, "resyncing", "following", 0, 0,
			"cannot copy the group from %s: %s; keeping the damaged replica",
			conductor_site_name(g->c, g->view.primary),
			is_full ? "the copy does not fit" : "that site is damaged too");
	group_rebuild(g, false); /* ends the attempt */
	g->follow.rebuild = false;
	shortage_end(g);
}

void loss_progress(struct group *g)
{
	struct group_damage *d = &g->features->damage;
	struct store_audit_status audit;

	if (!group_has_lost_data(g) || !g->known.view_seen || g->c->stopping ||
	    g->c->store_failed) {
		d->act_at.v = 0;
		return;
	}
	if (g->follow.rebuild) {
		if (!g->follow.rebuild_asked)
			copy_watch(g);
		return;
	}
	if (d->act_at.v == 0 || d->cfg != g->view.cfg || obstacle_of(g) != LOSS_REPAIRING) {
		d->act_at.v = now_ns(g) + SETTLE_NS;
		d->cfg = g->view.cfg;
	}
	if (now_ns(g) < d->act_at.v)
		return;
	store_audit_status(g->c->store, &audit);
	if (g->view.primary == g->c->o.site) {
		hand_over(g);
	} else if (group_may_rebuild(g) && !audit.is_first) { /* free space may still hold data */
		conductor_event(g->c, EVENT_PEER, g, "following", "resyncing", 0, 0,
				"this site has lost data; copying the group again from %s",
				conductor_site_name(g->c, g->view.primary));
		d->act_at.v = now_ns(g);
		d->copy_failures = 0; /* they may be this site's own, as a source */
		group_rebuild(g, false);
	}
}

/* --- status --- */

static const char *const obstacles[] = {
	[LOSS_REPAIRING] = NULL,
	[LOSS_NO_SOURCE] =
		"no other site has a good copy; copy what is readable at each site to a "
		"new volume or restore a backup, and then delete the volume with --purge",
	[LOSS_DISTANT_SOURCE] = "only an asynchronous site may have a good copy; run 'twinshore "
				"switchover' to it, and this site copies the group from there",
	[LOSS_PEER_OUTDATED] =
		"the peer has only an older copy, and cannot be resynced; upgrade it, or "
		"stop this site and run 'twinshore failover --accept-loss' there",
	[LOSS_NO_SUCCESSOR] = "no other site can take over; start a synchronous site of the group, "
			      "and end its maintenance",
	[LOSS_STAYS_PRIMARY] = "this site cannot hand the group over by itself; run 'twinshore "
			       "switchover' for it",
	[LOSS_REQUIRED] = "writes require this site, so it cannot copy the group; set "
			  "'--on-peer-loss continue --min-isr 1' until it has",
	[LOSS_NO_SPACE] = "a second copy does not fit at this site; grow the store and run "
			  "'twinshore resync' here, or pass it --in-place",
};

const char *loss_obstacle_text(struct group *g)
{
	return group_has_lost_data(g) ? obstacles[obstacle_of(g)] : NULL;
}

uint32_t loss_switchover_target(struct group *g)
{
	return group_has_lost_data(g) && obstacle_of(g) == LOSS_STAYS_PRIMARY ? successor(g) : 0;
}

bool loss_lacks_space(struct group *g)
{
	return group_has_lost_data(g) && obstacle_of(g) == LOSS_NO_SPACE;
}

static bool snapshot_is_coming(const struct group *g)
{
	struct earlier_one wanted;

	return g->features->earlier.retry_ms < SNAPSHOT_FAILING_MS &&
	       earlier_stalled_site(g) != g->c->o.site &&
	       (snapshot_sync_is_pending(g) || snapshot_sync_wanted(g, &wanted) != 0 ||
		(g->open_epoch == 0 && g->follow.follower_state == REPL_STAGING));
}

bool loss_needs_repair(struct group *g, char *obstacle, size_t bytes)
{
	struct snapshot_info snapshot;

	if (loss_obstacle_text(g) != NULL)
		(void)snprintf(obstacle, bytes, "group %s has lost data, and %s", g->name,
			       loss_obstacle_text(g));
	if (group_has_lost_data(g))
		return true;
	if (group_replica(g) == NULL || !replica_snapshot_damaged(group_replica(g), &snapshot))
		return false;
	if (!snapshot_is_coming(g))
		(void)snprintf(
			obstacle, bytes,
			"snapshot %s@%s has lost data, and cannot be copied from another site; "
			"connect a site that has it and make room, or delete it",
			g->name, snapshot.name);
	return true;
}

uint64_t loss_repair_bytes(const struct group *g)
{
	struct repl_follower *followers[] = {g->follow.follower, g->features->earlier.follower};
	uint64_t bytes = 0;

	for (uint32_t i = 0; i < ARRAY_COUNT(followers); i++) {
		struct repl_follower_status status = {.base_bytes = 0};

		if (followers[i] != NULL)
			repl_follower_status(followers[i], &status);
		bytes += status.state == REPL_STAGING ? status.base_bytes : 0;
	}
	return bytes;
}
