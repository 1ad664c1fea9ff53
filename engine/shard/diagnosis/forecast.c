/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What happens to a group if nobody intervenes.
 *
 * A cause with a fixed outcome states it in causes.tbl.  Otherwise the outcome depends on the timers of the
 * failover rules, which this file puts into words.  It looks for no causes and gives no advice.
 */
#include "engine/base/vformat.h"
#include "engine/shard/diagnosis/phrases.h"
#include "engine/shard/diagnosis/private.h"

PRINTF_LIKE(2, 3) static void predict(char *ret, const char *format, ...)
{
	VFORMAT(ret, FINDING_TEXT_BYTES, format);
}

static double seconds(uint64_t ms)
{
	return (double)ms / 1e3;
}

static const char *secondary_of(const struct group_context *x)
{
	return x->g->role == GROUP_ROLE_PRIMARY ? x->subject.peer : x->subject.self;
}

static void forecast_takeover(const struct group_context *x, char *ret)
{
	const struct cause_subject *s = &x->subject;

	if (x->o->waits_memory)
		predict(ret, "this site cannot become primary or secondary until %s responds",
			s->peer);
	else if (!x->quorum)
		predict(ret,
			"this site will take over when a majority of the quorum is reachable, unless %s returns first",
			s->primary);
	else if (x->o->isolated)
		predict(ret, "I/O will resume when another synchronous site returns, or when this "
			     "site has taken over and rebuilt a copy");
	else if (x->o->peer_wait_ms != 0)
		predict(ret, "this site will serve from its own disk in %.1f s unless %s responds",
			seconds(x->o->peer_wait_ms), s->peer);
	else if (x->o->claim_ms != 0)
		predict(ret, "this site will take over in %.1f s unless %s responds",
			seconds(x->o->claim_ms), s->primary);
	else
		predict(ret, "this site is taking over and will serve I/O within a second");
}

/* An asynchronous replica describes the pair too, and never takes over itself. */
static const char *successor_of(const struct group_context *x)
{
	for (uint32_t i = 0; x->g->in_sync.count == 2 && i < 2; i++)
		if (x->g->in_sync.ids[i] != x->g->primary)
			return x->facts->site_name(x->facts->sites, x->g->in_sync.ids[i]);
	return x->g->in_sync.count > 2 && x->g->role != GROUP_ROLE_PRIMARY ? "another in-sync site"
									   : secondary_of(x);
}

static void forecast_in_sync(const struct group_context *x, char *ret)
{
	if (x->g->role == GROUP_ROLE_SECONDARY && x->o->primary_silent)
		forecast_takeover(x, ret);
	else if (x->o->no_takeover)
		predict(ret,
			"no change; if %s fails before %s returns, the group will stop, because "
			"failover needs a majority of the quorum",
			x->subject.primary, x->q->foreign ? "etcd" : x->voters);
	else
		predict(ret, "no change; if %s fails, %s will take over automatically after %.1f s",
			x->subject.primary, successor_of(x), seconds(x->o->grace_ms));
}

static void forecast_rejoin(const struct group_context *x, char *ret)
{
	const char *who = x->o->absent != 0 ? x->facts->site_name(x->facts->sites, x->o->absent)
					    : secondary_of(x);

	if (x->g->state == GROUP_DEGRADED && x->g->role == GROUP_ROLE_PRIMARY &&
	    x->g->in_sync.count < 2)
		predict(ret,
			"%s continues without redundancy, even without a quorum unless --solo lease is "
			"set; %s will rejoin automatically after it returns and catches up; if %s "
			"fails first, the group will stop until it returns",
			x->subject.self, who, x->subject.self);
	else if (x->peer != NULL && x->peer->resync_eta_seconds > 0)
		predict(ret, "%s will be in sync in about %.0f s", who,
			x->peer->resync_eta_seconds + 1);
	else if (x->peer != NULL && x->peer->hold_down_ms != 0)
		predict(ret, "%s has dropped out repeatedly and can rejoin automatically in %.1f s",
			who, seconds(x->peer->hold_down_ms));
	else
		predict(ret, "%s will rejoin automatically when it has caught up", who);
}

static void forecast_resume(const struct group_context *x, char *ret)
{
	const struct group_outlook *o = x->o;
	const char *peer = x->subject.peer;
	char clients[FINDING_TEXT_BYTES] = "";

	if (o->close_ms != 0)
		predict(clients, "; clients will be disconnected in %.1f s", seconds(o->close_ms));
	else if (o->suspended_ms != 0)
		predict(clients, "; clients are disconnected and cannot reconnect until then");
	if (x->needs_peer)
		predict(ret, "I/O will resume only when %s %s%s", peer,
			o->peer_catches_up ? "is in sync" : "returns", clients);
	else if (!x->quorum)
		predict(ret,
			"I/O will resume when %s returns, or at this site or %s when a majority "
			"of the quorum is reachable%s",
			peer, peer, clients);
	else if (o->drop_ms != 0)
		predict(ret, "I/O will resume in %.1f s without %s%s", seconds(o->drop_ms), peer,
			clients);
	else
		predict(ret,
			"I/O will resume without %s when the quorum agrees, normally within a second%s",
			peer, clients);
}

void diagnosis_forecast(const struct group_facts *facts, const struct diagnosis *d,
			char ret[FINDING_TEXT_BYTES])
{
	struct group_context x;

	predict(ret, "%s", d->next);
	if (ret[0] != '\0')
		return;
	group_context_init(&x, facts, NULL);
	if (x.o->waiting.bytes != 0 && x.g->state != GROUP_SUSPENDED) {
		predict(ret, "the waiting writes will complete when %s",
			x.o->waiting.full_site != 0 ? "the store has free space"
						    : "they fit the quota");
		return;
	}
	switch (x.g->state) {
	case GROUP_REMOVED:
		predict(ret, "no change; the group runs without this site");
		break;
	case GROUP_STARTING:
		predict(ret,
			x.quorum
				? "this site will receive the group's state from the quorum within seconds"
				: UNTIL_QUORUM);
		break;
	case GROUP_SINGLE:
	case GROUP_ASYNC:
		predict(ret, "no change; there is no automatic failover from %s",
			x.subject.primary);
		break;
	case GROUP_IN_SYNC:
		forecast_in_sync(&x, ret);
		break;
	case GROUP_DEGRADED:
	case GROUP_RESYNCING:
		forecast_rejoin(&x, ret);
		break;
	case GROUP_SUSPENDED:
		if (x.g->role == GROUP_ROLE_PRIMARY)
			forecast_resume(&x, ret);
		else
			forecast_takeover(&x, ret);
		break;
	case GROUP_FAILED:
		predict(ret, "no automatic recovery at this site; its data is preserved");
		break;
	case GROUP_BLOCKED:
		predict(ret, "this site will resync automatically when %s is reachable; %s",
			x.subject.primary,
			x.quorum
				? "it cannot take over automatically until then"
				: "it needs a majority of the quorum to learn whether it can take over");
		break;
	}
}
