/* SPDX-License-Identifier: Apache-2.0 */
/* Which certificates are trusted.  Private to engine/tls. */
#ifndef TS_TLS_TRUST_H
#define TS_TLS_TRUST_H

#include <openssl/ssl.h>

#include "engine/tls/identity.h"

/* Load the CAs and our own revocation lists.  NULL, or what is wrong with the CA file.
 * *ret_expires is when the last CA expires. */
const char *trust_load(SSL_CTX *context, const struct identity_pem *pem,
		       struct wall_ns *ret_expires);
/* False if the text has no readable revocation list. */
bool trust_add_lists(SSL_CTX *context, const void *text, uint32_t bytes);
/* X509_V_OK, unless the lists of `context` revoke the chain that an open connection has accepted. */
int trust_recheck(SSL_CTX *context, const SSL *connection);
/* An OpenSSL verify callback that applies the revocation policy. */
int trust_verify(int good, X509_STORE_CTX *store);
/* Within a verify callback: 1 if the current certificate may belong to a site, or issue one. */
int trust_verify_site(X509_STORE_CTX *store);
/* Refuses the certificate of a viewer, who has no right to volume data. */
int trust_verify_nbd_client(X509_STORE_CTX *store);

#endif
