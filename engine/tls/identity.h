/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/tls/identity.h: who we are and whom we believe: a certificate, its key and a CA, checked
 * and ready for handshakes.  Texts are PEM; who reads the files is elsewhere (engine/config/certs.c).
 */
#ifndef TS_TLS_IDENTITY_H
#define TS_TLS_IDENTITY_H

#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"

struct identity;
struct ssl_ctx_st;

enum identity_use {
	IDENTITY_LINK, /* sites and members: TLS 1.3, certificates on both sides */
	IDENTITY_NBD,  /* server of NBD clients: TLS 1.2 and 1.3, their certificate is welcome */
	IDENTITY_USER, /* such a client: TLS 1.3, a site must be at the other end */
	IDENTITY_ADMIN, /* server of the admin API: TLS 1.3, a client certificate is required */
};
enum identity_part { IDENTITY_CA, IDENTITY_CERT, IDENTITY_KEY, IDENTITY_PARTS };

/* The cluster's lists apply only to peers, and are ignored if unreadable, so they never stop a start. */
enum { IDENTITY_CRL_OWN, IDENTITY_CRL_CLUSTER, IDENTITY_CRLS };

struct identity_pem {
	const void *text[IDENTITY_PARTS]; /* borrowed until return */
	uint32_t bytes[IDENTITY_PARTS];
	/* Revocation lists in addition to those among the CAs; each may be NULL. */
	const void *crl[IDENTITY_CRLS];
	uint32_t crl_bytes[IDENTITY_CRLS];
};

/* What is wrong with which part. */
struct identity_fault {
	enum identity_part part;
	char text[224];
};

/*
 * Check everything at time `now`: the texts can be read, the key is the certificate's, the CA vouches
 * for it, neither has expired, and it names `name` (NULL: any) as a DNS name among its alternative
 * names.  -ERR_CONFIG, -ERR_NOMEM; ret_fault says why.
 */
MUST_CHECK int identity_open(const struct identity_pem *pem, enum identity_use use,
			     const char *name, struct wall_ns now, struct identity **ret_identity,
			     struct identity_fault *ret_fault);
void identity_close(struct identity **i); /* connections that use it go on */

/* Adds a revocation list, and returns whether peers that have it would refuse our certificate. */
bool identity_try_list(struct identity *i, const void *crl, uint32_t bytes, struct wall_ns now);

struct wall_ns identity_expires(const struct identity *i); /* the earliest in its chain */
enum identity_use identity_use(const struct identity *i);
struct ssl_ctx_st *identity_context(const struct identity *i); /* of this room */

#endif
