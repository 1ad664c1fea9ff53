/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From the facts of a group to its causes.
 *
 * Each line states when one cause applies.  The lines are independent of each other: where several explain
 * the group's state, the order of causes.tbl decides.  Every state that is not healthy has a cause without
 * further conditions, which comes after the more specific ones there.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/size.h"
#include "engine/shard/diagnosis/private.h"
#include "proto/admin.pb-c.h"

#define WITHOUT_QUORUM "--without-quorum"
#define HEARTBEAT_MAX_MS 5000U
#define DETAIL_BYTES 160U

static const char *name_of(const struct group_context *x, uint32_t site)
{
	return x->facts->site_name(x->facts->sites, site);
}

static bool is_stopped(const struct group_status *g)
{
	return g->state == GROUP_SUSPENDED || g->state == GROUP_BLOCKED || g->state == GROUP_FAILED;
}

static bool lacks_a_copy(const struct group_status *g)
{
	return g->state == GROUP_DEGRADED || g->state == GROUP_RESYNCING;
}

static const char *link_error(const struct group_peer_status *p)
{
	return p != NULL && !p->connected ? p->link_error : NULL;
}

void unreachable_voters(const struct authority_status *quorum, char ret[VOTERS_TEXT_BYTES])
{
	size_t used = 0;

	ret[0] = '\0';
	for (uint32_t i = 0; i < quorum->member_count && used < VOTERS_TEXT_BYTES; i++)
		if (!quorum->member[i].reachable && quorum->member[i].id != quorum->self)
			used += (size_t)snprintf(ret + used, VOTERS_TEXT_BYTES - used, "%s%s",
						 used != 0 ? ", " : "", quorum->member[i].name);
}

/* Of two synchronous peers, the causes name the one that is worse off. */
static uint32_t peer_trouble(const struct group_status *g, const struct group_peer_status *p)
{
	return 4u * !p->connected + 2u * !site_set_has(&g->in_sync, p->site) +
	       (p->site == g->outlook.absent);
}

static bool policy_needs(const struct group_status *g, const struct group_peer_status *peer)
{
	uint32_t others = 1;

	for (const struct group_peer_status *p = g->peers; p < g->peers + g->peer_count; p++)
		others += p != peer && p->connected && site_set_has(&g->in_sync, p->site);
	return others < g->config.min_isr ||
	       (g->config.on_peer_loss == VG_PEER_LOSS_STOP && peer != NULL);
}

/* A promotion without the quorum is refused while such a peer runs, but a recovery keeps both copies. */
static bool should_recover_quorum(const struct group_context *x)
{
	for (const struct group_peer_status *p = x->g->peers; p < x->g->peers + x->g->peer_count;
	     p++)
		if (p->connected && !p->is_async)
			return !x->quorum && !x->q->foreign && !x->o->no_quorum_role;
	return false;
}

void group_context_init(struct group_context *x, const struct group_facts *facts,
			struct diagnosis *result)
{
	const struct group_status *g = facts->status;
	const struct authority_status *q = facts->quorum;
	bool bypasses = q->told || q->alone || g->outlook.no_quorum_role || !facts->has_quorum;

	*x = (struct group_context){facts, g, &g->outlook, q, .result = result};
	x->quorum = q->alone || q->told || facts->has_quorum;
	for (const struct group_peer_status *p = g->peers; p < g->peers + g->peer_count; p++) {
		if (p->site == g->primary)
			x->primary = p;
		if (!p->is_async &&
		    (x->peer == NULL || peer_trouble(g, p) > peer_trouble(g, x->peer)))
			x->peer = p;
	}
	x->needs_peer = g->role == GROUP_ROLE_PRIMARY && policy_needs(g, x->peer);
	unreachable_voters(q, x->voters);
	x->subject = (struct cause_subject){
		.group = g->name,
		.uuid = &g->uuid,
		.self = facts->self,
		.primary = g->primary != 0 ? name_of(x, g->primary) : "the primary",
		.peer = x->peer != NULL ? name_of(x, x->peer->site) : "a replica",
		.voters = x->voters[0] != '\0' ? x->voters : "the members of the quorum",
		.bypass = bypasses ? WITHOUT_QUORUM : "",
		.peer_lacks_quorum = should_recover_quorum(x),
		.audit_percent = g->outlook.audit_percent,
		.effect = g->config.on_full == VG_FULL_ENOSPC ? "fail with ENOSPC" : "wait"};
	/* An outdated primary is offered both histories. */
	if (g->outlook.best_copy == 0 || (g->role == GROUP_ROLE_PRIMARY &&
					  g->outlook.site_ahead != 0 && !g->outlook.all_replaced))
		return;
	x->subject.best = name_of(x, g->outlook.best_copy);
	/* What a site outside the quorum lacks, a member may well have. */
	bypasses = g->outlook.best_is_distant || g->outlook.no_quorum_role ||
		   g->outlook.forgotten || (bypasses && !q->told);
	x->subject.best_bypass = bypasses ? WITHOUT_QUORUM : "";
}

/* The site to promote and its option, given those to name while no better copy is known. */
#define BEST_OR(s, other, bypass)                        \
	.site = (s)->best != NULL ? (s)->best : (other), \
	.option = (s)->best != NULL ? (s)->best_bypass : (bypass)

static void check_service(const struct group_context *x, const struct service_fact *fact,
			  enum cause cause)
{
	REPORT_IF(x, fact->name[0] != '\0', cause, .name = fact->name, .evidence = fact->detail);
}

static void check_missing_store(const struct group_context *x)
{
	const char *other = NULL;

	for (uint32_t i = 0; i < x->g->in_sync.count; i++)
		if (strcmp(name_of(x, x->g->in_sync.ids[i]), x->subject.self) != 0)
			other = name_of(x, x->g->in_sync.ids[i]);
	REPORT_IF(x, other == NULL, CAUSE_ONLY_STORE_UNAVAILABLE, .evidence = x->o->store_error);
	REPORT_IF(x, other != NULL, CAUSE_STORE_UNAVAILABLE, .site = other,
		  .evidence = x->o->store_error);
}

static void check_copy(const struct group_context *x)
{
	const struct group_outlook *o = x->o;

	REPORT_IF(x, o->duplicate[0] != '\0' && !o->is_duplicate, CAUSE_DUPLICATE_SITE,
		  .detail = o->duplicate);
	REPORT_IF(x, o->is_duplicate, CAUSE_DUPLICATE_REFUSED, .detail = o->duplicate);
	REPORT_IF(x, o->branch_failed, CAUSE_BRANCH_FAILED);
	REPORT_IF(x, o->forked, CAUSE_DIVERGED);
	REPORT_IF(x, o->store_timed_out, CAUSE_STORE_TIMED_OUT, .evidence = o->store_error);
	REPORT_IF(x, x->g->state == GROUP_FAILED, CAUSE_STORE_FAILED, .evidence = o->store_error);
	REPORT_IF(x, o->last_copy, CAUSE_LAST_COPY, .site = x->subject.primary);
	REPORT_IF(x, o->unique_data[0] != '\0', CAUSE_UNIQUE_DATA, .detail = o->unique_data);
	REPORT_IF(x, o->retired != NULL && x->g->relocation == GROUP_RELOCATION_WAITING,
		  CAUSE_RETIRED, .detail = o->retired);
	REPORT_IF(x, x->g->state == GROUP_REMOVED, CAUSE_REMOVED, .detail = o->retired);
	REPORT_IF(x, o->superseded, CAUSE_SUPERSEDED);
	REPORT_IF(x, o->journal_corrupt, CAUSE_JOURNAL_CORRUPT, .n = x->g->head.v,
		  .detail = o->beyond_hole
				    ? "some of them may remain, leaving the volumes inconsistent"
				    : "");
	REPORT_IF(x, o->stale_bytes != 0, CAUSE_STORE_STALE, .n = o->stale_bytes);
}

static void check_replaced_stores(const struct group_context *x)
{
	const struct group_status *g = x->g;
	const struct group_outlook *o = x->o;
	const struct cause_subject *s = &x->subject;
	const char *bypass = o->ahead_is_distant ? WITHOUT_QUORUM : s->bypass;
	bool replaced = o->store_replaced && is_stopped(g), has_data = g->head.v != 0;

	if (o->site_ahead != 0) {
		const char *ahead = name_of(x, o->site_ahead);

		REPORT_IF(x, o->all_replaced, CAUSE_COPY_ELSEWHERE, BEST_OR(s, ahead, bypass));
		REPORT_IF(x, g->role == GROUP_ROLE_PRIMARY, CAUSE_PRIMARY_OUTDATED, .site = ahead);
		REPORT_IF(x, g->role != GROUP_ROLE_PRIMARY, CAUSE_REPLICA_AHEAD,
			  BEST_OR(s, ahead, bypass));
	}
	REPORT_IF(x, o->all_replaced || (replaced && g->peer_count == 0 && !has_data),
		  CAUSE_ALL_STORES_REPLACED);
	REPORT_IF(x, replaced && g->peer_count == 0 && has_data, CAUSE_ONLY_STORE_STALE);
	REPORT_IF(x, o->last_replaced && replaced && has_data, CAUSE_LAST_STORE_STALE,
		  BEST_OR(s, s->peer, ""));
	REPORT_IF(x, o->last_replaced, CAUSE_LAST_STORE_REPLACED,
		  BEST_OR(s, replaced ? s->peer : s->self, ""));
	REPORT_IF(x, o->peer_replaced, CAUSE_PEER_STORE_REPLACED);
	REPORT_IF(x, replaced && x->peer == NULL && g->peer_count > 0, CAUSE_PRIMARY_STORE_REPLACED,
		  BEST_OR(s, name_of(x, g->peers[0].site),
			  g->peers[0].is_distant ? WITHOUT_QUORUM : s->bypass));
	REPORT_IF(x, replaced && o->primary_silent && has_data, CAUSE_STORE_RESTORED,
		  .site = s->peer);
	REPORT_IF(x, replaced, CAUSE_STORE_REPLACED, .site = s->peer);
}

static bool quorum_reaches(const struct authority_status *q, uint32_t site)
{
	for (uint32_t i = 0; i < q->member_count && !q->foreign; i++)
		if (q->member[i].id == site)
			return q->member[i].reachable && q->member[i].heard.v != 0;
	return false;
}

/* This member has no state, and so many others have none that no majority is left to readmit it. */
static bool majority_is_empty(const struct authority_status *q)
{
	uint32_t empty = 0;

	for (uint32_t i = 0; i < q->member_count; i++)
		empty += q->member[i].reachable && !q->member[i].needs_replacing;
	return q->forming && q->member_count - empty <= q->member_count / 2;
}

/* These explain other findings, and are not reported without one. */
static void check_links(const struct group_context *x)
{
	const struct group_status *g = x->g;
	const struct authority_status *q = x->q;
	bool split = g->state == GROUP_DEGRADED || g->state == GROUP_BLOCKED;

	for (const struct group_peer_status *p = g->peers; p < g->peers + g->peer_count; p++) {
		const char *site = name_of(x, p->site);
		bool store_down = p == x->primary && x->o->primary_store_down;

		REPORT_IF(x, !p->connected && p->rejected && !p->too_old, CAUSE_LINK_REJECTED,
			  .site = site, .evidence = p->link_error);
		REPORT_IF(x, store_down, CAUSE_PRIMARY_STORE_DOWN, .site = site);
		REPORT_IF(x, g->state == GROUP_SUSPENDED && p == x->peer && p->store_down,
			  CAUSE_PEER_STORE_DOWN, .site = site);
		REPORT_IF(x, p == x->primary && p->unlisted, CAUSE_PRIMARY_NOT_LISTED,
			  .site = site);
		REPORT_IF(x,
			  split && p == x->peer && !p->connected && !p->rejected && !store_down &&
				  !p->store_down && quorum_reaches(q, p->site),
			  CAUSE_LINK_DOWN, .site = site);
		REPORT_IF(x, p->too_old, CAUSE_PEER_TOO_OLD, .site = site);
	}
	for (const struct authority_member *m = q->member; m < q->member + q->member_count; m++) {
		if (m->reachable || !m->needs_replacing)
			continue;
		if (majority_is_empty(q)) {
			REPORT(x, CAUSE_QUORUM_STATE_LOST, .detail = "lost");
			break;
		}
		REPORT_IF(x, q->has_quorum || q->forming, CAUSE_MEMBER_STATE_LOST,
			  .site = q->forming ? x->subject.self : m->name,
			  .name = !q->forming	    ? x->subject.self
				  : x->peer != NULL ? x->subject.peer
						    : "SITE");
		break;
	}
}

static void check_sickness(const struct group_context *x)
{
	const struct group_sickness *s = &x->g->sickness;
	const char *site = name_of(x, s->site),
		   *target = s->target != 0 ? name_of(x, s->target) : x->subject.peer;

	REPORT_IF(x, s->kind == SICKNESS_DISK, CAUSE_DISK_STALLS, .site = site, .n = s->percent);
	REPORT_IF(x, s->kind == SICKNESS_NETWORK, CAUSE_PACKET_LOSS, .site = site);
	REPORT_IF(x, s->kind == SICKNESS_PATH, CAUSE_PATH_LOSS, .site = site);
	REPORT_IF(x, s->kind == SICKNESS_MTU, CAUSE_PATH_MTU, .site = site);
	if (x->peer == NULL)
		return;
	REPORT_IF(x, s->response == SICKNESS_SWITCHING, CAUSE_PRIMARY_MOVING, .name = target);
	REPORT_IF(x, s->response == SICKNESS_DISABLED, CAUSE_PRIMARY_STAYS, .name = target,
		  .detail = "automatic switchover is off");
	REPORT_IF(x, s->response == SICKNESS_PLAIN_CLIENT, CAUSE_PRIMARY_STAYS, .name = target,
		  .detail = "a client would not follow a switchover");
	REPORT_IF(x, s->response == SICKNESS_NO_TARGET, CAUSE_PRIMARY_STAYS, .name = target,
		  .detail = "no healthy site can take over");
}

static void check_role(const struct group_context *x)
{
	const struct group_outlook *o = x->o;
	bool cut_off = x->primary != NULL && !x->primary->connected;
	bool starting = x->g->state == GROUP_STARTING;

	REPORT_IF(x, o->surveying && !x->g->demoted && !o->forgotten, CAUSE_CHECKING_PROMOTION);
	REPORT_IF(x, o->switching_to != 0, CAUSE_SWITCHING_OVER,
		  .site = name_of(x, o->switching_to));
	REPORT_IF(x, o->undrained && cut_off, CAUSE_DEMOTED_PRIMARY_LOST,
		  .site = x->subject.primary);
	REPORT_IF(x, x->g->demoted && !o->outsider && !o->forgotten,
		  x->quorum ? CAUSE_DEMOTED : CAUSE_DEMOTED_NO_QUORUM, .name = x->subject.self);
	REPORT_IF(x, o->split == SPLIT_LOST, CAUSE_SPLIT_BRAIN_LOST, .site = name_of(x, o->rival),
		  .name = o->branch);
	REPORT_IF(x, o->split == SPLIT_WON, CAUSE_SPLIT_BRAIN, .site = name_of(x, o->rival));
	REPORT_IF(x, o->split == SPLIT_NAME, CAUSE_NAME_CONFLICT, .site = name_of(x, o->rival));
	REPORT_IF(x, x->g->orphan, CAUSE_ORPHAN);
	REPORT_IF(x, starting && x->g->primary == 0, CAUSE_STATE_UNKNOWN);
	REPORT_IF(x, starting && x->q->told && cut_off, CAUSE_STARTING_ALONE,
		  .site = x->subject.primary);
	REPORT_IF(x, starting && !x->quorum, CAUSE_ROLE_UNCONFIRMED);
	REPORT_IF(
		x, starting, CAUSE_STARTING,
		.detail =
			o->view_stale
				? "this site's view of the group is stale, so only its snapshots can be read"
				: "");
	REPORT_IF(x, x->g->state == GROUP_BLOCKED, CAUSE_PRIMARY_UNREACHABLE,
		  .site = x->subject.primary, .evidence = link_error(x->primary));
}

static enum cause shortage_cause(const struct group_context *x, uint32_t site)
{
	return site == x->o->absent && x->o->old_replica_fills ? CAUSE_OLD_REPLICA_FILLS
							       : CAUSE_REPLICA_NEEDS_SPACE;
}

static void check_space(const struct group_context *x)
{
	const struct group_status *g = x->g;
	const struct group_outlook *o = x->o;
	const char *self = x->subject.self;
	bool needs_space =
		o->missing_bytes != 0 && (lacks_a_copy(g) || g->state == GROUP_SUSPENDED);
	bool at_quota = g->usage.quota_reached && !o->full_here && !g->usage.peer_full;
	const struct waiting_writes *w = &o->waiting;

	/* The stall's own remedies are impossible at a primary, or give up data that the peer has. */
	REPORT_IF(x, g->usage.destage_stall != NULL && o->repair_target == 0, CAUSE_DESTAGE_STALLED,
		  .detail = g->usage.destage_stall);
	if (g->state == GROUP_FAILED || g->state == GROUP_REMOVED)
		return;
	REPORT_IF(x, o->no_journal_space, CAUSE_NO_JOURNAL_SPACE, .site = self);
	REPORT_IF(x, needs_space,
		  o->awaits_purge ? CAUSE_REPLICA_AWAITS_PURGE : shortage_cause(x, o->absent),
		  .site = name_of(x, o->absent), .size = o->missing_bytes);
	REPORT_IF(x, o->kept_obstacle[0] != '\0' && !o->awaits_purge, CAUSE_KEPT_DATA_BLOCKED,
		  .site = self, .detail = o->kept_obstacle);
	if (w->bytes != 0 && (g->usage.destage_stall == NULL || o->full_here)) {
		REPORT_IF(x, w->full_site != 0, CAUSE_WRITES_WAITING, .name = w->volumes,
			  .size = w->bytes, .site = name_of(x, w->full_site));
		REPORT_IF(x, w->full_site == 0, CAUSE_WRITES_WAITING_QUOTA, .name = w->volumes,
			  .size = w->bytes);
		return;
	}
	REPORT_IF(x, o->full_here && !o->dispensable, CAUSE_STORE_FULL, .site = self);
	REPORT_IF(x, o->full_here && o->dispensable && !needs_space, CAUSE_REPLICA_STORE_FULL,
		  .site = self);
	REPORT_IF(x, g->usage.peer_full, CAUSE_STORE_FULL, .site = x->subject.peer);
	REPORT_IF(x, at_quota, CAUSE_QUOTA_REACHED);
}

static void check_registration(const struct group_context *x)
{
	enum unregistered why = x->o->unregistered;
	const char *site = why == UNREGISTERED_SITE_UNLISTED ? "a site that is not listed here"
							     : name_of(x, x->o->unregistered_site);

	REPORT_IF(x, why == UNREGISTERED_MAYBE_DELETED, CAUSE_MAYBE_DELETED);
	REPORT_IF(x, why == UNREGISTERED_NEEDS_CONSENT, CAUSE_RECOVERY_NEEDS_CONSENT, .site = site);
	REPORT_IF(x, why == UNREGISTERED_OUTDATED, CAUSE_UNREGISTERED_OUTDATED, .site = site);
	REPORT_IF(x, why == UNREGISTERED_NAME_CONTESTED, CAUSE_UNREGISTERED_CONFLICT, .site = site);
	REPORT_IF(x, why == UNREGISTERED_SITE_SILENT || why == UNREGISTERED_SITE_UNLISTED,
		  CAUSE_UNREGISTERED_WAITING, .site = site);
	REPORT_IF(x, why == UNREGISTERED_STORE_CLOSED, CAUSE_UNREGISTERED_WAITING, .site = site,
		  .detail = "one of whose stores is not open");
	REPORT_IF(x, why == UNREGISTERED_NO_REPLICA, CAUSE_UNREGISTERED,
		  .detail = "and this site has no intact replica");
	REPORT_IF(x, why == UNREGISTERED_PENDING, CAUSE_UNREGISTERED,
		  .detail = "and it will be registered again by its last primary");
}

struct cause_arguments policy_arguments(const struct vg_config *config)
{
	struct cause_arguments a = {CAUSE_POLICY_NEEDS_PEER, .name = "--on-peer-loss stop",
				    .option = "--on-peer-loss continue"};

	if (config->min_isr > 1) {
		a.name = "--min-isr 2";
		a.option = config->on_peer_loss == VG_PEER_LOSS_STOP
				   ? "--min-isr 1 --on-peer-loss continue"
				   : "--min-isr 1";
	}
	return a;
}

static bool is_sick_here(const struct group_context *x, enum sickness_kind kind)
{
	return x->g->sickness.kind == kind && x->g->sickness.response != SICKNESS_UNCONCERNED;
}

static void check_suspension(const struct group_context *x)
{
	const struct group_outlook *o = x->o;
	const struct vg_config *config = &x->g->config;
	const char *peer = x->subject.peer;
	struct cause_arguments policy = policy_arguments(config);
	bool restarted = o->awaits_peer || o->waits_memory;

	if (o->forgotten)
		check_registration(x);
	REPORT_IF(x, o->awaits_quorum, CAUSE_RESTART_UNRECORDED);
	/* The policy cannot be changed without the quorum. */
	REPORT_IF(x, x->needs_peer && x->quorum && !o->lost_by_etcd, CAUSE_POLICY_NEEDS_PEER,
		  .name = policy.name, .option = policy.option,
		  .detail = o->peer_catches_up ? "to catch up" : "",
		  .evidence = link_error(x->peer));
	REPORT_IF(x, o->old_lease, CAUSE_OLD_LEASE);
	REPORT_IF(x, o->no_lease && x->q->forgot, CAUSE_LEASE_LOST_BY_ETCD);
	REPORT_IF(x, o->no_lease, CAUSE_NO_LEASE);
	REPORT_IF(x, o->no_watermark, CAUSE_NO_WATERMARK, .site = peer);
	REPORT_IF(x, restarted && config->ack != VG_ACK_RECEIVED, CAUSE_PEER_WAIT, .site = peer);
	REPORT_IF(x, restarted && config->ack == VG_ACK_RECEIVED, CAUSE_MEMORY_LOST, .site = peer);
	REPORT_IF(x, o->isolated && x->quorum, CAUSE_MEMBER_ISOLATED, .site = peer);
	REPORT_IF(x, o->lost_by_etcd, CAUSE_SUSPENDED_BY_ETCD);
	REPORT_IF(x, x->needs_peer && !x->quorum, CAUSE_POLICY_AND_NO_QUORUM, .site = peer,
		  .name = policy.name);
	REPORT_IF(x, !x->quorum, CAUSE_NO_QUORUM, .site = peer,
		  .detail = x->q->read_only ? x->q->notice : "", .evidence = link_error(x->peer));
	REPORT_IF(x, is_sick_here(x, SICKNESS_DISK), CAUSE_SUSPENDED_HERE, .site = x->subject.self,
		  .name = "disk");
	REPORT_IF(x, is_sick_here(x, SICKNESS_NETWORK), CAUSE_SUSPENDED_HERE,
		  .site = x->subject.self, .name = "network");
	REPORT_IF(x, x->quorum, CAUSE_SUSPENDED, .site = peer, .evidence = link_error(x->peer));
}

static void check_slow_peer(const struct group_context *x)
{
	char detail[DETAIL_BYTES];

	if (!x->o->peer_slow)
		return;
	snprintf(detail, sizeof(detail),
		 "%.0f ms per acknowledgement (p99), compared with %.1f ms for the local journal",
		 (double)x->o->remote_p99_ns / 1e6, (double)x->o->local_p99_ns / 1e6);
	REPORT_IF(x, x->g->in_sync.count > 1u + x->g->config.three_copies, CAUSE_PEER_SLOW,
		  .detail = detail);
	REPORT_IF(x, x->g->in_sync.count <= 1u + x->g->config.three_copies, CAUSE_SLOW_PEER_DROPPED,
		  .detail = detail);
}

static void check_lacking_copy(const struct group_context *x)
{
	const struct group_outlook *o = x->o;
	const char *absent = o->absent != 0 ? name_of(x, o->absent) : x->subject.peer;
	bool resyncing = x->g->state == GROUP_RESYNCING,
	     connected =
		     x->peer != NULL && (x->peer->connected || is_sick_here(x, SICKNESS_NETWORK));
	char rates[DETAIL_BYTES];

	snprintf(rates, sizeof(rates), "it applies %.1f MiB/s and clients write %.1f MiB/s",
		 o->applied_mib_s, o->written_mib_s);
	REPORT_IF(x, o->copy_fails, CAUSE_RESYNC_FAILING);
	REPORT_IF(x, o->awaits_quorum, CAUSE_REJOIN_UNRECORDED);
	REPORT_IF(x, resyncing && o->copies_snapshots != 0, CAUSE_COPYING_SNAPSHOTS,
		  .site = name_of(x, o->copies_snapshots));
	REPORT_IF(x, resyncing && o->cannot_catch_up, CAUSE_CATCH_UP_TOO_SLOW, .detail = rates);
	REPORT_IF(x, resyncing, CAUSE_RESYNCING, .site = absent, .option = o->resync_method,
		  .detail = o->resync_why);
	REPORT_IF(x, x->peer != NULL && x->peer->store_down, CAUSE_PEER_STORE_DROPPED,
		  .site = x->subject.peer);
	REPORT_IF(x, !connected, CAUSE_PEER_DOWN, .site = x->subject.peer, .name = absent,
		  .evidence = link_error(x->peer));
	REPORT_IF(x, connected, CAUSE_RESYNC_PENDING, .site = absent);
	REPORT_IF(x, resyncing && o->throttled, CAUSE_THROTTLED,
		  .n = (uint64_t)(o->written_mib_s + 0.5));
	REPORT_IF(x, o->exempt, CAUSE_SERVING_ALONE);
}

static void check_failover(const struct group_context *x)
{
	const struct group_outlook *o = x->o;
	const struct authority_status *q = x->q;
	bool primary = x->g->role == GROUP_ROLE_PRIMARY;
	bool secondary = x->primary != NULL && x->primary->recovery_site == 0;

	REPORT_IF(x,
		  secondary && ((o->primary_silent && !x->primary->connected) ||
				x->g->state_age_ms >= HEARTBEAT_MAX_MS),
		  CAUSE_PRIMARY_SILENT, .site = x->subject.primary,
		  .evidence = link_error(x->primary));
	if (!o->no_takeover)
		return;
	REPORT_IF(x, q->read_only, CAUSE_ETCD_READ_ONLY, .detail = q->notice);
	REPORT_IF(x, o->lost_by_etcd, CAUSE_LOST_BY_ETCD,
		  .site = primary ? x->subject.peer : x->subject.self);
	REPORT_IF(x, q->foreign, CAUSE_ETCD_UNREACHABLE);
	for (const struct authority_member *m = q->member; m < q->member + q->member_count; m++)
		REPORT_IF(x,
			  !m->reachable && !m->joining && m->id != q->self &&
				  m->id != x->g->primary,
			  CAUSE_NO_AUTOMATIC_FAILOVER, .site = m->name);
	for (const struct authority_member *m = q->member; m < q->member + q->member_count; m++)
		REPORT_IF(x, m->disk_fault != DISK_FAULT_NONE && m->id != x->g->primary,
			  CAUSE_VOTER_CANNOT_WRITE, .site = m->name);
}

static void check_placement(const struct group_context *x)
{
	const struct group_status *g = x->g;
	bool blocked = g->relocation == GROUP_RELOCATION_BLOCKED;

	REPORT_IF(x, x->o->lacks_snapshots != 0, CAUSE_SNAPSHOTS_MISSING,
		  .site = name_of(x, x->o->lacks_snapshots));
	REPORT_IF(x, blocked, CAUSE_RELOCATION_BLOCKED, .detail = g->relocation_text);
	REPORT_IF(x, !blocked && g->relocation_text[0] != '\0', CAUSE_RELOCATING,
		  .detail = g->relocation_text);
	REPORT_IF(x, x->o->fixed_helper[0] != '\0', CAUSE_FIXED_HELPER,
		  .evidence = x->o->fixed_helper);
	REPORT_IF(x, x->o->excluded_client[0] != '\0', CAUSE_CLIENT_EXCLUDED,
		  .evidence = x->o->excluded_client);
	REPORT_IF(x, x->o->locked_out_volume[0] != '\0', CAUSE_CLIENT_DISPLACED,
		  .name = x->o->locked_out_volume, .detail = x->o->locked_out_client);
	REPORT_IF(x, x->o->silent_holder[0] != '\0', CAUSE_HOLDER_SILENT,
		  .evidence = x->o->silent_holder);
	REPORT_IF(x, x->o->single_copy, CAUSE_SINGLE_COPY);
	REPORT_IF(x, x->o->same_zone[0] != '\0', CAUSE_SAME_ZONE, .name = x->o->same_zone);
	check_service(x, &x->o->service_down, CAUSE_SERVICE_DOWN);
	check_service(x, &x->o->service_failing, CAUSE_SERVICE_FAILING);
	check_service(x, &x->o->service_unfit, CAUSE_SERVICE_UNFIT);
	check_service(x, &x->o->service_overdue, CAUSE_SERVICE_OVERDUE);
	check_service(x, &x->o->service_maintenance, CAUSE_SERVICE_MAINTENANCE);
	check_service(x, &x->o->service_alone, CAUSE_SERVICE_NO_STANDBY);
	check_service(x, &x->o->service_stopped, CAUSE_SERVICE_STOPPED);
}

static void check_transfer(const struct group_context *x, const struct group_peer_status *p)
{
	const struct transfer_status *t = &p->transfer;
	const char *site = name_of(x, p->site);
	bool late = (p->rpo_missed || p->rpo_at_risk) && p->fault == ASYNC_OK && p != x->primary;
	char rates[DETAIL_BYTES] = "";

	if (t->needed_bytes_s != 0)
		snprintf(rates, sizeof(rates), "it carries %s/s, and about %s/s is needed",
			 SIZE_SHORT(t->link_bytes_s), SIZE_SHORT(t->needed_bytes_s));
	REPORT_IF(x, t->stalled, CAUSE_TRANSFER_STALLED, .site = site,
		  .detail = t->restarts ? "the copy keeps starting over" : "");
	REPORT_IF(x, t->needed_bytes_s != 0, CAUSE_LINK_TOO_SLOW, .site = site, .detail = rates);
	late |= t->stalled || t->needed_bytes_s != 0;
	REPORT_IF(x, late && p->limit_holds, CAUSE_BANDWIDTH_LIMITED, .site = site);
	REPORT_IF(x, late && p->site_limit != 0, CAUSE_SITE_BANDWIDTH_LIMITED, .site = site,
		  .size = p->site_limit);
}

/* `p` is the other end of an asynchronous link. */
static void check_async_link(const struct group_context *x, const struct group_peer_status *p)
{
	const char *site = name_of(x, p->site), *replica = name_of(x, p->recovery_site);
	char lack[DETAIL_BYTES] = "any later writes";

	if (p->lag_bytes != 0)
		snprintf(lack, sizeof(lack), "at least %s", SIZE_SHORT(p->lag_bytes));
	/* A demoted primary is idle on purpose. */
	REPORT_IF(x, p->fault == ASYNC_SOURCE_IDLE && !x->g->demoted && !x->o->superseded,
		  CAUSE_SOURCE_IDLE, .site = site, .detail = lack);
	REPORT_IF(x, p->fault == ASYNC_SOURCE_UNREACHABLE, CAUSE_SOURCE_UNREACHABLE, .site = site,
		  .detail = lack, .evidence = link_error(p));
	REPORT_IF(x, p->fault == ASYNC_NOT_SENDING, CAUSE_SOURCE_NOT_SENDING, .site = site,
		  .size = p->lag_bytes);
	REPORT_IF(x, p->ship_limit != NULL, CAUSE_SHIPPING_BLOCKED, .site = site,
		  .detail = p->ship_limit);
	REPORT_IF(x, p->rounds.obstacle != NULL, CAUSE_ROUNDS_BLOCKED, .site = site,
		  .detail = p->rounds.obstacle);
	REPORT_IF(x, p->fault == ASYNC_PAUSED, CAUSE_PAUSED, .site = site);
	REPORT_IF(x, p->fault == ASYNC_UNREACHABLE, CAUSE_REPLICA_UNREACHABLE, .site = site,
		  .evidence = link_error(p));
	REPORT_IF(x, p->fault == ASYNC_FULL, CAUSE_REPLICA_FULL, .site = replica);
	REPORT_IF(x, p->fault == ASYNC_INCOMPLETE, CAUSE_REPLICA_INCOMPLETE, .site = site);
	check_transfer(x, p);
	REPORT_IF(x, p->rpo_missed, CAUSE_RPO_MISSED, .site = site, .name = replica,
		  .n = x->g->config.rpo_s);
	REPORT_IF(x, p->rpo_at_risk, CAUSE_RPO_AT_RISK, .site = site, .name = replica,
		  .n = x->g->config.rpo_s);
}

static void check_lost_data(const struct group_context *x)
{
	const struct group_outlook *o = x->o;
	const struct group_integrity *found = &x->g->integrity;
	struct cause_arguments a = {CAUSE_DATA_LOST, .name = found->ranges[0].volume,
				    .detail = o->repair_obstacle, .n = found->ranges[0].offset,
				    .size = found->unreadable_bytes};

	if (o->repair_obstacle == NULL)
		return;
	if (o->repair_lacks_space) {
		a.cause = CAUSE_DATA_LOST_NO_SPACE;
		a.site = x->subject.self;
	} else if (o->repair_target != 0) {
		a.cause = CAUSE_DATA_LOST_AT_PRIMARY;
		a.site = name_of(x, o->repair_target);
		a.option = x->g->usage.destage_stall != NULL ? "so destaging has stalled" : "";
		a.evidence = o->plain_clients;
		a.detail =
			a.evidence[0] != '\0' ? "its plain clients must then reconnect there" : "";
	}
	diagnosis_add(x->result, &x->subject, &a);
}

static void check_content(const struct group_context *x)
{
	const struct group_outlook *o = x->o;
	const struct group_integrity *found = &x->g->integrity;
	const struct unreadable_status *first = &found->ranges[0];
	bool has_branch =
		o->branch[0] != '\0' && o->split != SPLIT_LOST && o->unique_data[0] == '\0';
	char volume[2 * NAME_BYTES_MAX + 2];
	bool repeats;

	REPORT_IF(x, o->map_corrupt && o->repair_obstacle == NULL, CAUSE_MAP_CORRUPT);
	REPORT_IF(x, o->corrupt_snapshot[0] != '\0', CAUSE_SNAPSHOT_CORRUPT,
		  .name = o->corrupt_snapshot);
	REPORT_IF(x, has_branch, CAUSE_BRANCH_KEPT, .name = o->branch);
	REPORT_IF(x, o->branch_site != 0, CAUSE_BRANCH_AT_PEER, .site = name_of(x, o->branch_site),
		  .detail = o->branch_of_split
				    ? "and that it accepted while both sites were primary"
				    : "and that may have been acknowledged");
	REPORT_IF(x, found->inconsistent, CAUSE_INCONSISTENT);
	REPORT_IF(x, found->replicas_differ, CAUSE_REPLICAS_DIFFER,
		  .name = x->g->role != GROUP_ROLE_PRIMARY ? x->subject.self
			  : x->g->peer_count == 1	   ? name_of(x, x->g->peers[0].site)
							   : "REPLICA");
	check_lost_data(x);
	if (found->range_count == 0 || o->map_corrupt)
		return;
	snprintf(volume, sizeof(volume), "%s%s%s", first->volume,
		 first->snapshot[0] != '\0' ? "@" : "", first->snapshot);
	repeats =
		found->range_count > 1 && found->ranges[found->range_count - 1].snapshot[0] != '\0';
	REPORT(x, CAUSE_UNREADABLE_BLOCKS, .size = found->unreadable_bytes, .n = first->offset,
	       .name = volume,
	       .detail = repeats ? "(a block counts once for each snapshot that has it)" : "");
}

/* Say why the advice names another site than this one. */
static void check_best_copy(const struct group_context *x)
{
	const struct diagnosis *d = x->result;
	bool promotes = false;

	for (const struct finding *f = d->findings; f < d->findings + d->count; f++)
		promotes |= strstr(cause_info(f->cause)->advice, "{best}") != NULL ||
			    f->cause == CAUSE_JOURNAL_CORRUPT;
	REPORT_IF(x, promotes && x->subject.best != NULL, CAUSE_NEWER_COPY,
		  .site = x->subject.best);
}

void diagnose_group(const struct group_facts *facts, struct diagnosis *ret)
{
	const struct group_status *g = facts->status;
	struct group_context x;

	diagnosis_init(ret);
	group_context_init(&x, facts, ret);
	if (g->outlook.store_unavailable) {
		check_missing_store(&x);
		return;
	}
	check_copy(&x);
	check_replaced_stores(&x);
	check_role(&x);
	check_space(&x);
	if (g->state == GROUP_SUSPENDED)
		check_suspension(&x);
	/* A warning such as a quota becomes an error when the group stops for it. */
	if (is_stopped(g) && ret->count > 0 && diagnosis_severity(ret) < SEVERITY_ERROR)
		ret->findings[0].severity = SEVERITY_ERROR;
	if (g->outlook.awaited_peer != 0)
		REPORT(&x, CAUSE_SECOND_COPY_MISSING, .site = name_of(&x, g->outlook.awaited_peer));
	else if (lacks_a_copy(g))
		check_lacking_copy(&x);
	if (g->state == GROUP_IN_SYNC)
		check_failover(&x);
	check_slow_peer(&x);
	if (g->sickness.kind != SICKNESS_NONE && g->state != GROUP_FAILED)
		check_sickness(&x);
	check_placement(&x);
	for (uint32_t i = 0; i < g->peer_count && g->state != GROUP_FAILED; i++)
		if (g->peers[i].recovery_site != 0)
			check_async_link(&x, &g->peers[i]);
	if (ret->count > 0 && g->state != GROUP_FAILED)
		check_links(&x);
	check_content(&x);
	check_best_copy(&x);
	diagnosis_put_outage_first(ret);
}

void diagnose_peer(const struct group_facts *facts, const struct group_peer_status *peer,
		   struct diagnosis *ret)
{
	struct group_context x;

	diagnosis_init(ret);
	group_context_init(&x, facts, ret);
	REPORT_IF(&x, peer->missing_bytes != 0, shortage_cause(&x, peer->site),
		  .site = name_of(&x, peer->site), .size = peer->missing_bytes);
	REPORT_IF(&x, peer->too_old, CAUSE_PEER_TOO_OLD, .site = name_of(&x, peer->site));
	if (peer == x.peer)
		check_slow_peer(&x);
}

unsigned diagnosis_reason_code(const struct diagnosis *d, enum group_state state)
{
	for (const struct finding *f = d->findings; f < d->findings + d->count; f++) {
		unsigned code = cause_info(f->cause)->reason_code;

		if (code == REASON_OF_STATE && state == GROUP_DEGRADED)
			return ADM__REASON__CODE__PEER_OUT_OF_SYNC;
		if (code == REASON_OF_STATE && state == GROUP_RESYNCING)
			return ADM__REASON__CODE__RESYNCING;
		if (code != REASON_OF_STATE &&
		    (code != ADM__REASON__CODE__OTHER || cause_is_outage(f->cause)))
			return code;
	}
	return d->count > 0 ? ADM__REASON__CODE__OTHER : ADM__REASON__CODE__NONE;
}
