/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deleting a replica that a rebuild or a move has replaced (PL8).
 *
 * The view names the retired sites.  Such a site first checks what only it can know: branches, clones and
 * readers.  It then sends the primary the end of its journal and the UUIDs of its snapshots, page by page.
 * The primary answers for one configuration number, while it holds its lease.  The site deletes its replica
 * only if every page is approved and its own view still has that number.  Otherwise it keeps the replica,
 * shows the reason in its status, and asks again.
 */
#include <stdio.h>

#include "engine/shard/controller/cluster.h"
#include "engine/shard/controller/salvage.h"
#include "engine/shard/group/lost_data.h"
#include "engine/store/snapshot_catalog.h"

#define PAGE_SNAPSHOTS 24u
#define ASK_NS SEC_NS
#define KEPT_ASK_NS (10 * SEC_NS) /* after an answer that is unlikely to change */

static uint64_t now_ns(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

/* --- the retired site --- */

/* An archive that was imported later has no floor, and is not the replica that was retired. */
bool cluster_is_retired(const struct group *g)
{
	return site_set_has(&g->view.config.retired, g->c->o.site) && g->known.view_seen &&
	       vg_site_index(&g->view, g->c->o.site) < 0 && group_is_orphan(g) &&
	       (g->floor.cfg != 0 || group_replica(g) == NULL) && !group_is_imported(g);
}

static bool view_is_current(const struct group *g)
{
	const struct vg_view *v = authority_view(g->c->site.authority, &g->uuid);

	return currency_is_established(g->c) && v != NULL && v->cfg == g->view.cfg &&
	       v->cfg >= g->floor.cfg && v == authority_base_view(g->c->site.authority, &g->uuid);
}

static enum plan_release local_verdict(const struct group *g)
{
	struct snapshot_info info;
	uint32_t cursor = 0;

	while (replica_snapshot_next(group_replica(g), &cursor, &info)) {
		if ((info.flags & RECORD_SNAP_BRANCH) != 0)
			return PLAN_RELEASE_BRANCH;
		if (info.clones != 0)
			return PLAN_RELEASE_CLONE;
		if (info.readers != 0)
			return PLAN_RELEASE_READERS;
	}
	if (group_local_status(g).has_hole)
		return PLAN_RELEASE_FORKED; /* the real end of its journal is not known */
	return group_is_idle(g) ? PLAN_RELEASE_OK : PLAN_RELEASE_UNCONFIRMED;
}

static bool needs_operator(enum plan_release verdict)
{
	return verdict >= PLAN_RELEASE_FORKED && verdict <= PLAN_RELEASE_BRANCH;
}

enum plan_release cluster_release_obstacle(const struct group *g)
{
	enum plan_release verdict = g->cluster->release.verdict;

	return cluster_is_retired(g) && needs_operator(verdict) ? verdict : PLAN_RELEASE_OK;
}

void cluster_release_status(const struct group *g, struct group_status *s)
{
	const struct group_cluster *own = g->cluster;
	enum plan_release verdict =
		own->release.cfg != 0 ? own->release.verdict : PLAN_RELEASE_UNCONFIRMED;

	s->outlook.retired = plan_release_text(verdict);
	if (!needs_operator(verdict))
		s->relocation = GROUP_RELOCATION_WAITING;
}

static void keep(struct group *g, enum plan_release verdict)
{
	struct group_cluster *own = g->cluster;
	bool lasting = needs_operator(verdict);

	if (lasting && verdict != own->release.verdict)
		conductor_event(g->c, EVENT_POLICY, g, "placement", "kept", 0, 0,
				"the replaced replica at this site is kept because %s; "
				"see 'twinshore explain %s --on %s'",
				plan_release_text(verdict), g->name,
				conductor_site_name(g->c, g->c->o.site));
	own->release.verdict = verdict;
	own->release.cursor = 0;
	own->release.ask_at.v = now_ns(g) + (lasting ? KEPT_ASK_NS : ASK_NS);
}

static void ask(struct group *g)
{
	struct group_cluster *own = g->cluster;
	const struct replica_status st = group_local_status(g);
	struct snapshot_info info;
	struct cursor out;

	cluster_message_begin(g->c, CLUSTER_RELEASE_ASK, &out);
	put_bytes(&out, g->uuid.b, sizeof(g->uuid.b));
	put_u64(&out, g->view.cfg);
	put_u32(&out, own->release.cursor);
	put_u64(&out, st.epoch.number);
	put_u64(&out, st.epoch.incarnation);
	put_u32(&out, st.epoch.site);
	put_u64(&out, st.commit.v);
	put_u64(&out, st.tail.v);
	own->release.next_cursor = own->release.cursor;
	own->release.last_page = false;
	for (uint32_t count = 0; count < PAGE_SNAPSHOTS && !own->release.last_page;) {
		if (!replica_snapshot_next(group_replica(g), &own->release.next_cursor, &info)) {
			own->release.last_page = true;
		} else if (!info.missing && !snapshot_is_shipping_base(&info) &&
			   (info.flags & RECORD_SNAP_BRANCH) == 0) {
			put_bytes(&out, info.uuid.b, sizeof(info.uuid.b));
			count++;
		}
	}
	own->release.ask_at.v = now_ns(g) + ASK_NS;
	cluster_message_send(g->c, &out, group_link(g, g->view.primary));
}

static void release(struct group *g)
{
	if (group_replica(g) != NULL)
		conductor_event(
			g->c, EVENT_POLICY, g, "placement", "released", 0, 0,
			"deleting the replaced replica at this site; %s has all its content",
			conductor_site_name(g->c, g->view.primary));
	group_drop(g);
	op_wake(&g->op);
}

void cluster_release_progress(struct group *g)
{
	struct group_cluster *own = g->cluster;
	enum plan_release verdict;

	if (!view_is_current(g))
		return;
	if (own->release.cfg != g->view.cfg) {
		if (own->release.cfg == 0)
			own->release.verdict = PLAN_RELEASE_UNCONFIRMED;
		own->release.cfg = g->view.cfg;
		own->release.cursor = 0;
		own->release.ask_at.v = 0;
	}
	if (now_ns(g) < own->release.ask_at.v)
		return;
	if (group_replica(g) == NULL) {
		if (group_is_idle(g))
			release(g); /* at most an unfinished copy, which nobody can read */
		return;
	}
	verdict = local_verdict(g);
	if (verdict != PLAN_RELEASE_OK)
		keep(g, verdict);
	/* A replica that stays asks too, so that the primary fetches the snapshots that it lacks. */
	if (!group_local_status(g).has_hole && group_is_idle(g))
		ask(g);
}

void cluster_release_answered(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	struct group_cluster *own;
	struct uuid group;
	struct group *g;
	uint32_t cursor;
	uint8_t verdict;
	uint64_t cfg;

	get_bytes(in, group.b, sizeof(group.b));
	cfg = get_u64(in);
	cursor = get_u32(in);
	verdict = get_u8(in);
	g = cursor_ok(in) && !c->stopping ? conductor_group(c, &group) : NULL;
	if (g == NULL || !cluster_is_retired(g) || !view_is_current(g) || group_replica(g) == NULL)
		return;
	own = g->cluster;
	if (m->site != g->view.primary || cfg != g->view.cfg || cfg != own->release.cfg ||
	    cursor != own->release.cursor)
		return;
	if (verdict == PLAN_RELEASE_OK && !own->release.last_page) {
		own->release.cursor = own->release.next_cursor;
		ask(g);
	} else if (local_verdict(g) != PLAN_RELEASE_OK) {
		keep(g, local_verdict(g));
	} else if (verdict != PLAN_RELEASE_OK) {
		keep(g, verdict < PLAN_RELEASES ? verdict : PLAN_RELEASE_UNCONFIRMED);
	} else {
		release(g);
	}
}

/* --- the primary --- */

static void find_epoch(const struct group *g, const struct epoch *epoch, struct plan_retired *r)
{
	struct epoch_entry own[EPOCHS_MAX];
	uint32_t count = replica_epochs(group_replica(g), own, EPOCHS_MAX);
	const struct replica_status st = group_local_status(g);

	r->last_forced_epoch = st.last_forced_epoch > g->view.last_forced_epoch
				       ? st.last_forced_epoch
				       : g->view.last_forced_epoch;
	for (uint32_t i = 0; i < count; i++) {
		if (own[i].epoch.number != epoch->number || own[i].epoch.site != epoch->site ||
		    own[i].epoch.incarnation != epoch->incarnation)
			continue;
		r->epoch_known = true;
		r->epoch_end = i + 1 < count ? own[i + 1].first : st.tail;
		r->succeeded_itself = i + 1 < count && own[i + 1].epoch.site == epoch->site &&
				      own[i + 1].epoch.incarnation != epoch->incarnation;
	}
}

/* Each snapshot that remains in the question is intact here, or was deleted. */
static bool has_snapshots(const struct group *g, struct cursor *in)
{
	while (cursor_left(in) >= sizeof(struct uuid)) {
		struct snapshot_info info;
		struct uuid snapshot;

		get_bytes(in, snapshot.b, sizeof(snapshot.b));
		if (replica_snapshot_by_uuid(group_replica(g), &snapshot, &info) == 0
			    ? info.missing || info.damaged
			    : replica_tombstone(group_replica(g), &snapshot) == NULL)
			return false;
	}
	return true;
}

static enum plan_release judge(const struct group *g, uint32_t site, uint64_t cfg,
			       struct cursor *in)
{
	struct plan_retired r = {.view = &g->view, .site = site, .mutant = g->c->o.mutant};
	enum plan_release verdict;
	struct epoch epoch;

	r.epoch = epoch.number = get_u64(in);
	epoch.incarnation = get_u64(in);
	epoch.site = get_u32(in);
	r.commit.v = get_u64(in);
	r.tail.v = get_u64(in);
	if (!cursor_ok(in) || group_replica(g) == NULL)
		return PLAN_RELEASE_UNCONFIRMED;
	r.confirmed = cfg == g->view.cfg && group_is_current(g) && view_is_current(g) &&
		      authority_has_quorum(g->c->site.authority) && !damage_is_known(g);
	r.confirmed &= g->c->o.ops->repair_is_settled(g);
	r.peer_complete = true;
	FOR_EACH_SYNC_PEER(p, g) {
		r.peer_complete &= cluster_replica_streams(g, p->site) &&
				   group_site_has_snapshots(g, p->site) &&
				   loss_digest(g, p->site) == 0;
	}
	find_epoch(g, &epoch, &r);
	verdict = plan_release(&r);
	return verdict == PLAN_RELEASE_OK && !has_snapshots(g, in) ? PLAN_RELEASE_SNAPSHOT
								   : verdict;
}

void cluster_release_asked(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	enum plan_release verdict;
	struct group *g;
	struct uuid group;
	struct cursor out;
	uint32_t cursor;
	uint64_t cfg;

	get_bytes(in, group.b, sizeof(group.b));
	cfg = get_u64(in);
	cursor = get_u32(in);
	g = cursor_ok(in) ? conductor_group(c, &group) : NULL;
	if (g == NULL)
		return;
	verdict = judge(g, m->site, cfg, in);
	if (verdict == PLAN_RELEASE_SNAPSHOT && salvage_request(g, m->site))
		verdict = PLAN_RELEASE_UNCONFIRMED;
	cluster_message_begin(c, CLUSTER_RELEASE_ANSWER, &out);
	put_bytes(&out, group.b, sizeof(group.b));
	put_u64(&out, cfg);
	put_u32(&out, cursor);
	put_u8(&out, (uint8_t)verdict);
	cluster_message_send(c, &out, repl_link(m->site, m->shard));
}
