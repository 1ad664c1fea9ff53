/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How twinshored applies changed keys.
 *
 * There is one handler for each value of the `reload` column of config.tbl; reload.c calls them.  A TLS context
 * that a reload has opened stays open until the daemon exits, because connections may still use it.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/config/certs.h"
#include "engine/config/config_diff.h"
#include "engine/config/config_stores.h"
#include "engine/config/socket_access.h"
#include "engine/daemon/node/advertise.h"
#include "engine/daemon/node/daemon.h"
#include "engine/daemon/node/listen_check.h"
#include "engine/os/uring/loop.h"

#define FAIL(step, ...) (snprintf((step)->cause, sizeof((step)->cause), __VA_ARGS__), -ERR_CONFIG)

static bool changed(const struct reload_step *step, const char *key)
{
	return config_key_differs(config_row_find(key, CONFIG_SITE), step->running, step->file);
}

static int open_seal(struct daemon *d, enum seal_use use, const struct config *config,
		     struct reload_step *step)
{
	if (config->tls_ca[0] == '\0')
		return FAIL(step, "the 'tls' section is not in effect");
	if (daemon_open_seal(d, use, config) < 0 || daemon_secure_shards(d, config) < 0)
		return FAIL(step, "cannot load the certificates; see the log");
	return 0;
}

static int apply_log(void *owner, struct reload_step *step)
{
	((struct daemon *)owner)->log.log.level = (enum log_level)step->next->log_level;
	return 0;
}

static bool quorum_uses_tls(const struct daemon *d)
{
	return d->quorum != NULL && d->config.tls_ca[0] != '\0';
}

/* Everything that uses certificates gets the new ones, or nothing does. */
static int apply_tls(void *owner, struct reload_step *step)
{
	struct daemon *d = owner;
	struct identity *loaded[SEALS] = {NULL};
	struct identity_fault fault;
	const char *objection;
	int rc = 0;

	if (step->next->tls_ca[0] == '\0')
		return step->running->tls_ca[0] != '\0' ? RELOAD_NEEDS_RESTART : 0;
	objection = crl_guard_check(&d->crl_guard, step->next);
	if (objection != NULL)
		return FAIL(step, "%.200s %s; keeping the old ones", step->next->tls_crl,
			    objection);
	if (step->running->site_count != 0 && d->seals[SEAL_REPLICATION] == NULL)
		snprintf(step->pending, sizeof(step->pending), "tls between sites");
	for (enum seal_use use = 0; use < SEALS && rc == 0; use++)
		if (d->seals[use] != NULL || (use == SEAL_QUORUM && quorum_uses_tls(d)))
			rc = certs_load(step->next, seal_identity_use(use), &loaded[use], &fault);
	for (enum seal_use use = 0; use < SEALS; use++) {
		if (rc == 0 && d->seals[use] != NULL) {
			seal_renew(d->seals[use], &loaded[use]);
			d->certificate_end = *seal_end(d->seals[use]);
		} else if (rc == 0 && loaded[use] != NULL) {
			quorum_thread_renew(d->quorum, &loaded[use]);
		}
		identity_close(&loaded[use]);
	}
	if (rc < 0)
		return FAIL(step, "%s; keeping the old ones", fault.text);
	if (daemon_secure_shards(d, step->next) < 0)
		return FAIL(step, "a store's thread has not loaded them; see the log");
	if (d->desk != NULL)
		desk_recheck_clients(d->desk);
	site_settings_recheck(d->settings);
	log_info(&d->log.log, "tls", "loaded the certificates for new connections");
	return 0;
}

/* Without TLS between sites, the key affects only the validation of the file. */
static int apply_insecure(void *owner, struct reload_step *step)
{
	const struct daemon *d = owner;

	return d->seals[SEAL_REPLICATION] != NULL ? RELOAD_NEEDS_RESTART : 0;
}

static int listen_for_clients(struct daemon *d, const struct config *config, char *cause)
{
	struct site_opts opts;
	int rc;

	daemon_site_opts(d, config, &opts);
	rc = site_set_nbd(d->site, &opts, cause, RELOAD_TEXT_BYTES);
	if (rc == 0 && d->seals[SEAL_NBD] != NULL)
		tls_require_client_cert(seal_tls(d->seals[SEAL_NBD]),
					config->nbd_client_certs == CONFIG_CLIENT_CERTS_REQUIRED);
	if (rc == 0)
		socket_access_apply(config, &d->log.log);
	return rc;
}

static int apply_nbd(void *owner, struct reload_step *step)
{
	struct daemon *d = owner;
	int rc = step->next->nbd_tls != CONFIG_TLS_OFF ? open_seal(d, SEAL_NBD, step->next, step)
						       : 0;
	char ignored[RELOAD_TEXT_BYTES];

	if (rc == 0)
		rc = listen_check(step);
	if (rc < 0)
		return rc;
	rc = listen_for_clients(d, step->next, step->cause);
	if (rc < 0 && rc != -ERR_BUSY && listen_for_clients(d, step->running, ignored) < 0)
		log_error(&d->log.log, "node", "%s; no new client can connect", ignored);
	if (rc < 0)
		return rc;
	daemon_apply_access(d, step->next);
	desk_set_agent(d->desk, step->next);
	return 0;
}

static int apply_access(void *owner, struct reload_step *step)
{
	struct daemon *d = owner;

	if (!socket_access_apply(step->next, &d->log.log)) {
		socket_access_apply(step->running, &d->log.log);
		return FAIL(step, "cannot change the group or mode of a socket; see the log");
	}
	daemon_apply_access(d, step->next);
	return 0;
}

static int apply_admin(void *owner, struct reload_step *step)
{
	struct daemon *d = owner;
	const char *address = step->next->admin_listen;
	int rc = address[0] != '\0' ? open_seal(d, SEAL_ADMIN, step->next, step) : 0;

	if (rc == 0)
		rc = listen_check(step);
	if (rc < 0)
		return rc;
	rc = desk_set_remote(d->desk, address,
			     address[0] != '\0' ? tls_net(seal_tls(d->seals[SEAL_ADMIN])) : NULL);
	return rc < 0 ? FAIL(step, "cannot listen on %s: %s", address, err_text(rc)) : 0;
}

/* The defaults follow the listeners and the list of sites, so this handler always runs. */
static int apply_advertise(void *owner, struct reload_step *step)
{
	struct site_endpoints endpoints;

	advertised_endpoints(daemon_with_sites(owner, step->next), &endpoints);
	site_set_endpoints(((struct daemon *)owner)->site, &endpoints);
	return 0;
}

static int apply_metrics(void *owner, struct reload_step *step)
{
	if (listen_check(step) < 0)
		return -ERR_CONFIG;
	if (!desk_set_metrics(((struct daemon *)owner)->desk, daemon_with_sites(owner, step->next)))
		return FAIL(step, "cannot start the HTTP server; see the log");
	return 0;
}

static int apply_hooks(void *owner, struct reload_step *step)
{
	desk_set_agent(((struct daemon *)owner)->desk, step->next);
	return 0;
}

static int apply_webhook(void *owner, struct reload_step *step)
{
	struct daemon *d = owner;

	if (daemon_set_webhook(d, step->next, clock_wall(uring_loop_env(d->loop)->clock)) < 0)
		return FAIL(step, "cannot start a thread: out of resources");
	return 0;
}

static int apply_switchover(void *owner, struct reload_step *step)
{
	site_set_auto_switchover(((struct daemon *)owner)->site, step->next->auto_switchover);
	return 0;
}

static int apply_space(void *owner, struct reload_step *step)
{
	site_set_overcommit(((struct daemon *)owner)->site, step->next->overcommit.bytes,
			    step->next->overcommit.percent);
	return 0;
}

static uint32_t voting_sites(const struct config *c)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < c->site_count; i++)
		count += !config_site_is_distant(c, i);
	return count;
}

/* Whether the list of sites depends on another change that needs a restart. */
static bool sites_need_restart(const struct daemon *d, const struct reload_step *step)
{
	const struct config *running = step->running, *file = step->file;

	if (changed(step, "site") || config_has_member(running) != config_has_member(file) ||
	    (running->etcd_endpoint_count == 0) != (file->etcd_endpoint_count == 0) ||
	    (d->roster.seed.saved.version == 0 &&
	     (changed(step, "join") ||
	      (running->etcd_endpoint_count != 0 && voting_sites(running) != voting_sites(file)))))
		return true;
	if (running->site_count == 0 || file->site_count == 0)
		return false;
	return (d->seals[SEAL_REPLICATION] == NULL) != (file->tls_ca[0] == '\0');
}

/* The numbers of the sites follow from the file's list of members, so this handler reads the whole file. */
static int apply_sites(void *owner, struct reload_step *step)
{
	struct daemon *d = owner;
	const struct config *file = step->file;
	char text[REQUEST_TEXT_BYTES];
	struct site_roster before = d->roster;
	int rc = -ERR_CONFIG;

	if (sites_need_restart(d, step))
		return RELOAD_NEEDS_RESTART;
	if (step->running->site_count == 0 && file->tls_ca[0] != '\0' &&
	    open_seal(d, SEAL_REPLICATION, file, step) < 0)
		return -ERR_CONFIG;
	site_roster_configure(&d->roster, file);
	if (site_roster_unplaced(&d->roster) != NULL)
		snprintf(text, sizeof(text), "cannot add site %s: " SITE_UNPLACED_TEXT,
			 site_roster_unplaced(&d->roster));
	else
		rc = daemon_set_sites(d, file, step->next, text);
	if (rc == -ERR_CONFIG) {
		d->roster = before;
		return FAIL(step, "%.390s", text);
	}
	if (authority_set_seed(site_authority(d->site), &d->roster.seed) < 0)
		return FAIL(step, "out of memory");
	if (d->peer_listener[0] == '\0')
		memcpy(d->peer_listener, file->replication_listen, sizeof(d->peer_listener));
	return rc < 0 ? FAIL(step, "%.390s", text) : 0;
}

/* The listener opens with the first peer, and then stays as it is. */
static int apply_peer_listener(void *owner, struct reload_step *step)
{
	const char *open = ((struct daemon *)owner)->peer_listener;
	const char *wanted = step->next->replication_listen;

	return strcmp(open, wanted) == 0 ? 0 : RELOAD_NEEDS_RESTART;
}

static bool lists_store(const struct config *c, const char *path)
{
	for (uint32_t i = 0; config_store_at(c, i) != NULL; i++)
		if (strcmp(config_store_at(c, i), path) == 0)
			return true;
	return false;
}

/* The stores open in the background, but the usual mistakes can be reported at once. */
static int check_new_stores(struct reload_step *step)
{
	for (uint32_t i = 0; i < step->next->store_count; i++) {
		const char *path = step->next->stores[i];

		if (!lists_store(step->running, path) && access(path, R_OK | W_OK) < 0)
			return FAIL(step, "cannot open store %s: %m; %s, then reload again", path,
				    errno == ENOENT ? "create it with 'twinshore store format'"
						    : "give the service access to it");
	}
	return 0;
}

/* The files of a site on block devices are named after the site, whichever device stands for them. */
static bool same_site_files(const struct config *a, const struct config *b)
{
	return strcmp(a->store, b->store) == 0 ||
	       (config_store_is_device(a->store) && config_store_is_device(b->store));
}

static int apply_stores(void *owner, struct reload_step *step)
{
	struct daemon *d = owner;
	const struct config *next = step->next;
	const char *kept;

	if (!same_site_files(step->running, next) ||
	    (d->sharded ? next->store_count == 0 : !lists_store(next, step->running->store)))
		return RELOAD_NEEDS_RESTART;
	if (next->store_count == 0)
		return 0;
	if (!d->sharded && check_new_stores(step) < 0)
		return -ERR_CONFIG; /* becoming sharded cannot be undone */
	if (!d->sharded)
		site_set_sharded(d->site);
	d->sharded = true;
	if (shard_threads_apply(d->shards, daemon_with_sites(d, next), &kept) < 0)
		return FAIL(step, "cannot start a thread for a store; see the log");
	if (kept != NULL)
		snprintf(step->pending, sizeof(step->pending), "the removal of store %s", kept);
	return check_new_stores(step);
}

const struct reload_handler *daemon_reload_handlers(void)
{
	static const struct reload_handler handlers[CONFIG_RELOAD_COUNT] = {
		[CONFIG_RELOAD_LOG] = {apply_log},
		[CONFIG_RELOAD_TLS] = {apply_tls, .always = true},
		[CONFIG_RELOAD_INSECURE] = {apply_insecure},
		[CONFIG_RELOAD_ACCESS] = {apply_access},
		[CONFIG_RELOAD_NBD] = {apply_nbd},
		[CONFIG_RELOAD_ADMIN] = {apply_admin},
		[CONFIG_RELOAD_METRICS] = {apply_metrics},
		[CONFIG_RELOAD_HOOKS] = {apply_hooks},
		[CONFIG_RELOAD_WEBHOOK] = {apply_webhook},
		[CONFIG_RELOAD_SPACE] = {apply_space},
		[CONFIG_RELOAD_SWITCHOVER] = {apply_switchover},
		[CONFIG_RELOAD_SITES] = {apply_sites},
		[CONFIG_RELOAD_PEER_LISTENER] = {apply_peer_listener},
		[CONFIG_RELOAD_ADVERTISE] = {apply_advertise, .always = true},
		[CONFIG_RELOAD_STORES] = {apply_stores, .always = true},
	};

	return handlers;
}
