/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applying the cluster's settings to the daemon.
 *
 * A new revocation list takes the path of renewed certificate files.  The cluster's webhook stands in
 * for a missing `webhook` section.
 */
#include "engine/base/err.h"
#include "engine/daemon/node/daemon.h"
#include "engine/daemon/node/webhook.h"
#include "engine/os/uring/loop.h"

int daemon_set_webhook(struct daemon *d, const struct config *config, struct wall_ns since)
{
	struct config_webhook webhook = config->webhook;
	int rc;

	site_settings_webhook(d->settings, &webhook);
	rc = webhook_configure(&d->webhook, d->loop, desk_server(d->desk), &webhook, since);
	if (rc < 0)
		log_error(&d->log.log, "node", "cannot start the webhook: %s", err_text(rc));
	return rc;
}

static bool configure_webhook(void *owner)
{
	struct daemon *d = owner;

	/* Before the admin server is open, the startup still has to set it. */
	return d->desk == NULL ||
	       daemon_set_webhook(d, &d->reload.running,
				  clock_wall(uring_loop_env(d->loop)->clock)) == 0;
}

static bool load_certificates(void *owner)
{
	return reload_certificates(&((struct daemon *)owner)->reload);
}

static void resolve_allow(void *owner)
{
	struct daemon *d = owner;

	daemon_apply_access(d, &d->reload.running);
}

static bool links_are_secure(void *owner)
{
	const struct daemon *d = owner;

	return d->seals[SEAL_REPLICATION] != NULL && !d->reload.running.insecure;
}

int daemon_open_settings(struct daemon *d)
{
	const struct site_settings_opts o = {
		.loop = d->loop,
		.config = &d->reload.running,
		.shards = shard_set_directory(shard_threads_set(d->shards)),
		.allow = &d->allow,
		.resolve_allow = resolve_allow,
		.check_webhook = webhook_check,
		.load_certificates = load_certificates,
		.configure_webhook = configure_webhook,
		.links_are_secure = links_are_secure,
		.describe_site = daemon_report_text,
		.owner = d};
	int rc = site_settings_open(&o, &d->settings);

	daemon_report_load(d);
	(void)crl_guard_check(&d->crl_guard, &d->config); /* it accepts any first list */
	if (rc < 0)
		log_error(&d->log.log, "node", "cannot load the cluster's settings: %s",
			  err_text(rc));
	return rc;
}
