/* SPDX-License-Identifier: Apache-2.0 */
/* Which site answers for a group; see router.c.  Private to the library. */
#ifndef TS_CLIENT_ROUTER_H
#define TS_CLIENT_ROUTER_H

#include "tools/lib/client/sites.h"

struct tsi_succession {
	const char *primary;
	uint64_t epoch;
};

/* It refers to the sites' responses, and lasts until tsi_sites_forget. */
struct tsi_location {
	struct ts_cluster_group best;  /* the newest report; its status is NULL if there is none */
	struct tsi_site *primary;      /* as far as the answers tell; may be NULL */
	struct ts_site *namesakes[2];  /* that each serve a group of this name */
	const struct tsi_site *silent; /* one that was needed and has not answered, or NULL */
	struct tsi_succession
		successor; /* set if `best` is of a primary that is known to be deposed */
};

/* Starts at the site `first`, or with NULL at all given addresses. */
struct tsi_location tsi_locate(struct tsi_sites *t, const char *group, struct tsi_site *first);
/* The site of the newest replica unless it is deposed, or else the primary if that answers, or NULL. */
struct tsi_site *tsi_location_site(const struct tsi_location *l);
/* Says why the primary, which must have failed or be the successor, is out of reach.  Returns -1. */
int tsi_fail_primary(const struct tsi_location *l, const char *group, struct ts_error *error);

/* Returns the number of groups in the site's responses, and stores up to `capacity` of them. */
size_t tsi_reports_of(struct ts_site *site, struct ts_cluster_group *ret, size_t capacity);
bool tsi_has_quorum(const struct ts_site *site); /* according to its status */
bool tsi_is_replica(const Adm__Group *g);	 /* and not a copy that has left its group */
bool tsi_is_same_group(const struct ts_cluster_group *a, const struct ts_cluster_group *b);
bool tsi_is_better(const struct ts_cluster_group *a, const struct ts_cluster_group *b);

#endif
