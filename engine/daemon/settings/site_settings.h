/* SPDX-License-Identifier: Apache-2.0 */
/* A site's copy of the cluster's settings; see site_settings.c.  For the site's thread. */
#ifndef TS_SETTINGS_SITE_SETTINGS_H
#define TS_SETTINGS_SITE_SETTINGS_H

#include "engine/config/config.h"
#include "engine/daemon/settings/allow_list.h"

struct settings_port;
struct shard_directory;
struct site_settings;
struct uring_loop;

/* Everything is borrowed. */
struct site_settings_opts {
	struct uring_loop *loop;
	const struct config *config; /* that is in effect */
	struct shard_directory *shards;
	const struct allow_list *allow; /* that is in effect */
	void (*resolve_allow)(void *owner);
	/* NULL, or why the webhook could not use these. */
	const char *(*check_webhook)(const char *url, const void *token, size_t token_bytes);
	/* These return false after a failure that they have reported. */
	bool (*load_certificates)(void *owner);
	bool (*configure_webhook)(void *owner);
	bool (*links_are_secure)(void *owner); /* all use TLS; once true, it stays so */
	/* What the site reports about itself, to be freed; or NULL.  `last` is the stored report. */
	char *(*describe_site)(void *owner, const void *last, size_t last_bytes);
	void *owner;
};

/* A file that cannot be read is a fault, not an error.  -ERR_NOMEM. */
MUST_CHECK int site_settings_open(const struct site_settings_opts *opts,
				  struct site_settings **ret);
void site_settings_stop(struct site_settings *s);   /* before the site stops; accepts NULL */
void site_settings_close(struct site_settings **s); /* after its shards have ended */

struct settings_port *site_settings_port(struct site_settings *s);
/* A warning for the status, or NULL. */
const char *site_settings_fault(const struct site_settings *s);
/* The certificate files were loaded again, so other revocation lists may be trusted now. */
void site_settings_recheck(struct site_settings *s);
/* Before the settings are open, `s` is NULL and their file is read. */
void site_settings_allow(const struct site_settings *s, const struct config *config,
			 struct allow_list *ret);
/* A warning that names the sites with another default allow list, or NULL. */
const char *site_settings_allow_difference(const struct site_settings *s);
/* Fills in the cluster's webhook, unless `webhook` has a URL of its own. */
void site_settings_webhook(const struct site_settings *s, struct config_webhook *webhook);

#endif
