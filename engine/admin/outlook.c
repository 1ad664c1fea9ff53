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

#include "engine/base/assert.h"

static char *next_in_sync(struct arena *a, const struct outlook *o);
static char *next_degraded(struct arena *a, const struct outlook *o);
static char *next_resyncing(struct arena *a, const struct outlook *o);
static char *next_suspended(struct arena *a, const struct outlook *o);
static char *next_takeover(struct arena *a, const struct outlook *o);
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

		if (!p->is_async && (o->peer[0] == '\0' || (g->isr_mask >> p->site & 1u) == 0))
			o->peer = conductor_site_name(s->o.conductor, p->site);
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
	switch (o->g->state) {
	case GROUP_STARTING:
		if (o->g->orphan)
			return arena_text(a, "nothing: the group is not served here");
		if (o->g->outlook.outsider)
			return arena_text(a, "nothing: the group goes on without this site");
		return arena_text(a,
				  o->quorum ? "this site learns from the quorum what the group is, "
					      "within seconds"
					    : "nothing before a majority of the quorum is reached");
	case GROUP_SINGLE:
	case GROUP_ASYNC:
		return arena_format(a, "nothing; if %s is lost, no site takes over by itself",
				    o->primary);
	case GROUP_IN_SYNC:
		return next_in_sync(a, o);
	case GROUP_DEGRADED:
		return next_degraded(a, o);
	case GROUP_RESYNCING:
		return next_resyncing(a, o);
	case GROUP_SUSPENDED:
		return next_suspended(a, o);
	case GROUP_FAILED:
		return arena_text(a, "nothing by itself at this site; nothing is cut or deleted");
	case GROUP_BLOCKED:
		if (!o->quorum)
			return arena_format(
				a,
				"when a majority of the quorum is reached this site learns "
				"whether it may take over; it follows %s as soon as it reaches it",
				o->primary);
		return arena_format(
			a,
			"this site follows %s by itself as soon as it reaches it; until then "
			"it never takes over by itself",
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
			"nothing; if %s is lost before %s is back, the group stops: no "
			"majority of the quorum would be left to let another site take over",
			o->primary, o->away);
	return arena_format(a, "nothing; if %s is lost, %s takes over by itself %.1f s later",
			    o->primary, o->g->role == GROUP_ROLE_PRIMARY ? o->peer : o->self,
			    seconds(w->grace_ms));
}

/* A secondary that is in sync and does not hear the primary. */
static char *next_takeover(struct arena *a, const struct outlook *o)
{
	const struct group_outlook *w = &o->g->outlook;

	if (!o->quorum)
		return arena_format(
			a,
			"this site takes over as soon as a majority of the quorum is reached, "
			"or follows %s if that is back first",
			o->primary);
	if (w->claim_ms != 0)
		return arena_format(a, "this site takes over in %.1f s, unless %s is heard again",
				    seconds(w->claim_ms), o->primary);
	return arena_text(a, "this site is taking over: it serves within a second");
}

static char *next_degraded(struct arena *a, const struct outlook *o)
{
	if (o->g->role != GROUP_ROLE_PRIMARY)
		return arena_format(a, "this site joins %s again by itself when it has caught up",
				    o->primary);
	return arena_format(
		a,
		"%s goes on alone, also without a quorum; %s joins again by itself when it is "
		"back and has caught up; if %s is lost before, the group stops until it is back",
		o->self, o->peer, o->self);
}

static char *next_resyncing(struct arena *a, const struct outlook *o)
{
	const char *who = o->g->role == GROUP_ROLE_PRIMARY ? o->peer : o->self;

	for (uint32_t i = 0; i < o->g->peer_count; i++) {
		const struct group_peer_status *p = &o->g->peers[i];

		if (!p->is_async && p->resync_eta_seconds > 0)
			return arena_format(a, "%s is in sync again by itself in about %.0f s", who,
					    p->resync_eta_seconds + 1);
		if (!p->is_async && p->hold_down_ms != 0)
			return arena_format(
				a,
				"%s has left the in-sync set again and again: it may join "
				"in %.1f s, by itself",
				who, seconds(p->hold_down_ms));
	}
	return arena_format(a, "%s is in sync again by itself when it has caught up", who);
}

static char *next_suspended(struct arena *a, const struct outlook *o)
{
	const struct group_status *g = o->g;
	const struct group_outlook *w = &g->outlook;
	char clients[96] = "";

	if (w->forgotten)
		return arena_format(
			a,
			"%s gives the group back to the quorum as soon as every sync site has said what it remembers",
			o->primary);
	if (g->role != GROUP_ROLE_PRIMARY)
		return w->waits_memory
			       ? arena_format(
					 a,
					 "this site takes over or follows when %s answers, and not before",
					 o->peer)
			       : next_takeover(a, o);
	if (w->close_ms != 0)
		snprintf(clients, sizeof(clients), "; clients are disconnected in %.1f s",
			 seconds(w->close_ms));
	else if (w->suspended_ms != 0)
		snprintf(clients, sizeof(clients),
			 "; clients are disconnected, and refused until then");
	if (w->held)
		return arena_format(a, "writes go on when the store has room%s", clients);
	if (g->on_peer_loss_stop || g->min_isr > 1)
		return arena_format(a, "it serves again when %s is back, and not before%s", o->peer,
				    clients);
	if (!o->quorum)
		return arena_format(
			a,
			"it serves again when %s is back; or, when a majority of the quorum "
			"is reached, the group goes on here or at %s%s",
			o->peer, o->peer, clients);
	if (w->drop_ms != 0)
		return arena_format(a, "in %.1f s it goes on without %s%s", seconds(w->drop_ms),
				    o->peer, clients);
	return arena_format(a, "the quorum is asked to let it go on without %s: within a second%s",
			    o->peer, clients);
}

char *outlook_advice(struct arena *a, const struct outlook *o)
{
	const struct group_status *g = o->g;

	if (g->outlook.journal_corrupt)
		return arena_format(
			a,
			"start or promote a site that has a good copy; if there is none, 'twinshore failover %s --to %s --accept-loss unknown' continues from the last readable write",
			g->name, o->self);
	switch (g->state) {
	case GROUP_STARTING:
		if (g->orphan)
			return arena_text(
				a,
				"if the group was deleted elsewhere nothing is to be done; it is kept here until then");
		return o->quorum ? arena_text(a, "wait; if it lasts, see the log of the daemon")
				 : advice_no_quorum(a, o);
	case GROUP_SINGLE:
	case GROUP_ASYNC:
		return arena_text(a, "nothing");
	case GROUP_IN_SYNC:
		if (g->outlook.no_takeover)
			return arena_format(a, "bring %s back, or its connection", o->away);
		return arena_text(a, "nothing");
	case GROUP_DEGRADED:
		for (uint32_t i = 0; i < g->peer_count; i++)
			if (g->peers[i].missing_bytes != 0)
				return arena_text(
					a,
					"'twinshore store grow' at the site without room, or delete snapshots: it catches up by itself");
		return arena_format(a, "bring %s back, or its connection: it catches up by itself",
				    g->role == GROUP_ROLE_PRIMARY ? o->peer : o->primary);
	case GROUP_RESYNCING:
		return arena_text(a, "wait: it joins by itself when it has caught up");
	case GROUP_SUSPENDED:
		return advice_suspended(a, o);
	case GROUP_FAILED:
		return arena_text(
			a,
			g->outlook.forked
				? "if the other site's content is right, 'twinshore resync' at this site"
				: "see the log of the daemon; repair or replace the disk, then restart the daemon");
	case GROUP_BLOCKED:
		return arena_format(
			a,
			"bring %s back, or its connection: it alone has the newest "
			"acknowledged writes; if it is lost for good, 'twinshore failover %s --to "
			"%s' says what that would cost",
			o->primary, g->name, o->self);
	}
	UNREACHABLE("a state without advice");
}

static char *advice_suspended(struct arena *a, const struct outlook *o)
{
	const struct group_status *g = o->g;

	if (g->outlook.held)
		return arena_text(a, "'twinshore store grow', trim, or delete snapshots");
	if (g->outlook.forgotten)
		return arena_format(
			a,
			"bring every site of the group back; if one is lost for good, 'twinshore failover %s --to %s --without-quorum' "
			"at the site with the newest data says what that would cost",
			g->name, o->self);
	if (!o->quorum)
		return advice_no_quorum(a, o);
	if (g->role == GROUP_ROLE_PRIMARY && (g->on_peer_loss_stop || g->min_isr > 1))
		return arena_format(
			a, "bring %s back; or let %s serve alone: 'twinshore group set %s %s'",
			o->peer, o->self, g->name,
			g->min_isr > 1 ? "--min-isr 1" : "--on-peer-loss continue");
	return arena_format(a, "wait; if it lasts, bring %s back, or its connection", o->peer);
}

static char *advice_no_quorum(struct arena *a, const struct outlook *o)
{
	return arena_format(
		a,
		"bring one of %s back, or its connection; if they are lost for good, see "
		"'twinshore failover %s --to %s --without-quorum'",
		o->away[0] != '\0' ? o->away : "the quorum's members", o->g->name, o->self);
}
