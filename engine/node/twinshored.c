/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/node/twinshored.c: main of a site's daemon.
 * Purpose.     Options, configuration, pools; the engine's loop in this thread, the quorum's beside.
 * States.      opening -> serving -> stopping (SIGTERM, SIGINT) -> exit.
 * Failure.     Exit codes: 0 stopped, 1 failed, 2 bad configuration (INTERFACE).
 */
#include <errno.h>
#include <getopt.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/event/event_history.h"
#include "engine/node/certs.h"
#include "engine/node/config.h"
#include "engine/node/config_access.h"
#include "engine/node/config_stores.h"
#include "engine/node/desk.h"
#include "engine/node/etcd_thread.h"
#include "engine/node/event_file.h"
#include "engine/node/log_memory.h"
#include "engine/node/log_stderr.h"
#include "engine/node/quorum_thread.h"
#include "engine/node/seal.h"
#include "engine/node/shard_threads.h"
#include "engine/node/socket_access.h"
#include "engine/node/watchdog.h"
#include "engine/quorum/authority.h"
#include "engine/quorum/member.h"
#include "engine/site/site.h"
#include "engine/uring/disk.h"
#include "engine/uring/file.h"
#include "engine/uring/loop.h"
#include "engine/uring/mailbox.h"
#include "engine/uring/net.h"
#include "engine/uring/notify.h"
#include "engine/uring/rebind.h"
#include "engine/uring/signals.h"

/*
 * What is larger comes from the kernel, zeroed when it is touched.  The rooms count on it: each group has tables of a few
 * MiB of which it uses a few pages.  Without this word glibc clears them itself as soon as a large block was freed once.
 */
#define BUSY_POLL_US 50u
#define MMAP_BYTES (128 << 10)

#define BESIDE_PATH_BYTES (CONFIG_PATH_BYTES + 16)

#define DISK_PROBE_MS 2000u

#define W_STOP 1u
#define W_DESK 2u
#define W_SEALS 4u /* and the bits above, one per seal */

enum { SEALS = SEAL_ADMIN + 1 };

struct daemon {
	struct op op;
	struct config config;
	struct rebind_list listener_retries;
	char nbd_allow[CONFIG_ALLOW_LIST_BYTES]; /* the NBD server reads it at each handshake */
	const char *access_warning;
	const char *config_path;
	struct log_stderr log;
	void (*write_log)(struct log *log, enum log_level level, const char *room, const char *line);
	struct log_memory warnings;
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
	bool announced, reload, stopping, parting, stop;
	int exit_code;
};

static int daemon_open(struct daemon *d);
static void daemon_step(struct op *op);
static void daemon_close(struct daemon *d);

static void usage(FILE *out)
{
	fprintf(out,
		"Usage: twinshored [--config FILE] [--check]\n\n"
		"Serve and replicate the volumes of one Twinshore site.\n\n"
		"Options:\n"
		"  --config FILE  Read FILE instead of /etc/twinshore/twinshored.yaml.\n"
		"  --check        Validate the configuration, print it with defaults and exit.\n"
		"  --help         Show this help.\n"
		"  --version      Show the version.\n\n"
		"Example:\n"
		"  twinshored --config east.yaml --check\n\n"
		"Exit codes: 0 stopped, 1 failed, 2 invalid configuration. See twinshored(8).\n");
}

static void log_and_remember(struct log *log, enum log_level level, const char *room,
			     const char *line)
{
	struct daemon *d = container_of(log, struct daemon, log.log);

	if (level <= LOG_WARN)
		log_memory_add(&d->warnings, room, line);
	d->write_log(log, level, room, line);
}

static void remember_warnings(struct daemon *d)
{
	log_memory_init(&d->warnings);
	d->write_log = d->log.log.write;
	d->log.log.write = log_and_remember;
}

int main(int argc, char **argv)
{
	static const struct option options[] = {{"config", required_argument, NULL, 'c'},
						{"check", no_argument, NULL, 'k'},
						{"version", no_argument, NULL, 'v'},
						{"help", no_argument, NULL, 'h'},
						{NULL, 0, NULL, 0}};
	struct daemon *d = calloc(1, sizeof(*d));
	struct config_error error;
	bool check = false;
	int opt, rc;

	if (d == NULL)
		return 1;
	(void)mallopt(M_MMAP_THRESHOLD, MMAP_BYTES); /* other allocators may refuse it */
	d->config_path = "/etc/twinshore/twinshored.yaml";
	while ((opt = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (opt == 'c')
			d->config_path = optarg;
		else if (opt == 'k')
			check = true;
		else if (opt == 'v' || opt == 'h') {
			opt == 'v' ? (void)printf("twinshored %s\n", TWINSHORE_VERSION)
				   : usage(stdout);
			free(d);
			return 0;
		} else {
			usage(stderr);
			free(d);
			return 2;
		}
	}
	if (!check)
		uring_signals_defer();
	if (config_load(d->config_path, CONFIG_SITE, &d->config, &error) < 0) {
		fprintf(stderr, "twinshored: %s\n", error.text);
		free(d);
		return 2;
	}
	if (check) {
		config_print(&d->config, stdout);
		if (config_access_warning(&d->config) != NULL)
			fprintf(stderr, "twinshored: warning: %s\n",
				config_access_warning(&d->config));
		free(d);
		return 0;
	}
	log_stderr_init(&d->log, STDERR_FILENO, (enum log_level)d->config.log_level,
			d->config.log_format == CONFIG_LOG_JSON);
	remember_warnings(d);
	rc = daemon_open(d);
	if (rc == 0)
		rc = watchdog_start(d->loop, &d->log.log, d->config.timers.hang_ms, &d->watchdog);
	if (rc == 0)
		rc = uring_loop_run(d->loop, &d->stop);
	watchdog_stop(&d->watchdog);
	daemon_close(d);
	log_stderr_fini(&d->log);
	rc = rc < 0 ? 1 : d->exit_code;
	free(d);
	return rc;
}

_Static_assert(CONFIG_TIME_UNLIMITED == PEER_WAIT_FOREVER, "timers.peer_wait is passed on as it is");

/* Three eighths of the memory are buffers: half of them large, a quarter each middle and small. */
static void daemon_pools(uint64_t memory_bytes, struct uring_options *o)
{
	uint64_t bytes = memory_bytes / 8 * 3;
	uint64_t large = max_u64(bytes / 2 >> 20, 16), rest = sub_or_zero(bytes, large << 20);
	uint64_t middle = rest / 2 >> 16, small = rest / 2 >> 12;

	o->bufs.count[BUF_1M] = (uint32_t)large;
	o->bufs.count[BUF_64K] = middle < 64 ? 64 : (uint32_t)middle;
	o->bufs.count[BUF_4K] = small < 1024 ? 1024 : (uint32_t)small;
}

/* A store gets half of the memory, or less if the remaining eighth cannot hold the program. */
static uint64_t store_memory_bytes(uint64_t memory_bytes)
{
	const uint64_t program_bytes = 15ull << 20;

	return min_u64(memory_bytes / 2, memory_bytes / 8 * 5 - program_bytes);
}

/* A former standalone site of an earlier version knows its groups only from its authority file. */
static void inherit_authority(const char *path)
{
	char from[CONFIG_PATH_BYTES + 32];

	snprintf(from, sizeof(from), "%.*s.authority", (int)(strrchr(path, '.') - path), path);
	if (access(path, F_OK) < 0 && errno == ENOENT)
		(void)rename(from, path); /* usually there is none */
}

/* The path is filled in even if its directory cannot be created. */
static int path_beside(const struct config *c, const char *kind, char ret[BESIDE_PATH_BYTES])
{
	if (config_store_is_device(c->store)) {
		/* Not beside a device node: /dev is made anew at each boot. */
		snprintf(ret, BESIDE_PATH_BYTES, "/var/lib/twinshore/%s.%s", c->name, kind);
		return file_make_folder("/var/lib/twinshore");
	}
	snprintf(ret, BESIDE_PATH_BYTES, "%s.%s", c->store, kind);
	return 0;
}

/* The lock on the group registry also keeps a second daemon away from this file. */
static void daemon_open_events(struct daemon *d)
{
	char path[BESIDE_PATH_BYTES];

	(void)path_beside(&d->config, "events", path);
	d->events = event_file_open(path, &d->log.log);
}

/* A small file of the authority, beside the store. */
static int daemon_open_beside(struct daemon *d, const char *kind, bool inherit,
			      struct disk **ret_disk, bool *ret_new)
{
	char path[BESIDE_PATH_BYTES];
	struct uring_disk_options o = {.create = true,
				       .allocate = true,
				       .bytes = MEMBER_FILE_BYTES,
				       .lock_wait_ms = URING_LOCK_WAIT_MS};
	int rc = path_beside(&d->config, kind, path);

	if (rc < 0)
		return rc;
	if (inherit)
		inherit_authority(path);
	*ret_new = file_is_blank(path);
	return uring_disk_open(d->loop, path, &o, ret_disk);
}

static void daemon_apply_access(struct daemon *d)
{
	config_access_list(&d->config, d->nbd_allow);
	d->access_warning = config_access_warning(&d->config);
	if (d->access_warning != NULL)
		log_warn(&d->log.log, "node", "%s", d->access_warning);
}

static void daemon_site_opts(struct daemon *d, const struct config *c, struct site_opts *o)
{
	memset(o, 0, sizeof(*o));
	o->id = c->site_count != 0 ? config_site_id(c, c->site_self) : 1;
	snprintf(o->name, sizeof(o->name), "%s", c->name);
	for (uint32_t i = 0; i < c->site_count; i++) {
		uint32_t id = config_site_id(c, i);

		o->sites[o->site_count].id = id;
		o->sites[o->site_count].is_distant = config_site_is_distant(c, i);
		snprintf(o->sites[o->site_count++].name, sizeof(o->name), "%s", c->sites[i].name);
		if (i == c->site_self)
			continue;
		o->peers[o->peer_count].site = id;
		if (config_site_is_distant(c, i) || config_site_is_distant(c, c->site_self))
			o->peers[o->peer_count].timeout_ms = c->timers.async_timeout_ms;
		snprintf(o->peers[o->peer_count].name, sizeof(o->name), "%s", c->sites[i].name);
		snprintf(o->peers[o->peer_count++].address, sizeof(o->peers[0].address), "%s",
			 c->sites[i].address);
	}
	if (c->site_count == 0) {
		o->sites[0].id = 1;
		snprintf(o->sites[0].name, sizeof(o->name), "%s", c->name);
		o->site_count = 1;
	} else {
		o->replication_listen = c->replication_listen;
	}
	o->timers = (struct conductor_timers){c->timers.ping_ms,      c->timers.peer_drop_ms,
					      c->timers.lease_ms,     c->timers.grace_ms,
					      c->timers.hold_down_ms, c->timers.suspend_max_ms,
					      c->timers.peer_slow_ms, c->timers.peer_wait_ms,
					      c->timers.peer_wait_reboot_ms};
	o->store.memory_bytes = store_memory_bytes(c->memory_bytes);
	o->scrub_bytes_s = c->scrub_bytes_s;
	o->owner_uid = geteuid();
	o->store.discard_delay_ms = c->discard ? STORE_DISCARD_DELAY_MS : 0;
	o->store.keep_staging = true;
	o->store.disk_stall_ms = c->timers.disk_stall_ms;
	o->probe_ms = DISK_PROBE_MS;
	o->store.journal_bytes_max = c->journal_max_bytes;
	o->store.overcommit_bytes = c->overcommit.bytes;
	o->store.overcommit_percent = c->overcommit.percent;
	o->shards = shard_threads_set(d->shards);
	o->sharded = c->store_count != 0;
	for (uint32_t i = 0; i < c->nbd_listen_count; i++)
		o->nbd_listen[o->nbd_listen_count++] = c->nbd_listen[i];
	o->nbd_connections_max = 10240;
	o->nbd_allow = d->nbd_allow;
	if (d->seals[SEAL_REPLICATION] != NULL)
		o->links = tls_net(seal_tls(d->seals[SEAL_REPLICATION]));
	if (d->seals[SEAL_NBD] != NULL)
		o->nbd_sealer = tls_sealer(seal_tls(d->seals[SEAL_NBD]));
	o->nbd_tls_required = c->nbd_tls == CONFIG_TLS_REQUIRED;
	o->inbox = d->inbox;
	o->outbox = d->outbox;
	o->alone_disk = d->alone_disk;
	o->alone_format = d->alone_format;
	o->own_disk = d->own_disk;
	o->own_format = d->own_format;
}

static int daemon_open_quorum(struct daemon *d)
{
	bool distant = d->config.site_count != 0 &&
		       config_site_is_distant(&d->config, d->config.site_self);
	bool alone = !distant && d->config.member_count == 0 && d->config.etcd_endpoint_count == 0;
	int rc = daemon_open_beside(d, "taken", !alone, &d->own_disk, &d->own_format);

	if (rc == 0 && alone)
		rc = daemon_open_beside(d, "authority", false, &d->alone_disk, &d->alone_format);
	if (rc < 0)
		log_error(&d->log.log, "node", "cannot open the group registry of store %s: %s",
			  d->config.store, err_text(rc));
	if (rc < 0 || alone || distant)
		return rc; /* a distant one is told */
	rc = uring_mailbox_open(d->loop, &d->inbox);
	if (rc < 0)
		return rc;
	d->inbox->receiver =
		&d->op; /* until the site's authority takes it over: views wait in it */
	if (d->config.etcd_endpoint_count != 0)
		return etcd_thread_start(&d->config, &d->log.log, d->inbox, &d->etcd, &d->outbox);
	return quorum_thread_start(&d->config, &d->log.log, d->inbox, &d->quorum, &d->outbox);
}

/* Is TLS used for it in this loop? */
static bool seal_is_used(const struct config *c, enum seal_use use)
{
	if (c->tls_ca[0] == '\0' || use == SEAL_QUORUM)
		return false;
	if (use == SEAL_ADMIN)
		return c->admin_listen[0] != '\0';
	return use == SEAL_NBD ? c->nbd_tls != CONFIG_TLS_OFF : c->site_count > 0;
}

/* What config_check accepted may have changed since. */
static int daemon_open_seals(struct daemon *d, const struct config *config)
{
	int rc = 0;

	for (uint32_t use = 0; use < SEALS && rc == 0; use++) {
		struct identity *identity = NULL;
		struct identity_fault fault;

		if (d->seals[use] != NULL || !seal_is_used(config, (enum seal_use)use))
			continue;
		rc = certs_load(config, seal_identity_use((enum seal_use)use), &identity,
				&fault);
		if (rc < 0)
			log_error(&d->log.log, "node", "cannot load certificates: %s", fault.text);
		else
			rc = seal_open(uring_loop_env(d->loop), config, (enum seal_use)use,
				       &identity, &d->seals[use]);
		identity_close(&identity);
	}
	return rc;
}

_Static_assert((int)CONFIG_IO_AUTO == (int)URING_IO_AUTO &&
		       (int)CONFIG_IO_URING == (int)URING_IO_RING &&
		       (int)CONFIG_IO_LIBAIO == (int)URING_IO_LIBAIO,
	       "the configuration's words are the loop's");

static int daemon_secure_shards(struct daemon *d, const struct config *config)
{
	return shard_threads_secure(d->shards, config, d->seals[SEAL_REPLICATION],
				    d->seals[SEAL_NBD]);
}

static int daemon_open(struct daemon *d)
{
	static const int signals[] = {SIGTERM, SIGINT, SIGHUP, 0};
	struct uring_options uo = {.entries = 4096, /* an idle client has a receive in flight */
				   .unix_mode = SOCKET_ACCESS_INITIAL_MODE,
				   .log = &d->log.log,
				   .poll_us = d->config.busy_poll ? BUSY_POLL_US : 0,
				   .coarse_clock = true,
				   .io = (enum uring_io)d->config.io};
	struct rlimit files = {65536, 65536};
	struct site_opts so;
	int rc;

	if (setrlimit(RLIMIT_NOFILE, &files) < 0 && getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max; /* not allowed more */
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	/* With `stores`, this loop only negotiates with clients. */
	daemon_pools(d->config.store_count == 0 ? d->config.memory_bytes : 0, &uo);
	uo.register_arena = d->config.store_count == 0;
	rc = uring_loop_open(&uo, &d->loop);
	if (rc < 0) {
		log_error(&d->log.log, "node", "cannot set up I/O: %s", err_text(rc));
		return rc;
	}
	rebind_list_init(&d->listener_retries);
	d->config.listener_retries = &d->listener_retries;
	uring_net_retry_listeners(uring_loop_env(d->loop)->net, &d->listener_retries);
	d->config.io_mask = ~uring_loop_features(d->loop) & URING_KERNEL_RING;
	op_init(&d->op, uring_loop_env(d->loop)->ready, daemon_step);
	rc = uring_signals_open(d->loop, signals, &d->op, &d->signals);
	if (rc < 0)
		return rc;
	daemon_pools(d->config.memory_bytes, &uo);
	uo.register_arena = true;
	uo.mask = d->config.io_mask;
	rc = shard_threads_open(d->loop, &uo, &d->config, &d->shards);
	if (rc == 0)
		rc = daemon_open_quorum(d);
	if (rc == 0)
		rc = daemon_open_seals(d, &d->config);
	if (rc == 0)
		rc = daemon_secure_shards(d, &d->config);
	if (rc == 0)
		rc = shard_threads_apply(d->shards, &d->config);
	if (rc < 0)
		return rc;
	daemon_open_events(d);
	daemon_apply_access(d);
	daemon_site_opts(d, &d->config, &so);
	return site_open(uring_loop_env(d->loop), &so, &d->op, &d->site);
}

static void daemon_serving(struct daemon *d)
{
	struct desk_opts o = {.loop = d->loop, .config = &d->config, .log = &d->log.log};
	int rc;

	for (uint32_t use = 0; use < SEALS && o.certificate_end == NULL; use++)
		if (d->seals[use] != NULL)
			o.certificate_end = seal_end(d->seals[use]);
	if (d->seals[SEAL_ADMIN] != NULL)
		o.remote_net = tls_net(seal_tls(d->seals[SEAL_ADMIN]));
	o.access_warning = &d->access_warning;
	o.warnings = &d->warnings;
	o.shards = shard_set_directory(shard_threads_set(d->shards));
	d->announced = true;
	event_file_attach(d->events, &o.shards->events->history);
	rc = desk_open(uring_loop_env(d->loop), d->site, &o, &d->desk);
	if (rc < 0) {
		d->exit_code = 1;
		raise(SIGTERM);
		return;
	}
	log_info(&d->log.log, "node", "site %s is serving, using %s", d->config.name,
		 uring_loop_io(d->loop));
	uring_notify("READY=1");
}

/* Everything that uses certificates gets the new ones, or nothing does: false, and it was told. */
static bool daemon_renew(struct daemon *d, const struct config *fresh)
{
	struct identity *fresh_ids[SEALS] = {NULL};
	struct identity_fault fault;
	int rc = 0;

	if (fresh->tls_ca[0] == '\0' || d->config.tls_ca[0] == '\0')
		return true; /* with or without TLS: at the next start */
	for (uint32_t use = 0; use < SEALS && rc == 0; use++)
		if (d->seals[use] != NULL || (use == SEAL_QUORUM && d->quorum != NULL))
			rc = certs_load(fresh, seal_identity_use((enum seal_use)use),
					&fresh_ids[use], &fault);
	for (uint32_t use = 0; use < SEALS && rc == 0; use++) {
		if (d->seals[use] != NULL)
			seal_renew(d->seals[use], &fresh_ids[use]);
		else if (fresh_ids[use] != NULL)
			quorum_thread_renew(d->quorum, &fresh_ids[use]);
	}
	if (rc < 0)
		log_error(&d->log.log, "node",
			  "cannot reload certificates: %s; keeping the old ones", fault.text);
	for (uint32_t use = 0; use < SEALS; use++)
		identity_close(&fresh_ids[use]);
	return rc == 0;
}

static uint32_t voting_sites(const struct config *c)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < c->site_count; i++)
		count += !config_site_is_distant(c, i);
	return count;
}

/* A changed setting that the list of sites depends on and that needs a restart; NULL: none. */
static const char *restart_needed(const struct config *running, const struct config *fresh)
{
	if ((running->member_count == 0) != (fresh->member_count == 0) ||
	    (running->etcd_endpoint_count == 0) != (fresh->etcd_endpoint_count == 0))
		return "the kind of quorum";
	if (running->etcd_endpoint_count != 0 && voting_sites(running) != voting_sites(fresh))
		return "the synchronous sites of an etcd quorum";
	if (running->site_count == 0 || fresh->site_count == 0)
		return NULL;
	if ((running->tls_ca[0] == '\0') != (fresh->tls_ca[0] == '\0'))
		return "whether TLS is used";
	return strcmp(running->replication_listen, fresh->replication_listen) != 0
		       ? "replication.listen"
		       : NULL;
}

static void daemon_reload_sites(struct daemon *d, const struct config *fresh)
{
	const char *setting = restart_needed(&d->config, fresh);
	char text[REQUEST_TEXT_BYTES];
	struct site_opts so;

	if (setting != NULL) {
		log_error(&d->log.log, "node",
			  "cannot reload the list of sites: changing %s requires a restart",
			  setting);
		return;
	}
	if (d->config.site_count == 0 && fresh->site_count != 0 &&
	    (daemon_open_seals(d, fresh) < 0 || daemon_secure_shards(d, fresh) < 0))
		return;
	daemon_site_opts(d, fresh, &so);
	if (site_set_sites(d->site, &so, text) < 0) {
		log_error(&d->log.log, "node", "cannot reload the list of sites: %s", text);
		return;
	}
	if (d->seals[SEAL_REPLICATION] != NULL)
		seal_set_sites(d->seals[SEAL_REPLICATION], fresh);
	if (d->config.site_count == 0) { /* what later reloads compare with */
		d->config.site_count = fresh->site_count;
		memcpy(d->config.replication_listen, fresh->replication_listen,
		       sizeof(fresh->replication_listen));
		if (d->config.tls_ca[0] == '\0' && d->seals[SEAL_REPLICATION] != NULL)
			memcpy(d->config.tls_ca, fresh->tls_ca, sizeof(fresh->tls_ca));
	}
}

static void daemon_reload_stores(struct daemon *d, const struct config *fresh)
{
	if ((d->config.store_count != 0) != (fresh->store_count != 0))
		log_error(
			&d->log.log, "node",
			"cannot reload the stores: changing between 'store' and 'stores' requires a restart");
	else if (daemon_secure_shards(d, fresh) == 0 && fresh->store_count != 0)
		(void)shard_threads_apply(d->shards, fresh);
	if (d->config.threads != fresh->threads)
		log_warn(&d->log.log, "node", "changing threads requires a restart");
}

/* SIGHUP: log level, certificates, access list and sites; what is bad changes nothing. */
static void daemon_reload(struct daemon *d)
{
	struct config fresh;
	struct config_error error;

	if (config_load(d->config_path, CONFIG_SITE, &fresh, &error) < 0) {
		log_error(&d->log.log, "node",
			  "cannot reload the configuration: %s; keeping the old one", error.text);
		return;
	}
	if (!daemon_renew(d, &fresh))
		return;
	if (d->desk != NULL)
		desk_recheck_clients(d->desk);
	if (strcmp(d->config.admin_listen, fresh.admin_listen) != 0)
		log_warn(&d->log.log, "node", "changing admin_listen requires a restart");
	if (memcmp(&d->config.timers, &fresh.timers, sizeof(fresh.timers)) != 0)
		log_warn(&d->log.log, "node", "changing timers requires a restart");
	memcpy(d->config.nbd_allow, fresh.nbd_allow, sizeof(fresh.nbd_allow));
	d->config.nbd_allow_count = fresh.nbd_allow_count;
	daemon_apply_access(d);
	daemon_reload_sites(d, &fresh);
	daemon_reload_stores(d, &fresh);
	d->log.log.level = (enum log_level)fresh.log_level;
	log_info(&d->log.log, "node", "reloaded the log level and certificates");
}

static void daemon_signal(struct daemon *d, int signal)
{
	if (signal == SIGHUP) {
		d->reload = true; /* once the site is open */
		return;
	}
	if (d->stopping || d->site == NULL)
		return;
	d->stopping = true;
	log_info(&d->log.log, "node", "stopping");
	uring_notify("STOPPING=1");
	if (d->desk != NULL) {
		completion_arm(&d->desk_stopped, &d->op, W_DESK);
		desk_stop(d->desk, &d->desk_stopped);
	}
	completion_arm(&d->stopped, &d->op, W_STOP);
	site_stop(d->site, &d->stopped);
}

static void daemon_step(struct op *op)
{
	struct daemon *d = container_of(op, struct daemon, op);
	int signal;

	while ((signal = uring_signals_take(d->signals)) != 0)
		daemon_signal(d, signal);
	if (d->site == NULL)
		return;
	if (site_state(d->site) == SITE_SERVING && !d->announced && !d->stopping)
		daemon_serving(d);
	if (d->reload && site_state(d->site) == SITE_SERVING && !d->stopping) {
		d->reload = false;
		daemon_reload(d);
	}
	if (site_state(d->site) == SITE_FAILED && !d->stopping) {
		d->exit_code = 1;
		daemon_signal(d, SIGTERM);
	}
	if (!d->stopping || op->waits != 0)
		return; /* wait: signals, the site, the desk */
	for (uint32_t use = 0; use < SEALS && !d->parting; use++) {
		if (d->seals[use] == NULL)
			continue;
		completion_arm(&d->seals_stopped[use], op, W_SEALS << use);
		seal_stop(d->seals[use], &d->seals_stopped[use]);
	}
	d->parting = true;
	if (op->waits == 0)
		d->stop = true; /* else wait: the last goodbye */
}

static void daemon_close(struct daemon *d)
{
	if (d->desk != NULL && (d->op.waits & W_DESK) == 0)
		desk_close(&d->desk);
	if (d->quorum != NULL)
		quorum_thread_stop_member(d->quorum);
	if (d->etcd != NULL)
		etcd_thread_stop(d->etcd);
	event_file_close(&d->events);
	if (d->site != NULL && site_state(d->site) == SITE_STOPPED)
		site_close(&d->site);
	shard_threads_close(&d->shards);
	for (uint32_t use = 0; use < SEALS; use++)
		if (d->site == NULL || d->stop)
			seal_close(&d->seals[use]);
	if (d->quorum != NULL)
		(void)quorum_thread_end(&d->quorum);
	if (d->etcd != NULL)
		etcd_thread_end(&d->etcd);
	if (d->inbox != NULL) {
		authority_drain_inbox(d->inbox);
		uring_mailbox_close(&d->inbox);
	}
	if (d->alone_disk != NULL)
		uring_disk_close(&d->alone_disk);
	if (d->own_disk != NULL)
		uring_disk_close(&d->own_disk);
	if (d->signals != NULL)
		uring_signals_close(&d->signals);
	if (d->loop != NULL)
		uring_loop_close(&d->loop);
}
