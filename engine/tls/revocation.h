/* SPDX-License-Identifier: Apache-2.0 */
/* The revocation list of `twinshore pki`.  All texts are PEM. */
#ifndef TS_TLS_REVOCATION_H
#define TS_TLS_REVOCATION_H

#include "engine/tls/pki.h"

/* Serial numbers are hexadecimal, and each is followed by a space. */
struct revocation_request {
	const char *crl, *other; /* the lists that the new one follows; each may be NULL */
	const char *serials;	 /* all that it revokes, without repetitions */
};

/*
 * Makes a list, which the caller frees.
 * -ERR_INVALID: `ca` is not a CA with its key; -ERR_CORRUPT: an earlier list is not its own; -ERR_IO.
 */
MUST_CHECK int revocation_issue(const struct pki_pair *ca, const struct revocation_request *r,
				struct wall_ns now, char **ret);
char *revocation_serials(const char *crl); /* to be freed, or NULL */
bool revocation_lists(const char *crl, const char *cert);

#endif
