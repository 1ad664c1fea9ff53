/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which certificates are trusted.
 *
 * The CA file holds any number of root or intermediate certificates, and may hold revocation lists.
 * A certificate on a list is refused.  A CA without a list revokes nothing, and an outdated list
 * still applies: a missed CRL refresh must not take replication and the quorum down.
 *
 * We look up serial numbers ourselves.  OpenSSL's CRL check consults only one list of an issuer, and rejects
 * every certificate if it dislikes that list: for its scope, an extension, the key usage of the CA, or
 * because another CA of the same name has signed it.  Here a list can only refuse what it names.
 */
#include "engine/tls/trust.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "engine/tls/names.h"
#include "engine/tls/principal.h"

#define ADVERTISED_CAS_MAX 32 /* with more, none is named and clients choose a certificate freely */

typedef STACK_OF(X509_INFO) bundle;

static bundle *bundle_read(const void *text, uint32_t bytes)
{
	BIO *bio = BIO_new_mem_buf(text, (int)bytes);
	bundle *b = bio != NULL ? PEM_X509_INFO_read_bio(bio, NULL, NULL, NULL) : NULL;

	BIO_free(bio);
	return b;
}

static bool bundle_has_issuer(const bundle *b, X509 *cert)
{
	for (int i = 0; i < sk_X509_INFO_num(b); i++) {
		X509 *issuer = sk_X509_INFO_value(b, i)->x509;

		if (issuer != NULL && X509_check_issued(issuer, cert) == X509_V_OK)
			return true;
	}
	return false;
}

static int add_cas(SSL_CTX *context, const bundle *b, struct wall_ns *expires)
{
	X509_STORE *store = SSL_CTX_get_cert_store(context);
	int count = 0;

	for (int i = 0; i < sk_X509_INFO_num(b); i++) {
		X509 *cert = sk_X509_INFO_value(b, i)->x509;

		if (cert == NULL)
			continue;
		count += X509_STORE_add_cert(store, cert);
		if (names_end_ns(cert) > expires->v)
			expires->v = names_end_ns(cert);
		if (sk_X509_INFO_num(b) <= ADVERTISED_CAS_MAX)
			SSL_CTX_add_client_CA(context, cert);
		/* Otherwise chains run to the root, so that its list can revoke an intermediate. */
		if (X509_check_ca(cert) != 0 && !bundle_has_issuer(b, cert))
			X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
	}
	return count;
}

static int add_crls(SSL_CTX *context, const bundle *b)
{
	X509_STORE *store = SSL_CTX_get_cert_store(context);
	int count = 0;

	for (int i = 0; i < sk_X509_INFO_num(b); i++)
		if (sk_X509_INFO_value(b, i)->crl != NULL)
			count += X509_STORE_add_crl(store, sk_X509_INFO_value(b, i)->crl);
	return count;
}

bool trust_add_lists(SSL_CTX *context, const void *text, uint32_t bytes)
{
	bundle *crls = bundle_read(text, bytes);
	int count = add_crls(context, crls);

	sk_X509_INFO_pop_free(crls, X509_INFO_free);
	ERR_clear_error();
	return count > 0;
}

const char *trust_load(SSL_CTX *context, const struct identity_pem *pem,
		       struct wall_ns *ret_expires)
{
	bundle *cas = bundle_read(pem->text[IDENTITY_CA], pem->bytes[IDENTITY_CA]);
	const char *why = NULL;

	ret_expires->v = 0;
	if (cas == NULL)
		why = "contains a malformed PEM block";
	else if (add_cas(context, cas, ret_expires) == 0)
		why = "contains no PEM certificate";
	else
		add_crls(context, cas);
	sk_X509_INFO_pop_free(cas, X509_INFO_free);
	if (why == NULL && pem->crl[IDENTITY_CRL_OWN] != NULL &&
	    !trust_add_lists(context, pem->crl[IDENTITY_CRL_OWN], pem->crl_bytes[IDENTITY_CRL_OWN]))
		why = "cannot be used: the CRL file contains no valid revocation list in PEM format";
	ERR_clear_error();
	return why;
}

static bool is_on_any_list(X509_STORE_CTX *store, STACK_OF(X509) * chain, int depth)
{
	X509 *cert = sk_X509_value(chain, depth);
	X509 *issuer = depth + 1 < sk_X509_num(chain) ? sk_X509_value(chain, depth + 1) : cert;
	STACK_OF(X509_CRL) *lists = X509_STORE_CTX_get1_crls(store, X509_get_issuer_name(cert));
	X509_REVOKED *entry;
	bool listed = false;

	ERR_set_mark(); /* a foreign signature is no error of the connection */
	for (int i = 0; i < sk_X509_CRL_num(lists); i++)
		listed |=
			X509_CRL_get0_by_cert(sk_X509_CRL_value(lists, i), &entry, cert) == 1 &&
			X509_CRL_verify(sk_X509_CRL_value(lists, i), X509_get0_pubkey(issuer)) == 1;
	ERR_pop_to_mark();
	sk_X509_CRL_pop_free(lists, X509_CRL_free);
	return listed;
}

int trust_verify(int good, X509_STORE_CTX *store)
{
	if (good != 1 || !is_on_any_list(store, X509_STORE_CTX_get0_chain(store),
					 X509_STORE_CTX_get_error_depth(store)))
		return good;
	X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REVOKED);
	return 0;
}

int trust_recheck(SSL_CTX *context, const SSL *connection)
{
	STACK_OF(X509) *chain = SSL_get0_verified_chain(connection);
	X509_STORE_CTX *store = X509_STORE_CTX_new();
	int verdict = X509_V_ERR_OUT_OF_MEM;

	if (store != NULL &&
	    X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(context), NULL, NULL) == 1)
		verdict = X509_V_OK;
	for (int depth = 0; verdict == X509_V_OK && depth < sk_X509_num(chain); depth++)
		if (is_on_any_list(store, chain, depth))
			verdict = X509_V_ERR_CERT_REVOKED;
	X509_STORE_CTX_free(store);
	return verdict;
}

/* OpenSSL checks only the role in this handshake.  A site has both, and NBD clients have one. */
int trust_verify_site(X509_STORE_CTX *store)
{
	X509 *cert = X509_STORE_CTX_get_current_cert(store);
	const uint32_t both = XKU_SSL_SERVER | XKU_SSL_CLIENT;

	if (cert != NULL && (X509_get_extended_key_usage(cert) & both) == both &&
	    principal_role(cert) == ADMIN_ROLE_NONE)
		return 1;
	X509_STORE_CTX_set_error(store, X509_V_ERR_INVALID_PURPOSE);
	return 0;
}

int trust_verify_nbd_client(X509_STORE_CTX *store)
{
	if (principal_role(X509_STORE_CTX_get0_cert(store)) != ADMIN_ROLE_VIEWER)
		return 1;
	X509_STORE_CTX_set_error(store, X509_V_ERR_INVALID_PURPOSE);
	return 0;
}
