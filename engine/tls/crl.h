/* SPDX-License-Identifier: Apache-2.0 */
/* Judging a revocation list that someone else has issued; see crl.c. */
#ifndef TS_TLS_CRL_H
#define TS_TLS_CRL_H

#include <stddef.h>

#define CRL_ISSUER_BYTES 17U

struct pem_text {
	void *data;
	size_t bytes;
};

/*
 * NULL if the text is one complete list that a certificate of `cas` has signed, otherwise the reason.
 * `ret_issuer` identifies the key of that certificate.
 */
const char *crl_check(struct pem_text crl, struct pem_text cas, char ret_issuer[CRL_ISSUER_BYTES]);
size_t crl_count(struct pem_text crls);
/* Whether any list in the text is signed by none of the certificates in `cas`. */
bool crl_has_foreign(struct pem_text crls, struct pem_text cas);
/* Negative if `a` is older.  An unreadable list is the oldest. */
int crl_compare(struct pem_text a, struct pem_text b);

struct crl_visitor {
	struct pem_text certs; /* that give names to serial numbers; may be empty */
	void (*visit)(void *arg, const char *name);
	void *arg;
};

/* The number of serial numbers that are in `before` but not in `after`.  `visitor` may be NULL. */
size_t crl_dropped(struct pem_text before, struct pem_text after,
		   const struct crl_visitor *visitor);
bool pem_has_certificate(struct pem_text text);

#endif
