/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/group_repl.c
 * Purpose.     A group's sources and followers.
 * Invariants.  R4 A follower exists only in the view's epoch, with its floor durable.
 *              R5 A follower is closed, and what it had in flight has ended, before a CLAIM.
 *              J7 A forked follower stops the group; nothing is cut.
 *              J11 Whoever is not a synchronous peer gets records up to the commit LSN only.
 * Ownership.   sources, fetch_source and follower are the group's.
 * Failure.     Any session may end at any time; the next step opens another.
 * Limits.      One follower and GROUP_SOURCES_MAX sources per group; a refused follower tries again after 100 ms,
 *              one without room as shortage.c says.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/shard/group/features.h"
#include "engine/shard/group/lost_data.h"
#include "proto/holders.h"

#define W_CLOSE 4u
#define FOLLOW_RETRY_MS 100u
#define REFUSED_TELL_NS (60 * SEC_NS) /* between two lines of the log about the same refusals */
#define BASE_WAIT_MS 3000u /* for the base of a clone, before it is copied whole */

static void group_close_follower(struct group *g);
static void group_follower_progress(struct group *g);

void group_close_repl(struct group *g)
{
	group_close_sources(g);
	if (g->follow.follower != NULL && !g->follow.follower_fetches)
		group_close_follower(g);
}

/* --- sources: one per site that has attached --- */

/* site 0: a free place. */
static struct group_source *source_slot(struct group *g, uint32_t site)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site == site)
			return &g->send.sources[i];
	return NULL;
}

static void source_slot_close(struct group_source *s)
{
	if (s->site == 0)
		return;
	repl_source_close(&s->source);
	*s = (struct group_source){0};
}

bool group_has_source(const struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site != 0)
			return true;
	return false;
}

void group_close_sources(struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		source_slot_close(&g->send.sources[i]);
}

/* J11 */
static bool group_sends_at_commit(const struct group *g, uint32_t site)
{
	return group_sync_peer(g, site) == NULL;
}

/* Ended ones go, and those of a site whose part in the group has changed: it attaches anew. */
static void group_sources_progress(struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++) {
		struct group_source *s = &g->send.sources[i];
		struct repl_source_status ss;

		if (s->site == 0)
			continue;
		repl_source_status(s->source, &ss);
		if (ss.state == REPL_FAILED)
			log_warn(g->c->env->log, "volume",
				 "group %s: replication to %s failed (%s); waiting for the peer "
				 "to reconnect",
				 g->name, conductor_site_name(g->c, s->site), err_text(ss.rc));
		if (ss.state == REPL_FAILED)
			damage_note_failure(g, ss.rc);
		if (ss.state == REPL_FAILED && ss.rc == -ERR_TRIMMED)
			rounds_journal_lost(g, s->site);
		if (ss.state == REPL_STAGING && !rounds_are_active(g, s->site))
			earlier_forget_lacks(g, s->site);
		if (ss.record_lost)
			ships_record_lost(g, s->site);
		if (ss.state == REPL_CLOSED || ss.state == REPL_FAILED ||
		    site_set_has(&g->send.paused, s->site) ||
		    vg_site_index(&g->view, s->site) < 0 ||
		    s->at_commit != group_sends_at_commit(g, s->site))
			source_slot_close(s);
	}
}

void group_close_fetches(struct group *g)
{
	if (g->send.fetch_source != NULL)
		repl_source_close(&g->send.fetch_source);
	if (g->follow.follower != NULL && g->follow.follower_fetches) {
		group_close_follower(g);
		g->follow.follower_fetches = false;
		tail_query_fetched(g, &(struct repl_follower_status){.state = REPL_CLOSED});
	}
}

static void group_close_follower(struct group *g)
{
	assert(!g->wait.close_busy);
	g->wait.close_busy = true;
	completion_arm(&g->wait.close_done, &g->op, W_CLOSE);
	repl_follower_close(&g->follow.follower, &g->wait.close_done);
	assert(g->follow.follower == NULL);
}

static bool was_deposed_by_force(const struct group *g)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st = {0};

	if (r != NULL)
		replica_status(r, &st);
	return g->view.last_forced_epoch > st.epoch.number;
}

/* An archive lacks the options of volumes, and a backup also holders.  Only a comparison brings them. */
static bool is_fresh_seed(const struct group *g)
{
	const struct replica *r = group_replica(g);
	const char *lsn = r != NULL ? replica_label(r, NULL, LABEL_SEED) : NULL;

	return g->follow.imported ||
	       (lsn != NULL && strtoull(lsn, NULL, 10) == group_local_status(g).tail.v);
}

/* R4: called when effects say follow (or J4 fetches). */
static void group_follow_from(struct group *g, uint32_t site, enum repl_purpose purpose)
{
	struct conductor *c = g->c;
	struct repl_follow_spec spec = {
		.site = group_link(g, site),
		.group = g->uuid,
		.purpose = purpose,
		.wake = &g->op,
		.progress = &g->io.op};
	uint64_t now = clock_now(c->env->clock).v;

	if (g->follow.follower != NULL || g->wait.close_busy || g->wait.replica_busy ||
	    g->follow.forked || c->repl == NULL || c->stopping || group_is_imported(g) ||
	    now < g->follow.follow_next.v ||
	    (purpose == REPL_STREAM && in_place_takes_precedence(g)) || !earlier_stop(g))
		return;
	memcpy(spec.name, g->view.name, sizeof(spec.name));
	spec.epoch = (struct epoch){g->view.epoch, g->view.primary_incarnation, g->view.primary};
	spec.rebuild = g->follow.rebuild && purpose == REPL_STREAM;
	spec.asked = spec.rebuild && g->follow.rebuild_asked;
	spec.keep_branch = !spec.asked && !was_deposed_by_force(g);
	spec.quiet = g->follow.refused.v != 0 && now < g->follow.refused.v + REFUSED_TELL_NS;
	spec.want_full = spec.rebuild || (g->follow.base_missing.v != 0 &&
					  now - g->follow.base_missing.v >= BASE_WAIT_MS * MS_NS);
	spec.want_full |= purpose == REPL_STREAM && is_fresh_seed(g);
	if (g->features->space.shortage.is && purpose == REPL_STREAM) {
		spec.measure = g->features->space.shortage.measure;
		spec.want_full |= !g->features->space.shortage.in_round &&
				  (spec.measure || g->features->space.shortage.fits);
	}
	if (repl_follow(c->repl, &spec, c->store, &g->follow.follower) < 0) {
		g->follow.follower = NULL;
		g->follow.follow_next.v = now + FOLLOW_RETRY_MS * MS_NS;
		return;
	}
	g->follow.follower_fetches = purpose == REPL_FETCH;
	g->follow.follower_site = site;
	g->follow.follower_epoch = g->view.epoch;
	g->follow.follower_state = REPL_ATTACHING;
	g->follow.branch_told = false;
}

void group_follow(struct group *g)
{
	group_follow_from(g, g->view.primary, REPL_STREAM);
}

void group_rebuild(struct group *g, bool asked)
{
	g->follow.rebuild = true;
	g->follow.rebuild_asked = asked;
	g->follow.forked = false; /* J7: the operator has decided */
	g->follow.branch_rc = 0;
	g->follow.follow_next.v = 0;
	if (g->follow.follower != NULL && !g->follow.follower_fetches && !g->wait.close_busy)
		group_close_follower(g);
	op_wake(&g->op);
}

void group_fetch(struct group *g, uint32_t site)
{
	if (g->follow.follower != NULL && !g->follow.follower_fetches)
		group_close_follower(g);
	group_follow_from(g, site, REPL_FETCH);
}

static bool group_may_source(const struct group *g, const struct repl_attach *a, const char **why)
{
	if (a->purpose == REPL_FETCH) {
		*why = "this site is the primary";
		return g->open_epoch == 0;
	}
	*why = "the requesting site is not a member of the group";
	if (vg_site_index(&g->view, a->site) < 0)
		return false;
	if (a->purpose == REPL_EARLIER && g->open_epoch == 0) {
		*why = "this site does not follow the asking site in that epoch";
		return snapshot_sync_is_partner(g, a->site) && g->view.epoch == a->epoch_number;
	}
	*why = "an operator has paused replication to the requesting site";
	if (site_set_has(&g->send.paused, a->site))
		return false;
	*why = "the clone is still being created";
	if (g->c->o.ops->is_cloning(g))
		return false;
	*why = "the quorum has not yet recorded the restart of the requesting site";
	if (!tenure_trusts(g, a->site))
		return false;
	*why = "this site's store is empty or stale, so it cannot serve the group";
	if (g->open_epoch == 0 && vg_is_replaced(&g->view, g->c->o.site, &g->c->store_uuid))
		return false;
	*why = "this site is not the primary in that epoch";
	return g->open_phase == OPEN_DONE && g->open_epoch == a->epoch_number;
}

void group_source_end(struct group *g, uint32_t site)
{
	struct group_source *slot = source_slot(g, site);

	if (slot != NULL && site != 0)
		source_slot_close(slot);
}

int group_source_ship(struct group *g, const struct repl_attach *a, const struct repl_ship *ship)
{
	struct conductor *c = g->c;
	struct group_source *slot = source_slot(g, 0);
	struct repl_source_spec spec = {
		.attach = *a,
		.ship = *ship,
		.epoch = {g->view.epoch, g->view.primary_incarnation, g->view.primary},
		.replica = replica_find(c->store, &g->uuid),
		.store = c->store,
		.wake = &g->op,
		.at_commit = true,
	};
	int rc;

	assert(slot != NULL && spec.replica != NULL);
	rc = repl_source_open(c->repl, &spec, &slot->source);
	if (rc < 0)
		return rc;
	slot->site = a->site;
	slot->at_commit = true;
	return 0;
}

void group_attach(struct group *g, const struct repl_attach *a)
{
	struct conductor *c = g->c;
	bool fetch = a->purpose == REPL_FETCH;
	struct group_source *slot = source_slot(g, a->site);
	struct replica *r = replica_find(c->store, &g->uuid);
	const char *why;
	struct repl_source_spec spec = {
		.attach = *a, .replica = r, .store = c->store, .wake = &g->op, .progress = &g->io.op};

	if (!group_may_source(g, a, &why) || r == NULL || c->stopping) {
		repl_attach_refuse(c->repl, a, why);
		return;
	}
	op_wake(&g->op);
	if (a->purpose == REPL_STREAM)
		recovery_point_attached(g, a);
	if (a->purpose == REPL_EARLIER) {
		earlier_attach(g, a);
		return;
	}
	if (!fetch)
		rounds_attach(g, a);
	if (ships_attach(g, a))
		return;
	spec.epoch = (struct epoch){g->view.epoch, g->view.primary_incarnation, g->view.primary};
	if (fetch) {
		if (g->send.fetch_source != NULL)
			repl_source_close(&g->send.fetch_source);
		if (repl_source_open(c->repl, &spec, &g->send.fetch_source) < 0)
			g->send.fetch_source = NULL;
		return;
	}
	if (slot != NULL)
		source_slot_close(slot);
	slot = source_slot(g, 0);
	assert(slot != NULL); /* one per peer, and there are no more of them */
	spec.at_commit = group_sends_at_commit(g, a->site);
	spec.joins_pair = g->view.config.relocation.to == a->site;
	spec.sends_lost_pages = loss_may_be_copied(g);
	if (repl_source_open(c->repl, &spec, &slot->source) < 0)
		return;
	slot->site = a->site;
	slot->at_commit = spec.at_commit;
}

void group_repl_progress(struct group *g)
{
	struct repl_source_status ss;

	if (g->floor.cfg == 0 || g->open_epoch != 0) /* a replica that took part has a floor */
		g->follow.imported = g->open_epoch == 0 && group_replica(g) != NULL;
	group_sources_progress(g);
	limit_sources(g);
	away_keep(g);
	if (g->send.fetch_source != NULL) {
		repl_source_status(g->send.fetch_source, &ss);
		if (ss.state == REPL_CLOSED || ss.state == REPL_FAILED || ss.state == REPL_DONE)
			repl_source_close(&g->send.fetch_source);
	}
	if (g->follow.follower != NULL)
		group_follower_progress(g);
}

static void group_follower_progress(struct group *g)
{
	struct repl_follower_status fs;
	bool over;

	repl_follower_ack_durable_only(g->follow.follower, g->view.config.ack != VG_ACK_RECEIVED);
	repl_follower_status(g->follow.follower, &fs);
	g->follow.follower_state = fs.state;
	branch_follower(g, &fs);
	if (fs.state == REPL_STREAMING) {
		if (g->follow.rebuild)
			g->c->o.ops->suggest_scrub(
				g); /* the rebuild has not looked at the snapshots */
		g->follow.base_missing.v = 0;
		g->follow.rebuild = g->follow.imported = false;
		g->claim.whole = true;
		g->follow.refused.v = 0;
		shortage_end(g);
	}
	if (fs.state == REPL_CATCHING_UP && g->features->space.shortage.in_round)
		shortage_end(g);
	over = fs.state == REPL_REFUSED || fs.state == REPL_FAILED || fs.state == REPL_CLOSED ||
	       fs.state == REPL_DONE || fs.state == REPL_FORKED;
	if (!over)
		return;
	g->follow.imported &= fs.state != REPL_DONE; /* a shipped snapshot has arrived */
	if (fs.state == REPL_FORKED && !g->follow.forked) {
		g->follow.forked = true; /* J7 */
		log_error(
			g->c->env->log, "volume",
			"group %s: the primary lacks writes that are committed at this site; "
			"replication is stopped and the data is preserved; see 'twinshore explain'",
			g->name);
	}
	if (fs.wants_full && g->follow.base_missing.v == 0)
		g->follow.base_missing = clock_now(g->c->env->clock);
	if (fs.state == REPL_FAILED)
		log_warn(g->c->env->log, "volume",
			 "group %s: replication from the primary failed (%s); reconnecting",
			 g->name, err_text(fs.rc));
	if (fs.state == REPL_REFUSED && !rounds_are_received(g) &&
	    (g->follow.refused.v == 0 ||
	     clock_now(g->c->env->clock).v >= g->follow.refused.v + REFUSED_TELL_NS))
		g->follow.refused = clock_now(g->c->env->clock); /* repl has told it */
	if (g->follow.follower_fetches)
		tail_query_fetched(g, &fs);
	if (fs.state == REPL_FAILED)
		damage_note_failure(g, fs.rc);
	g->follow.follow_next.v =
		clock_now(g->c->env->clock).v +
		branch_retry_ms(g, damage_stops_copy(g) ? DAMAGE_RETRY_MS : FOLLOW_RETRY_MS) * MS_NS;
	if (fs.rc == -ERR_FULL && !fs.branch_failed && !g->follow.follower_fetches)
		shortage_begin(g, &fs);
	group_close_follower(g);
	g->follow.follower_fetches = false;
}
