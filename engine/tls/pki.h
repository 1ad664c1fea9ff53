/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/tls/pki.h: makes certificates for people who have no CA of their own (`twinshore pki`).
 * Everything is PEM text in memory; files are the caller's.
 */
#ifndef TS_TLS_PKI_H
#define TS_TLS_PKI_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/role.h"
#include "engine/base/types.h"
#include "engine/tls/names.h"

#define PKI_CA_DAYS 7300u
#define PKI_CERT_DAYS 1825u
#define PKI_ADDRESSES_MAX 16u

/* A certificate and its private key, NUL-terminated. */
struct pki_pair {
	char cert[8192];
	char key[1024];
};

enum pki_kind {
	PKI_SITE,   /* a site or a witness: may connect and be connected to; named as DNS name */
	PKI_CLIENT, /* somebody who uses volumes over NBD: never taken for a site */
};

struct pki_request {
	enum pki_kind kind;
	const char *name;
	const char *addresses[PKI_ADDRESSES_MAX]; /* of a site: IP addresses and host names */
	uint32_t address_count;
	enum admin_role role; /* of a client: its rights in the admin API */
};

/* Valid from a day before `now`, for clocks that are late.  -ERR_NOMEM, -ERR_IO (no randomness). */
MUST_CHECK int pki_make_ca(const char *name, struct wall_ns now, struct pki_pair *ret);
/* -ERR_INVALID: ca is no CA with its key; -ERR_STALE: it ends before `now`; and as above.
 * The certificate does not outlive its CA. */
MUST_CHECK int pki_make_cert(const struct pki_pair *ca, const struct pki_request *request,
			     struct wall_ns now, struct pki_pair *ret);

/* Does a certificate say all that the request asks for?  Gives its end, too. */
bool pki_fits(const char *cert, const struct pki_request *request, struct wall_ns *ret_end);

/* A name by which an allow list can admit it: the common name, or else the first DNS name. */
bool pki_client_name(const char *cert, char *ret, uint32_t bytes);

/* Completes a request that has only its name from a certificate for that name.  `hosts` holds the addresses. */
bool pki_describe(const char *cert, struct pki_request *request, char hosts[][NAMES_HOST_BYTES]);

#endif
