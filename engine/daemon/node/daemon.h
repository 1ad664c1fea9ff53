/* SPDX-License-Identifier: Apache-2.0 */
/* The state of twinshored.  Private to twinshored.c and daemon_*.c. */
#ifndef TS_NODE_DAEMON_H
#define TS_NODE_DAEMON_H

#include "engine/config/config_access.h"
#include "engine/config/site_roster.h"
#include "engine/daemon/node/client_certificates.h"
#include "engine/daemon/node/crl_guard.h"
#include "engine/daemon/node/desk.h"
#include "engine/daemon/node/log_stderr.h"
#include "engine/daemon/node/quorum_thread.h"
#include "engine/daemon/node/reload.h"
#include "engine/daemon/node/restart_probe.h"
#include "engine/daemon/node/seal.h"
#include "engine/daemon/node/shard_threads.h"
#include "engine/daemon/settings/site_settings.h"
#include "engine/os/posix/rebind.h"
#include "engine/port/clock.h"
#include "engine/quorum/authority/authority.h"

#define SEALS (SEAL_ADMIN + 1)
#define DAEMON_WAIT_ROSTER 0x100u
#define ROSTER_ATTEMPTS_QUIET 10u
#define SITE_UNPLACED_TEXT \
	"its position in 'sites' stands for an id that is taken; run 'twinshore site add' instead"

struct daemon {
	struct op op;
	struct config config; /* as at the start, because other threads read it */
	struct reload reload; /* has the configuration that is in effect */
	bool removed;	      /* this site is no longer part of its cluster */
	struct site_roster roster;
	struct config with_sites; /* the result of daemon_with_sites */
	struct authority_watch roster_watch;
	struct timer roster_retry;
	uint32_t roster_attempts;
	bool roster_pending, roster_unsaved;
	struct cert_watch *cert_watch;
	struct restart_probe *restart_probe;
	struct webhook *webhook;
	struct site_settings *settings;
	struct json_t *report; /* daemon_report.c: the last one */
	struct crl_guard crl_guard;
	struct client_certificates client_certificates;
	struct wall_ns started, certificate_end;
	char peer_listener[CONFIG_ADDRESS_BYTES]; /* "": not open */
	bool sharded;
	struct rebind_list listener_retries;
	struct allow_list allow; /* the NBD server reads it at each handshake */
	char nbd_addresses[CONFIG_LISTEN_MAX][CONFIG_ADDRESS_BYTES];
	bool is_in_pod; /* --pod */
	const char *access_warning;
	char access_text[CONFIG_ACCESS_WARNING_BYTES];
	uint64_t memory_limit_bytes; /* of the cgroup, at the start or the last reload */
	struct log_stderr log;
	struct uring_loop *loop;
	struct disk *alone_disk, *own_disk;
	bool alone_format, own_format;
	struct mailbox *inbox, *outbox;
	struct quorum_thread *quorum;
	struct etcd_thread *etcd; /* in its place */
	struct uring_signals *signals;
	struct watchdog *watchdog;
	struct site *site;
	struct shard_threads *shards;
	struct desk *desk;
	struct event_file *events;
	struct seal *seals[SEALS]; /* TLS of this loop by use; NULL: none */
	struct completion stopped, desk_stopped, seals_stopped[SEALS];
	bool announced, must_reload, stopping, parting, stop;
	int exit_code;
};

/* twinshored.c.  Errors are logged. */
void daemon_site_opts(struct daemon *d, const struct config *c, struct site_opts *o);
void daemon_apply_access(struct daemon *d, const struct config *config);
MUST_CHECK int daemon_open_seal(struct daemon *d, enum seal_use use, const struct config *config);
MUST_CHECK int daemon_secure_shards(struct daemon *d, const struct config *config);

/* daemon_report.c.  The first reads the configuration file, after it has been applied. */
void daemon_report_load(struct daemon *d);
void daemon_report_free(struct daemon *d);
char *daemon_report_text(void *daemon, const void *last, size_t last_bytes);

/* daemon_settings.c.  Errors are logged. */
MUST_CHECK int daemon_open_settings(struct daemon *d);
MUST_CHECK int daemon_set_webhook(struct daemon *d, const struct config *config,
				  struct wall_ns since);

/* daemon_sites.c.  Errors are logged, except those with a `text`. */
MUST_CHECK int daemon_load_roster(struct daemon *d, const char *path);
MUST_CHECK int daemon_await_id(struct daemon *d); /* -ERR_AGAIN until the site has been added */
MUST_CHECK int daemon_follow_roster(struct daemon *d); /* after an error the daemon must stop */
/* `config` with the sites that are in effect; valid until the next call. */
const struct config *daemon_with_sites(struct daemon *d, const struct config *config);
/* Give the engine the sites of `list`.  -ERR_CONFIG: nothing has changed; -ERR_FAILED. */
MUST_CHECK int daemon_set_sites(struct daemon *d, const struct config *list,
				const struct config *running, char text[REQUEST_TEXT_BYTES]);

/* daemon_reload.c */
const struct reload_handler *daemon_reload_handlers(void);

#endif
