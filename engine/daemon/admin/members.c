/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/admin/members.c
 * Purpose.     Change the members of the quorum, or the sites: ask this site's member, wait for what it says.
 * Failure.     A client that goes away ends its wait, not the change.
 * Limits.      The member answers in the command's time; GRACE_NS later the session gives up.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/daemon/admin/session.h"
#include "engine/base/err.h"
#include "engine/base/size.h"

#define TIMEOUT_MS_DEFAULT 30000u
#define TIMEOUT_MS_MAX 600000u
#define GRACE_NS (3 * SEC_NS)
#define ADDRESS_CHARACTERS \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]%"

static const char *hint(int rc, bool sites)
{
	if (rc == -ERR_UNSUPPORTED)
		return "Name a site that is a quorum member with --on.";
	if (rc == -ERR_TIMEOUT)
		return "The operation may still complete. Check 'twinshore status' before you retry.";
	return sites ? "Run 'twinshore status --cluster' to list the sites."
		     : "Run 'twinshore quorum status' to list members.";
}

static enum members_ask_kind kind_of(const char *what)
{
	if (strcmp(what, "add") == 0)
		return MEMBERS_ADD;
	if (strcmp(what, "remove") == 0)
		return MEMBERS_REMOVE;
	return strcmp(what, "replace") == 0 ? MEMBERS_REPLACE : 0;
}

static bool address_fits(const char *address)
{
	return strlen(address) < ROSTER_ADDRESS_BYTES && strpbrk(address, " \t\n") == NULL;
}

static void refuse_ask(struct session *s, const char *action, int rc)
{
	if (rc == -ERR_UNSUPPORTED && authority_status(s->server->o.authority)->foreign)
		session_refuse(s, rc,
			       "Use 'etcdctl member', then update quorum.etcd.endpoints at each site.",
			       "cannot %s: the quorum is an etcd cluster", action);
	else
		session_refuse(s, rc, hint(rc, s->changes_sites), "cannot %s: %s", action,
			       rc == -ERR_BUSY	      ? "another change is in progress"
			       : rc == -ERR_UNSUPPORTED ? "this site is not a quorum member"
							: err_text(rc));
}

static void ask_quorum(struct session *s, struct members_ask *ask, const char *action,
		       uint32_t timeout_ms)
{
	int rc;

	s->changes_sites = ask->kind == MEMBERS_SITE_ADD || ask->kind == MEMBERS_SITE_REMOVE;
	ask->timeout_ms = timeout_ms == 0		? TIMEOUT_MS_DEFAULT
			  : timeout_ms > TIMEOUT_MS_MAX ? TIMEOUT_MS_MAX
							: timeout_ms;
	rc = authority_members(s->server->o.authority, ask, &s->ticket);
	if (rc < 0) {
		refuse_ask(s, action, rc);
		return;
	}
	s->watch.op = &s->channel.op;
	list_link_init(&s->watch.link);
	authority_watch_attach(s->server->o.authority, &s->watch);
	s->state = SESSION_MEMBERS;
	channel_deadline(&s->channel, ask->timeout_ms * MS_NS + GRACE_NS);
}

static void resize(struct session *s, uint32_t voters, uint32_t timeout_ms)
{
	struct members_ask ask = {.kind = MEMBERS_RESIZE, .voters = voters};

	if (voters == 3 || voters == 5)
		ask_quorum(s, &ask, "change the number of voters", timeout_ms);
	else
		session_refuse(s, -ERR_INVALID, "", "cannot change to %u voters: use 3 or 5", voters);
}

static void recover(struct session *s, const Adm__QuorumChange *m, uint32_t timeout_ms)
{
	struct members_ask ask = {.kind = MEMBERS_RECOVER, .accept_loss = m->accept_loss,
				  .force = m->force};

	for (; ask.fenced_count < m->n_fenced; ask.fenced_count++) {
		const char *name = m->fenced[ask.fenced_count];

		if (ask.fenced_count == ARRAY_COUNT(ask.fenced) || !site_name_is_valid(name) ||
		    strcmp(name, s->server->o.site) == 0) {
			session_refuse(s, -ERR_INVALID, hint(-ERR_INVALID, false),
				       "cannot recover the quorum: only other members can be fenced");
			return;
		}
		snprintf(ask.fenced[ask.fenced_count], sizeof(ask.fenced[0]), "%s", name);
	}
	ask_quorum(s, &ask, "recover the quorum", timeout_ms);
}

void serve_quorum_change(struct session *s, const Adm__QuorumChange *m, uint32_t timeout_ms)
{
	struct members_ask ask = {.kind = kind_of(m->what)};

	if (strcmp(m->what, "recover") == 0) {
		recover(s, m, timeout_ms);
		return;
	}
	if (strcmp(m->what, "voters") == 0) {
		resize(s, m->voters, timeout_ms);
		return;
	}
	if (ask.kind == 0 || !site_name_is_valid(m->name) || !address_fits(m->address) ||
	    (ask.kind == MEMBERS_ADD && m->address[0] == '\0')) {
		session_refuse(s, -ERR_INVALID, "",
			       "invalid member: the name must consist of a-z, 0-9 and '-', and "
			       "the address must be HOST:PORT");
		return;
	}
	snprintf(ask.name, sizeof(ask.name), "%s", m->name);
	snprintf(ask.address, sizeof(ask.address), "%s", m->address);
	ask_quorum(s, &ask, "change members", timeout_ms);
}

/* A bad address would reach the configuration of every site. */
static bool is_host_and_port(const char *text)
{
	const char *colon = strrchr(text, ':');
	size_t digits = colon != NULL ? strspn(colon + 1, "0123456789") : 0;
	unsigned long port = digits != 0 ? strtoul(colon + 1, NULL, 10) : 0;

	return address_fits(text) && port >= 1 && port <= UINT16_MAX && colon != text &&
	       colon[1 + digits] == '\0' && text[strspn(text, ADDRESS_CHARACTERS)] == '\0';
}

void serve_site_add(struct session *s, const Adm__SiteAdd *m, uint32_t timeout_ms)
{
	struct members_ask ask = {.kind = MEMBERS_SITE_ADD, .async = m->async, .update = m->update};

	if (!site_name_is_valid(m->name) || strcmp(m->name, "off") == 0 ||
	    (m->zone[0] != '\0' && !site_name_is_valid(m->zone))) {
		session_refuse(s, -ERR_INVALID, "",
			       "cannot add the site: names of sites and zones consist of 1 to 32 "
			       "lowercase letters, digits or '-', and 'off' is reserved");
		return;
	}
	if (!is_host_and_port(m->address) ||
	    (m->quorum_address[0] != '\0' && !is_host_and_port(m->quorum_address))) {
		session_refuse(s, -ERR_INVALID, "", "cannot add site %s: an address must be HOST:PORT",
			       m->name);
		return;
	}
	snprintf(ask.name, sizeof(ask.name), "%s", m->name);
	snprintf(ask.zone, sizeof(ask.zone), "%s", m->zone);
	snprintf(ask.address, sizeof(ask.address), "%s", m->address);
	snprintf(ask.quorum_address, sizeof(ask.quorum_address), "%s", m->quorum_address);
	ask_quorum(s, &ask, "add a site", timeout_ms);
}

void serve_site_remove(struct session *s, const Adm__SiteRemove *m, uint32_t timeout_ms)
{
	struct members_ask ask = {.kind = MEMBERS_SITE_REMOVE};

	if (!site_name_is_valid(m->name)) {
		session_refuse(s, -ERR_INVALID, hint(-ERR_INVALID, true),
			       "cannot remove the site: its name is invalid");
		return;
	}
	snprintf(ask.name, sizeof(ask.name), "%s", m->name);
	ask_quorum(s, &ask, "remove a site", timeout_ms);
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
	s->unchanged = done && a->unchanged;
	if (done && a->rc == 0)
		command_done(s);
	else if (done)
		session_refuse(s, a->rc, hint(a->rc, s->changes_sites), "%s", a->text);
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
