/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Commands on groups whose policy requires two copies.
 *
 * The write path enforces the policy (rule R13): nothing is acknowledged while a required peer is out
 * of the in-sync set.  The checks here only spare the operator a suspension or a half-done change.
 * A command waits before it writes if the group already lacks its peer, and is refused if the peer
 * would need a resync to follow it.
 */
#include "engine/shard/ops/redundancy.h"

#include <stdio.h>

#include "engine/base/err.h"

const char *redundancy_policy(const struct group *g)
{
	return g->view.config.min_isr > 1 ? "--min-isr 2" : "--on-peer-loss stop";
}

static const char *relaxed_policy(const struct group *g)
{
	if (g->view.config.on_peer_loss != VG_PEER_LOSS_STOP)
		return "--min-isr 1";
	return g->view.config.min_isr > 1 ? "--min-isr 1 --on-peer-loss continue"
					  : "--on-peer-loss continue";
}

static const char *peer_name(const struct group *g)
{
	uint32_t peer = group_critical_peer(g);

	return peer != 0 ? conductor_site_name(g->c, peer) : "a second site";
}

int redundancy_admit(struct conductor_request *r, const struct group *g)
{
	if (!g->eff.lacks_copies || !r->kind->writes_record)
		return 0;
	return request_fail(r, -ERR_AGAIN,
			    "cannot change group %s: it has %s, and %s is not in sync; wait for "
			    "it, or run 'twinshore group set %s %s'",
			    g->name, redundancy_policy(g), peer_name(g), g->name,
			    relaxed_policy(g));
}

int redundancy_await(struct conductor_request *r, const struct group *g)
{
	return request_fail(r, -ERR_AGAIN,
			    "cannot confirm the change to group %s: it has %s, and only this site "
			    "has the change until %s is in sync; see 'twinshore explain %s'",
			    g->name, redundancy_policy(g), peer_name(g), g->name);
}

static bool has_snapshot(const struct group *source, uint32_t site,
			 const struct snapshot_info *snapshot)
{
	uint32_t sites[SITES_MAX];
	uint32_t count = earlier_snapshot_sites(source->c, source->name, snapshot, sites);

	for (uint32_t i = 0; i < count; i++)
		if (sites[i] == site)
			return true;
	return false;
}

static int check_base_at(const struct group *g, uint32_t peer, const struct group *source,
			 const struct snapshot_info *snapshot, char cause[REQUEST_TEXT_BYTES])
{
	const char *problem = "is not known to have the snapshot";
	int rc = -ERR_INVALID;

	if (!has_snapshot(source, peer, snapshot)) {
		/* Branches are never copied; other snapshots are, from a connected peer. */
		if (group_source(source, peer) != NULL &&
		    (snapshot->flags & RECORD_SNAP_BRANCH) == 0)
			rc = -ERR_AGAIN;
	} else if (!group_peer(g, peer)->up || !group_peer(source, peer)->up) {
		problem = "is not connected";
		rc = -ERR_AGAIN;
	} else if (group_link(g, peer) != group_link(source, peer)) {
		problem = "keeps the two groups on different stores";
	} else {
		return 0;
	}
	snprintf(cause, REQUEST_TEXT_BYTES,
		 "the synchronous peer %s, and group %s may not run without %s during a resync "
		 "(%s); to allow that, run 'twinshore group set %s %s'",
		 problem, g->name, conductor_site_name(g->c, peer), redundancy_policy(g), g->name,
		 relaxed_policy(g));
	return rc;
}

/* `stop` needs the base at every peer, and --min-isr 2 at one. */
int redundancy_check_base(const struct group *g, const struct group *source,
			  const struct snapshot_info *snapshot, char cause[REQUEST_TEXT_BYTES])
{
	bool needs_all = g->view.config.on_peer_loss == VG_PEER_LOSS_STOP;
	int rc = 0;

	if ((!needs_all && g->view.config.min_isr < 2) || (g == source && g->eff.exempt))
		return 0;
	FOR_EACH_SYNC_PEER(p, g) {
		rc = check_base_at(g, p->site, source, snapshot, cause);
		if ((rc < 0) == needs_all)
			break;
	}
	return rc;
}
