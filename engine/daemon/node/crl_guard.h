/* SPDX-License-Identifier: Apache-2.0 */
/* Watching what replaces the file of tls.crl; see crl_guard.c. */
#ifndef TS_NODE_CRL_GUARD_H
#define TS_NODE_CRL_GUARD_H

#include "engine/config/config.h"
#include "engine/tls/crl.h"

/* Start with zeroes. */
struct crl_guard {
	struct pem_text accepted;
	char warning[320]; /* for the status, or "" */
};

/* NULL, or why the file must not be loaded. */
const char *crl_guard_check(struct crl_guard *g, const struct config *config);
void crl_guard_free(struct crl_guard *g);

#endif
