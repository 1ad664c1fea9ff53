/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Promotion and demotion.
 *
 * Two things move: the primary role between sites, and the ownership between clusters.  Demotion
 * first labels the group as released and then drains it, so the label travels with the data.
 * Promotion first makes a local site the primary and then takes the ownership.
 *
 * The csi-addons controller answers FAILED_PRECONDITION by repeating the promotion with force, and
 * no administrator is involved.  So force accepts the loss of writes, but never claims that a site
 * is fenced and never bypasses the quorum.  Whatever needs such a decision is ABORTED.
 */
#include "tools/cmd/csi/roles.h"

#include <inttypes.h>

#include "tools/cmd/csi/network_fence.h"
#include "tools/cmd/csi/ownership.h"

#define LABEL_APPLICATION "app/namespace" /* `twinshore app` moves such a group */

static bool is_primary(const struct report *report)
{
	return report->site != NULL && streq(report->status->primary, report->site->name);
}

static int need_local(struct call *call, const struct replicas *replicas, const char *verb)
{
	if (replicas->local.site != NULL)
		return 0;
	return call_fail(call, GRPC_ABORTED,
			 "cannot %s group %s: no reachable local site has a replica", verb,
			 replicas->group->name);
}

/* Keep a refusal of the engine from being mistaken for a request to use force. */
static int not_forceable(int rc)
{
	return rc == 0 || rc == GRPC_PERMISSION_DENIED ? rc : GRPC_ABORTED;
}

static int refuse_active(struct call *call, const struct replicas *replicas)
{
	const Adm__Object *group = replicas->group;

	return call_fail(
		call, GRPC_ABORTED,
		"cannot promote group %s: %s is still its primary, for cluster %s. Demote it "
		"in that cluster, or run 'twinshore demote %s --on %s'.",
		group->name, group->primary, label_of(group, LABEL_OWNER), group->name,
		group->primary);
}

static int fail_over(struct call *call, const struct replicas *replicas, bool force)
{
	const struct report *local = &replicas->local;
	Adm__Failover failover = ADM__FAILOVER__INIT;
	Adm__Loss *loss = NULL;
	int rc;

	failover.group = replicas->group->name;
	failover.site = local->site->name;
	failover.accept_unknown = force;
	failover.reason = call_printf(call, "PromoteVolume in cluster %s", call->config->cluster);
	if (!local->has_quorum)
		return call_fail(
			call, GRPC_ABORTED,
			"cannot promote group %s: without a quorum, %s may still be serving "
			"it. Run 'twinshore failover %s --to %s --without-quorum --on %s'.",
			failover.group, local->status->primary, failover.group, failover.site,
			failover.site);
	rc = pool_command(call, replicas->pool, local->site, REQUEST(FAILOVER, failover, &failover),
			  &loss);
	if (loss == NULL)
		return not_forceable(rc);
	if (loss->n_fence > 0)
		return call_fail(
			call, GRPC_ABORTED,
			"cannot promote group %s: %s may still be serving it. Fence that "
			"site, then run 'twinshore failover %s --to %s --fenced %s --on %s'.",
			failover.group, loss->fence[0], failover.group, failover.site,
			loss->fence[0], failover.site);
	return call_fail(call, force ? GRPC_ABORTED : GRPC_FAILED_PRECONDITION,
			 "cannot promote group %s without force: it would lose %s%" PRIu64
			 " bytes of acknowledged writes",
			 failover.group, loss->bytes_known ? "" : "an unknown amount, at least ",
			 loss->bytes_known ? loss->bytes : loss->at_least);
}

/* Have a local site serve a group that is demoted or whose primary is lost. */
static int start_serving(struct call *call, const struct replicas *replicas, enum ts_promotion step,
			 bool force)
{
	const struct report *local = &replicas->local;
	const Adm__Peer *primary;
	int rc = need_local(call, replicas, "promote");

	if (rc != 0)
		return rc;
	primary = ts_group_peer_named(local->status, local->status->primary);
	if (step == TS_PROMOTION_PROMOTE) {
		rc = pool_command(call, replicas->pool, local->site,
				  REQUEST_OF(PROMOTE, promote, .group = replicas->group->name),
				  NULL);
		if (rc != GRPC_FAILED_PRECONDITION || is_primary(&replicas->newest))
			return not_forceable(rc);
	}
	if (primary == NULL)
		return call_fail(call, GRPC_ABORTED, "cannot promote group %s: it is %s at %s: %s",
				 replicas->group->name, local->status->state, local->site->name,
				 local->status->reason);
	return ts_peer_state(primary) == TS_PEER_DOWN ? fail_over(call, replicas, force)
						      : refuse_active(call, replicas);
}

static bool has_lost_remote_site(const struct replicas *replicas)
{
	const Adm__Group *status = replicas->newest.status;

	for (size_t i = 0; i < status->n_peers; i++) {
		const struct site *site = site_named(replicas->pool, status->peers[i]->site);

		if ((site == NULL || !site->local) &&
		    ts_peer_state(status->peers[i]) == TS_PEER_DOWN)
			return true;
	}
	return false;
}

/* Whether a group that is being served may be taken from its owner. */
static int check_abandoned(struct call *call, const struct survey *survey,
			   const struct replicas *replicas, bool force)
{
	bool fenced = fence_covers(call, survey, replicas->pool, replicas->group);
	int rc;

	if (group_is_released(replicas->group))
		return 0;
	if (!fenced && !(replicas->newest.site->local && has_lost_remote_site(replicas)))
		return refuse_active(call, replicas);
	rc = ownership_check_idle(call, replicas);
	if (rc != 0 || fenced || force)
		return rc;
	return call_fail(call, GRPC_FAILED_PRECONDITION,
			 "cannot promote group %s without force: cluster %s has not demoted it",
			 replicas->group->name, label_of(replicas->group, LABEL_OWNER));
}

static int switch_to_local(struct call *call, const struct replicas *replicas)
{
	if (replicas->local.site == NULL || replicas->newest.site->local)
		return 0;
	return not_forceable(
		pool_command(call, replicas->pool, replicas->newest.site,
			     REQUEST_OF(SWITCHOVER, switchover, .group = replicas->group->name,
					.site = replicas->local.site->name),
			     NULL));
}

int roles_promote(struct call *call, struct replicas *replicas, bool force)
{
	enum ts_promotion step =
		ts_promotion_choose(replicas->newest.status, replicas->group->current,
				    replicas->local.site != NULL ? replicas->local.site->name : "");
	bool served = step == TS_PROMOTION_NONE || step == TS_PROMOTION_SWITCHOVER;
	Adm__Object *before = replicas->group, *after;
	struct survey survey;
	int rc;

	if (served && !group_is_foreign(call, before))
		return not_forceable(ownership_take(call, replicas));
	catalog_survey(call, &survey);
	rc = served ? check_abandoned(call, &survey, replicas, force)
		    : start_serving(call, replicas, step, force);
	if (rc != 0)
		return rc;
	if (step == TS_PROMOTION_SWITCHOVER)
		rc = switch_to_local(call, replicas);
	if (rc == 0)
		rc = catalog_get(call, replicas->pool, ADM__OBJECT_KIND__GROUP, before->name, "",
				 &after);
	if (rc == 0)
		rc = fence_inherit(call, &survey, replicas->pool, after);
	if (rc == 0)
		rc = replicas_load(call, before->name, replicas);
	if (rc != 0)
		return not_forceable(rc);
	if (!streq(label_of(before, LABEL_OWNER), label_of(replicas->group, LABEL_OWNER)) ||
	    group_is_released(before) != group_is_released(replicas->group))
		return call_fail(call, GRPC_ABORTED, "the owner of group %s has just changed",
				 before->name);
	return not_forceable(ownership_take(call, replicas));
}

int roles_take_fenced(struct call *call, char *group)
{
	struct replicas replicas;
	struct survey survey;
	int rc = replicas_load(call, group, &replicas);

	if (rc != 0 || !replicas.group->current || group_is_released(replicas.group) ||
	    label_of(replicas.group, LABEL_APPLICATION)[0] != '\0')
		return rc;
	catalog_survey(call, &survey);
	if (!fence_covers(call, &survey, replicas.pool, replicas.group))
		return 0;
	if (ownership_check_idle(call, &replicas) != 0)
		return GRPC_FAILED_PRECONDITION;
	return ownership_take(call, &replicas);
}

int roles_demote(struct call *call, const struct replicas *replicas)
{
	const char *owner = label_of(replicas->group, LABEL_OWNER);
	const struct report *newest = &replicas->newest;
	int rc = 0;

	if (owner[0] != '\0' ? !group_is_ours(call, replicas->group)
			     : !is_primary(&replicas->local))
		return 0;
	if (!group_is_released(replicas->group) && !newest->status->demoted)
		rc = ownership_release(call, replicas);
	/* A primary elsewhere may be the result of the other cluster's promotion, and must go on. */
	if (rc != 0 || !newest->site->local || !is_primary(newest))
		return rc;
	return pool_command(call, replicas->pool, newest->site,
			    REQUEST_OF(DEMOTE, demote, .group = replicas->group->name), NULL);
}

static bool has_caught_up(const struct report *replica)
{
	const Adm__Group *status = replica->status;
	const Adm__Peer *primary = ts_group_peer_named(replica->status, status->primary);

	if (primary == NULL || primary->lag_unknown)
		return false;
	if (ts_group_mode(status) == TS_MODE_SYNC)
		return ts_group_has_in_sync(status, replica->site->name);
	if (primary->rounds != NULL) /* it may never stream */
		return ts_peer_state(primary) == TS_PEER_CATCHING_UP;
	return ts_group_mode(status) == TS_MODE_SNAPSHOT
		       ? primary->recovery_time_ns != 0
		       : ts_peer_state(primary) == TS_PEER_STREAMING;
}

int roles_resync(struct call *call, const struct replicas *replicas, bool force, bool *ret_ready)
{
	const struct report *local = &replicas->local;
	int rc = need_local(call, replicas, "resync");

	*ret_ready = false;
	if (rc != 0 || local->status->epoch < replicas->newest.status->epoch)
		return rc;
	if (is_primary(local)) {
		*ret_ready = replicas->group->current;
		if (local->status->demoted || group_is_foreign(call, replicas->group))
			return 0;
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot resync group %s: it is primary in this cluster",
				 replicas->group->name);
	}
	if (ts_group_state(local->status) != TS_GROUP_FAILED) {
		*ret_ready = has_caught_up(local); /* the engine resyncs automatically */
		return 0;
	}
	if (!force)
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot resync group %s at %s without force: %s",
				 replicas->group->name, local->site->name, local->status->reason);
	return pool_command(call, replicas->pool, local->site,
			    REQUEST_OF(RESYNC, resync, .group = replicas->group->name), NULL);
}
