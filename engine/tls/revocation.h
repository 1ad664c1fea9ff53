/* SPDX-License-Identifier: Apache-2.0 */
/* The revocation list of `twinshore pki`.  All texts are PEM. */
#ifndef TS_TLS_REVOCATION_H
#define TS_TLS_REVOCATION_H

#include "engine/tls/pki.h"

struct revocation {
	char *crl;	       /* the caller frees it */
	uint32_t found, added; /* certificates of this CA, and those that were not listed yet */
};

/*
 * Makes a list with the entries of `crl` (NULL: none) and those `certs` that `ca` has issued.
 * -ERR_INVALID: `ca` is not a CA with its key; -ERR_CORRUPT: `crl` is not its list; -ERR_IO.
 */
MUST_CHECK int revocation_add(const struct pki_pair *ca, const char *crl, const char *certs,
			      struct wall_ns now, struct revocation *ret);
bool revocation_lists(const char *crl, const char *cert);

#endif
