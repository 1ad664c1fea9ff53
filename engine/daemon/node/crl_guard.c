/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watching what replaces the file of tls.crl.
 *
 * Copying the wrong file there would admit revoked certificates again.  While its CA is trusted, a
 * running daemon exchanges a list only for one that is no older.  A list of an unknown CA is otherwise
 * loaded with a warning, because it may be that of an intermediate which only the clients present.
 */
#include "engine/daemon/node/crl_guard.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/config/certs.h"

static const char *objection(struct pem_text accepted, struct pem_text crl, struct pem_text cas)
{
	char before[CRL_ISSUER_BYTES], now[CRL_ISSUER_BYTES];

	if (accepted.data == NULL || crl_check(accepted, cas, before) != NULL)
		return NULL;
	if (crl_count(crl) == 1 && crl_has_foreign(crl, cas))
		return "is signed by another CA than those in tls.ca";
	return crl_check(crl, cas, now) == NULL && strcmp(before, now) == 0 &&
			       crl_compare(crl, accepted) < 0
		       ? "is older than the revocation list in use"
		       : NULL;
}

const char *crl_guard_check(struct crl_guard *g, const struct config *config)
{
	struct pem_text crl = certs_read_text(config->tls_crl),
			cas = certs_read_text(config->tls_ca);
	bool readable = crl.data != NULL && cas.data != NULL; /* otherwise the loading fails */
	const char *why = readable ? objection(g->accepted, crl, cas) : NULL;

	if (readable && why == NULL && (crl_count(crl) != 0 || config->tls_crl[0] == '\0')) {
		crl_guard_free(g);
		g->accepted = crl;
		crl.data = NULL;
		if (crl_has_foreign(g->accepted, cas))
			snprintf(
				g->warning, sizeof(g->warning),
				"%.200s has a revocation list that no CA in tls.ca has signed, so it may "
				"revoke nothing",
				config->tls_crl);
	}
	free(crl.data);
	free(cas.data);
	return why;
}

void crl_guard_free(struct crl_guard *g)
{
	free(g->accepted.data);
	*g = (struct crl_guard){0};
}
