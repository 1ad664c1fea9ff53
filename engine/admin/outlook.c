/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/admin/outlook.c
 * Purpose.     For each state of a group: what happens next and when, and what an operator can do.
 * Invariants.  O1 What is said to happen "by itself" needs nobody; everything else is named as advice.
 *              O2 A command that loses data is named only beside what is tried before.
 * Failure.     NULL when the arena is full.
 */
#include "engine/admin/outlook.h"

#include <stdio.h>
#include <string.h>

#include "engine/admin/server_state.h"
#include "engine/base/assert.h"
#include "proto/labels.h"

static char *next_in_sync(struct arena *a, const struct outlook *o);
static char *next_degraded(struct arena *a, const struct outlook *o);
static char *next_resyncing(struct arena *a, const struct outlook *o);
static char *next_suspended(struct arena *a, const struct outlook *o);
static char *next_takeover(struct arena *a, const struct outlook *o);
static char *advice_by_state(struct arena *a, const struct outlook *o);
static char *advice_suspended(struct arena *a, const struct outlook *o);
static char *advice_no_quorum(struct arena *a, const struct outlook *o);

void outlook_init(struct outlook *o, const struct admin_server *s, const struct group_status *g)
{
	size_t at = 0;

	memset(o, 0, sizeof(*o));
	o->g = g;
	o->q = authority_status(s->o.authority);
	o->quorum = o->q->alone || o->q->told || authority_has_quorum(s->o.authority);
	o->self = s->o.site;
	o->primary = g->primary != 0 ? conductor_site_name(s->o.conductor, g->primary) : "?";
	o->peer = "";
	for (uint32_t i = 0; i < g->peer_count; i++) {
		const struct group_peer_status *p = &g->peers[i];

		if (!p->is_async && (o->peer[0] == '\0' || !site_set_has(&g->in_sync, p->site))) {
			o->peer = conductor_site_name(s->o.conductor, p->site);
			o->peer_connected = p->connected && !site_set_has(&g->in_sync, p->site);
		}
	}
	for (uint32_t i = 0; i < o->q->member_count; i++)
		if (!o->q->member[i].reachable && o->q->member[i].id != o->q->self &&
		    at < sizeof(o->away))
			at += (size_t)snprintf(o->away + at, sizeof(o->away) - at, "%s%s",
					       at == 0 ? "" : ", ", o->q->member[i].name);
}

static double seconds(uint64_t ms)
{
	return (double)ms / 1e3;
}

char *outlook_next(struct arena *a, const struct outlook *o)
{
	if (o->g->outlook.journal_corrupt)
		return arena_text(
			a,
			"this site is resynced automatically once a site with a good copy is primary");
	if (o->g->outlook.superseded || o->g->outlook.all_replaced)
		return arena_text(a, "no change; the group cannot recover by itself");
	if (o->g->outlook.store_stale || o->g->outlook.last_replaced || o->g->outlook.peer_replaced)
		return arena_text(a, "no change until a current copy of the store is connected or "
				     "you accept the loss");
	if (o->g->outlook.site_ahead != 0 || (o->g->outlook.store_replaced && o->peer[0] == '\0'))
		return arena_text(a, "no change until a site is promoted");
	if (o->g->outlook.awaits_quorum)
		return arena_text(a, "no change until the quorum is reachable");
	switch (o->g->state) {
	case GROUP_REMOVED:
	case GROUP_STARTING:
		if (o->g->orphan)
			return arena_text(a, "no change; this site does not serve the group");
		if (o->g->outlook.outsider)
			return arena_text(a, "no change; the group runs without this site");
		return arena_text(
			a, o->quorum ? "this site will receive the group's state from the "
				       "quorum within seconds"
				     : "no change until a majority of the quorum is reachable");
	case GROUP_SINGLE:
	case GROUP_ASYNC:
		return arena_format(a, "no change; there is no automatic failover from %s",
				    o->primary);
	case GROUP_IN_SYNC:
		return next_in_sync(a, o);
	case GROUP_DEGRADED:
		return next_degraded(a, o);
	case GROUP_RESYNCING:
		return next_resyncing(a, o);
	case GROUP_SUSPENDED:
		return o->g->demoted ? arena_text(a, "the replicas receive the remaining writes")
				     : next_suspended(a, o);
	case GROUP_FAILED:
		return arena_text(a, "no automatic recovery at this site; its data is preserved");
	case GROUP_BLOCKED:
		if (!o->quorum)
			return arena_format(
				a,
				"once a majority of the quorum is reachable, this site will "
				"learn whether it can take over; it will resync from %s when "
				"that site is reachable",
				o->primary);
		return arena_format(
			a,
			"this site will resync automatically when %s is reachable; it cannot "
			"take over automatically until then",
			o->primary);
	}
	UNREACHABLE("a state without an outlook");
}

static char *next_in_sync(struct arena *a, const struct outlook *o)
{
	const struct group_outlook *w = &o->g->outlook;

	if (o->g->role == GROUP_ROLE_SECONDARY && w->primary_silent)
		return next_takeover(a, o);
	if (w->no_takeover)
		return arena_format(
			a,
			"no change; if %s fails before %s returns, the group will stop, because "
			"failover needs a majority of the quorum",
			o->primary, o->away);
	return arena_format(a,
			    "no change; if %s fails, %s will take over automatically after %.1f s",
			    o->primary, o->g->role == GROUP_ROLE_PRIMARY ? o->peer : o->self,
			    seconds(w->grace_ms));
}

/* A secondary that is in sync and does not hear the primary. */
static char *next_takeover(struct arena *a, const struct outlook *o)
{
	const struct group_outlook *w = &o->g->outlook;

	if (w->store_replaced)
		return arena_format(a, "this site will resync from %s once that site is primary",
				    o->peer);
	if (!o->quorum)
		return arena_format(
			a,
			"this site will take over when a majority of the quorum is reachable, "
			"unless %s returns first",
			o->primary);
	if (w->peer_wait_ms != 0)
		return arena_format(
			a, "this site will serve from its own disk in %.1f s unless %s responds",
			seconds(w->peer_wait_ms), o->peer);
	if (w->claim_ms != 0)
		return arena_format(a, "this site will take over in %.1f s unless %s responds",
				    seconds(w->claim_ms), o->primary);
	return arena_text(a, "this site is taking over and will serve I/O within a second");
}

static char *next_degraded(struct arena *a, const struct outlook *o)
{
	if (o->g->role != GROUP_ROLE_PRIMARY)
		return arena_format(a,
				    "this site will rejoin %s automatically when it has caught up",
				    o->primary);
	return arena_format(
		a,
		"%s continues without redundancy, even without a quorum unless --solo lease is "
		"set; %s will rejoin automatically after it returns and catches up; if %s "
		"fails first, the group will stop until it returns",
		o->self, o->peer, o->self);
}

static char *next_resyncing(struct arena *a, const struct outlook *o)
{
	const char *who = o->g->role == GROUP_ROLE_PRIMARY ? o->peer : o->self;

	if (o->g->ack_sites.count > 1 && o->g->in_sync.count > 1)
		return arena_text(a, "the group will be in sync when the snapshots have been copied");
	for (uint32_t i = 0; i < o->g->peer_count; i++) {
		const struct group_peer_status *p = &o->g->peers[i];

		if (!p->is_async && p->resync_eta_seconds > 0)
			return arena_format(a, "%s will be in sync in about %.0f s", who,
					    p->resync_eta_seconds + 1);
		if (!p->is_async && p->hold_down_ms != 0)
			return arena_format(
				a,
				"%s has dropped out repeatedly and can rejoin automatically in %.1f s",
				who, seconds(p->hold_down_ms));
	}
	return arena_format(a, "%s will rejoin automatically when it has caught up", who);
}

static char *next_suspended(struct arena *a, const struct outlook *o)
{
	const struct group_status *g = o->g;
	const struct group_outlook *w = &g->outlook;
	char clients[96] = "";

	if (w->forgotten)
		return arena_format(
			a,
			"%s will register the group with the quorum again once every synchronous "
			"site has reported its state",
			o->primary);
	if (w->lost_by_etcd && !w->held)
		return arena_text(a,
				  "etcd has lost data, so it may be unable to resume this group");
	if (g->role != GROUP_ROLE_PRIMARY)
		return w->waits_memory
			       ? arena_format(
					 a,
					 "this site cannot become primary or secondary until %s "
					 "responds",
					 o->peer)
			       : next_takeover(a, o);
	if (w->close_ms != 0)
		snprintf(clients, sizeof(clients), "; clients will be disconnected in %.1f s",
			 seconds(w->close_ms));
	else if (w->suspended_ms != 0)
		snprintf(clients, sizeof(clients),
			 "; clients are disconnected and cannot reconnect until then");
	if (w->held)
		return arena_format(a, "writes will resume when the store has free space%s",
				    clients);
	if (g->config.on_peer_loss || g->config.min_isr > 1)
		return arena_format(a, "I/O will resume only when %s %s%s", o->peer,
				    o->peer_connected ? "is in sync" : "returns", clients);
	if (!o->quorum)
		return arena_format(
			a,
			"I/O will resume when %s returns, or at this site or %s when a majority "
			"of the quorum is reachable%s",
			o->peer, o->peer, clients);
	if (w->drop_ms != 0)
		return arena_format(a, "I/O will resume in %.1f s without %s%s",
				    seconds(w->drop_ms), o->peer, clients);
	return arena_format(a,
			    "I/O will resume without %s when the quorum agrees, normally "
			    "within a second%s",
			    o->peer, clients);
}

#define UNREADABLE_ADVICE \
	"connect a site that has these blocks; if there is none, overwrite them from a backup " \
	"and delete the affected snapshots"

char *outlook_advice(struct arena *a, const struct outlook *o)
{
	const struct group_status *g = o->g;
	char *advice;

	if (g->outlook.duplicate)
		return arena_text(a, "stop the copied machine; if the remaining process is the one "
				     "that was refused, restart it");
	if (g->outlook.store_stale)
		return arena_format(a,
				    "start a site that has a current copy; if there is none, run "
				    "'twinshore failover %s --to %s' to see what would be lost",
				    g->name, o->self);
	if (g->demoted && g->state != GROUP_FAILED)
		return arena_format(a, "run 'twinshore promote %s' on the site that should serve it",
				    g->name);
	if (g->split_brain || g->outlook.kept_branch)
		return arena_text(a, g->reason);
	if (g->outlook.journal_corrupt)
		return arena_format(
			a,
			"start or promote a site that has a good copy; if there is none, 'twinshore failover %s --to %s --accept-loss unknown' continues with what is readable",
			g->name, o->self);
	advice = advice_by_state(a, o);
	if (g->integrity.unreadable_bytes == 0 || advice == NULL ||
	    strcmp(advice, UNREADABLE_ADVICE) == 0)
		return advice;
	return arena_format(a, "%s. Some blocks are unreadable: " UNREADABLE_ADVICE, advice);
}

static char *advice_healthy(struct arena *a, const struct group_status *g)
{
	if (g->integrity.inconsistent)
		return arena_format(a,
				    "roll back to a snapshot, or check the filesystems and databases; "
				    "then run 'twinshore label delete %s " LABEL_INCONSISTENT "'",
				    g->name);
	if (g->integrity.replicas_differ)
		return arena_format(
			a,
			"inspect the snapshot at each site, make the site with the right data the "
			"primary, and run 'twinshore resync %s' at the others; then run 'twinshore "
			"snapshot delete %s@" DIFFERENCE_SNAPSHOT "'",
			g->name, g->name);
	if (g->integrity.unreadable_bytes != 0)
		return arena_text(a, UNREADABLE_ADVICE);
	if (g->usage.store_full || g->usage.peer_full)
		return arena_text(a, "trim, delete snapshots or run 'twinshore store grow'");
	if (g->usage.quota_reached)
		return arena_format(a, "trim, or run 'twinshore group set %s --quota SIZE'", g->name);
	if (g->outlook.lacks_snapshots)
		return arena_text(a, "check 'twinshore df' at that site, and free space or grow its store");
	return arena_text(a, "nothing");
}

static char *advice_by_state(struct arena *a, const struct outlook *o)
{
	const struct group_status *g = o->g;

	switch (g->state) {
	case GROUP_REMOVED:
	case GROUP_STARTING:
		if (g->orphan)
			return arena_format(a,
					    "to serve this copy, run 'twinshore group adopt %s'; it "
					    "states the risk first",
					    g->name);
		return o->quorum
			       ? arena_text(a, "wait, and check the daemon's log if this persists")
			       : advice_no_quorum(a, o);
	case GROUP_SINGLE:
	case GROUP_ASYNC:
		return advice_healthy(a, g);
	case GROUP_IN_SYNC:
		if (g->outlook.no_takeover)
			return arena_format(a, "restart %s or restore its network connection",
					    o->away);
		return advice_healthy(a, g);
	case GROUP_DEGRADED:
		for (uint32_t i = 0; i < g->peer_count; i++)
			if (g->peers[i].missing_bytes != 0)
				return arena_text(
					a,
					"run 'twinshore store grow' on the site that is full, or "
					"delete snapshots; it will then resync automatically");
		return arena_format(a,
				    "restart %s or restore its network connection; resync is "
				    "automatic",
				    g->role == GROUP_ROLE_PRIMARY ? o->peer : o->primary);
	case GROUP_RESYNCING:
		return arena_text(a, "wait for the resync to complete");
	case GROUP_SUSPENDED:
		return advice_suspended(a, o);
	case GROUP_FAILED:
		return arena_text(
			a,
			g->outlook.forked
				? "if the other site has the correct data, run 'twinshore resync "
				  "GROUP' on this site"
				: "check the daemon's log, repair or replace the disk, and "
				  "restart the daemon");
	case GROUP_BLOCKED:
		return arena_format(
			a,
			"restart %s or restore its network connection, because only it has the "
			"latest acknowledged writes; if it is permanently lost, run 'twinshore "
			"failover %s --to %s' to see the data loss of a forced failover",
			o->primary, g->name, o->self);
	}
	UNREACHABLE("a state without advice");
}

static char *advice_suspended(struct arena *a, const struct outlook *o)
{
	const struct group_status *g = o->g;

	if (g->outlook.held)
		return arena_text(a,
				  "run 'twinshore store grow', trim volumes or delete snapshots");
	if (g->outlook.forgotten && o->q->forgetful)
		return arena_format(a,
				    "to serve this copy again, run 'twinshore group adopt %s', which "
				    "states the risk first; 'twinshore group delete %s --force' erases "
				    "it, and it may be the only copy",
				    g->name, g->name);
	if (g->outlook.forgotten)
		return arena_format(
			a,
			"start every site of the cluster; if one is permanently lost, run "
			"'twinshore failover %s --to %s --without-quorum' on the site with the "
			"newest data to see the data loss of a forced failover",
			g->name, o->self);
	if (!o->quorum)
		return advice_no_quorum(a, o);
	if (o->peer[0] == '\0')
		return arena_format(
			a, "wait; if this persists, remove the cause that 'twinshore status' gives");
	if (g->role == GROUP_ROLE_PRIMARY && (g->config.on_peer_loss || g->config.min_isr > 1))
		return arena_format(a,
				    "%s %s, or let %s continue without redundancy with 'twinshore "
				    "group set %s %s'",
				    o->peer_connected ? "wait for the resync of" : "restart",
				    o->peer, o->self, g->name,
				    g->config.min_isr > 1 && g->config.on_peer_loss
					    ? "--min-isr 1 --on-peer-loss continue"
				    : g->config.min_isr > 1 ? "--min-isr 1"
							    : "--on-peer-loss continue");
	return arena_format(
		a, "wait; if this persists, restart %s or restore its network connection", o->peer);
}

static char *advice_no_quorum(struct arena *a, const struct outlook *o)
{
	return arena_format(
		a,
		"restart or reconnect one of %s; if they are permanently lost, run 'twinshore "
		"failover %s --to %s --without-quorum'",
		o->away[0] != '\0' ? o->away : "the quorum's members", o->g->name, o->self);
}
