/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/core/conductor.h: starting and stopping the groups of one store.  Commands are in engine/shard/ops.
 */
#ifndef TS_VOLUME_CONDUCTOR_H
#define TS_VOLUME_CONDUCTOR_H

#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/port/env.h"
#include "engine/shard/state/options.h"
#include "engine/shard/state/status.h"

struct authority;
struct repl;
struct conductor;

/* The conductor owns the repl object of the site (opened by conductor_set_repl before start). */
MUST_CHECK int conductor_open(struct env *env, const struct conductor_opts *opts,
			      struct conductor **ret);
/* What groups and peers know this store by: its UUID, and another one after it was put back older. */
void conductor_store_identity(const struct store *s, struct uuid *ret);
/* The store is older than what the quorum knows of this site: it has another identity from the next
 * start on, which must come now. */
bool conductor_store_is_older(const struct conductor *c);
/* The op that repl and authority must wake. */
struct op *conductor_op(struct conductor *c);
struct sched_store *conductor_sched(struct conductor *c);
void conductor_start(struct conductor *c, struct repl *repl); /* repl NULL: a site alone */
/* May the sites be replaced by these?  0, or -ERR_IN_USE with the cause in `text`. */
MUST_CHECK int conductor_check_sites(const struct conductor *c, const struct conductor_site *sites,
				     uint32_t count, char *text);
/* After that check, and after `repl` was given the same peers. */
void conductor_set_sites(struct conductor *c, struct repl *repl, const struct conductor_site *sites,
			 uint32_t count);
/* This site's addresses for clients. */
struct site_endpoints;
void conductor_set_endpoints(struct conductor *c, const struct site_endpoints *own);
/* This site, then the primary and the other replicas of `group` (may be ""), then the rest.  Returns the count. */
uint32_t conductor_endpoints(const struct conductor *c, const char *group,
			     struct site_endpoints *ret, uint32_t capacity);
/* Stop serving: tell peers (they take over without waiting), revoke clients, wait for what is in
 * flight; done when nothing is. Then close frees. */
void conductor_stop(struct conductor *c, struct completion *done);
void conductor_close(struct conductor **c);
/* Somebody else holds snapshots of this site open: stop is not done before detach.  False: stopping. */
MUST_CHECK bool conductor_attach(struct conductor *c);
void conductor_detach(struct conductor *c);
void conductor_abandon(struct conductor **c); /* simulator crash */
/* Operations of clients are in flight: work in the background rests now and then. */
bool conductor_has_io(const struct conductor *c);
/*
 * An import of a group begins: until conductor_import_end this site does not follow that group, so that its staging
 * replica is the import's.  0; -ERR_IN_USE: this site serves or follows it, or is to; -ERR_BUSY: another import is
 * under way; -ERR_AGAIN: it is not known yet what the quorum says; -ERR_CLOSED.  `text` (REQUEST_TEXT_BYTES) says it.
 */
MUST_CHECK int conductor_import_begin(struct conductor *c, const struct uuid *group,
				      const char *name, char *text);
void conductor_import_end(struct conductor *c);
#define IMPORT_RESUME_HOURS 12u /* for which the data of an interrupted restore stays */

/* --- for a site with several stores --- */
void conductor_set_auto_switchover(struct conductor *c, bool enabled);
bool conductor_disk_is_sick(const struct conductor *c);
void conductor_set_map(struct conductor *c, const struct shard_map *map); /* if it had none */

void conductor_map_changed(struct conductor *c);
bool conductor_has_group(struct conductor *c, const struct uuid *group);
const struct uuid *conductor_import_group(const struct conductor *c); /* NULL: no import runs */
uint32_t conductor_volume_count(const struct conductor *c);
bool conductor_has_name(struct conductor *c, const char *group);
/* Its groups are not confirmed yet, and that is worth waiting for. */
bool conductor_is_starting(const struct conductor *c);
/* A peer runs a version that replicates with the first store only. */
/* Exchange the rates of busy volumes with the other stores of the site. */
struct sched_reports;
void conductor_exchange_rates(struct conductor *c, struct sched_reports *site);
/* Like conductor_attach, but also after the store has failed. */
MUST_CHECK bool conductor_retain(struct conductor *c);

/* The store has no room for new data: writes are answered -ERR_FULL, or wait (--on-full stop). */
bool conductor_store_is_full(const struct conductor *c);

/* For the simulator's checkers: what this site believes and may do now. */
struct group_probe {
	bool is_open;	/* serves under `epoch`: admits and answers */
	bool has_lease; /* or needs none; never while it is demoted */
	bool demoted;
	uint64_t epoch, incarnation;
	struct site_set ack_sites;
	struct lsn commit, durable, tail;
	struct lsn acknowledged; /* in this epoch; 0: nothing yet */
};
bool conductor_group_probe(struct conductor *c, const struct uuid *group, struct group_probe *ret);

#endif
