/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The code of a group's reason.
 *
 * The text can name several causes.  The code is the first that applies in the order below, which goes
 * from faults of this copy over moves of the role to what the state itself says.
 */
#include "engine/admin/codes.h"

#include "engine/state/status.h"

#define REASON(name) ADM__REASON__CODE__##name

static Adm__Reason__Code by_state(const struct group_status *g)
{
	const struct group_outlook *o = &g->outlook;

	switch (g->state) {
	case GROUP_REMOVED:
	case GROUP_STARTING:
		return g->orphan || o->outsider ? REASON(NOT_A_MEMBER) : REASON(STARTING);
	case GROUP_DEGRADED:
		return REASON(PEER_OUT_OF_SYNC);
	case GROUP_RESYNCING:
		return REASON(RESYNCING);
	case GROUP_SUSPENDED:
		return o->waits_memory || o->peer_wait_ms != 0 ||
				       g->config.on_peer_loss == VG_PEER_LOSS_STOP ||
				       g->config.min_isr > 1
			       ? REASON(AWAITS_PEER)
			       : REASON(AWAITS_QUORUM);
	case GROUP_BLOCKED:
		return REASON(PRIMARY_UNREACHABLE);
	case GROUP_FAILED:
		return REASON(STORE_FAILED);
	case GROUP_IN_SYNC:
	case GROUP_SINGLE:
	case GROUP_ASYNC:
		break;
	}
	return o->no_takeover ? REASON(NO_AUTOMATIC_FAILOVER) : REASON(OTHER);
}

Adm__Reason__Code reason_code_of(const struct group_status *g)
{
	const struct group_outlook *o = &g->outlook;
	bool stopped = g->state == GROUP_SUSPENDED || g->state == GROUP_BLOCKED;
	const struct {
		bool applies;
		Adm__Reason__Code code;
	} causes[] = {
		{g->reason[0] == '\0', REASON(NONE)},
		{g->integrity.is_only_reason && g->integrity.inconsistent, REASON(INCONSISTENT)},
		{g->integrity.is_only_reason && g->integrity.replicas_differ,
		 REASON(REPLICAS_DIFFER)},
		{g->integrity.is_only_reason, REASON(UNREADABLE_BLOCKS)},
		{o->kept_branch, REASON(BRANCH_KEPT)},
		{o->duplicate, REASON(DUPLICATE_SITE)},
		{o->journal_corrupt, REASON(JOURNAL_CORRUPT)},
		{g->state == GROUP_FAILED, o->forked ? REASON(DIVERGED) : REASON(STORE_FAILED)},
		{o->superseded, REASON(NOT_A_MEMBER)},
		{o->all_replaced || o->last_replaced || o->store_stale || o->site_ahead != 0 ||
			 (stopped && o->store_replaced),
		 REASON(STORE_REPLACED)},
		{g->demoted, REASON(DEMOTED)},
		{o->peer_replaced || (g->state == GROUP_SUSPENDED && o->no_watermark),
		 REASON(NO_WATERMARK)},
		{g->split_brain, REASON(SPLIT_BRAIN)},
		{o->store_short || o->held || g->usage.store_full || g->usage.peer_full ||
			 g->usage.quota_reached,
		 REASON(STORE_FULL)},
		{g->usage.destage_stall != NULL, REASON(DESTAGE_STALLED)},
		{o->forgotten || o->lost_by_etcd, REASON(QUORUM_LOST_STATE)},
		{o->awaits_quorum, REASON(AWAITS_QUORUM)},
	};

	for (size_t i = 0; i < ARRAY_COUNT(causes); i++)
		if (causes[i].applies)
			return causes[i].code;
	return by_state(g);
}
