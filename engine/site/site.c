/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/site/site.c
 * Purpose.     Open the rooms of a site in order, and close them in reverse.
 * Invariants.  N1 Nothing listens to clients before the store is open and the conductor started.
 *              N3 A site whose quorum member has failed for good gives up: it could not be deposed
 *                 or confirmed by anybody, and its peer can take over at once.
 *              N4 A store that is older than the quorum knows it ends the site: the next start knows it
 *                 as a new disk.
 *              N2 Stopping goes: conductor (roles end, peers told) -> nbd -> repl -> authority -> store.
 * States.      OPENING -> SERVING -> STOPPING -> STOPPED; OPENING -> FAILED -> STOPPING -> STOPPED.
 * Ownership.   The site owns every room object; the disk, the environment and mailboxes are borrowed.
 * Failure.     What cannot be opened makes the site FAILED; what was opened is closed by site_stop.
 */
#include "engine/site/site.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/authority.h"
#include "engine/quorum/rules.h"
#include "engine/site/shard_state.h"
#include "engine/store/watermark.h"
#include "engine/site/disk_probe.h"
#include "engine/volume/volume.h"

#define W_OPEN 1u
#define W_STOP 2u

enum site_phase {
	PHASE_STORE,
	PHASE_ROOMS,
	PHASE_SERVING,
	PHASE_FAILED,
	PHASE_STOP_CONDUCTOR,
	PHASE_STOP_NBD,
	PHASE_STOP_REPL,
	PHASE_STOP_AUTHORITY,
	PHASE_STOP_PROBE,
	PHASE_STOP_STORE,
	PHASE_STOPPED,
};

struct site {
	struct op op;
	struct env *env;
	struct env link_env; /* the same, with sealed connections */
	struct disk *disk;
	struct site_opts o;
	struct op *wake;
	enum site_phase phase;
	int rc;
	char error[256];
	struct store *store;
	struct disk_probe *probe;
	struct authority *authority;
	struct repl *repl;
	struct repl *repl_closing; /* its last words are on the way; for site_abandon */
	struct conductor *conductor;
	struct nbd_server *nbd;
	struct acceptor *acceptor; /* in place of repl, with shards */
	struct completion done;
	struct completion *stop_done;
	struct authority_watch watch;
};

static void site_step(struct op *op);
static int site_open_rooms(struct site *s);
static void site_fail(struct site *s, int rc, const char *what);
static void site_stop_next(struct site *s);

int site_open(struct env *env, struct disk *disk, const struct site_opts *opts, struct op *wake,
	      struct site **ret)
{
	struct site *s = calloc(1, sizeof(*s));

	if (s == NULL)
		return -ERR_NOMEM;
	op_init(&s->op, env->ready, site_step);
	s->env = env;
	s->disk = disk;
	s->o = *opts;
	s->link_env = *env;
	if (opts->links != NULL)
		s->link_env.net = opts->links;
	s->wake = wake;
	s->phase = PHASE_STORE;
	completion_arm(&s->done, &s->op, W_OPEN);
	if (opts->shards != NULL)
		shard_set_begin(opts->shards, &s->o, &s->done);
	else
		store_open(env, disk, &s->o.store, &s->store, &s->done);
	*ret = s;
	return 0;
}

static void site_move(struct site *s, enum site_phase phase)
{
	s->phase = phase;
	if (s->wake != NULL)
		op_wake(s->wake);
}

static bool site_start_probe(struct site *s)
{
	if (s->store == NULL || s->o.probe_ms == 0)
		return true;
	s->probe = disk_probe_start(s->env, s->disk, s->store, s->o.probe_ms,
				    s->o.store.disk_stall_ms);
	if (s->probe == NULL)
		site_fail(s, -ERR_NOMEM, "starting the check of the disk");
	return s->probe != NULL;
}

static void site_step(struct op *op)
{
	struct site *s = container_of(op, struct site, op);
	int rc;

	if (op->waits != 0)
		return; /* wait: opening or one step of stopping */
	switch (s->phase) {
	case PHASE_STORE:
		if (s->done.rc < 0) {
			s->store = NULL;
			site_fail(s, s->done.rc,
				  s->o.shards != NULL ? "opening any of the stores"
						      : "opening the store");
			break;
		}
		if (!site_start_probe(s))
			break;
		s->phase = PHASE_ROOMS;
		if (s->o.map != NULL)
			op_wake(s->wake); /* wait: site_start_shard */
		if (s->stop_done != NULL || s->o.map != NULL)
			break;
		rc = site_open_rooms(s);
		if (rc == 0)
			site_move(s, PHASE_SERVING);
		break;
	case PHASE_SERVING: /* N3, N4 */
		if (s->conductor != NULL && conductor_store_is_older(s->conductor))
			site_fail(s, -ERR_STALE, "the check for a stale store");
		else if (authority_status(s->authority)->rc < 0)
			site_fail(s, authority_status(s->authority)->rc,
				  "this site's quorum member");
		else if (authority_own_rc(s->authority) <
			 0) /* it may hold groups that nobody else knows */
			site_fail(s, authority_own_rc(s->authority),
				  "accessing the list of force-promoted groups");
		break;
	case PHASE_ROOMS:
	case PHASE_FAILED:
		break;
	case PHASE_STOP_CONDUCTOR:
	case PHASE_STOP_NBD:
	case PHASE_STOP_REPL:
	case PHASE_STOP_AUTHORITY:
	case PHASE_STOP_PROBE:
	case PHASE_STOP_STORE:
	case PHASE_STOPPED:
		site_stop_next(s);
		return;
	}
	if (s->stop_done != NULL && s->phase < PHASE_STOP_CONDUCTOR) {
		s->phase = PHASE_STOP_CONDUCTOR;
		site_stop_next(s);
	}
}

static void site_fail(struct site *s, int rc, const char *what)
{
	s->rc = rc;
	snprintf(s->error, sizeof(s->error), "%s failed: %s", what, err_text(rc));
	log_error(s->env->log, "node", "site %s: %s", s->o.name, s->error);
	site_move(s, PHASE_FAILED);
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

static uint32_t site_groups_max(const struct site *s)
{
	return s->o.groups_max != 0 ? s->o.groups_max : VG_COUNT_MAX;
}

static int site_open_conductor(struct site *s)
{
	struct conductor_opts co = {.site = s->o.id,
				    .ops = ops_upcalls(),
				    .sites = s->o.sites,
				    .site_count = s->o.site_count,
				    .timers = s->o.timers,
				    .store = s->store,
				    .authority = s->authority,
				    .map = s->o.map,
				    .shard = s->o.shard,
				    .groups_max = site_groups_max(s),
				    .scrub_bytes_s = s->o.scrub_bytes_s,
				    .owner_uid = s->o.owner_uid,
				    .site_op = &s->op,
				    .mutant = s->o.rules_mutant};

	return conductor_open(s->env, &co, &s->conductor);
}

static int site_open_repl(struct site *s)
{
	struct store_status st;
	struct repl_opts ro = {.site = s->o.id,
			       .drop_ms = s->o.timers.drop_ms,
			       .peers = s->o.peers,
			       .peer_count = s->o.peer_count,
			       .groups_max = site_groups_max(s),
			       .mutant = s->o.repl_mutant,
			       .features_off = s->o.repl_features_off,
			       .shard = s->o.shard,
			       .shard_count = s->o.map != NULL ? &s->o.map->shard_count : NULL,
			       .local = s->store,
			       .wake = conductor_op(s->conductor)};

	if (s->o.replication_listen == NULL)
		return 0;
	store_status(s->store, &st);
	conductor_store_identity(s->store, &ro.store);
	ro.incarnation = st.incarnation;
	ro.lineage = watermark_lineage(s->store);
	memcpy(ro.name, s->o.name, sizeof(ro.name));
	snprintf(ro.listen, sizeof(ro.listen), "%s", s->o.replication_listen);
	return repl_open(&s->link_env, &ro, &s->repl);
}

static int site_open_links(struct site *s)
{
	if (s->o.shards == NULL)
		return site_open_repl(s);
	if (s->o.replication_listen == NULL)
		return 0;
	return acceptor_open(s->o.shards, s->link_env.net, s->o.replication_listen, &s->acceptor);
}

static int site_open_nbd(struct site *s, const char **ret_which)
{
	struct nbd_server_opts no;

	if (s->o.nbd_listen_count == 0 && s->o.map == NULL)
		return 0;
	nbd_server_opts_init(&no);
	for (uint32_t i = 0; i < s->o.nbd_listen_count; i++)
		no.addresses[i] = s->o.nbd_listen[i];
	no.address_count = s->o.nbd_listen_count;
	if (s->o.nbd_connections_max != 0)
		no.connections_max = s->o.nbd_connections_max;
	no.ret_which = ret_which;
	no.sealer = s->o.nbd_sealer;
	no.allow = s->o.nbd_allow;
	no.tls_required = s->o.nbd_tls_required;
	no.two_clients = SEEDED_BUG(s->o.rules_mutant, RULES_MUTANT_TWO_CLIENTS);
	no.adopts_only = s->o.map != NULL;
	no.router = s->o.shards != NULL ? &s->o.shards->nbd.router : NULL;
	return nbd_server_open(s->env,
			       s->o.shards != NULL ? nbd_front_bdev(s->o.shards)
						   : volume_bdev(s->conductor),
			       &no, &s->nbd);
}

static int site_open_rooms(struct site *s)
{
	const char *what = "opening the quorum state", *which = "";
	char at[192];
	int rc = s->authority == NULL ? site_open_authority(s) : 0;

	if (rc == 0 && s->o.shards == NULL) {
		what = "opening the groups";
		rc = site_open_conductor(s);
	}
	if (rc == 0) {
		what = "listening for peers at ";
		which = s->o.replication_listen != NULL ? s->o.replication_listen : "";
		rc = site_open_links(s);
	}
	if (rc == 0) {
		if (s->o.shards != NULL)
			shard_set_start(s->o.shards, s->authority);
		else
			conductor_start(s->conductor, s->repl); /* N1 */
		s->watch.op = &s->op;
		list_link_init(&s->watch.link);
		authority_watch_attach(s->authority, &s->watch);
		what = "listening for NBD clients at ";
		which = "";
		rc = site_open_nbd(s, &which);
	}
	if (rc < 0) {
		snprintf(at, sizeof(at), "%s%s", what, which);
		site_fail(s, rc, at);
	}
	return rc;
}

bool site_store_is_open(const struct site *s)
{
	return s->phase == PHASE_ROOMS;
}

void site_start_shard(struct site *s, struct authority *authority)
{
	s->authority = authority;
	if (site_open_rooms(s) == 0)
		site_move(s, PHASE_SERVING);
}

/* The shards pick them up at their next exchange. */
static void site_publish_sites(struct site *s, const struct site_opts *opts)
{
	memcpy(s->o.sites, opts->sites, sizeof(opts->sites));
	memcpy(s->o.peers, opts->peers, sizeof(opts->peers));
	s->o.site_count = opts->site_count;
	s->o.peer_count = opts->peer_count;
	s->o.shards->sites_version++;
	op_wake(&s->o.shards->poll);
}

int site_set_sites(struct site *s, const struct site_opts *opts, char *text)
{
	int rc = s->o.shards != NULL
			 ? shard_set_check_sites(s->o.shards, opts, text)
			 : conductor_check_sites(s->conductor, opts->sites, opts->site_count, text);

	if (rc < 0)
		return rc;
	if (s->repl == NULL && s->acceptor == NULL) { /* a standalone site gets its first peer */
		s->o.replication_listen = opts->replication_listen;
		s->link_env.net = opts->links != NULL ? opts->links : s->env->net;
		rc = site_open_links(s);
		s->o.replication_listen = NULL; /* borrowed for this call only */
	}
	if (rc < 0) {
		snprintf(text, REQUEST_TEXT_BYTES, "cannot listen on %s: %s",
			 opts->replication_listen, err_text(rc));
		return rc;
	}
	if (s->repl != NULL)
		repl_set_peers(s->repl, opts->peers, opts->peer_count);
	if (s->o.shards != NULL)
		site_publish_sites(s, opts);
	else
		conductor_set_sites(s->conductor, s->repl, opts->sites, opts->site_count);
	return 0;
}

enum site_state site_state(const struct site *s)
{
	switch (s->phase) {
	case PHASE_STORE:
	case PHASE_ROOMS:
		return SITE_OPENING;
	case PHASE_SERVING:
		return SITE_SERVING;
	case PHASE_FAILED:
		return SITE_FAILED;
	case PHASE_STOP_CONDUCTOR:
	case PHASE_STOP_NBD:
	case PHASE_STOP_REPL:
	case PHASE_STOP_AUTHORITY:
	case PHASE_STOP_PROBE:
	case PHASE_STOP_STORE:
		return SITE_STOPPING;
	case PHASE_STOPPED:
		return SITE_STOPPED;
	}
	UNREACHABLE("site phase");
}

int site_rc(const struct site *s)
{
	return s->rc;
}

const char *site_error(const struct site *s)
{
	return s->error;
}

void site_stop(struct site *s, struct completion *done)
{
	assert(s->stop_done == NULL);
	s->stop_done = done;
	op_wake(&s->op);
}

/* These two return true if s->done will fire. */
static bool site_stop_groups(struct site *s)
{
	if (s->o.shards != NULL)
		shard_set_stop(s->o.shards, &s->done);
	else if (s->conductor != NULL)
		conductor_stop(s->conductor, &s->done);
	return s->o.shards != NULL || s->conductor != NULL;
}

static bool site_stop_links(struct site *s)
{
	s->repl_closing = s->repl;
	if (s->repl != NULL)
		repl_close(&s->repl, &s->done);
	else if (s->acceptor != NULL)
		acceptor_stop(s->acceptor, &s->done);
	return s->repl_closing != NULL || s->acceptor != NULL;
}

/* N2: each phase starts its stop and goes to the next when that is done. */
static void site_stop_next(struct site *s)
{
	for (;;) {
		completion_arm(&s->done, &s->op, W_STOP);
		switch (s->phase) {
		case PHASE_STOP_CONDUCTOR:
			site_move(s, PHASE_STOP_NBD);
			if (site_stop_groups(s))
				return; /* wait: roles ended */
			break;
		case PHASE_STOP_NBD:
			s->phase = PHASE_STOP_REPL;
			if (s->nbd != NULL) {
				nbd_server_close(&s->nbd, &s->done);
				return; /* wait: clients gone */
			}
			break;
		case PHASE_STOP_REPL:
			s->phase = PHASE_STOP_AUTHORITY;
			if (s->conductor != NULL)
				conductor_close(&s->conductor);
			if (site_stop_links(s))
				return; /* wait: connections gone */
			break;
		case PHASE_STOP_AUTHORITY:
			s->phase = PHASE_STOP_PROBE;
			s->repl_closing = NULL;
			if (s->watch.op != NULL)
				authority_watch_detach(s->authority, &s->watch);
			if (s->authority != NULL) {
				authority_stop(s->authority, &s->done);
				return; /* wait: nothing in flight */
			}
			break;
		case PHASE_STOP_PROBE:
			s->phase = PHASE_STOP_STORE;
			if (s->probe != NULL) {
				disk_probe_stop(s->probe, &s->done);
				return; /* wait: its reads */
			}
			break;
		case PHASE_STOP_STORE:
			disk_probe_free(s->probe);
			s->probe = NULL;
			site_move(s, PHASE_STOPPED);
			if (s->store != NULL) {
				store_close(&s->store, &s->done);
				return; /* wait: checkpoint */
			}
			break;
		case PHASE_STOPPED:
			s->op.waits = 0;
			s->done.op = NULL;
			if (s->stop_done != NULL) {
				struct completion *done = s->stop_done;

				s->stop_done = NULL;
				completion_fire(done, 0);
			}
			return;
		case PHASE_STORE:
		case PHASE_ROOMS:
		case PHASE_SERVING:
		case PHASE_FAILED:
			UNREACHABLE("not stopping");
		}
		s->op.waits = 0; /* nothing to wait for */
		s->done.op = NULL;
	}
}

void site_close(struct site **sp)
{
	struct site *s = *sp;

	*sp = NULL;
	assert(s->phase == PHASE_STOPPED && s->store == NULL);
	if (s->authority != NULL)
		authority_close(&s->authority);
	acceptor_free(s->acceptor);
	op_unqueue(&s->op);
	free(s);
}

void site_abandon(struct site **sp)
{
	struct site *s = *sp;

	*sp = NULL;
	if (s->nbd != NULL)
		nbd_server_abandon(&s->nbd);
	if (s->conductor != NULL)
		conductor_abandon(&s->conductor);
	if (s->repl != NULL)
		repl_abandon(&s->repl);
	if (s->repl_closing != NULL)
		repl_abandon(&s->repl_closing);
	if (s->authority != NULL)
		authority_discard(&s->authority);
	if (s->store != NULL)
		store_abandon(&s->store);
	disk_probe_free(s->probe);
	acceptor_free(s->acceptor);
	op_unqueue(&s->op);
	free(s);
}

struct conductor *site_conductor(struct site *s)
{
	return s->phase == PHASE_SERVING ? s->conductor : NULL;
}

struct event_history *site_events(struct site *s)
{
	if (s->o.shards != NULL)
		return &s->o.shards->events.history;
	return s->conductor != NULL ? conductor_events(s->conductor) : NULL;
}

struct store *site_store(struct site *s)
{
	return s->store;
}

struct authority *site_authority(struct site *s)
{
	return s->authority;
}

struct repl *site_repl(struct site *s)
{
	return s->repl;
}

struct nbd_server *site_nbd(struct site *s)
{
	return s->nbd;
}

const struct site_opts *site_opts(const struct site *s)
{
	return &s->o;
}
