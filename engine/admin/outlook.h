/* SPDX-License-Identifier: Apache-2.0 */
/* engine/admin/outlook.h: what will happen to a group next, and what an operator can do about it. */
#ifndef TS_ADMIN_OUTLOOK_H
#define TS_ADMIN_OUTLOOK_H

#include "engine/admin/status.h"
#include "engine/quorum/authority.h"

struct outlook {
	const struct group_status *g;
	const struct authority_status *q;
	bool peer_connected; /* the peer is out of the in-sync set, but connected */
	bool quorum;	     /* a majority of its members is heard here, or none is needed */
	const char *self;    /* this site */
	const char *primary; /* "?": not known */
	const char *peer;    /* the sync site that the state is about; "": there is none */
	const char *misconfigured_site; /* runs, but a handshake with it was rejected; or NULL */
	char away[160];	     /* members of the quorum that are not heard here; "": none */
};

void outlook_init(struct outlook *o, const struct admin_server *s, const struct group_status *g);
/* A sentence each, of the arena; NULL: it is full. */
char *outlook_next(struct arena *a, const struct outlook *o);
char *outlook_advice(struct arena *a, const struct outlook *o);

#endif
