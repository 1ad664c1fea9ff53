/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Advice for causes that a group's state alone does not identify.
 *
 * The checks run from this site outwards: its own copy, its quorum membership, the pair, then
 * asynchronous replicas.  The first match wins.  A command is quoted in full, so that it can be pasted,
 * and a site is named as one to restart only if it is not connected.
 */
#include "engine/admin/advice.h"
#include "engine/base/vformat.h"

#include <stdio.h>
#include <string.h>

PRINTF_LIKE(2, 3) static bool advise(char *ret, const char *format, ...)
{
	VFORMAT(ret, ADVICE_BYTES, format);
	return true;
}

static const struct group_peer_status *primary_of(const struct group_status *g)
{
	for (uint32_t i = 0; i < g->peer_count; i++)
		if (g->peers[i].site == g->primary)
			return &g->peers[i];
	return NULL;
}

static bool advise_failover(const struct outlook *o, const char *lost, bool without_quorum,
			    char *ret)
{
	return advise(
		ret,
		"restart %s or restore its network connection; if it is permanently lost, run "
		"'twinshore failover %s --to %s%s' to see the data loss of a forced failover",
		lost, o->g->name, o->self, without_quorum ? " --without-quorum" : "");
}

static bool bypasses_quorum(const struct outlook *o)
{
	return o->q->told || o->q->alone || o->g->outlook.no_quorum_role || !o->quorum;
}

/* The primary lacks data or cannot hand over, and no synchronous peer can take its place. */
static bool about_the_role(const struct outlook *o, const struct conductor *c, char *ret)
{
	const struct group_status *g = o->g;
	const struct group_peer_status *primary = primary_of(g);
	const char *flag = bypasses_quorum(o) ? " --without-quorum" : "";
	uint32_t better = g->outlook.site_ahead;

	if (better != 0 && g->role == GROUP_ROLE_PRIMARY)
		return advise(
			ret,
			"to keep this site's data, run 'twinshore failover %s --to %s%s' here; "
			"otherwise stop this site and promote %s. The other copy becomes a branch",
			g->name, o->self, flag, conductor_site_name(c, better));
	if (better == 0 && g->outlook.store_replaced && o->peer[0] == '\0' && g->peer_count > 0)
		better = g->peers[0].site;
	if (better != 0 && conductor_site_is_distant(c, better))
		flag = " --without-quorum";
	if (better != 0)
		return advise(ret, "run 'twinshore failover %s --to %s%s' on %s", g->name,
			      conductor_site_name(c, better), flag, conductor_site_name(c, better));
	if (g->outlook.primary_idle && g->peer_count == 1 && g->state == GROUP_ASYNC)
		return advise(
			ret,
			"check the status of %s; if it has lost data, run "
			"'twinshore failover %s --to %s%s' here. If it was reinstalled, first "
			"run 'twinshore backup restore %s --seed' there, before it rejoins a quorum, "
			"to avoid a full copy",
			o->primary, g->name, o->self, flag, g->name);
	if (primary != NULL && !primary->connected &&
	    (g->outlook.undrained || (g->state == GROUP_STARTING && o->q->told)))
		return advise_failover(o, o->primary, bypasses_quorum(o), ret);
	return false;
}

/* The other site is running, so a forced failover would be both needless and dangerous. */
static bool about_the_configuration(const struct outlook *o, const struct conductor *c, char *ret)
{
	const struct group_status *g = o->g;

	if (o->misconfigured_site != NULL)
		return advise(
			ret,
			"the connection with %s is being rejected; correct the certificates or the "
			"'sites' list at both sites, then run 'systemctl reload twinshored' there",
			o->misconfigured_site);
	if (g->outlook.primary_store_down)
		return advise(
			ret,
			"%s is running, but its store for this group is unavailable; run "
			"'twinshore explain %s' there, then repair or mount the store and reload",
			o->primary, g->name);
	return g->primary != 0 && strcmp(conductor_site_name(c, g->primary), "?") == 0 &&
	       advise(ret, "the primary is missing from this site's 'sites' list; add it, then run "
			   "'systemctl reload twinshored'");
}

static bool about_a_replaced_store(const struct outlook *o, char *ret)
{
	const struct group_status *g = o->g;
	bool here = g->outlook.store_replaced;

	if (g->outlook.superseded)
		return advise(
			ret,
			"to use its data, run 'twinshore clone %s@SNAPSHOT NAME --local' or "
			"'twinshore failover %s --to %s --without-quorum'; to free its "
			"space, run 'twinshore group delete %s --force', which erases what may "
			"be its only copy",
			g->name, g->name, o->self, g->name);
	if (g->outlook.all_replaced)
		return advise(ret,
			      "start a site with its original store; if all are lost, run "
			      "'twinshore group delete %s --force', then restore a backup",
			      g->name);
	if (g->outlook.peer_replaced)
		return advise(ret,
			      "start %s with its original store; if that is lost, run "
			      "'twinshore failover %s --to %s' to see what would be lost",
			      o->peer, g->name, o->self);
	if (!g->outlook.last_replaced)
		return false;
	if (here && g->head.v != 0)
		return advise(
			ret,
			"start this site with its original store; if that is lost, run 'twinshore "
			"failover %s --to %s' on %s, or stop %s and run 'twinshore failover %s --to %s "
			"--without-quorum' here",
			g->name, o->peer, o->peer, o->peer, g->name, o->self);
	return advise(ret,
		      "start %s with its original store; if that is lost, run 'twinshore failover "
		      "%s --to %s' on %s to see what would be lost",
		      o->primary, g->name, here ? o->peer : o->self, here ? o->peer : o->self);
}

static bool about_this_copy(const struct outlook *o, char *ret)
{
	const struct group_status *g = o->g;
	bool stopped = g->state == GROUP_SUSPENDED || g->state == GROUP_BLOCKED;

	if (g->outlook.forked)
		return advise(ret,
			      "if %s has the correct data, run 'twinshore resync %s' on this site",
			      o->primary, g->name);
	if (g->outlook.last_copy)
		return advise_failover(o, o->primary, bypasses_quorum(o), ret);
	if (g->outlook.unique_data)
		return advise(
			ret,
			"to keep that data, run 'twinshore group set %s --async %s' on %s, which "
			"copies the snapshots there and saves discarded writes here as a branch; "
			"export or clone a branch. 'twinshore group delete %s --force' on this "
			"site erases all of it",
			g->name, o->self, o->primary, g->name);
	if (g->outlook.outsider && g->relocation == GROUP_RELOCATION_WAITING)
		return advise(ret,
			      "leave this replica in place, and check 'twinshore status %s' on %s",
			      g->name, o->primary);
	if (g->outlook.outsider)
		return advise(
			ret,
			"to replicate again, run 'twinshore group set %s --async %s' on %s; to free "
			"the space, run 'twinshore group delete %s --force' on this site, which also "
			"erases any snapshot or write that only this copy has",
			g->name, o->self, o->primary, g->name);
	if (g->usage.destage_stall != NULL)
		return advise(ret, "%s", g->usage.destage_stall);
	if (g->outlook.store_short)
		return advise(ret, "run 'twinshore store grow' on this site, or delete snapshots");
	if (stopped && g->outlook.store_replaced && g->outlook.primary_silent && g->head.v != 0)
		return advise_failover(o, o->peer, true, ret);
	if (g->outlook.peer_wait_ms != 0 && o->quorum)
		return advise(ret,
			      "restart %s or restore its network connection; to stop waiting, run "
			      "'twinshore failover %s --to %s'",
			      o->peer, g->name, o->self);
	return g->outlook.waits_memory && o->quorum && advise_failover(o, o->peer, false, ret);
}

static bool about_the_quorum(const struct outlook *o, char *ret)
{
	const struct authority_status *q = o->q;

	if (q->read_only)
		return advise(ret, "%s", q->notice);
	if (o->g->state == GROUP_SUSPENDED && !o->g->demoted && o->peer[0] != '\0' &&
	    (o->g->outlook.lost_by_etcd || o->g->outlook.awaits_quorum))
		return advise(
			ret, "%s, stop %s and run 'twinshore failover %s --to %s --without-quorum'",
			o->g->outlook.lost_by_etcd
				? "if this persists"
				: "restore the quorum; if it is permanently lost",
			o->peer, o->g->name, o->self);
	if (o->g->outlook.lost_by_etcd && o->g->outlook.no_takeover)
		return advise(ret,
			      "to register the group again, stop %s and run 'twinshore failover %s "
			      "--to %s --without-quorum' on %s",
			      o->g->role == GROUP_ROLE_PRIMARY ? o->peer : o->self, o->g->name,
			      o->primary, o->primary);
	if (q->foreign && (o->g->outlook.no_takeover || o->g->outlook.awaits_quorum))
		return advise(ret, "restore the etcd cluster or this site's access to it");
	for (uint32_t i = 0; i < q->member_count; i++) {
		const struct authority_member *m = &q->member[i];

		if (m->reachable || strstr(m->note, "quorum replace") == NULL)
			continue;
		if (q->has_quorum && o->g->role == GROUP_ROLE_PRIMARY)
			return advise(
				ret,
				"%s has lost quorum state; make sure that it runs with an empty quorum "
				"directory, then run 'twinshore quorum replace %s' on this site",
				m->name, m->name);
		if (q->forming)
			return advise(
				ret,
				"this site has lost its quorum state; run 'twinshore quorum replace %s' "
				"on another site",
				o->self);
	}
	return false;
}

static bool about_the_pair(const struct outlook *o, const struct conductor *c, char *ret)
{
	const struct group_status *g = o->g;
	const struct group_peer_status *subject = primary_of(g);

	if (g->state != GROUP_DEGRADED && g->state != GROUP_BLOCKED)
		return false;
	for (uint32_t i = 0; i < g->peer_count; i++)
		if (!g->peers[i].is_async && !site_set_has(&g->in_sync, g->peers[i].site))
			subject = &g->peers[i];
	if (subject == NULL || subject->missing_bytes != 0)
		return false;
	if (subject->connected && g->state == GROUP_DEGRADED)
		return advise(
			ret,
			"wait for the automatic resync; %s is connected, so check both sites' logs "
			"if it does not start",
			conductor_site_name(c, subject->site));
	for (uint32_t i = 0; i < o->q->member_count && !subject->connected; i++)
		if (o->q->member[i].id == subject->site && o->q->member[i].reachable &&
		    o->q->member[i].heard.v != 0)
			return advise(
				ret,
				"%s is running; restore the connection to its replication port",
				o->q->member[i].name);
	return g->role != GROUP_ROLE_PRIMARY && subject->site != g->primary &&
	       advise(ret, "restart %s or restore its network connection",
		      conductor_site_name(c, subject->site));
}

static bool about_a_replica(const struct outlook *o, const struct group_peer_status *p,
			    const char *name, char *ret)
{
	const struct group_status *g = o->g;

	if (p->site == g->primary && !p->connected)
		return advise_failover(o, name, bypasses_quorum(o), ret);
	if (p->site == g->primary)
		return g->reason[0] != '\0' &&
		       advise(ret, "run 'twinshore explain %s' on %s", g->name, name);
	if (strcmp(p->state, "paused") == 0)
		return advise(ret, "run 'twinshore resume %s %s'", g->name, name);
	if (!p->connected)
		return advise(
			ret,
			"restart %s or restore its network connection; if it is permanently lost, run "
			"'twinshore group set %s --remove %s'",
			name, g->name, name);
	if (p->missing_bytes != 0)
		return advise(ret, "run 'twinshore store grow' on %s, or delete snapshots", name);
	if (p->lag_unknown)
		return advise(ret, "wait for the copy to %s to complete", name);
	if (p->rpo_word[0] == '\0' || strcmp(p->rpo_word, "ok") == 0)
		return false;
	if (p->limit_holds)
		return advise(
			ret,
			"raise the bandwidth limit, or run 'twinshore group set %s --bandwidth off'",
			g->name);
	return advise(ret,
		      "%s is not keeping up; check its link and disk, or reduce the write rate",
		      name);
}

bool advice_specific(const struct outlook *o, const struct conductor *c, char ret[ADVICE_BYTES])
{
	const struct group_status *g = o->g;

	if (g->outlook.duplicate || g->outlook.store_stale || g->outlook.journal_corrupt ||
	    g->split_brain)
		return false;
	if (about_a_replaced_store(o, ret) || about_the_configuration(o, c, ret) ||
	    about_this_copy(o, ret) || about_the_role(o, c, ret) || about_the_quorum(o, ret) ||
	    about_the_pair(o, c, ret))
		return true;
	if (g->state == GROUP_STARTING && g->primary == 0 && !g->orphan)
		return advise(ret,
			      "start the other sites; if they are permanently lost, run "
			      "'twinshore group adopt %s', which states the risk first",
			      g->name);
	if ((g->state != GROUP_ASYNC && g->state != GROUP_IN_SYNC) || g->outlook.no_takeover)
		return false;
	for (uint32_t i = 0; i < g->peer_count; i++)
		if (g->peers[i].recovery_site != 0 &&
		    about_a_replica(o, &g->peers[i], conductor_site_name(c, g->peers[i].site), ret))
			return true;
	return false;
}
