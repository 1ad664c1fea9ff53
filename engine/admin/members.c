/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/admin/members.c
 * Purpose.     Change the members of the quorum: ask this site's member, wait for what it says.
 * Failure.     A client that goes away ends its wait, not the change.
 * Limits.      The member answers in the command's time; GRACE_NS later the session gives up.
 */
#include <stdio.h>
#include <string.h>

#include "engine/admin/session.h"
#include "engine/base/err.h"
#include "engine/base/size.h"

#define TIMEOUT_MS_DEFAULT 30000u
#define TIMEOUT_MS_MAX 600000u
#define GRACE_NS (3 * SEC_NS)

static const char *hint(int rc, bool foreign)
{
	if (foreign)
		return "Use 'etcdctl member', then update quorum.etcd.endpoints at each site.";
	if (rc == -ERR_UNSUPPORTED)
		return "Run this command on a site that is a quorum member.";
	if (rc == -ERR_TIMEOUT)
		return "The operation may still complete. Check 'twinshore status' before you retry.";
	return "Run 'twinshore quorum status' to list members.";
}

static enum members_ask_kind kind_of(const char *what)
{
	if (strcmp(what, "add") == 0)
		return MEMBERS_ADD;
	if (strcmp(what, "remove") == 0)
		return MEMBERS_REMOVE;
	return strcmp(what, "replace") == 0 ? MEMBERS_REPLACE : 0;
}

void serve_quorum_change(struct session *s, const Adm__QuorumChange *m, uint32_t timeout_ms)
{
	bool foreign = authority_status(s->server->o.authority)->foreign;
	struct members_ask ask = {.kind = kind_of(m->what)};
	int rc;

	if (ask.kind == 0 || !site_name_is_valid(m->name) ||
	    strlen(m->address) >= sizeof(ask.address) || strpbrk(m->address, " \t\n") != NULL ||
	    (ask.kind == MEMBERS_ADD && m->address[0] == '\0')) {
		session_refuse(s, -ERR_INVALID, "",
			       "invalid member: the name must consist of a-z, 0-9 and '-', and "
			       "the address must be HOST:PORT");
		return;
	}
	snprintf(ask.name, sizeof(ask.name), "%s", m->name);
	snprintf(ask.address, sizeof(ask.address), "%s", m->address);
	ask.timeout_ms = timeout_ms == 0	       ? TIMEOUT_MS_DEFAULT
			 : timeout_ms > TIMEOUT_MS_MAX ? TIMEOUT_MS_MAX
						       : timeout_ms;
	rc = authority_members(s->server->o.authority, &ask, &s->ticket);
	if (rc < 0) {
		session_refuse(s, rc, hint(rc, foreign), "%s",
			       foreign ? "cannot change members: the quorum is an etcd cluster"
			       : rc == -ERR_BUSY
				       ? "cannot change members: another change is in progress"
			       : rc == -ERR_UNSUPPORTED
				       ? "cannot change members: this site is not a quorum member"
				       : err_text(rc));
		return;
	}
	s->watch.op = &s->channel.op;
	list_link_init(&s->watch.link);
	authority_watch_attach(s->server->o.authority, &s->watch);
	s->state = SESSION_MEMBERS;
	channel_deadline(&s->channel, ask.timeout_ms * MS_NS + GRACE_NS);
}

bool members_next(struct session *s)
{
	const struct authority_status *q = authority_status(s->server->o.authority);
	const struct members_answer *a = &q->change;
	bool done = a->ticket == s->ticket && a->done;

	if (!done && !s->channel.late && q->rc == 0)
		return false;
	members_end(s);
	channel_deadline(&s->channel, 0);
	s->state = SESSION_IDLE;
	if (done && a->rc == 0)
		command_done(s);
	else if (done)
		session_refuse(s, a->rc, hint(a->rc, false), "%s", a->text);
	else
		session_refuse(s, q->rc < 0 ? q->rc : -ERR_TIMEOUT, hint(-ERR_TIMEOUT, false),
			       "this site's quorum member is not responding");
	return true;
}

void members_end(struct session *s)
{
	if (s->watch.op != NULL)
		authority_watch_detach(s->server->o.authority, &s->watch);
	s->watch.op = NULL;
}
