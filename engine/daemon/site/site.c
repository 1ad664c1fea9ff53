/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/site/site.c
 * Purpose.     The control plane: open the authority, the shards and the listeners in order, and close them.
 * Invariants.  N1 Nothing listens to clients before the stores are open and their conductors started.
 *              N3 A site whose quorum member has failed for good gives up: it could not be deposed
 *                 or confirmed by anybody, and its peer can take over at once.
 *              N4 A store that is older than the quorum knows it is closed: the next start knows it
 *                 as a new disk.
 *              N2 Stopping goes: shards (roles end, peers told) -> nbd -> acceptor -> authority.
 * States.      OPENING -> SERVING -> STOPPING -> STOPPED; OPENING -> FAILED -> STOPPING -> STOPPED.
 * Ownership.   The site owns the authority and the listeners; shards, environment and mailboxes are borrowed.
 * Failure.     What cannot be opened makes the site FAILED; what was opened is closed by site_stop.
 */
#include "engine/daemon/site/site.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/quorum/authority/authority.h"
#include "engine/daemon/site/shard_state.h"

enum stop_step { STOP_SHARDS, STOP_NBD, STOP_ACCEPTOR, STOP_AUTHORITY, STOP_FORMER, STOP_DONE };

struct site {
	struct op op;
	struct env *env;
	struct site_opts o;
	struct op *wake;
	enum site_state state;
	enum stop_step stop_step;
	int rc;
	struct authority *authority;
	struct authority *former; /* of a quorum member that once was standalone; only read */
	struct nbd_server *nbd;
	struct acceptor *acceptor;
	struct completion done, nbd_replaced;
	struct completion *stop_done;
	struct authority_watch watch, former_watch;
};

static void site_step(struct op *op);

int site_open(struct env *env, const struct site_opts *opts, struct op *wake, struct site **ret)
{
	struct site *s = calloc(1, sizeof(*s));

	if (s == NULL)
		return -ERR_NOMEM;
	op_init(&s->op, env->ready, site_step);
	s->env = env;
	s->o = *opts;
	s->wake = wake;
	opts->shards->site = s;
	opts->shards->opts = &s->o;
	opts->shards->directory.sharded = &s->o.sharded;
	opts->shards->directory.front = &s->nbd;
	completion_arm(&s->done, &s->op, 1);
	shard_set_begin(opts->shards, &s->done);
	*ret = s;
	return 0;
}

static void site_move(struct site *s, enum site_state state)
{
	s->state = state;
	if (s->wake != NULL)
		op_wake(s->wake);
}

void site_fail(struct site *s, int rc, const char *what)
{
	if (s->state >= SITE_FAILED)
		return;
	s->rc = rc;
	log_error(s->env->log, "node", "site %s: %s failed: %s", s->o.name, what, err_text(rc));
	site_move(s, SITE_FAILED);
}

static int site_open_authority(struct site *s)
{
	struct authority_alone_opts ao = {.site_name = s->o.name, .format = s->o.alone_format};

	struct authority_alone_opts own = {.site_name = s->o.name, .format = s->o.own_format};
	int rc;

	if (s->o.inbox == NULL && s->o.alone_disk != NULL)
		rc = authority_alone_open(s->env, s->o.alone_disk, &ao, &s->authority);
	else if (s->o.inbox != NULL)
		rc = authority_open(s->env, s->o.id, s->o.inbox, s->o.outbox, &s->authority);
	else
		rc = authority_told_open(s->env, s->o.id, &s->authority);
	return rc == 0 && s->o.own_disk != NULL
		       ? authority_own_open(s->authority, s->o.own_disk, &own)
		       : rc;
}

static int site_open_former(struct site *s)
{
	const struct authority_alone_opts opts = {.site_name = s->o.name};
	int rc;

	if (s->o.inbox == NULL || s->o.alone_disk == NULL)
		return 0;
	rc = authority_alone_open(s->env, s->o.alone_disk, &opts, &s->former);
	if (rc < 0)
		return rc;
	s->former_watch.op = &s->op;
	list_link_init(&s->former_watch.link);
	authority_watch_attach(s->former, &s->former_watch);
	return 0;
}

static int site_open_acceptor(struct site *s, const struct site_opts *o)
{
	if (s->acceptor != NULL || o->replication_listen == NULL)
		return 0;
	return acceptor_open(s->o.shards, o->links != NULL ? o->links : s->env->net,
			     o->replication_listen, &s->acceptor);
}

static int site_open_nbd(struct site *s, const struct site_opts *o, const char **ret_which)
{
	struct nbd_server_opts no;

	if (o->nbd_listen_count == 0)
		return 0;
	site_nbd_opts(o, &no);
	memcpy(no.addresses, o->nbd_listen, sizeof(no.addresses));
	no.address_count = o->nbd_listen_count;
	no.ret_which = ret_which;
	no.sealer = o->nbd_sealer;
	no.tls_required = o->nbd_tls_required;
	no.local_path = o->nbd_local_path;
	no.router = &s->o.shards->nbd.router;
	return nbd_server_open(s->env, nbd_front_bdev(s->o.shards), &no, &s->nbd);
}

static void site_serve(struct site *s)
{
	const char *what = "opening any of the stores", *which = "";
	char at[192];
	int rc = s->done.rc;

	if (rc == 0) {
		what = "opening the quorum state";
		rc = site_open_authority(s);
	}
	if (rc == 0)
		rc = site_open_former(s);
	if (rc == 0) {
		what = "listening for peers at ";
		which = s->o.replication_listen;
		rc = site_open_acceptor(s, &s->o);
	}
	if (rc == 0) {
		shard_set_start(s->o.shards, s->authority); /* N1 */
		s->watch.op = &s->op;
		list_link_init(&s->watch.link);
		authority_watch_attach(s->authority, &s->watch);
		what = "listening for NBD clients at ";
		which = "";
		rc = site_open_nbd(s, &s->o, &which);
	}
	if (rc < 0) {
		snprintf(at, sizeof(at), "%s%s", what, which);
		site_fail(s, rc, at);
	} else if (s->state == SITE_OPENING) {
		site_move(s, SITE_SERVING);
	}
}

static struct completion *await(struct site *s)
{
	completion_arm(&s->done, &s->op, 1);
	return &s->done;
}

/* N2 */
static void site_stop_next(struct site *s)
{
	enum stop_step step = s->stop_step++;

	site_move(s, step == STOP_DONE ? SITE_STOPPED : SITE_STOPPING);
	if (step == STOP_SHARDS)
		shard_set_stop(s->o.shards, await(s));
	if (step == STOP_NBD && s->nbd != NULL)
		nbd_server_close(&s->nbd, await(s));
	if (step == STOP_ACCEPTOR && s->acceptor != NULL)
		acceptor_stop(s->acceptor, await(s));
	if (step == STOP_AUTHORITY && s->watch.op != NULL)
		authority_watch_detach(s->authority, &s->watch);
	if (step == STOP_AUTHORITY && s->authority != NULL)
		authority_stop(s->authority, await(s));
	if (step == STOP_FORMER && s->former != NULL) {
		authority_watch_detach(s->former, &s->former_watch);
		authority_stop(s->former, await(s));
	}
	if (step == STOP_DONE)
		completion_fire(s->stop_done, 0);
}

static void site_step(struct op *op)
{
	struct site *s = container_of(op, struct site, op);

	while (s->stop_done != NULL && s->state != SITE_STOPPED && op->waits == 0)
		site_stop_next(s);
	if (s->state == SITE_SERVING && s->former != NULL && authority_status(s->former)->ready)
		authority_set_standalone(s->authority, s->former);
	if (s->state == SITE_OPENING && op->waits == 0)
		site_serve(s);
	else if (s->state == SITE_SERVING && authority_status(s->authority)->rc < 0) /* N3 */
		site_fail(s, authority_status(s->authority)->rc, "this site's quorum member");
	else if (s->state == SITE_SERVING && authority_own_rc(s->authority) < 0)
		site_fail(s, authority_own_rc(s->authority), /* nobody else may know these groups */
			  "accessing the list of force-promoted groups");
}

int site_set_sites(struct site *s, const struct site_opts *opts, char *text)
{
	int rc = shard_set_check_sites(s->o.shards, opts, text);

	if (rc < 0)
		return rc;
	rc = site_open_acceptor(s, opts); /* a standalone site gets its first peer */
	if (rc < 0) {
		snprintf(text, REQUEST_TEXT_BYTES, "cannot listen on %s: %s",
			 opts->replication_listen, err_text(rc));
		return rc;
	}
	memcpy(s->o.sites, opts->sites, sizeof(opts->sites));
	memcpy(s->o.peers, opts->peers, sizeof(opts->peers));
	s->o.site_count = opts->site_count;
	s->o.peer_count = opts->peer_count;
	shard_set_reconfigure(s->o.shards);
	return 0;
}

int site_set_nbd(struct site *s, const struct site_opts *opts, char *text, size_t bytes)
{
	const char *which = "";
	int rc;

	if (s->nbd != NULL && completion_armed(&s->nbd_replaced)) {
		snprintf(text, bytes, "the previous listeners are still closing; reload again");
		return -ERR_BUSY;
	}
	if (s->nbd != NULL) { /* its addresses are free at once */
		completion_arm(&s->nbd_replaced, &s->op, 2);
		nbd_server_close(&s->nbd, &s->nbd_replaced);
	}
	rc = site_open_nbd(s, opts, &which);
	if (rc < 0)
		snprintf(text, bytes, "cannot listen on %s: %s", which, err_text(rc));
	return rc;
}

void site_set_endpoints(struct site *s, const struct site_endpoints *endpoints)
{
	if (memcmp(&s->o.endpoints, endpoints, sizeof(*endpoints)) == 0)
		return;
	s->o.endpoints = *endpoints;
	shard_set_reconfigure(s->o.shards);
}

void site_set_overcommit(struct site *s, uint64_t bytes, uint32_t percent)
{
	s->o.store.overcommit_bytes = bytes;
	s->o.store.overcommit_percent = percent;
	shard_set_reconfigure(s->o.shards);
}

void site_set_auto_switchover(struct site *s, bool enabled)
{
	s->o.keep_sick_primary = !enabled;
	shard_set_reconfigure(s->o.shards);
}

void site_set_sharded(struct site *s)
{
	s->o.sharded = true;
	shard_set_reconfigure(s->o.shards);
}

enum site_state site_state(const struct site *s)
{
	return s->state;
}

int site_rc(const struct site *s)
{
	return s->rc;
}

void site_stop(struct site *s, struct completion *done)
{
	assert(s->stop_done == NULL);
	s->stop_done = done;
	op_wake(&s->op);
}

void site_close(struct site **sp)
{
	struct site *s = *sp;

	*sp = NULL;
	nbd_server_abandon(&s->nbd);
	if (s->state == SITE_STOPPED)
		authority_close(&s->authority);
	authority_discard(&s->authority);
	authority_discard(&s->former);
	acceptor_free(s->acceptor);
	op_unqueue(&s->op);
	free(s);
}

struct conductor *site_conductor(struct site *s)
{
	return s->state == SITE_SERVING && !s->o.sharded ? s->o.shards->shards[0].local.conductor
							 : NULL;
}

struct store *site_store(struct site *s)
{
	return site_conductor(s) != NULL ? s->o.shards->shards[0].local.view.store : NULL;
}

struct authority *site_authority(struct site *s)
{
	return s->authority;
}
