/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A periodic check that this daemon could start again (R23).
 *
 * A running daemon has its files open and its certificates in memory, so it does not notice when they
 * are deleted or damaged.  A thread therefore loads the configuration as a start would, and looks for
 * the files that it names.  A fault counts only when a second check confirms it, because an editor or a
 * renewal may be replacing a file.  Nothing is written.
 */
#include "engine/daemon/node/restart_probe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/log.h"
#include "engine/config/certs.h"
#include "engine/config/site_files.h"
#include "engine/daemon/node/store_watch.h"
#include "engine/os/uring/ticker.h"

#define INTERVAL_S 5U
#define CONFIRM_S 1U
#define CALL_TIMEOUT_S 5U
#define FREE_BYTES_MIN (1U << 20)
#define CERTIFICATE_WARNING_S (30 * UINT64_C(86400))
#define PATH_BYTES (CONFIG_PATH_BYTES + 16)
#define DETAIL_BYTES 320U

struct result {
	enum restart_fault fault;
	char detail[DETAIL_BYTES];
};

struct restart_probe {
	struct ticker ticker;
	const struct reload *reload;
	restart_fault_handler *handler;
	const char *path;
	enum config_kind kind;
	bool has_member;
	atomic_uint reloads;
	/* The main thread's. */
	enum restart_fault reported;
	char warning[RELOAD_TEXT_BYTES + 40];
	/* The probe's thread's; the main thread reads them during calls. */
	struct config file;
	struct result found;
	unsigned checked_reloads;
	ino_t quorum_inode;		     /* 0: not seen yet */
	uint64_t working_stores[SHARDS_MAX]; /* hashes of the paths, by index in `stores` */
	struct store_watch stores;
};

/* These checks return false after filling in p->found. */
static bool report(struct restart_probe *p, enum restart_fault fault, const char *detail)
{
	p->found.fault = fault;
	snprintf(p->found.detail, sizeof(p->found.detail), "%.319s", detail);
	return false;
}

static bool check_file(struct restart_probe *p, enum restart_fault fault, const char *path)
{
	char detail[DETAIL_BYTES];

	if (access(path, R_OK | W_OK) == 0)
		return true;
	snprintf(detail, sizeof(detail), "%.260s: %m", path);
	return report(p, fault, detail);
}

/* A site starts without one of several stores, so only a store that has disappeared counts. */
static bool check_stores(struct restart_probe *p)
{
	const struct config *c = &p->file;
	char registry[PATH_BYTES];

	store_watch_add(&p->stores, c);
	if (c->store_count == 0 && !check_file(p, RESTART_FAULT_STORE, c->store))
		return false;
	for (uint32_t i = 0; i < c->store_count && i < SHARDS_MAX; i++) {
		uint64_t hash = crc64(0, c->stores[i], strlen(c->stores[i]));

		if (access(c->stores[i], R_OK | W_OK) == 0)
			p->working_stores[i] = hash;
		else if (p->working_stores[i] == hash)
			return check_file(p, RESTART_FAULT_STORE, c->stores[i]);
	}
	site_file_path(c, "taken", registry, sizeof(registry));
	return check_file(p, RESTART_FAULT_REGISTRY, registry);
}

/* With any other file than the open one, the member would return empty or stale. */
static bool check_quorum_file(struct restart_probe *p)
{
	char path[PATH_BYTES];
	struct statvfs space;
	struct stat file;

	snprintf(path, sizeof(path), "%s/quorum.log", p->file.state);
	if (!check_file(p, RESTART_FAULT_QUORUM_FILE, path))
		return false;
	if (stat(path, &file) == 0) {
		if (p->quorum_inode == 0)
			p->quorum_inode = file.st_ino;
		if (p->quorum_inode != file.st_ino)
			return report(p, RESTART_FAULT_QUORUM_FILE, path);
	}
	if (statvfs(path, &space) == 0 && space.f_blocks != 0 &&
	    (uint64_t)space.f_bavail * space.f_frsize < FREE_BYTES_MIN)
		return report(p, RESTART_FAULT_FULL, p->file.state);
	return true;
}

static void check_certificate(struct restart_probe *p)
{
	struct identity_fault fault;
	struct identity *identity;

	if (p->file.tls_ca[0] == '\0' || certs_load(&p->file, IDENTITY_LINK, &identity, &fault) < 0)
		return;
	if (identity_expires(identity).v / SEC_NS < (uint64_t)time(NULL) + CERTIFICATE_WARNING_S)
		(void)report(p, RESTART_FAULT_CERTIFICATE, "renew it with 'twinshore pki renew'");
	identity_close(&identity);
}

static void check(struct restart_probe *p)
{
	struct config_error error;
	struct stat file;
	const char *deleted = store_watch_find_deleted(&p->stores);

	p->found.fault = RESTART_FAULT_NONE;
	if (deleted != NULL) { /* it comes first, because no other fault loses data */
		(void)report(p, RESTART_FAULT_STORE_DELETED, deleted);
		return;
	}
	if (stat(p->path, &file) == 0 && !S_ISREG(file.st_mode))
		return; /* a pipe cannot be read again */
	if (config_load(p->path, p->kind, &p->file, &error) < 0)
		(void)report(p, RESTART_FAULT_CONFIG, error.text);
	else if ((p->kind == CONFIG_WITNESS || check_stores(p)) && p->has_member &&
		 config_has_member(&p->file))
		(void)check_quorum_file(p);
	if (p->kind == CONFIG_WITNESS && p->found.fault == RESTART_FAULT_NONE)
		check_certificate(p);
}

static void set_result(struct restart_probe *p, const struct result *r)
{
	snprintf(p->warning, sizeof(p->warning), "a restart may fail: %.70s: %s",
		 restart_fault_text((uint8_t)r->fault), r->detail);
	if (r->fault == p->reported)
		return;
	p->reported = r->fault;
	if (r->fault != RESTART_FAULT_NONE)
		log_warn(p->reload->log, "node", "%s", p->warning);
	p->handler(p->reload->owner, r->fault);
}

static void publish(void *arg)
{
	struct restart_probe *p = arg;

	if (p->checked_reloads == p->reloads)
		set_result(p, &p->found);
}

static uint32_t tick(struct ticker *t)
{
	struct restart_probe *p = container_of(t, struct restart_probe, ticker);
	enum restart_fault before = p->found.fault;

	p->checked_reloads = p->reloads;
	check(p);
	if (p->found.fault != RESTART_FAULT_NONE && p->found.fault != before)
		return CONFIRM_S;
	(void)!call_queue_run(t->loop, publish, p, CALL_TIMEOUT_S); /* else at the next tick */
	return INTERVAL_S;
}

struct restart_probe *restart_probe_start(struct uring_loop *loop, const struct reload *reload,
					  restart_fault_handler *handler)
{
	struct restart_probe *p = calloc(1, sizeof(*p));

	if (p != NULL) {
		p->reload = reload;
		p->handler = handler;
		p->path = reload->path;
		p->kind = reload->running.kind;
		p->has_member = config_has_member(&reload->running);
		if (p->kind != CONFIG_WITNESS)
			store_watch_add(&p->stores, &reload->running);
	}
	if (p != NULL && ticker_start(&p->ticker, loop, tick) == 0)
		return p;
	log_error(reload->log, "node",
		  "cannot watch the files that a restart needs: out of resources");
	free(p);
	return NULL;
}

static bool reload_has_failed(const struct reload *r)
{
	return r->errors[CONFIG_RELOAD_RESTART][0] != '\0' ||
	       r->errors[CONFIG_RELOAD_TLS][0] != '\0';
}

/* The reload has just read the file, so a check that began earlier is outdated. */
void restart_probe_reloaded(struct restart_probe *p)
{
	if (p == NULL)
		return;
	p->reloads++;
	if (p->reported == RESTART_FAULT_CONFIG && !reload_has_failed(p->reload))
		set_result(p, &(struct result){RESTART_FAULT_NONE});
	ticker_wake(&p->ticker);
}

const char *restart_probe_warning(const struct restart_probe *p)
{
	if (p == NULL || p->reported == RESTART_FAULT_NONE ||
	    (p->reported == RESTART_FAULT_CONFIG && reload_has_failed(p->reload)))
		return NULL;
	return p->warning;
}

bool restart_probe_found_deleted_store(const struct restart_probe *p)
{
	return p != NULL && p->reported == RESTART_FAULT_STORE_DELETED;
}

void restart_probe_close(struct restart_probe **probe)
{
	if (*probe != NULL && ticker_stop(&(*probe)->ticker))
		free(*probe);
	*probe = NULL;
}
