/* SPDX-License-Identifier: Apache-2.0 */
/* The revocation lists that a client has learned of; see revocations.c.  Private to the library. */
#ifndef TS_CLIENT_REVOCATIONS_H
#define TS_CLIENT_REVOCATIONS_H

#include "engine/tls/crl.h"
#include "tools/lib/client/twinshore_cluster.h"

#define TSI_ISSUERS_MAX 16

/* It starts zeroed.  Every list in it is signed by a certificate in the CA file. */
struct tsi_revocations {
	struct tsi_revocation_list {
		char issuer[CRL_ISSUER_BYTES];
		struct pem_text text;
	} lists[TSI_ISSUERS_MAX];
	size_t count;
};

void tsi_revocations_free(struct tsi_revocations *r);
void tsi_revocations_copy(struct tsi_revocations *to, const struct tsi_revocations *from);
/* Adds the saved lists.  `ca_path` may be NULL here and below, and nothing is then accepted. */
void tsi_revocations_load(struct tsi_revocations *r, const char *ca_path);
/* 0, or an errno value. */
int tsi_revocations_save(const struct tsi_revocations *r, const char *ca_path);

/* These return whether `r` has changed.  The first takes the lists that are in force at a site. */
bool tsi_revocations_add(struct tsi_revocations *r, const char *ca_path,
			 const Adm__Settings *settings);
/* The setting must come from a site that is not revoked, because a withdrawal is not signed. */
bool tsi_revocations_withdraw(struct tsi_revocations *r, const Adm__Setting *setting);

#endif
