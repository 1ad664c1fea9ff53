/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a group does when its local copy is damaged.
 *
 * A corrupt journal record hides all later writes.  Such a site never claims the group, so an
 * in-sync peer takes over whenever it starts and then resyncs this one.  If no good copy is left,
 * `failover --accept-loss unknown` continues from the last readable record.  That counts as a forced
 * failover: a site that turns up later with more keeps the difference as a branch.
 */
#include "engine/group/damage.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/ops/request.h"
#include "engine/store/snapshot_catalog.h"

static struct replica_status local_status(const struct group *g)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st = {0};

	if (r != NULL)
		replica_status(r, &st);
	return st;
}

static bool damaged_snapshot(const struct group *g, struct snapshot_info *ret)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);

	return r != NULL && replica_snapshot_damaged(r, ret);
}

bool damage_in_journal(const struct group *g)
{
	return local_status(g).has_hole;
}

bool damage_is_known(const struct group *g)
{
	struct snapshot_info snapshot;

	return g->follow.map_lost || damage_in_journal(g) || damaged_snapshot(g, &snapshot);
}

bool damage_is_accepted(const struct group *g)
{
	return clock_now(g->c->env->clock).v < g->damage.accepted_until.v;
}

void damage_progress(struct group *g)
{
	if (g->damage.reported)
		return;
	g->damage.reported = true; /* journal damage is found only when the store is opened */
	if (damage_in_journal(g))
		conductor_event(
			g->c, EVENT_REPAIR, g, "ok", "bad", 0, 0,
			"the journal is corrupt at LSN %llu; this site will not become primary until it is resynced",
			(unsigned long long)local_status(g).tail.v);
}

int damage_check_failover(struct conductor_request *r, struct group *g)
{
	struct replica_status st = local_status(g);

	if (!st.has_hole || damage_is_accepted(g))
		return 0;
	if (g->follow.follower != NULL && g->follow.follower_state == REPL_STAGING)
		return request_fail(
			r, -ERR_BUSY,
			"cannot fail over group %s: the corrupt journal at %s is being repaired from the primary. Retry when the group is in sync",
			g->name, r->site);
	if (!r->failover.accept_unknown) {
		r->loss = (struct failover_loss){
			.stated = true, .newest = st.tail, .newest_time = st.newest};
		return request_fail(
			r, -ERR_REFUSED,
			"cannot fail over group %s: the journal at %s is corrupt, and all writes after LSN %llu would be lost. "
			"Start a site that has a good copy; if there is none, add: --accept-loss unknown",
			g->name, r->site, (unsigned long long)st.tail.v);
	}
	conductor_event(g->c, EVENT_LOSS, g, "bad", r->site, 0, 0,
			"%s accepted the loss of all writes after the corrupt record at LSN %llu",
			r->failover.who[0] != '\0' ? r->failover.who : "an operator",
			(unsigned long long)st.tail.v);
	g->damage.accepted_until = request_state(r)->deadline;
	op_wake(&g->op);
	return 0;
}

void damage_status(const struct group *g, struct group_status *s)
{
	struct snapshot_info snapshot;

	s->outlook.journal_corrupt = s->state == GROUP_BLOCKED && damage_in_journal(g);
	if (s->outlook.journal_corrupt)
		snprintf(
			s->reason, sizeof(s->reason),
			"the journal at this site is corrupt at LSN %llu, so later acknowledged writes cannot be read here",
			(unsigned long long)s->head.v);
	else if (s->reason[0] == '\0' && g->follow.map_lost)
		snprintf(
			s->reason, sizeof(s->reason),
			"a volume's block map is corrupt at this site; it is resynced when this site is a secondary that writes do not wait for");
	else if (s->reason[0] == '\0' && damaged_snapshot(g, &snapshot))
		snprintf(
			s->reason, sizeof(s->reason),
			"snapshot %s is corrupt at this site; it is replaced automatically when a site with a good copy is connected",
			snapshot.name);
}
