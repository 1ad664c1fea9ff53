/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One shard, in its own thread: a store with its groups, replication and NBD connections.
 *
 * The shard opens its disk and store, and waits until the site starts it with a copy of the authority.  It
 * stops in this order: the conductor, which ends the roles and tells the peers, then NBD, replication, the
 * authority and the store.  After a failure, whatever was opened stays open until the site stops the shard.
 */
#include <string.h>

#include "engine/base/seeded_bug.h"
#include "engine/daemon/site/disk_probe.h"
#include "engine/daemon/site/shard_state.h"
#include "engine/quorum/rules/rules.h"
#include "engine/shard/volume/volume.h"
#include "engine/store/admission.h"
#include "engine/store/watermark.h"
#include "proto/repl.h"
#include "proto/store.h"

static void fail(struct shard_local *l, int rc, const char *what)
{
	l->rc = rc;
	l->failed_step = what;
}

static struct completion *await(struct shard_local *l)
{
	completion_arm(&l->done, &l->op, 1);
	return &l->done;
}

static void store_opened(struct shard *s)
{
	struct shard_local *l = &s->local;

	if (l->done.rc == -ERR_NOT_STORE && s->host->report_no_store != nullptr)
		s->host->report_no_store(s->host, s->path);
	if (l->done.rc < 0) {
		l->view.store = NULL;
		fail(l, l->done.rc, "opening the store");
	} else if (l->opts.probe_ms != 0) {
		l->probe = disk_probe_start(l->view.env, l->disk, l->view.store, l->opts.probe_ms,
					    l->opts.store.disk_stall_ms);
		if (l->probe == NULL)
			fail(l, -ERR_NOMEM, "starting the check of the disk");
	}
}

/* Begins the next step of stopping.  It is over when the operation no longer waits. */
static void stop_next(struct shard *s)
{
	struct shard_local *l = &s->local;
	enum shard_stage stage = l->stage++;

	if (stage == STAGE_STOP_GROUPS && l->conductor != NULL)
		conductor_stop(l->conductor, await(l));
	if (stage == STAGE_STOP_NBD && l->view.nbd != NULL)
		nbd_server_close(&l->view.nbd, await(l));
	if (stage == STAGE_STOP_REPL && l->conductor != NULL)
		conductor_close(&l->conductor);
	l->repl_closing = stage == STAGE_STOP_REPL ? l->repl : NULL;
	if (l->repl_closing != NULL)
		repl_close(&l->repl, await(l));
	if (stage == STAGE_STOP_AUTHORITY && l->view.authority != NULL)
		authority_stop(l->view.authority, await(l));
	if (stage == STAGE_STOP_PROBE && l->probe != NULL)
		disk_probe_stop(l->probe, await(l));
	if (stage == STAGE_STOP_STORE && l->view.store != NULL)
		store_close(&l->view.store, await(l));
	if (stage == STAGE_STOP_DISK && l->disk != NULL)
		s->host->close_disk(s->host, &l->disk);
}

void shard_step(struct op *op)
{
	struct shard *s = container_of(op, struct shard, local.op);
	struct shard_local *l = &s->local;

	if (l->stage == STAGE_OPEN_DISK) {
		fail(l, s->host->open_disk(s->host, s->path, &l->opts.store, &l->disk), NULL);
		l->stage = l->rc == 0 ? STAGE_OPEN_STORE : STAGE_OPEN;
		if (l->rc == 0)
			store_open(l->view.env, l->disk, &l->opts.store, &l->view.store, await(l));
	}
	if (l->stage == STAGE_OPEN_STORE && op->waits == 0) {
		store_opened(s);
		l->stage = STAGE_OPEN;
	}
	if (l->stage == STAGE_OPEN && l->conductor != NULL &&
	    conductor_store_is_older(l->conductor))
		fail(l, -ERR_STALE, "the check for a stale store");
	while (l->stage >= STAGE_STOP_GROUPS && l->stage < STAGE_STOPPED && op->waits == 0)
		stop_next(s);
	if (!l->rung)
		s->set->inbox->post(s->set->inbox, &s->bell);
	l->rung = true;
}

static uint32_t groups_max(const struct site_opts *o)
{
	static_assert(STORE_GROUPS_MAX + STORE_GROUPS_SPARE + 8 <= FLOORS_MAX, "each has a floor");
	return o->groups_max != 0 ? o->groups_max : STORE_GROUPS_MAX + STORE_GROUPS_SPARE;
}

static int open_conductor(struct shard *s)
{
	struct shard_local *l = &s->local;
	const struct conductor_opts co = {.site = l->opts.id,
					  .ops = ops_upcalls(),
					  .sites = l->opts.sites,
					  .site_count = l->opts.site_count,
					  .timers = l->opts.timers,
					  .store = l->view.store,
					  .authority = l->view.authority,
					  .map = l->opts.sharded ? &l->map : NULL,
					  .shard = s->number,
					  .groups_max = groups_max(&l->opts),
					  .groups_spare =
						  l->opts.groups_max != 0 ? 0 : STORE_GROUPS_SPARE,
					  .scrub_bytes_s = l->opts.scrub_bytes_s,
					  .activity = l->opts.activity,
					  .keep_crc32c = l->opts.keep_crc32c,
					  .disk = &l->disk->activity,
					  .keep_sick_primary = l->opts.keep_sick_primary,
					  .store_mutant = l->opts.store.mutant,
					  .owner_uid = l->opts.owner_uid,
					  .site_op = &l->op,
					  .mutant = l->opts.rules_mutant};

	return conductor_open(l->view.env, &co, &l->conductor);
}

static int open_repl(struct shard *s)
{
	struct shard_local *l = &s->local;
	struct store_status st;
	struct repl_opts ro = {.site = l->opts.id,
			       .drop_ms = l->opts.timers.drop_ms,
			       .peers = l->opts.peers,
			       .peer_count = l->opts.peer_count,
			       .groups_max = groups_max(&l->opts),
			       .mutant = l->opts.repl_mutant,
			       .test = l->opts.repl_test,
			       .shard = s->number,
			       .shard_count = l->opts.sharded ? &l->map.shard_count : NULL,
			       .local = l->view.store,
			       .lineage = watermark_lineage(l->view.store),
			       .sched = conductor_sched(l->conductor),
			       .wake = conductor_op(l->conductor)};

	if (l->repl != NULL || l->opts.peer_count == 0)
		return 0;
	store_status(l->view.store, &st);
	conductor_store_identity(l->view.store, &ro.store);
	ro.incarnation = st.incarnation;
	memcpy(ro.name, l->opts.name, sizeof(ro.name));
	l->link_env = *l->view.env;
	if (s->host->replication.encrypted != NULL)
		l->link_env.net = s->host->replication.encrypted;
	return repl_open(&l->link_env, &ro, &l->repl);
}

void site_nbd_opts(const struct site_opts *o, struct nbd_server_opts *ret)
{
	nbd_server_opts_init(ret);
	if (o->nbd_connections_max != 0)
		ret->connections_max = o->nbd_connections_max;
	ret->allow = o->nbd_allow;
	ret->two_clients = SEEDED_BUG(o->rules_mutant, RULES_MUTANT_TWO_CLIENTS);
}

void shard_start(struct shard *s)
{
	struct shard_local *l = &s->local;
	struct nbd_server_opts no;
	int rc = authority_mirror_open(&s->mirror, l->view.env, s->set->authority,
				       &l->view.authority);

	if (rc == 0)
		rc = open_conductor(s);
	if (rc == 0)
		rc = open_repl(s);
	if (rc == 0) {
		conductor_set_endpoints(l->conductor, &l->opts.endpoints);
		conductor_start(l->conductor, l->repl);
		conductor_watch_events(l->conductor, &l->op);
		site_nbd_opts(&l->opts, &no);
		no.allow = l->nbd_allow;
		no.adopts_only = true;
		rc = nbd_server_open(l->view.env, volume_bdev(l->conductor), &no, &l->view.nbd);
	}
	fail(l, rc, "opening the groups");
}

int shard_configure(struct shard *s)
{
	struct shard_local *l = &s->local;
	int rc = open_repl(s); /* a standalone site gets its first peer */

	if (rc < 0)
		return rc;
	store_set_overcommit(l->view.store, l->opts.store.overcommit_bytes,
			     l->opts.store.overcommit_percent);
	conductor_set_auto_switchover(l->conductor, !l->opts.keep_sick_primary);
	if (l->opts.sharded)
		conductor_set_map(l->conductor, &l->map);
	if (l->opts.sharded && l->repl != NULL)
		repl_set_sharded(l->repl, &l->map.shard_count);
	if (l->repl != NULL)
		repl_set_peers(l->repl, l->opts.peers, l->opts.peer_count);
	conductor_set_endpoints(l->conductor, &l->opts.endpoints);
	conductor_set_sites(l->conductor, l->repl, l->opts.sites, l->opts.site_count);
	return 0;
}

void shard_free(struct shard_local *l)
{
	nbd_server_abandon(&l->view.nbd);
	if (l->conductor != NULL)
		conductor_abandon(&l->conductor);
	repl_abandon(&l->repl);
	repl_abandon(&l->repl_closing);
	authority_discard(&l->view.authority);
	if (l->view.store != NULL)
		store_abandon(&l->view.store);
	disk_probe_free(l->probe);
	l->probe = NULL;
}
