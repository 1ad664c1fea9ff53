/* SPDX-License-Identifier: Apache-2.0 */
/* The sites that a handle has learned of from other sites (ts_follow).  Private to the library. */
#ifndef TS_CLIENT_REDIRECT_H
#define TS_CLIENT_REDIRECT_H

#include "tools/client/connection.h"

struct tsi_redirect {
	/* An entry keeps its place; one without a name is unused. */
	struct site_endpoints sites[CLUSTER_SITES_MAX];
	bool from_sockets;   /* sites that are reached by a Unix socket list the others too */
	uint64_t learned_ms; /* on the clock of tsi_now_ms; 0: never */
};

const struct tsi_redirect *tsi_listed(const struct ts_client *client);
void tsi_redirect_learn(struct tsi_redirect *r, const Adm__Hello *hello);

/*
 * Points `c` at the site named `wanted`, or with "" at any site, unless its bit is in *tried.  Returns
 * false if there is none.  A connection that already goes there stays open.
 */
bool tsi_redirect_next(const struct tsi_redirect *r, const char *wanted, uint64_t *tried,
		       struct tsi_connection *c);

#endif
