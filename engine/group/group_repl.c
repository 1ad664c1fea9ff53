/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/group/group_repl.c
 * Purpose.     A group's sources and followers, and the question for the longer journal (J4).
 * Invariants.  R4 A follower exists only in the view's epoch, with its floor durable.
 *              R5 A follower is closed, and what it had in flight has ended, before a CLAIM.
 *              J4 The answer to a tail question is used only for the question last asked.
 *              J7 A forked follower stops the group; nothing is cut.
 *              J11 Whoever is not the other site of the pair gets records up to the commit LSN only.
 * Ownership.   sources, fetch_source and follower are the group's.
 * Failure.     Any session may end at any time; the next step opens another.
 * Limits.      One follower and GROUP_SOURCES_MAX sources per group; a refused follower tries again after 100 ms,
 *              one without room as shortage.c says.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/group/features.h"
#include "proto/repl.h"
#include "proto/holders.h"

#define W_CLOSE 4u
#define FOLLOW_RETRY_MS 100u
#define REFUSED_TELL_NS (60 * SEC_NS) /* between two lines of the log about the same refusals */
#define TAIL_AGAIN_MS 50u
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
	return site != group_pair_peer(g);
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
		if (ss.state == REPL_STAGING)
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
		g->claim.tail = RULES_TAIL_NONE;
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
		.site = group_link(g, site), .group = g->uuid, .purpose = purpose, .wake = &g->op};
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
		spec.want_full |= spec.measure || g->features->space.shortage.fits;
	}
	if (repl_follow(c->repl, &spec, c->store, &g->follow.follower) < 0) {
		g->follow.follower = NULL;
		g->follow.follow_next.v = now + FOLLOW_RETRY_MS * MS_NS;
		return;
	}
	g->follow.follower_fetches = purpose == REPL_FETCH;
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

void group_ask_tail(struct group *g)
{
	struct conductor *c = g->c;
	uint64_t now = clock_now(c->env->clock).v, drop = c->o.timers.drop_ms * MS_NS;
	uint32_t site = group_pair_peer(g);
	struct conductor_peer *p = group_peer(g, site);
	struct link_msg *m = &c->msg;
	struct link_tail t = {.group = g->uuid};

	if (g->follow.follower_fetches)
		return;
	if (peer_wait_peer_is_replaced(g)) { /* its answer would prove nothing */
		g->claim.tail = RULES_TAIL_SILENT;
		g->claim.tail_asked.v = 0;
		return;
	}
	if (p == NULL || !p->up) { /* unseen for T_drop counts as asked */
		uint64_t since = p == NULL ? 0 : p->lost_at.v;

		g->claim.tail = now >= since + drop || (p != NULL && p->gone) ? RULES_TAIL_SILENT
									      : RULES_TAIL_WAITING;
		g->claim.tail_asked.v = 0;
		return;
	}
	if (g->claim.tail_asked.v == 0)
		g->claim.tail_asked.v = now;
	if (now >= g->claim.tail_asked.v + drop) {
		g->claim.tail = RULES_TAIL_SILENT;
		if (g->eff.waits_memory)
			g->claim.tail_asked.v = 0; /* J12: until it answers */
		return;
	}
	g->claim.tail = RULES_TAIL_WAITING;
	if (now < g->claim.tail_again.v)
		return;
	g->claim.tail_again.v = now + TAIL_AGAIN_MS * MS_NS;
	memset(m, 0, sizeof(*m));
	m->kind = LINK_TAIL_ASK;
	t.question = ++g->claim.tail_question;
	m->tail = &t;
	(void)!group_send(g, site, m);
}

/* The other member's answer: fetch what it has more of the same history. */
void group_tail_told(struct group *g, const struct link_tail *t, bool whole)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st;
	struct epoch_entry mine[EPOCHS_MAX];
	uint32_t n;

	if (t->question != g->claim.tail_question || g->claim.tail != RULES_TAIL_WAITING ||
	    r == NULL)
		return;
	if (t->recovering) {
		const struct conductor_peer *p = group_peer(g, group_pair_peer(g));

		if (p == NULL || !p->gone) /* the writes of a failed store never complete */
			g->claim.tail_asked =
				clock_now(g->c->env->clock); /* longer while it says so */
		return;
	}
	g->claim.other_whole = whole;
	replica_status(r, &st);
	n = replica_epochs(r, mine, EPOCHS_MAX);
	if (!t->known) {
		g->features->peer_wait.empty_peer = t->incarnation;
		g->claim.tail = peer_wait_peer_is_replaced(g) ? RULES_TAIL_SILENT : RULES_TAIL_DONE;
	} else if ((st.has_hole && !t->has_hole) || g->claim.tail_unfit) {
		g->claim.tail = RULES_TAIL_OTHER;
		g->claim.tail_asked =
			clock_now(g->c->env->clock); /* J4: as long as the other can claim */
	} else if (!g->claim.tail_trimmed && t->durable.v > st.tail.v && t->epoch_count > 0 &&
		   n > 0 &&
		   t->epochs[t->epoch_count - 1].epoch.number == mine[n - 1].epoch.number &&
		   t->epochs[t->epoch_count - 1].epoch.incarnation ==
			   mine[n - 1].epoch.incarnation) {
		if (g->follow.follower != NULL && !g->follow.follower_fetches)
			group_close_follower(g);
		group_follow_from(g, group_pair_peer(g), REPL_FETCH);
	} else if (t->durable.v > st.tail.v && n == 0) {
		group_follow_from(g, group_pair_peer(g), REPL_FETCH);
	} else if (t->commit.v > st.tail.v || peer_wait_yields(g, t)) {
		/* An earlier copy of this store was put back: it lacks what was committed, and cannot fetch it. */
		g->claim.tail = RULES_TAIL_OTHER;
		g->claim.tail_asked = clock_now(g->c->env->clock);
	} else {
		g->claim.tail = RULES_TAIL_DONE;
	}
	op_wake(&g->op);
}

void group_tail_ask(struct group *g, uint32_t site, uint64_t question)
{
	struct conductor *c = g->c;
	struct replica *r = replica_find(c->store, &g->uuid);
	struct link_tail *t = &c->tail_out;
	struct replica_status st;

	memset(t, 0, sizeof(*t));
	t->group = g->uuid;
	t->question = question;
	t->incarnation = c->incarnation;
	if (r != NULL) {
		replica_status(r, &st);
		t->known = 1;
		t->tail = st.tail;
		t->durable = st.durable;
		t->commit = st.commit;
		t->fold = st.fold;
		t->tail_chain = st.tail_chain;
		t->has_hole = st.has_hole;
		t->epoch_count = replica_epochs(r, t->epochs, EPOCHS_MAX);
		t->recovering = st.durable.v < st.tail.v; /* in flight: ask again */
	}
	if (t->recovering && c->store_failed)
		return; /* an earlier version would wait for ever */
	memset(&c->msg, 0, sizeof(c->msg));
	c->msg.kind = LINK_TAIL_TOLD;
	c->msg.tail = t;
	c->msg.group_count = 1; /* J12: older versions pass over it */
	c->msg.groups[0] = (struct link_group){.group = g->uuid, .granted = g->claim.whole};
	rivals_answer(g, &c->msg.groups[0]);
	(void)!group_send(g, site, &c->msg);
}

static bool group_may_source(const struct group *g, const struct repl_attach *a, const char **why)
{
	*why = "the group uses features that the requesting site's version lacks; upgrade that site";
	if (group_excludes_version(g, a->site))
		return false;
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
		.attach = *a, .replica = r, .store = c->store, .wake = &g->op};

	if (!group_may_source(g, a, &why) || r == NULL || c->stopping) {
		repl_attach_refuse(c->repl, a, why);
		return;
	}
	op_wake(&g->op);
	if (a->purpose == REPL_EARLIER) {
		earlier_attach(g, a);
		return;
	}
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
	if (fs.state == REPL_REFUSED &&
	    (g->follow.refused.v == 0 ||
	     clock_now(g->c->env->clock).v >= g->follow.refused.v + REFUSED_TELL_NS))
		g->follow.refused = clock_now(g->c->env->clock); /* repl has told it */
	if (g->follow.follower_fetches) {
		g->claim.tail = fs.state == REPL_DONE ? RULES_TAIL_DONE : RULES_TAIL_NONE;
		g->claim.tail_trimmed = g->claim.tail_trimmed || fs.rc == -ERR_TRIMMED;
		g->claim.tail_unfit = g->claim.tail_unfit || fs.wants_full;
	}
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

bool group_is_extended(const struct group *g)
{
	const struct replica *replica = group_replica(g);

	return replica != NULL && replica_labels(replica)->count > 0;
}

bool site_lacks_feature(const struct conductor *c, uint32_t site, uint64_t feature)
{
	struct repl_peer_status peer;

	return c->repl != NULL && repl_peer_status(c->repl, site, &peer) == 0 &&
	       peer.incarnation != 0 && (peer.features & feature) == 0;
}

bool group_excludes_version(const struct group *g, uint32_t site)
{
	if (site_lacks_feature(g->c, site, REPL_FEATURE_XXH3) && group_replica(g) != NULL &&
	    replica_checksum(group_replica(g)) == CHECKSUM_XXH3)
		return true;
	return group_is_extended(g) &&
	       (site_lacks_feature(g->c, site, REPL_FEATURE_LABELS) ||
		(site_lacks_feature(g->c, site, REPL_FEATURE_HOLDERS) &&
		 replica_label(group_replica(g), NULL, LABEL_SHARED) != NULL) ||
		(site_lacks_feature(g->c, site, REPL_FEATURE_RENAME) &&
		 replica_label(group_replica(g), NULL, LABEL_RENAMED) != NULL));
}
