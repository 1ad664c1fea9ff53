/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/tls/identity.c
 * Purpose.     One SSL_CTX from three texts, refused with words where a handshake would only fail.
 * Invariants.  I1  What identity_open accepts, another holder of the same CA accepts at that time.
 *              I2  No tickets, no resumption, no renegotiation, no compression: every connection
 *                  shows its certificates.
 * Ownership.   SSL objects keep the context alive: an identity may be closed under connections.
 * Failure.     -ERR_CONFIG with the part that is wrong.
 */
#include "engine/tls/identity.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/vformat.h"
#include "engine/tls/names.h"
#include "engine/tls/trust.h"

struct identity {
	SSL_CTX *context;
	enum identity_use use;
	struct wall_ns expires;
};

static int identity_load(struct identity *i, const struct identity_pem *pem, const char *name,
			 struct wall_ns now, struct identity_fault *f);
static int load_ca(struct identity *i, const struct identity_pem *pem, struct wall_ns now,
		   struct identity_fault *f);
static int load_cert(struct identity *i, const struct identity_pem *pem, struct identity_fault *f);
static int load_key(struct identity *i, const struct identity_pem *pem, struct identity_fault *f);
static int check_cert(struct identity *i, const char *name, struct wall_ns now,
		      struct identity_fault *f);
static void set_rules(struct identity *i);

PRINTF_LIKE(3, 4)
static int identity_fail(struct identity_fault *f, enum identity_part part, const char *fmt, ...)
{
	f->part = part;
	VFORMAT(f->text, sizeof(f->text), fmt);
	ERR_clear_error();
	return -ERR_CONFIG;
}

int identity_open(const struct identity_pem *pem, enum identity_use use, const char *name,
		  struct wall_ns now, struct identity **ret_identity,
		  struct identity_fault *ret_fault)
{
	struct identity *i = calloc(1, sizeof(*i));
	int rc = -ERR_NOMEM;

	snprintf(ret_fault->text, sizeof(ret_fault->text), "out of memory");
	ret_fault->part = IDENTITY_CERT;
	if (i == NULL)
		return rc;
	i->use = use;
	i->context = SSL_CTX_new(TLS_method());
	if (i->context != NULL) {
		set_rules(i);
		rc = identity_load(i, pem, name, now, ret_fault);
	}
	if (rc < 0)
		identity_close(&i);
	else
		*ret_identity = i;
	return rc;
}

void identity_close(struct identity **i)
{
	if (*i == NULL)
		return;
	SSL_CTX_free((*i)->context);
	free(*i);
	*i = NULL;
}

struct wall_ns identity_expires(const struct identity *i)
{
	return i->expires;
}

enum identity_use identity_use(const struct identity *i)
{
	return i->use;
}

SSL_CTX *identity_context(const struct identity *i)
{
	return i->context;
}

/* I2 */
static void set_rules(struct identity *i)
{
	SSL_CTX *c = i->context;

	SSL_CTX_set_min_proto_version(c, i->use == IDENTITY_NBD ? TLS1_2_VERSION : TLS1_3_VERSION);
	SSL_CTX_set_options(c, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
				       SSL_OP_CIPHER_SERVER_PREFERENCE);
	SSL_CTX_set_num_tickets(c, 0);
	SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_verify_depth(c, 4);
	SSL_CTX_set_mode(c, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	/* Forward secrecy also where a client has only TLS 1.2. */
	SSL_CTX_set_cipher_list(c, "ECDHE+AESGCM:ECDHE+CHACHA20:!aNULL");
}

static int identity_load(struct identity *i, const struct identity_pem *pem, const char *name,
			 struct wall_ns now, struct identity_fault *f)
{
	int rc = load_ca(i, pem, now, f);

	if (rc == 0)
		rc = load_cert(i, pem, f);
	if (rc == 0)
		rc = load_key(i, pem, f);
	if (rc == 0)
		rc = check_cert(i, name, now, f);
	if (rc == 0 && pem->crl[IDENTITY_CRL_CLUSTER] != NULL)
		(void)trust_add_lists(i->context, pem->crl[IDENTITY_CRL_CLUSTER],
				      pem->crl_bytes[IDENTITY_CRL_CLUSTER]);
	return rc;
}

static BIO *pem_bio(const struct identity_pem *pem, enum identity_part part)
{
	return BIO_new_mem_buf(pem->text[part], (int)pem->bytes[part]);
}

static int load_ca(struct identity *i, const struct identity_pem *pem, struct wall_ns now,
		   struct identity_fault *f)
{
	const char *why = trust_load(i->context, pem, &i->expires);

	if (why != NULL)
		return identity_fail(f, IDENTITY_CA, "%s", why);
	if (i->expires.v <= now.v)
		return identity_fail(f, IDENTITY_CA,
				     "has expired; create a new CA and reissue the certificates");
	return 0;
}

/* The certificate, then those between it and the CA, if any. */
static int load_cert(struct identity *i, const struct identity_pem *pem, struct identity_fault *f)
{
	BIO *bio = pem_bio(pem, IDENTITY_CERT);
	uint32_t count = 0;
	bool good = true;
	X509 *cert;

	while (bio != NULL && good && (cert = PEM_read_bio_X509(bio, NULL, NULL, NULL)) != NULL) {
		good = count == 0 ? SSL_CTX_use_certificate(i->context, cert) == 1
				  : SSL_CTX_add1_chain_cert(i->context, cert) == 1;
		X509_free(cert);
		count++;
	}
	BIO_free(bio);
	if (count == 0)
		return identity_fail(f, IDENTITY_CERT, "contains no PEM certificate");
	if (!good)
		return identity_fail(f, IDENTITY_CERT, "cannot be used: %s",
				     ERR_reason_error_string(ERR_peek_last_error()));
	ERR_clear_error();
	return 0;
}

/* A password would have to be asked for: there is nobody to ask. */
static int no_password(char *buf, int size, int rwflag, void *arg)
{
	return -1;
}

static int load_key(struct identity *i, const struct identity_pem *pem, struct identity_fault *f)
{
	BIO *bio = pem_bio(pem, IDENTITY_KEY);
	EVP_PKEY *key = bio == NULL ? NULL : PEM_read_bio_PrivateKey(bio, NULL, no_password, NULL);
	const X509 *cert = SSL_CTX_get0_certificate(i->context);
	bool fits = key != NULL && X509_check_private_key(cert, key) == 1;

	BIO_free(bio);
	if (key == NULL)
		return identity_fail(f, IDENTITY_KEY, "contains no unencrypted PEM private key");
	if (fits)
		fits = SSL_CTX_use_PrivateKey(i->context, key) == 1;
	EVP_PKEY_free(key);
	return fits ? 0
		    : identity_fail(f, IDENTITY_KEY, "does not match the certificate in 'cert'");
}

/* Does the CA vouch for the certificate in this role?  X509_V_OK, or why not. */
static int check_purpose(struct identity *i, struct wall_ns now, int purpose)
{
	X509 *cert = SSL_CTX_get0_certificate(i->context);
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	STACK_OF(X509) *chain = NULL;
	int why = X509_V_ERR_OUT_OF_MEM;

	SSL_CTX_get0_chain_certs(i->context, &chain);
	if (ctx != NULL &&
	    X509_STORE_CTX_init(ctx, SSL_CTX_get_cert_store(i->context), cert, chain) == 1) {
		X509_VERIFY_PARAM_set_time(X509_STORE_CTX_get0_param(ctx),
					   (time_t)(now.v / SEC_NS));
		X509_STORE_CTX_set_purpose(ctx, purpose);
		X509_STORE_CTX_set_verify_cb(ctx, trust_verify);
		why = X509_verify_cert(ctx) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(ctx);
	}
	for (int k = 0; why == X509_V_OK && k < sk_X509_num(X509_STORE_CTX_get0_chain(ctx)); k++) {
		uint64_t end = names_end_ns(sk_X509_value(X509_STORE_CTX_get0_chain(ctx), k));

		i->expires.v = end < i->expires.v ? end : i->expires.v;
	}
	X509_STORE_CTX_free(ctx);
	return why;
}

bool identity_try_list(struct identity *i, const void *crl, uint32_t bytes, struct wall_ns now)
{
	return trust_add_lists(i->context, crl, bytes) &&
	       check_purpose(i, now, X509_PURPOSE_SSL_SERVER) != X509_V_OK;
}

/* I1 */
static int check_cert(struct identity *i, const char *name, struct wall_ns now,
		      struct identity_fault *f)
{
	X509 *cert = SSL_CTX_get0_certificate(i->context);
	char names[NAMES_TEXT_BYTES];
	uint64_t end = names_end_ns(cert);
	int why = X509_V_OK;

	i->expires.v = end < i->expires.v ? end : i->expires.v;
	if (end <= now.v)
		return identity_fail(f, IDENTITY_CERT, "has expired; renew it");
	if (i->use != IDENTITY_USER)
		why = check_purpose(i, now, X509_PURPOSE_SSL_SERVER);
	if (why == X509_V_OK && i->use != IDENTITY_NBD && i->use != IDENTITY_ADMIN)
		why = check_purpose(i, now, X509_PURPOSE_SSL_CLIENT);
	if (why != X509_V_OK)
		return identity_fail(f, IDENTITY_CERT, "cannot be verified with the CA in 'ca': %s",
				     X509_verify_cert_error_string(why));
	if (name != NULL && !names_has(cert, name, false)) {
		names_text(cert, false, names);
		return identity_fail(f, IDENTITY_CERT,
				     "is issued to %s, but this machine's name is '%s'", names,
				     name);
	}
	ERR_clear_error();
	return 0;
}
