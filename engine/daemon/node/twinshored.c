/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/twinshored.c: main of a site's daemon.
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
#include "engine/base/rate_hours.h"
#include "engine/base/size.h"
#include "engine/shard/event/event_history.h"
#include "engine/daemon/node/advertise.h"
#include "engine/daemon/node/cert_watch.h"
#include "engine/config/certs.h"
#include "engine/config/config.h"
#include "engine/config/config_stores.h"
#include "engine/daemon/node/daemon.h"
#include "engine/daemon/node/etcd_thread.h"
#include "engine/daemon/node/event_file.h"
#include "engine/daemon/node/io_flusher.h"
#include "engine/daemon/node/reload_reply.h"
#include "engine/config/socket_access.h"
#include "engine/daemon/node/listen_check.h"
#include "engine/daemon/node/memory_limit.h"
#include "engine/daemon/node/watchdog.h"
#include "engine/daemon/node/webhook.h"
#include "engine/quorum/authority/authority.h"
#include "engine/quorum/member/member.h"
#include "engine/daemon/site/site.h"
#include "engine/os/uring/disk.h"
#include "engine/os/posix/file.h"
#include "engine/os/uring/loop.h"
#include "engine/os/uring/mailbox.h"
#include "engine/os/uring/net.h"
#include "engine/os/posix/notify.h"
#include "engine/os/posix/rebind.h"
#include "engine/os/uring/signals.h"

/*
 * What is larger comes from the kernel, zeroed when it is touched.  The rooms count on it: each group has tables of a few
 * MiB of which it uses a few pages.  Without this word glibc clears them itself as soon as a large block was freed once.
 */
#define MMAP_BYTES (128 << 10)

#define EXIT_REMOVED 3
#define BESIDE_PATH_BYTES (CONFIG_PATH_BYTES + 16)

#define DISK_PROBE_MS 2000u

#define W_STOP 1u
#define W_DESK 2u
#define W_SEALS 4u /* and the bits above, one per seal */

static int daemon_open(struct daemon *d);
static void daemon_step(struct op *op);
static void daemon_close(struct daemon *d);

static void usage(FILE *out)
{
	fprintf(out,
		"Usage: twinshored [--config FILE] [--check] [--pod]\n"
		"       twinshored --reload PID\n\n"
		"Serve and replicate the volumes of one Twinshore site.\n\n"
		"Options:\n"
		"  --config FILE  Read FILE instead of /etc/twinshore/twinshored.yaml.\n"
		"  --check        Validate the configuration, print it with defaults and exit.\n"
		"  --pod          Apply the access rules of the Helm chart's pool.\n"
		"  --reload PID   Make that daemon reload its file, and print the result.\n"
		"  --help         Show this help.\n"
		"  --version      Show the version.\n\n"
		"Example:\n"
		"  twinshored --config east.yaml --check\n\n"
		"Exit codes: 0 stopped, 1 failed, 2 invalid configuration. See twinshored(8).\n");
}

static void apply_memory_limit(struct daemon *d)
{
	char text[MEMORY_WARNING_BYTES];

	if (memory_limit_apply(&d->config, d->memory_limit_bytes))
		log_info(&d->log.log, "node",
			 "lowered 'memory' to %s, because the cgroup's memory limit is %s",
			 SIZE_SHORT(d->config.memory_bytes), SIZE_SHORT(d->memory_limit_bytes));
	if (memory_limit_warning(&d->config, d->memory_limit_bytes, text) != NULL)
		log_warn(&d->log.log, "node", "%s", text);
}

static int serve(struct daemon *d)
{
	int flusher_error = io_flusher_set(true) ? 0 : errno; /* before any thread starts */
	int rc;

	client_certificates_init(&d->client_certificates);
	log_stderr_init(&d->log, STDERR_FILENO, (enum log_level)d->config.log_level,
			d->config.log_format == CONFIG_LOG_JSON);
	if (flusher_error != 0)
		log_info(&d->log.log, "node",
			 "cannot set PR_SET_IO_FLUSHER: %s; grant CAP_SYS_RESOURCE before mounting "
			 "volumes on this host",
			 strerror(flusher_error));
	apply_memory_limit(d);
	rc = daemon_open(d);
	if (rc == 0)
		rc = watchdog_start(d->loop, &d->log.log, d->config.timers.hang_ms, &d->watchdog);
	if (rc == 0)
		rc = uring_loop_run(d->loop, &d->stop);
	watchdog_stop(&d->watchdog);
	daemon_close(d);
	client_certificates_fini(&d->client_certificates);
	log_stderr_fini(&d->log);
	/* The unit's RestartPreventExitStatus needs a status of its own; scripts still get 1. */
	if (d->removed && getenv("NOTIFY_SOCKET") != NULL)
		return EXIT_REMOVED;
	return rc < 0 ? 1 : d->exit_code;
}

static int run(struct daemon *d, bool check)
{
	char text[MEMORY_WARNING_BYTES];
	struct config_error error;

	if (!check)
		uring_signals_defer();
	if (config_load(d->reload.path, CONFIG_SITE, &d->config, &error) < 0) {
		fprintf(stderr, "%stwinshored: %s\n", log_priority_prefix(STDERR_FILENO, LOG_ERROR),
			error.text);
		return 2;
	}
	d->memory_limit_bytes = memory_limit_read();
	if (!check)
		return serve(d);
	(void)memory_limit_apply(&d->config, d->memory_limit_bytes);
	if (memory_limit_warning(&d->config, d->memory_limit_bytes, text) != NULL)
		fprintf(stderr, "twinshored: warning: %s\n", text);
	config_print(&d->config, stdout);
	d->access_warning = config_access_warning(&d->config, d->access_text);
	if (d->access_warning != NULL)
		fprintf(stderr, "twinshored: warning: %s\n", d->access_warning);
	return 0;
}

int main(int argc, char **argv)
{
	static const struct option options[] = {{"config", required_argument, NULL, 'c'},
						{"check", no_argument, NULL, 'k'},
						{"pod", no_argument, NULL, 'p'},
						{"reload", required_argument, NULL, 'r'},
						{"version", no_argument, NULL, 'v'},
						{"help", no_argument, NULL, 'h'},
						{NULL, 0, NULL, 0}};
	const char *path = "/etc/twinshore/twinshored.yaml";
	struct daemon *d;
	bool check = false, is_in_pod = false;
	int opt, rc;

	(void)mallopt(M_MMAP_THRESHOLD, MMAP_BYTES); /* other allocators may refuse it */
	while ((opt = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (opt == 'c')
			path = optarg;
		else if (opt == 'k')
			check = true;
		else if (opt == 'p')
			is_in_pod = true;
		else if (opt == 'r')
			return reload_request("twinshored", optarg);
		else if (opt == 'v' || opt == 'h') {
			opt == 'v' ? (void)printf("twinshored %s\n", TWINSHORE_VERSION)
				   : usage(stdout);
			return 0;
		} else {
			usage(stderr);
			return 2;
		}
	}
	d = calloc(1, sizeof(*d));
	if (d == NULL)
		return 1;
	d->reload.path = path;
	d->is_in_pod = is_in_pod;
	rc = run(d, check);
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
	o->bufs.for_disk = true;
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
static int inherit_authority(const char *path)
{
	char from[CONFIG_PATH_BYTES + 32];
	void *content;
	int rc;

	snprintf(from, sizeof(from), "%.*s.authority", (int)(strrchr(path, '.') - path), path);
	if (access(path, F_OK) == 0 || errno != ENOENT || file_is_blank(from))
		return 0;
	content = malloc(MEMBER_FILE_BYTES);
	rc = content != NULL ? file_read(from, content, MEMBER_FILE_BYTES) : -ERR_NOMEM;
	if (rc >= 0)
		rc = file_replace(path, content, (uint32_t)rc);
	free(content);
	return rc;
}

/* The path is filled in even if its directory cannot be created. */
static int path_beside(const struct config *c, const char *kind, char ret[BESIDE_PATH_BYTES])
{
	site_file_path(c, kind, ret, BESIDE_PATH_BYTES);
	return config_store_is_device(c->store) ? file_make_folder(SITE_FILES_DIRECTORY) : 0;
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

	if (rc == 0 && inherit)
		rc = inherit_authority(path);
	if (rc < 0)
		return rc;
	*ret_new = file_is_blank(path);
	return uring_disk_open(d->loop, path, &o, ret_disk);
}

/* The chart opens a port without TLS to everybody, but cannot know whether that would override the cluster's list. */
static void restrict_pod(struct daemon *d, const struct config *config)
{
	struct config *unlisted = d->allow.overrides && strcmp(d->allow.text, ALLOW_EVERYBODY) == 0
					  ? malloc(sizeof(*unlisted))
					  : NULL;

	if (unlisted != NULL) {
		*unlisted = *config;
		unlisted->nbd_allow_count = 0;
		site_settings_allow(d->settings, unlisted, &d->allow);
	}
	free(unlisted);
	allow_list_refuse_members(daemon_with_sites(d, config), &d->allow);
}

void daemon_apply_access(struct daemon *d, const struct config *config)
{
	const char *before = d->access_warning;

	site_settings_allow(d->settings, config, &d->allow);
	if (d->is_in_pod)
		restrict_pod(d, config);
	d->access_warning = d->allow.summary.source == ALLOW_SOURCE_NONE
				    ? config_access_warning(config, d->access_text)
				    : NULL;
	if (d->access_warning != NULL && before == NULL)
		log_warn(&d->log.log, "node", "%s", d->access_warning);
}

/* The IPv6 wildcard also accepts IPv4 clients, unless its port has a listener for them. */
static const char *nbd_address(const struct config *c, uint32_t index, char buffer[CONFIG_ADDRESS_BYTES])
{
	struct address wildcard, other;

	if (address_parse(c->nbd_listen[index], &wildcard) < 0 || wildcard.is_unix ||
	    strchr(wildcard.host, ':') == NULL || wildcard.host[strspn(wildcard.host, ":0")] != '\0')
		return c->nbd_listen[index];
	for (uint32_t i = 0; i < c->nbd_listen_count; i++) {
		if (i != index && address_parse(c->nbd_listen[i], &other) == 0 && !other.is_unix &&
		    other.port == wildcard.port) {
			snprintf(buffer, CONFIG_ADDRESS_BYTES, BIND_V6ONLY "[::]:%u", wildcard.port);
			return buffer;
		}
	}
	return c->nbd_listen[index];
}

/* An asynchronous site that has joined is as far away as a distant one. */
static bool is_far(const struct config *c, uint32_t index)
{
	return config_site_is_distant(c, index) ||
	       (c->sites[index].async && config_site_id(c, index) >= ROSTER_FIRST_ID);
}

static void describe_peer(const struct config *c, uint32_t index, struct repl_peer_opts *peer)
{
	uint16_t minutes[2];
	uint64_t bytes_s;

	peer->site = config_site_id(c, index);
	peer->uncompressed = !c->compress;
	if (is_far(c, index) || is_far(c, c->site_self))
		peer->timeout_ms = c->timers.async_timeout_ms;
	peer->distant = c->sites[index].async || c->sites[c->site_self].async;
	if (peer->distant && rate_hours_parse(c->bandwidth, &bytes_s, minutes) == 0)
		peer->limit = (struct hours){bytes_s, minutes[0], minutes[1]};
	snprintf(peer->name, sizeof(peer->name), "%s", c->sites[index].name);
	snprintf(peer->address, sizeof(peer->address), "%s", c->sites[index].address);
}

void daemon_site_opts(struct daemon *d, const struct config *c, struct site_opts *o)
{
	c = daemon_with_sites(d, c);
	memset(o, 0, sizeof(*o));
	o->id = c->site_count != 0 ? config_site_id(c, c->site_self) : 1;
	snprintf(o->name, sizeof(o->name), "%s", c->name);
	for (uint32_t i = 0; i < c->site_count; i++) {
		uint32_t id = config_site_id(c, i);

		if (c->sites[i].retired)
			continue;
		o->sites[o->site_count].id = id;
		if (i == c->site_self)
			memcpy(o->sites[o->site_count].zone, c->zone, sizeof(c->zone));
		o->sites[o->site_count].is_distant = config_site_is_distant(c, i);
		o->sites[o->site_count].is_async = c->sites[i].async;
		snprintf(o->sites[o->site_count++].name, sizeof(o->name), "%s", c->sites[i].name);
		if (i == c->site_self)
			continue;
		describe_peer(c, i, &o->peers[o->peer_count++]);
	}
	if (c->site_count == 0) {
		o->sites[0].id = 1;
		memcpy(o->sites[0].zone, c->zone, sizeof(c->zone));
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
	o->store.map_growth_bytes = memory_limit_growth_bytes(c, memory_limit_read());
	o->store.previous_format = true;
	o->scrub_bytes_s = c->scrub_bytes_s;
#ifdef TS_SEEDED_BUGS
	o->keep_crc32c = getenv("TWINSHORE_TEST_CRC32C") != NULL;
#endif
	o->keep_sick_primary = !c->auto_switchover;
	o->owner_uid = geteuid();
	o->store.discard_delay_ms = c->discard ? STORE_DISCARD_DELAY_MS : 0;
	o->store.keep_staging = true;
	o->store.disk_stall_ms = c->timers.disk_stall_ms;
	o->probe_ms = DISK_PROBE_MS;
	o->store.journal_bytes_max = c->journal_max_bytes;
	o->store.overcommit_bytes = c->overcommit.bytes;
	o->store.overcommit_percent = c->overcommit.percent;
	o->shards = shard_threads_set(d->shards);
	o->activity = shard_threads_activity(d->shards);
	o->sharded = c->store_count != 0;
	for (uint32_t i = 0; i < c->nbd_listen_count; i++)
		o->nbd_listen[o->nbd_listen_count++] = nbd_address(c, i, d->nbd_addresses[i]);
	o->nbd_connections_max = 10240;
	advertised_endpoints(c, &o->endpoints);
	o->nbd_allow = d->allow.text;
	if (d->seals[SEAL_REPLICATION] != NULL)
		o->links = tls_net(seal_tls(d->seals[SEAL_REPLICATION]));
	if (d->seals[SEAL_NBD] != NULL && c->nbd_tls != CONFIG_TLS_OFF)
		o->nbd_sealer = tls_sealer(seal_tls(d->seals[SEAL_NBD]));
	o->nbd_tls_required = c->nbd_tls == CONFIG_TLS_REQUIRED;
	o->nbd_local_path = c->nbd_local_path;
	o->inbox = d->inbox;
	o->outbox = d->outbox;
	o->alone_disk = d->alone_disk;
	o->alone_format = d->alone_format;
	o->own_disk = d->own_disk;
	o->own_format = d->own_format;
}

/* The file proves which groups have never been under a quorum (QUORUM R18). */
static bool was_standalone(const struct config *c)
{
	char path[BESIDE_PATH_BYTES];

	return path_beside(c, "authority", path) == 0 && !file_is_blank(path);
}

static int daemon_open_quorum(struct daemon *d)
{
	bool distant = d->config.site_count != 0 &&
		       config_site_is_distant(&d->config, d->config.site_self);
	bool alone = !distant && !config_has_member(&d->config) && d->config.etcd_endpoint_count == 0;
	int rc = daemon_open_beside(d, "taken", !alone, &d->own_disk, &d->own_format);

	if (rc == 0 && (alone || (!distant && was_standalone(&d->config))))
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
		return etcd_thread_start(&d->config, &d->roster, &d->log.log, d->inbox, &d->etcd, &d->outbox);
	return quorum_thread_start(&d->config, &d->roster, &d->log.log, d->inbox, &d->quorum, &d->outbox);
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
int daemon_open_seal(struct daemon *d, enum seal_use use, const struct config *config)
{
	struct identity *identity = NULL;
	struct identity_fault fault;
	int rc;

	if (d->seals[use] != NULL)
		return 0;
	rc = certs_load(config, seal_identity_use(use), &identity, &fault);
	if (rc < 0)
		log_error(&d->log.log, "node", "cannot load certificates: %s", fault.text);
	else
		rc = seal_open(uring_loop_env(d->loop), daemon_with_sites(d, config), use,
			       &identity, &d->seals[use]);
	if (rc == 0 && seal_identity_use(use) != IDENTITY_LINK)
		tls_observe(seal_tls(d->seals[use]), &d->client_certificates.observer);
	if (rc == 0 && use != SEAL_ADMIN)
		tls_use_threads(seal_tls(d->seals[use]), uring_loop_io_threads(d->loop));
	if (rc == 0)
		d->certificate_end = *seal_end(d->seals[use]);
	identity_close(&identity);
	return rc;
}

_Static_assert((int)CONFIG_IO_AUTO == (int)URING_IO_AUTO &&
		       (int)CONFIG_IO_URING == (int)URING_IO_RING &&
		       (int)CONFIG_IO_LIBAIO == (int)URING_IO_LIBAIO,
	       "the configuration's words are the loop's");

int daemon_secure_shards(struct daemon *d, const struct config *config)
{
	return shard_threads_secure(d->shards, daemon_with_sites(d, config), d->seals[SEAL_REPLICATION],
				    d->seals[SEAL_NBD]);
}

static void adjust_file(void *owner, struct config *file)
{
	struct daemon *d = owner;

	site_roster_keep_prefix(&d->roster, file);
	d->memory_limit_bytes = memory_limit_read();
	if (!file->memory_is_set && !d->config.memory_is_set)
		file->memory_bytes = d->config.memory_bytes; /* the default may have been lowered */
}

static int daemon_open_site(struct daemon *d)
{
	const char *kept;
	struct site_opts so;
	int rc = 0;

	for (enum seal_use use = 0; use < SEALS && rc == 0; use++)
		if (seal_is_used(&d->config, use))
			rc = daemon_open_seal(d, use, &d->config);
	if (rc == 0)
		rc = daemon_secure_shards(d, &d->config);
	if (rc == 0)
		rc = shard_threads_apply(d->shards, &d->config, &kept);
	if (rc < 0)
		return rc;
	daemon_open_events(d);
	daemon_apply_access(d, &d->config);
	daemon_site_opts(d, &d->config, &so);
	return site_open(uring_loop_env(d->loop), &so, &d->op, &d->site);
}

static void daemon_prepare_reload(struct daemon *d)
{
	d->reload.log = &d->log.log;
	d->reload.handlers = daemon_reload_handlers();
	d->reload.adjust = adjust_file;
	d->reload.owner = d;
	d->reload.running = d->config;
	d->sharded = d->config.store_count != 0;
	d->started = clock_wall(uring_loop_env(d->loop)->clock);
	memcpy(d->peer_listener, d->config.replication_listen, sizeof(d->peer_listener));
	cert_watch_update(&d->cert_watch, d->loop, &d->reload);
}

static int daemon_open(struct daemon *d)
{
	static const int signals[] = {SIGTERM, SIGINT, SIGHUP, 0};
	struct uring_options uo = {.entries = 4096, /* an idle client has a receive in flight */
				   .unix_mode = SOCKET_ACCESS_INITIAL_MODE,
				   .log = &d->log.log,
				   .poll_us = d->config.busy_poll ? URING_BUSY_POLL_US : 0,
				   .io_threads = d->config.io_threads,
				   .coarse_clock = true,
				   .io = (enum uring_io)d->config.io};
	struct rlimit files = {65536, 65536};
	char path[BESIDE_PATH_BYTES];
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
	daemon_prepare_reload(d);
	daemon_pools(d->config.memory_bytes, &uo);
	uo.register_arena = true;
	uo.mask = d->config.io_mask;
	rc = shard_threads_open(d->loop, &uo, &d->config, &d->shards);
	(void)path_beside(&d->config, "sites", path);
	if (rc == 0)
		rc = daemon_load_roster(d, path);
	if (rc == 0)
		rc = daemon_open_quorum(d);
	if (rc < 0 || d->roster.self != 0)
		return rc < 0 ? rc : daemon_open_site(d);
	log_info(&d->log.log, "node",
		 "site %s is waiting to be added; run 'twinshore site add' at an existing site",
		 d->config.name);
	uring_notify("READY=1");
	return 0;
}

static bool daemon_warning(void *arg, uint32_t index, char *text, size_t bytes,
			   enum cause *ret_cause)
{
	struct daemon *d = arg;
	char memory[MEMORY_WARNING_BYTES], address[LISTEN_WARNING_BYTES];
	const struct cause_arguments faults[] = {
		{CAUSE_MEMORY_OVER_LIMIT,
		 .evidence = memory_limit_warning(&d->reload.running, d->memory_limit_bytes, memory)},
		{restart_probe_found_deleted_store(d->restart_probe) ? CAUSE_STORE_DELETED
								     : CAUSE_RESTART_AT_RISK,
		 .evidence = restart_probe_warning(d->restart_probe)},
		{CAUSE_WEBHOOK_FAILING, .evidence = webhook_fault(d->webhook)},
		{CAUSE_SETTINGS_FAILING, .evidence = site_settings_fault(d->settings)},
		{CAUSE_ACCESS_CLOSED, .evidence = d->allow.unusable},
		{CAUSE_ACCESS_DIFFERS, .evidence = site_settings_allow_difference(d->settings)},
		{CAUSE_CRL_FOREIGN, .evidence = d->crl_guard.warning[0] != '\0' ? d->crl_guard.warning : NULL},
		{CAUSE_NETWORK_ADDRESS_MISSING, .evidence = listen_warning(&d->reload.running, address)},
		{CAUSE_NETWORK_NOT_LISTENING, .evidence = desk_metrics_fault(d->desk)}};

	if (reload_warning(&d->reload, &index, text, bytes, ret_cause))
		return true;
	for (uint32_t i = 0; i < ARRAY_COUNT(faults); i++) {
		*ret_cause = faults[i].cause;
		if (faults[i].evidence != NULL && index-- == 0)
			return snprintf(text, bytes, "%s", faults[i].evidence) > 0;
	}
	*ret_cause = CAUSE_CLIENT_CERTIFICATE;
	if (client_certificates_warning(&d->client_certificates, &index, text, bytes))
		return true;
	*ret_cause = CAUSE_NETWORK_NOT_LISTENING;
	return rebind_list_describe(&d->listener_retries, index, text, bytes);
}

static void note_restart_fault(void *owner, enum restart_fault fault)
{
	authority_set_restart_fault(site_authority(((struct daemon *)owner)->site), fault);
}

static void daemon_serving(struct daemon *d)
{
	struct desk_opts o = {.loop = d->loop,
			      .config = &d->config,
			      .log = &d->log.log,
			      .recent_log = d->log.recent,
			      .shards = shard_set_directory(shard_threads_set(d->shards)),
			      .certificate_end = &d->certificate_end,
			      .access_warning = &d->access_warning,
			      .fault = daemon_warning,
			      .owner = d};

	if (d->seals[SEAL_ADMIN] != NULL)
		o.remote_net = tls_net(seal_tls(d->seals[SEAL_ADMIN]));
	d->announced = true;
	d->roster_watch.op = &d->op;
	list_link_init(&d->roster_watch.link);
	authority_watch_attach(site_authority(d->site), &d->roster_watch);
	event_file_attach(d->events, &o.shards->events->history);
	o.settings = daemon_open_settings(d) == 0 ? site_settings_port(d->settings) : NULL;
	if (o.settings == NULL || desk_open(uring_loop_env(d->loop), d->site, &o, &d->desk) < 0 ||
	    daemon_set_webhook(d, &d->config, d->started) < 0) {
		d->exit_code = 1;
		raise(SIGTERM);
		return;
	}
	d->restart_probe = restart_probe_start(d->loop, &d->reload, note_restart_fault);
	log_info(&d->log.log, "node", "site %s is serving, using %s", d->config.name,
		 uring_loop_io(d->loop));
	uring_notify("READY=1");
}

static void daemon_signal(struct daemon *d, int signal)
{
	if (signal == SIGHUP) {
		d->must_reload = true; /* once the site is open */
		return;
	}
	if (d->stopping)
		return;
	d->stopping = true;
	log_info(&d->log.log, "node", "stopping");
	uring_notify("STOPPING=1");
	site_settings_stop(d->settings);
	restart_probe_close(&d->restart_probe);
	cert_watch_close(&d->cert_watch);
	if (d->site == NULL) {
		d->stop = true;
		return;
	}
	if (d->announced)
		authority_watch_detach(site_authority(d->site), &d->roster_watch);
	if (timer_armed(&d->roster_retry))
		clock_timer_disarm(uring_loop_env(d->loop)->clock, &d->roster_retry);
	if (d->desk != NULL) {
		completion_arm(&d->desk_stopped, &d->op, W_DESK);
		desk_stop(d->desk, &d->desk_stopped);
	}
	completion_arm(&d->stopped, &d->op, W_STOP);
	site_stop(d->site, &d->stopped);
}

static void daemon_join(struct daemon *d)
{
	int rc = daemon_await_id(d);

	if (rc == 0)
		rc = daemon_open_site(d);
	if (rc == 0 || rc == -ERR_AGAIN)
		return;
	d->exit_code = 1;
	daemon_signal(d, SIGTERM);
}

static void daemon_step(struct op *op)
{
	struct daemon *d = container_of(op, struct daemon, op);
	int signal;

	while ((signal = uring_signals_take(d->signals)) != 0)
		daemon_signal(d, signal);
	if (d->roster.self == 0 && !d->stopping)
		daemon_join(d);
	if (d->site == NULL)
		return;
	if (site_state(d->site) == SITE_SERVING && !d->announced && !d->stopping)
		daemon_serving(d);
	if (d->must_reload && d->desk != NULL && site_state(d->site) == SITE_SERVING && !d->stopping) {
		d->must_reload = false;
		reload_run(&d->reload);
		daemon_report_load(d);
		restart_probe_reloaded(d->restart_probe);
		cert_watch_update(&d->cert_watch, d->loop, &d->reload);
	}
	if (!d->stopping && ((d->announced && daemon_follow_roster(d) < 0) ||
			     site_state(d->site) == SITE_FAILED)) {
		const struct authority *authority = site_authority(d->site);

		/* A removed site is usually turned away before the new roster reaches it. */
		d->removed |= authority != NULL && authority_status(authority)->rc == -ERR_REFUSED;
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
	cert_watch_close(&d->cert_watch);
	restart_probe_close(&d->restart_probe);
	webhook_close(&d->webhook);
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
	site_settings_close(&d->settings);
	daemon_report_free(d);
	crl_guard_free(&d->crl_guard);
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
