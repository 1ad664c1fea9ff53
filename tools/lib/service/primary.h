/* SPDX-License-Identifier: Apache-2.0 */
/* Contact with the primary of a service's group; see primary.c. */
#ifndef TS_SERVICE_PRIMARY_H
#define TS_SERVICE_PRIMARY_H

#include "tools/lib/common/site_cache.h"
#include "tools/lib/service/decide.h"
#include "tools/lib/service/definition.h"

struct primary_watch;

struct primary_news {
	struct service_view view;
	uint64_t answered_ns, denied_ns; /* as in struct service_facts */
	uint64_t sites_version;		 /* changes with the list of sites */
	char site[SITE_NAME_BYTES_MAX + 1], nbd[ENDPOINT_BYTES]; /* that sent the view, or "" */
	struct ts_error error; /* why no primary answers; its code is "" while one does */
};

/*
 * Starts to ask the sites.  With `reports`, the requests are those of a runner, and otherwise queries.
 * `d` is borrowed.  `known` has sites from earlier runs.  NULL after an error.
 */
struct primary_watch *primary_watch_open(const struct service_definition *d, const char *instance,
					 bool reports, const struct site_cache *known,
					 struct ts_error *error);
void primary_watch_close(struct primary_watch *w); /* accepts NULL */

/* What a runner says of itself, as in ServiceRequest. */
struct runner_report {
	Adm__ServiceRequest__Phase phase;
	bool stable, unfit, in_maintenance;
	uint32_t sent_percent;
	char reason[SERVICE_REASON_BYTES];
};

void primary_watch_set_report(struct primary_watch *w, const struct runner_report *report);
void primary_watch_news(struct primary_watch *w, struct primary_news *ret);
void primary_watch_sites(struct primary_watch *w, struct site_cache *ret);

/* Waits for a primary.  It fails at once if that denies access, or if no site has the group. */
MUST_CHECK int primary_watch_await(struct primary_watch *w, uint32_t timeout_ms,
				   struct ts_error *error);
/* Sends a request to the primary that answered last, after completing it with what the watch knows. */
MUST_CHECK int primary_watch_call(struct primary_watch *w, Adm__ServiceRequest *m,
				  uint32_t timeout_ms, Adm__Response **ret, struct ts_error *error);

/* The sites that the service has learned of on this machine. */
void service_sites_load(const struct service_definition *d, struct site_cache *ret);
void service_sites_save(const struct service_definition *d, struct site_cache *sites);
void service_sites_delete(const struct service_definition *d);

#endif
