/* SPDX-License-Identifier: Apache-2.0 */
/* Decoding for pki.c, issued.c and revocation.c.  Private to engine/tls.  The caller frees the results. */
#ifndef TS_TLS_PKI_X509_H
#define TS_TLS_PKI_X509_H

#include <openssl/x509.h>

#include "engine/tls/pki.h"

X509 *pki_read_cert(const char *pem);
/* False unless the pair is a CA with its key. */
bool pki_read_ca(const struct pki_pair *pair, X509 **ret_cert, EVP_PKEY **ret_key);
/* The content of a memory BIO, which it frees.  Both may be NULL. */
char *pki_take_text(BIO *bio);

#endif
