/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/request_force.c
 * Purpose.     A failover by hand to a site that lacks acknowledged writes, or may: the statement of what is lost,
 *              the operator's acceptance, FORCE; or, when the quorum is lost, a new authority of this site alone
 *              (QUORUM P6; taken.c).
 * Invariants.  FO1 Nothing is proposed before the loss stated now is accepted and every member of the in-sync
 *                  set is said to be fenced: alone, a primary needs no lease and no quorum to go on.  With --solo lease it
 *                  does (R11): then nobody is to be fenced.
 *              FO2 A loss is a number only when the primary itself said, when it stopped, where its history
 *                  ends, in the epoch that is still the newest, and what is here is a part of that history.
 *                  Otherwise it is unknown, or at least so much: silence proves nothing.  Who heard it last does
 *                  not matter: the members tell each other, and remember (heard.c).  Which epoch is the newest only a
 *                  quorum knows: without it the primary may have returned since, and have gone on.
 *              FO3 A primary that is heard is not forced away: it is asked to switch over.
 *              FO4 Without the quorum nothing is taken while another sync site of the group is connected, and every one,
 *                  which could serve, must be said to be fenced: nobody else can stop it.  One that is connected and says that
 *                  its quorum has forgotten the group, too (forgotten.c), serves nobody.  Nor does one that lacks committed writes
 *                  of this copy and cannot claim: it follows as soon as it is told.
 *              FO5 A disk that the group does not count on (rules J15) is opened only so, too, the quorum may be there or not: an
 *                  earlier copy of the store may be all that is left.
 *              R8  The same FORCE is proposed until cfg moves.  Each change of the view is looked at anew: whoever
 *                  has become an in-sync member takes over without any loss.
 * States.      NEW -> (refused with the statement) | ASKED [FORCE proposed] -> done when it is served here.
 * Failure.     -ERR_REFUSED with the loss and the sites to fence; a sentence for everything else.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/controller/copy_search.h"
#include "engine/shard/ops/former_copy.h"
#include "engine/shard/ops/lost_group.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_role.h"

static bool is_alive(const struct group *g)
{
	const struct conductor *c = g->c;
	struct conductor_peer *p = group_peer(g, g->view.primary);

	return p != NULL && p->up && !p->gone && g->primary.heard.v != 0 &&
	       ping_silence_ns(g) < c->o.timers.drop_ms * MS_NS;
}

/*
 * The sockets of a killed daemon close a moment after its process has ended.  A site counts as
 * connected once it has been heard since the command arrived, or has kept its link for a second.
 */
static bool awaits_sign_of_life(struct conductor_request *r, const struct group *g, uint32_t site)
{
	struct mono_ns began = request_state(r)->began;
	struct repl_peer_status peer;

	return clock_now(g->c->env->clock).v < began.v + SEC_NS &&
	       group_link_status(g, site, &peer) == 0 && peer.last_heard.v <= began.v;
}

/*
 * J16: an in-sync site whose journal ends before a committed write is stale.  One that was restored from an image
 * finds that out only when it tries to claim, which it never does without a quorum that knows the group.
 */
static bool is_stale_member(const struct recovery_copy *copy, uint64_t committed)
{
	return (copy->flags & RECOVERY_DAMAGED) != 0 ||
	       ((copy->flags & (RECOVERY_CANDIDATE | RECOVERY_HAS_MEMORY)) == RECOVERY_CANDIDATE &&
		copy->tail < committed);
}

/* FO4: 1 if that connected site is behind this one and cannot claim, 0 if not, or -ERR_AGAIN. */
static int is_outranked(struct conductor_request *r, const struct group *g, uint32_t site)
{
	const struct copy_reports *reports =
		copy_search(g->c, &g->uuid, g->name, request_state(r)->began);
	const struct copy_report *other = reports != NULL ? copy_report_of(reports, site) : NULL;
	const struct replica_status st = group_local_status(g);
	const struct copy_rank committed = {
		st.epoch.number, vg_is_sync(&g->view, g->c->o.site) ? st.commit.v : st.tail.v};

	if (other == NULL)
		return reports == NULL ? -ERR_AGAIN : 0;
	if ((other->flags & COPY_SERVING) != 0 ||
	    (vg_in_isr(&g->view, site) && !is_stale_member(&other->recovery, committed.end)))
		return 0;
	return copy_compare(committed, recovery_rank(site, &other->recovery)) == COPY_AHEAD;
}

/* FO4.  0: nobody else can be asked.  The sites that need no fencing are added to `outranked`. */
static int taking_possible(struct conductor_request *r, const struct group *g,
			   struct site_set *outranked)
{
	struct conductor *c = g->c;
	bool taken = (g->view.flags & VG_FLAG_TAKEN) !=
		     0; /* whose holder is lost now: no quorum decides of it */
	bool replaced = vg_is_replaced(&g->view, c->o.site, &c->store_uuid); /* FO5 */

	if (group_is_forgotten(g) &&
	    is_alive(g)) /* FO3: only the member here has yet to hear of the group */
		return request_fail(
			r, -ERR_BUSY,
			"cannot force a failover: %s is reachable and is serving group %s",
			conductor_site_name(c, g->view.primary), g->name);
	if (group_is_forgotten(g))
		return 0;
	if (!taken && !replaced && !authority_status(c->site.authority)->told &&
	    !outlook_is_lost_by_etcd(g) && authority_has_quorum(c->site.authority) &&
	    survey_site_ahead(g) == 0)
		return request_fail(
			r, -ERR_INVALID,
			"quorum is available for group %s; retry without --without-quorum",
			g->name);
	/* A primary that has lost its data is connected, but sends no pings. */
	if ((vg_sync_count(&g->view) == 1 || lost_group_has_empty_sites(g)) && !is_alive(g))
		return clock_now(c->env->clock).v > c->boot.v + SEC_NS ? 0 : -ERR_AGAIN;
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		uint32_t id = g->view.site[i].id;
		struct conductor_peer *p = group_peer(g, id);
		int behind;

		/* The other survivor of three has no write that was acknowledged and is missing here. */
		if (vg_copies_max(&g->view) > 2 && id != g->view.primary &&
		    vg_in_isr(&g->view, c->o.site))
			continue;
		if (p == NULL || !p->up || (!vg_is_sync(&g->view, id) && id != g->view.primary))
			continue;
		behind = is_outranked(r, g, id);
		if (behind <= 0)
			return request_fail(r,
					    behind < 0 || awaits_sign_of_life(r, g, id) ? -ERR_AGAIN
											: -ERR_BUSY,
					    "%s is still connected; stop or isolate it before you "
					    "force-promote group %s without the quorum",
					    conductor_site_name(c, p->site), g->name);
		(void)site_set_add(outranked, id);
	}
	return 0;
}

/* Why this site could not serve the group even if it were allowed to; 0: it could. */
static int force_possible(struct conductor_request *r, struct group *g, struct site_set *outranked)
{
	struct conductor *c = g->c;
	struct replica *replica = replica_find(c->store, &g->uuid);
	const char *primary = conductor_site_name(c, g->view.primary);
	struct replica_status st;

	if (replica == NULL)
		return request_fail(r, -ERR_NOT_FOUND, "%s has no replica of group %s yet",
				    role_args(r)->site, g->name);
	replica_status(replica, &st);
	if (vg_is_replaced(&g->view, c->o.site, &c->store_uuid) && st.epoch.number == 0)
		return request_fail(r, -ERR_INVALID,
				    "cannot promote group %s: the store at %s was replaced and "
				    "has not been resynced",
				    g->name, role_args(r)->site);
	if (outlook_last_is_replaced(g) && g->view.primary == c->o.site &&
	    !role_args(r)->failover.without_quorum)
		return request_fail(
			r, -ERR_INVALID,
			"cannot promote group %s: the store at %s is stale; to serve it anyway, "
			"stop %s and add --without-quorum",
			g->name, role_args(r)->site,
			conductor_site_name(c, group_critical_peer(g)));
	if (vg_is_replaced(&g->view, c->o.site, &c->store_uuid) && vg_sync_count(&g->view) == 1 &&
	    g->view.primary == c->o.site && !role_args(r)->failover.without_quorum)
		return request_fail(r, -ERR_INVALID,
				    "cannot promote group %s: the store at %s is stale; to serve "
				    "it anyway, add --without-quorum",
				    g->name, role_args(r)->site);
	if (vg_is_replaced(&g->view, c->o.site, &c->store_uuid) &&
	    !role_args(r)->failover.without_quorum)
		return request_fail(
			r, -ERR_INVALID,
			"cannot promote group %s: the store at %s is stale and needs a resync "
			"from %s; if that site is permanently lost, add --without-quorum",
			g->name, role_args(r)->site, primary);
	if (st.has_hole && !damage_is_accepted(g))
		return request_fail(
			r, -ERR_CORRUPT,
			"the journal of group %s at %s has a damaged record that must be "
			"repaired from %s first",
			g->name, role_args(r)->site, primary);
	if (role_args(r)->failover.without_quorum)
		return taking_possible(r, g, outranked);
	if ((g->view.flags & VG_FLAG_TAKEN) != 0 && !is_alive(g))
		return request_fail(
			r, -ERR_INVALID,
			"group %s is controlled by %s, which does not serve it; if that site "
			"is permanently lost, add --without-quorum",
			g->name, primary);
	if (authority_status(c->site.authority)->told)
		return request_fail(
			r, -ERR_INVALID,
			"%s is not a quorum member; it can be promoted with --without-quorum "
			"when the quorum is lost, or when it has the newest copy",
			role_args(r)->site);
	if (is_alive(g)) /* FO3 */
		return request_fail(
			r, awaits_sign_of_life(r, g, g->view.primary) ? -ERR_AGAIN : -ERR_BUSY,
			"%s is reachable and is serving group %s; switch over when 'twinshore "
			"status' shows in-sync, or stop that site first",
			primary, g->name);
	return 0;
}

/* A forced failover must not pick the older of two groups that had this name. */
static int check_name(struct conductor_request *r, const struct group *g)
{
	const struct group *newer = namesake_with_newer_data(g);
	char qualified[NAME_BYTES_MAX + 1];

	if (newer == NULL || strcmp(r->group, g->name) != 0)
		return 0;
	uuid_qualify_name(&g->uuid, g->name, qualified, sizeof(qualified));
	return request_fail(
		r, -ERR_EXISTS,
		"cannot promote group %s: two groups at this site had that name, and %s "
		"may have newer data. Run 'twinshore %s %s', or repeat this command "
		"with the name %s",
		g->name, newer->name, newer->known.view_seen ? "failover" : "group adopt",
		newer->name, qualified);
}

/* Is what is here a part of the history that the primary wrote last?  FO2 */
static bool is_same_history(const struct group *g, const struct replica *replica)
{
	struct epoch_entry mine[EPOCHS_MAX];
	uint32_t n = replica_epochs(replica, mine, EPOCHS_MAX);

	return n > 0 && mine[n - 1].epoch.number == g->view.epoch &&
	       mine[n - 1].epoch.incarnation == g->view.primary_incarnation;
}

/* R11: the old primary stops by itself.  The FORCE is refused if anything of this has changed meanwhile (its cfg). */
static bool stops_by_itself(const struct conductor_request *r, const struct group *g)
{
	return g->view.config.solo == VG_SOLO_LEASE && vg_isr_count(&g->view) == 1 &&
	       (g->view.flags & VG_FLAG_TAKEN) == 0 && !role_args(r)->failover.without_quorum;
}

/* Who could be asked: the members that are heard now. */
static void force_asked(const struct conductor *c, struct failover_loss *l)
{
	const struct authority_status *as = authority_status(c->site.authority);

	for (uint32_t i = 0; i < as->member_count; i++)
		if (as->member[i].reachable && as->member[i].id != as->self)
			snprintf(l->asked[l->asked_count++], sizeof(l->asked[0]), "%s",
				 as->member[i].name);
}

/*
 * The only site that could serve announced its shutdown, and this one has listened ever since.  It
 * may still have run behind a broken link, so even a loss of zero has to be accepted.
 */
static bool saw_last_stop(struct group *g)
{
	const struct conductor_peer *p = group_peer(g, g->view.primary);
	const struct authority_status *as = authority_status(g->c->site.authority);

	return g->primary.heard_final && g->primary.heard_epoch == g->view.epoch && p != NULL &&
	       p->gone && g->c->peer_count == 1 && (as->told || as->alone);
}

static void force_state(struct conductor_request *r, struct group *g,
			const struct site_set *outranked)
{
	struct conductor *c = g->c;
	const struct replica *replica = replica_find(c->store, &g->uuid);
	struct failover_loss *l = &role_args(r)->loss;
	struct replica_status st;
	struct wall_ns since;
	struct head heard;

	memset(l, 0, sizeof(*l));
	replica_status(replica, &st);
	l->stated = true;
	l->newest = st.tail;
	l->newest_time = since = st.newest;
	if (heard_newest(g, &heard) && heard.epoch == g->view.epoch) {
		bool related = is_same_history(g, replica);
		struct lsn end = heard.final ? heard.head : heard.commit;

		l->heard = heard.head;
		l->heard_time = heard.told;
		l->heard_final = heard.final;
		l->least = related && end.v > st.tail.v ? end.v - st.tail.v : 0;
		l->bytes_known = related &&
				 (!role_args(r)->failover.without_quorum || saw_last_stop(g)) &&
				 (heard.final ||
				  SEEDED_BUG(c->o.mutant, RULES_MUTANT_LOSS_GUESSED)); /* FO2 */
		if (vg_is_sync(&g->view, c->o.site) && heard.synced.v > since.v)
			since = heard.synced; /* it had everything then */
		if (l->least != 0 && since.v != 0 && heard.newest.v > since.v)
			l->seconds = (double)(heard.newest.v - since.v) / 1e9;
	}
	l->bytes = l->bytes_known ? l->least : 0;
	l->seconds_known = l->bytes_known && (l->bytes == 0 || since.v != 0);
	force_asked(c, l);
	for (uint32_t i = 0; i < g->view.site_count && !stops_by_itself(r, g); i++) {
		uint32_t id = g->view.site[i].id;

		if (id == c->o.site ||
		    ((g->view.isr >> i & 1u) == 0 &&
		     (!role_args(r)->failover.without_quorum || !vg_is_sync(&g->view, id))))
			continue; /* FO1, FO4 */
		if ((group_is_forgotten(g) && forgotten_is_said(g, id)) ||
		    site_set_has(outranked, id))
			continue; /* FO4 */
		snprintf(l->fence[l->fence_count++], sizeof(l->fence[0]), "%s",
			 conductor_site_name(c, id));
	}
	if (survey_site_ahead(g) != 0)
		snprintf(l->newer_at, sizeof(l->newer_at), "%s",
			 conductor_site_name(c, survey_site_ahead(g)));
	if ((!l->bytes_known || l->bytes != 0) && g->view.primary != c->o.site)
		snprintf(l->newer_at, sizeof(l->newer_at), "%s",
			 conductor_site_name(c, g->view.primary));
}

static bool loss_is_accepted(const struct conductor_request *r)
{
	const struct failover_loss *l = &role_args(r)->loss;

	if (l->bytes_known && l->bytes == 0 && !role_args(r)->failover.without_quorum)
		return true;
	return role_args(r)->failover.accept_unknown ||
	       (role_args(r)->failover.accept && l->bytes_known &&
		role_args(r)->failover.accept_bytes >= l->bytes);
}

bool request_is_fenced(const struct conductor_request *r, const char *site)
{
	for (uint32_t i = 0; i < role_args(r)->failover.fenced_count; i++)
		if (strcmp(role_args(r)->failover.fenced[i], site) == 0)
			return true;
	return false;
}

/* FO1.  0: go on. */
static int force_refused(struct conductor_request *r, const struct group *g)
{
	const struct failover_loss *l = &role_args(r)->loss;
	char loss[128], fence[SITES_MAX * (SITE_NAME_BYTES_MAX + 12) + 1] = "";
	bool accepted = loss_is_accepted(r);
	uint32_t open = 0;

	for (uint32_t i = 0; i < l->fence_count; i++) {
		if (request_is_fenced(r, l->fence[i]))
			continue;
		snprintf(fence + strlen(fence), sizeof(fence) - strlen(fence), " --fenced %s",
			 l->fence[i]);
		open++;
	}
	if (accepted && open == 0)
		return 0;
	if (l->bytes_known)
		snprintf(loss, sizeof(loss), "%llu bytes of acknowledged writes%s",
			 (unsigned long long)l->bytes,
			 role_args(r)->failover.without_quorum
				 ? " (more if the primary has run since its clean shutdown)"
				 : "");
	else
		snprintf(loss, sizeof(loss),
			 "an unknown amount of acknowledged writes (at least %llu bytes)",
			 (unsigned long long)l->least);
	if (!accepted && l->bytes_known)
		snprintf(fence + strlen(fence), sizeof(fence) - strlen(fence),
			 " --accept-loss %llu", (unsigned long long)l->bytes);
	else if (!accepted)
		snprintf(fence + strlen(fence), sizeof(fence) - strlen(fence),
			 " --accept-loss unknown");
	return request_fail(
		r, -ERR_REFUSED,
		"group %s would lose %s, which %s may still have; if you accept this%s, add:%s",
		g->name, loss, l->newer_at[0] != '\0' ? l->newer_at : "other sites",
		l->fence_count != 0 ? " and have fenced the listed sites" : "", fence);
}

/* Who, when, why; told before it is asked for. */
static void force_event(struct conductor_request *r, const struct group *g)
{
	const struct failover_loss *l = &role_args(r)->loss;
	char bytes[32] = "unknown";

	if (l->bytes_known)
		snprintf(bytes, sizeof(bytes), "%llu", (unsigned long long)l->bytes);
	conductor_event(g->c, EVENT_LOSS, g, conductor_site_name(g->c, g->view.primary),
			role_args(r)->site, l->bytes_known ? l->bytes : l->least, l->seconds,
			"%s by %.60s, loss accepted: %s bytes%s%s",
			role_args(r)->failover.without_quorum ? "force-promoted without the quorum"
							      : "forced",
			role_args(r)->failover.who[0] != '\0' ? role_args(r)->failover.who
							      : "an operator",
			bytes, role_args(r)->failover.reason[0] != '\0' ? "; " : "",
			role_args(r)->failover.reason);
}

static int force_propose(struct conductor_request *r, struct group *g)
{
	struct request_state *s = request_state(r);
	uint64_t now = clock_now(g->c->env->clock).v;
	struct vg_view v = g->view;
	struct vg_cmd cmd = {.kind = VG_FORCE,
			     .vg = g->uuid,
			     .cfg = g->view.cfg,
			     .from = g->c->o.site,
			     .site = g->c->o.site,
			     .incarnation = g->c->incarnation};

	if (now < s->again.v)
		return -ERR_AGAIN;
	s->again.v = now + REQUEST_AGAIN_MS * MS_NS;
	if (vg_site_index(&v, cmd.site) < 0)
		former_copy_admit(g, !role_args(r)->failover.without_quorum, &v);
	if (role_args(r)->failover.without_quorum) {
		struct vg_view taken;

		taken_view(g, &v, &taken);
		(void)!authority_own_put(g->c->site.authority,
					 &taken); /* again: refused, it is there */
		return -ERR_AGAIN;
	}
	if (!vg_is_sync(&g->view, cmd.site) ||
	    (g->view.flags & (VG_FLAG_DEMOTED | VG_FLAG_PLANNED)) != 0) {
		/* VG_FORCE would keep the modes and the flags. */
		vg_move(&v, cmd.site, cmd.incarnation, &g->c->store_uuid);
		v.last_forced_epoch = v.epoch;
		v.content_generation++;
		v.flags |= VG_FLAG_DATA_LOSS;
		handover_propose(g, &v);
		return -ERR_AGAIN;
	}
	(void)!authority_propose(g->c->site.authority, &cmd, 1); /* R8: proposed again */
	return -ERR_AGAIN;
}

static int force_outcome(struct conductor_request *r, struct group *g)
{
	struct request_state *s = request_state(r);

	if (g->view.epoch == s->epoch && g->view.cfg != s->cfg) { /* R8 */
		s->phase = REQ_NEW;
		s->forced = false;
		return -ERR_AGAIN; /* wait: loss and fences are stated anew */
	}
	if (g->view.epoch == s->epoch)
		return force_propose(r, g);
	if (!vg_is_primary(&g->view, g->c->o.site, g->c->incarnation))
		return request_fail(r, -ERR_BUSY, "group %s moved to %s in the meantime", g->name,
				    conductor_site_name(g->c, g->view.primary));
	return g->open_phase == OPEN_DONE && g->open_epoch == g->view.epoch ? 0 : -ERR_AGAIN;
}

int request_force(struct conductor_request *r, struct group *g)
{
	struct request_state *s = request_state(r);
	struct site_set outranked = {0};
	int rc;

	if (s->phase == REQ_ASKED)
		return force_outcome(r, g);
	rc = check_name(r, g);
	if (rc == 0)
		rc = force_possible(r, g, &outranked);
	if (rc == 0)
		rc = former_copy_check_others(r, g);
	if (rc < 0)
		return rc;
	force_state(r, g, &outranked);
	rc = force_refused(r, g);
	if (rc < 0)
		return rc;
	if (!role_args(r)->failover.without_quorum &&
	    !authority_may_decide(g->c->site.authority, &g->uuid)) {
		request_fail(
			r, -ERR_AGAIN,
			"cannot change the primary of group %s: no quorum; if the other members "
			"are permanently lost, add --without-quorum",
			g->name);
		return -ERR_AGAIN; /* wait: perhaps it is choosing a leader */
	}
	force_event(r, g);
	s->phase = REQ_ASKED;
	s->epoch = g->view.epoch;
	s->cfg = g->view.cfg;
	return force_propose(r, g);
}

static bool is_newer_copy(const struct group *g, const struct copy_report *x)
{
	return x->epoch != 0 && copy_compare(recovery_rank(x->site, &x->recovery),
					     copy_choice_own(g->c, &g->uuid)) == COPY_AHEAD;
}

/* The sites with a newer copy other than the best one, as a parenthesis or "". */
static void list_newer_copies(const struct group *g, const struct copy_reports *reports,
			      const struct copy_report *best, char *text, size_t bytes)
{
	text[0] = '\0';
	for (const struct copy_report *x = reports->of; x < reports->of + reports->count; x++) {
		size_t used = text[0] != '\0' ? strlen(text) - 1 : 0;
		char item[sizeof(" (also newer: )") + SITE_NAME_BYTES_MAX];
		int length =
			snprintf(item, sizeof(item), "%s%s)", used == 0 ? " (also newer: " : ", ",
				 conductor_site_name(g->c, x->site));

		if (x != best && is_newer_copy(g, x) && used + (size_t)length < bytes)
			memcpy(text + used, item, strlen(item) + 1);
	}
}

int request_force_name_copies(struct conductor_request *r, const struct group *g)
{
	const struct request_state *s = request_state(r);
	const struct copy_reports *reports = copy_search(g->c, &g->uuid, g->name, s->began);
	const struct copy_report *best = reports != NULL ? copy_choice_better(g, reports) : NULL;
	struct failover_loss *l = &role_args(r)->loss;
	char refusal[REQUEST_TEXT_BYTES], others[64];
	bool bypass;

	if (reports == NULL && clock_now(g->c->env->clock).v + SEC_NS / 2 < s->deadline.v)
		return -ERR_AGAIN;
	if (best == NULL || !is_newer_copy(g, best))
		return -ERR_REFUSED;
	snprintf(l->newer_at, sizeof(l->newer_at), "%s", conductor_site_name(g->c, best->site));
	list_newer_copies(g, reports, best, others, sizeof(others));
	bypass = handover_bypasses_quorum(g, best->site) ||
		 (role_args(r)->failover.without_quorum &&
		  !authority_status(g->c->site.authority)->told);
	memcpy(refusal, r->text, sizeof(refusal));
	(void)request_fail(
		r, -ERR_REFUSED,
		"%s has a newer copy%s; to promote it, run 'twinshore failover %s --to %s%s "
		"--on %s'. Otherwise, %s",
		l->newer_at, others, g->name, l->newer_at, bypass ? " --without-quorum" : "",
		l->newer_at, refusal);
	if (strlen(r->text) + 1 == sizeof(r->text)) /* the options at the end must not be cut off */
		memcpy(r->text, refusal, sizeof(refusal));
	return -ERR_REFUSED;
}

int damage_check_failover(struct conductor_request *r, struct group *g)
{
	struct replica_status st = group_local_status(g);

	if (!st.has_hole || damage_is_accepted(g))
		return 0;
	if (g->follow.follower != NULL && g->follow.follower_state == REPL_STAGING)
		return request_fail(
			r, -ERR_BUSY,
			"cannot fail over group %s: the corrupt journal at %s is being repaired from the primary. Retry when the group is in sync",
			g->name, role_args(r)->site);
	if (!role_args(r)->failover.accept_unknown) {
		role_args(r)->loss = (struct failover_loss){
			.stated = true, .newest = st.tail, .newest_time = st.newest};
		return request_fail(
			r, -ERR_REFUSED,
			"cannot fail over group %s: the journal at %s is corrupt, and %swrites after LSN %llu would be lost%s. "
			"Start a site that has a good copy; if there is none, add: --accept-loss unknown",
			g->name, role_args(r)->site, st.beyond_hole ? "" : "all ",
			(unsigned long long)st.tail.v, st.beyond_hole ? NO_PREFIX_TEXT : "");
	}
	conductor_event(g->c, EVENT_LOSS, g, "bad", role_args(r)->site, 0, 0,
			"%s accepted the loss of all writes after the corrupt record at LSN %llu%s",
			role_args(r)->failover.who[0] != '\0' ? role_args(r)->failover.who
							      : "an operator",
			(unsigned long long)st.tail.v, st.beyond_hole ? NO_PREFIX_TEXT : "");
	damage_accept(g, request_state(r)->deadline);
	op_wake(&g->op);
	return 0;
}

int tenure_check_failover(struct conductor_request *r, struct group *g)
{
	uint64_t missing = tenure_missing_bytes(g);

	if (missing == 0 || damage_is_accepted(g))
		return 0;
	if (!role_args(r)->failover.accept_unknown) {
		struct replica_status st = group_local_status(g);

		role_args(r)->loss = (struct failover_loss){.stated = true,
							    .least = missing,
							    .newest = st.tail,
							    .newest_time = st.newest};
		return request_fail(
			r, -ERR_REFUSED,
			"cannot fail over group %s: the store at %s lacks at least %llu bytes "
			"of acknowledged writes. Start a site with a current copy; if there is "
			"none, add: --accept-loss unknown",
			g->name, role_args(r)->site, (unsigned long long)missing);
	}
	conductor_event(g->c, EVENT_LOSS, g, "stale", role_args(r)->site, missing, 0,
			"%s accepted the loss of the writes that this stale store lacks",
			role_args(r)->failover.who[0] != '\0' ? role_args(r)->failover.who
							      : "an operator");
	damage_accept(g, request_state(r)->deadline);
	return 0;
}
