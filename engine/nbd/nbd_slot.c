/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/nbd/nbd_slot.c
 * Purpose.     Sessions of reconnecting clients: one live connection per slot, one content generation per attachment
 *              (QUORUM J14).
 * Invariants.  SE1 When a connection of a newer gen enters, nothing that was read from an older one of its slot is executed
 *                  any more: the older one is broken, and what the volume already had of it has ended.
 *              SE2 A session that names another content generation than the volume's is never let in: what its client
 *                  has in its caches belongs to a history that was given up.
 *              SE3 A client without a session is a new attachment, always.
 *              SE4 An exclusive volume has one client: a session with all its slots, or one connection without a session.
 * Failure.     A refusal is a sentence that says what happened and what to do.
 * Limits.      The wait for the older connection ends with the handshake's deadline.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/nbd/nbd_conn.h"
#include "engine/nbd/nbd_session.h"

/* SE2 */
static int check_content(const struct nbd_conn *c, char *message, uint32_t bytes)
{
	const struct nbd_session *s = &c->handshake.session;

	if (!s->known || !s->has_content || (c->info.read_only && !c->info.restricted) ||
	    s->content == c->info.content_generation)
		return 0;
	snprintf(message, bytes,
		 "a rollback or failover discarded acknowledged writes of %.80s (content "
		 "generation %llu, now %llu); " BDEV_REATTACH,
		 c->info.name, (unsigned long long)s->content,
		 (unsigned long long)c->info.content_generation);
	return -ERR_STALE;
}

/* Another connection of the same slot that is in the volume, or was and has not ended. */
static struct nbd_conn *other_of_slot(const struct nbd_conn *c, const struct nbd_conn *after)
{
	const struct nbd_session *s = &c->handshake.session;
	bool past = after == NULL;

	LIST_FOR_EACH(n, c->world->conns) {
		struct nbd_conn *o = container_of(n, struct nbd_conn, link);

		if (past && o != c && o->attached && o->handshake.session.known &&
		    o->handshake.session.slot == s->slot &&
		    uuid_equal(&o->handshake.session.uuid, &s->uuid))
			return o;
		past = past || o == after;
	}
	return NULL;
}

/* Is the client of o, in the same exclusive volume, another one than c's?  Volumes of a clone have the UUIDs of their origin's. */
static bool is_other_client(const struct nbd_conn *c, const struct nbd_conn *o)
{
	const struct nbd_session *a = &c->handshake.session, *b = &o->handshake.session;

	return o != c && o->attached && !o->info.read_only &&
	       uuid_equal(&o->info.uuid, &c->info.uuid) &&
	       strcmp(o->info.name, c->info.name) == 0 &&
	       !(a->known && b->known && uuid_equal(&a->uuid, &b->uuid));
}

/* SE4; 1: the one that was there is about to end. */
static int check_exclusive(struct nbd_conn *c, char *message, uint32_t bytes)
{
	int rc = 0;

	if (!c->info.exclusive || c->info.read_only || SEEDED_BUG(c->world->two_clients, true))
		return 0;
	LIST_FOR_EACH(n, c->world->conns) {
		const struct nbd_conn *o = container_of(n, struct nbd_conn, link);

		if (!is_other_client(c, o))
			continue;
		if (c->client.session.forces && c->info.token[0] == '\0')
			continue; /* its claim ends the other */
		rc = 1;
		if (o->state == NBD_CONN_DRAIN || o->state == NBD_CONN_CLOSE)
			continue;
		snprintf(message, bytes,
			 BDEV_IN_USE "%.80s already has a client and allows only one at a time ('twinshore "
			 "volume set --exclusive'); detach %s first",
			 c->info.name, o->client.peer);
		return -ERR_IN_USE;
	}
	c->superseding = rc == 1;
	return rc;
}

int nbd_session_check(const struct nbd_conn *c, char *message, uint32_t message_bytes)
{
	return check_content(c, message, message_bytes);
}

int nbd_session_enter(struct nbd_conn *c, char *message, uint32_t message_bytes)
{
	const struct nbd_session *s = &c->handshake.session;
	int rc = check_content(c, message, message_bytes);

	c->superseding = false;
	c->client.host = net_host_digest(c->handshake.local.host_id);
	if (rc == 0)
		rc = check_exclusive(c, message, message_bytes);
	if (rc != 0 || !s->known)
		return rc;
	for (struct nbd_conn *o = other_of_slot(c, NULL); o != NULL; o = other_of_slot(c, o)) {
		if (o->handshake.session.gen < s->gen)
			continue;
		snprintf(message, message_bytes,
			 "slot %u of this session already has a connection with gen %llu; use a "
			 "higher gen",
			 s->slot, (unsigned long long)o->handshake.session.gen);
		return -ERR_STALE;
	}
	for (struct nbd_conn *o = other_of_slot(c, NULL); o != NULL; o = other_of_slot(c, o)) {
		nbd_conn_supersede(o); /* SE1 */
		c->superseding = true;
	}
	return c->superseding ? 1 : 0;
}
