/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How twinshored follows the roster.
 *
 * Each new roster is saved, and then applied like a reloaded list of sites.  The engine can refuse
 * a list for a moment, for example before the quorum has confirmed its views, so we retry every
 * second.  A site that finds itself removed stops.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/daemon/node/advertise.h"
#include "engine/daemon/node/daemon.h"
#include "engine/os/uring/loop.h"

const struct config *daemon_with_sites(struct daemon *d, const struct config *config)
{
	if ((d->roster.seed.saved.version == 0 && d->roster.seed.moved.count == 0) ||
	    config == &d->with_sites)
		return config;
	d->with_sites = *config;
	site_roster_overlay(&d->roster, &d->with_sites);
	return &d->with_sites;
}

static int check_own_entry(struct daemon *d)
{
	const char *fault =
		d->roster.seed.saved.version == 0
			? NULL
			: roster_fault(&d->roster.seed.saved, d->roster.self, d->config.name);

	if (fault == NULL)
		return 0;
	d->removed = roster_was_removed(&d->roster.seed.saved, d->roster.self);
	log_error(&d->log.log, "node", "cannot serve as site %s: %s", d->config.name, fault);
	return -ERR_REFUSED;
}

int daemon_load_roster(struct daemon *d, const char *path)
{
	int rc = site_roster_load(&d->roster, path, &d->config);

	if (rc < 0)
		log_error(&d->log.log, "node",
			  "cannot read the list of sites in %s: %s; delete the file, and the site "
			  "fetches it from the quorum again",
			  path, err_text(rc));
	if (rc == 0)
		rc = check_own_entry(d);
	if (rc < 0)
		return rc;
	site_roster_keep_prefix(&d->roster, &d->config);
	d->reload.running = d->config;
	site_roster_overlay(&d->roster, &d->config);
	if (site_roster_unplaced(&d->roster) != NULL)
		log_warn(&d->log.log, "node", "ignoring site %s: " SITE_UNPLACED_TEXT,
			 site_roster_unplaced(&d->roster));
	return 0;
}

static void save(struct daemon *d, const struct roster *roster)
{
	int rc = site_roster_save(&d->roster, roster);

	if (rc < 0 && !d->roster_unsaved)
		log_error(&d->log.log, "node", "cannot save the list of sites in %s: %s",
			  d->roster.path, err_text(rc));
	d->roster_unsaved = rc < 0;
}

int daemon_await_id(struct daemon *d)
{
	struct roster roster;
	uint32_t id;
	int rc = authority_await_id(d->inbox, &id, &roster);

	if (rc < 0 && rc != -ERR_AGAIN)
		log_error(&d->log.log, "node", "cannot join the cluster: %s", err_text(rc));
	if (rc < 0)
		return rc;
	d->roster.self = id;
	save(d, &roster);
	site_roster_overlay(&d->roster, &d->config);
	log_info(&d->log.log, "node", "joined the cluster as site %s with id %u", d->config.name,
		 id);
	return d->roster_unsaved ? -ERR_IO : 0;
}

int daemon_set_sites(struct daemon *d, const struct config *list, const struct config *running,
		     char text[REQUEST_TEXT_BYTES])
{
	struct site_opts opts;

	daemon_site_opts(d, list, &opts);
	if (site_set_sites(d->site, &opts, text) < 0)
		return -ERR_CONFIG;
	if (d->seals[SEAL_REPLICATION] != NULL)
		seal_set_sites(d->seals[SEAL_REPLICATION], daemon_with_sites(d, list));
	if (d->desk != NULL) /* for the links of the web page */
		desk_set_metrics(d->desk, daemon_with_sites(d, running));
	if (d->seals[SEAL_REPLICATION] == NULL || daemon_secure_shards(d, running) == 0)
		return 0;
	snprintf(text, REQUEST_TEXT_BYTES,
		 "a store's thread has not loaded the certificates; see the log");
	return -ERR_FAILED;
}

static void apply(struct daemon *d)
{
	const struct config *running = &d->reload.running;
	struct site_endpoints endpoints;
	char text[REQUEST_TEXT_BYTES];

	if (daemon_set_sites(d, running, running, text) < 0) {
		if (d->roster_attempts++ == ROSTER_ATTEMPTS_QUIET)
			log_warn(&d->log.log, "node", "cannot apply the list of sites yet: %s",
				 text);
		return;
	}
	d->roster_pending = false;
	d->roster_attempts = 0;
	daemon_apply_access(d, running); /* with --pod, it names the sites */
	advertised_endpoints(daemon_with_sites(d, running), &endpoints);
	site_set_endpoints(d->site, &endpoints);
}

int daemon_follow_roster(struct daemon *d)
{
	const struct roster *roster = authority_roster(site_authority(d->site));
	struct clock *clock = uring_loop_env(d->loop)->clock;
	bool newer = roster_version(roster) > d->roster.seed.saved.version;

	if (!newer &&
	    (completion_armed(&d->roster_retry.done) || (!d->roster_pending && !d->roster_unsaved)))
		return 0;
	if (newer && roster_fault(roster, d->roster.self, d->config.name) != NULL &&
	    !roster_was_removed(roster, d->roster.self)) {
		d->roster.seed.saved = *roster; /* a wrong id must not outlast a corrected file */
		return check_own_entry(d);
	}
	if (newer || d->roster_unsaved)
		save(d, newer ? roster : &d->roster.seed.saved);
	if (check_own_entry(d) < 0)
		return -ERR_REFUSED;
	site_roster_keep_prefix(&d->roster, &d->reload.running);
	d->roster_pending |= newer;
	if (d->roster_pending)
		apply(d);
	if ((d->roster_pending || d->roster_unsaved) && !completion_armed(&d->roster_retry.done)) {
		d->roster_retry.deadline.v = clock_now(clock).v + SEC_NS;
		completion_arm(&d->roster_retry.done, &d->op, DAEMON_WAIT_ROSTER);
		clock_timer_arm(clock, &d->roster_retry);
	}
	return 0;
}
