/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/site/site.h: one site assembled from its rooms, over any ports: the daemon gives it real
 * ones (site_main.c), the simulator its own.  Everything here runs in one environment (the engine's
 * thread); the quorum member lives in another and is reached by two mailboxes.
 */
#ifndef TS_NODE_SITE_H
#define TS_NODE_SITE_H

#include "engine/base/op.h"
#include "engine/nbd/nbd_server.h"
#include "engine/shard/ops/command.h"
#include "engine/port/disk.h"
#include "engine/port/env.h"
#include "engine/port/mailbox.h"
#include "engine/repl/repl.h"
#include "engine/store/store.h"
#include "proto/endpoints.h"

struct site;
struct authority;

struct site_opts {
	uint32_t id; /* raft id of this site's quorum member; 1 in a site alone; config_site_id */
	char name[SITE_NAME_BYTES_MAX + 1];
	struct conductor_site sites[CLUSTER_SITES_MAX]; /* this one too */
	uint32_t site_count;
	struct conductor_timers timers;
	struct store_opts store;
	struct shard_set *shards; /* borrowed */
	/* Peers and administrators see the individual stores.  If false, there is exactly one store, it runs in
	 * the site's thread, and the site fails with it. */
	bool sharded;
	const char *replication_listen; /* NULL: a site alone */
	struct repl_peer_opts peers[REPL_PEERS_MAX];
	uint32_t peer_count;
	struct net *links; /* to and from other sites; NULL: the environment's, in clear */
	const char *nbd_listen[NBD_ADDRESSES_MAX];
	uint32_t nbd_listen_count;
	uint32_t nbd_connections_max;  /* 0: default */
	struct net_sealer *nbd_sealer; /* TLS for clients; NULL: none */
	bool nbd_tls_required;
	bool nbd_local_path;
	struct site_endpoints endpoints; /* announced to clients */
	const char *nbd_allow;		/* nbd_server_opts.allow */
	uint32_t groups_max;		/* of each store; 0: STORE_GROUPS_MAX */
	uint32_t probe_ms;		/* between checks of the disk; 0: none */
	uint64_t scrub_bytes_s;		/* 0: default */
	struct site_activity *activity; /* may be NULL */
	bool keep_crc32c;		/* tests only: no group starts to use XXH3 */
	bool keep_sick_primary;		/* auto_switchover is off */
	struct mailbox *inbox, *outbox; /* to and from the quorum member; NULL: a site alone */
	struct disk *
		alone_disk; /* of a standalone site, or of a former one; NULL with inbox NULL: a distant site */
	bool alone_format; /* it was just made */
	struct disk *
		own_disk; /* others: for groups taken without the quorum; NULL: not possible here */
	bool own_format;
	uint32_t owner_uid;		    /* the user that runs the daemon */
	uint32_t rules_mutant, repl_mutant; /* tests only */
	struct repl_test_switches repl_test;
};

enum site_state { SITE_OPENING, SITE_SERVING, SITE_FAILED, SITE_STOPPING, SITE_STOPPED };

/* Starts opening; opts' strings are copied or used during the call and the opening only: keep them
 * until the state leaves SITE_OPENING.  wake (may be NULL) is woken on every change of state. */
MUST_CHECK int site_open(struct env *env, const struct site_opts *opts, struct op *wake,
			 struct site **ret_site);
enum site_state site_state(const struct site *s);
int site_rc(const struct site *s); /* why it failed */

/* Hand over, close clients, stop everything; done fires when it may be closed.  Legal at any time. */
void site_stop(struct site *s, struct completion *done);
void site_close(struct site **s); /* also after a simulated crash */

/* The first two are for the simulator, and NULL unless the site is serving and is not sharded. */
struct conductor *site_conductor(struct site *s);
struct store *site_store(struct site *s);
struct authority *site_authority(struct site *s);

/* Apply the sites, peers and links of `opts` while serving.  On failure nothing changes, and `text`
 * (REQUEST_TEXT_BYTES) has the cause. */
MUST_CHECK int site_set_sites(struct site *s, const struct site_opts *opts, char *text);
/* Replace the NBD listeners; established clients stay.  After a failure other than -ERR_BUSY there are none. */
MUST_CHECK int site_set_nbd(struct site *s, const struct site_opts *opts, char *text, size_t bytes);
void site_set_endpoints(struct site *s, const struct site_endpoints *endpoints);
void site_set_overcommit(struct site *s, uint64_t bytes, uint32_t percent);
void site_set_auto_switchover(struct site *s, bool enabled);
/* Prepare a site with one store for more.  Its peers reconnect. */
void site_set_sharded(struct site *s);

#endif
