/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admin roles in certificates.
 *
 * A role is a URI among the alternative names, and the common name identifies its holder.  Admin
 * and site certificates exclude each other: one that is valid for servers has no admin rights, and
 * one with a role is not a site (trust.c).  A client's certificate without a role is identified too,
 * for the requests of services.
 */
#include "engine/tls/principal.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "engine/base/utf8.h"
#include "engine/tls/tls_conn.h"
#include "engine/tls/trust.h"

static bool names_role(const GENERAL_NAMES *names, enum admin_role role)
{
	char uri[64];
	int bytes = snprintf(uri, sizeof(uri), PRINCIPAL_ROLE_URI "%s", admin_role_name(role));

	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
		const GENERAL_NAME *n = sk_GENERAL_NAME_value(names, i);

		if (n->type == GEN_URI && ASN1_STRING_length(n->d.ia5) == bytes &&
		    memcmp(ASN1_STRING_get0_data(n->d.ia5), uri, (size_t)bytes) == 0)
			return true;
	}
	return false;
}

enum admin_role principal_role(const X509 *cert)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	enum admin_role least = ADMIN_ROLE_NONE;

	for (enum admin_role role = ADMIN_ROLE_ADMIN; role != ADMIN_ROLE_NONE; role--)
		if (names_role(names, role))
			least = role;
	GENERAL_NAMES_free(names);
	return least;
}

/* Returns X509_V_OK or a verification error. */
static int verify_now(const struct tls_conn *c, X509 *cert)
{
	X509_STORE *trusted = SSL_CTX_get_cert_store(identity_context(c->tls->identity));
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	int verdict = X509_V_ERR_OUT_OF_MEM;

	if (ctx != NULL &&
	    X509_STORE_CTX_init(ctx, trusted, cert, SSL_get_peer_cert_chain(c->ssl)) == 1) {
		X509_STORE_CTX_set_time(ctx, 0,
					(time_t)(clock_wall(c->tls->env->clock).v / SEC_NS));
		X509_STORE_CTX_set_purpose(ctx, X509_PURPOSE_SSL_CLIENT);
		X509_STORE_CTX_set_verify_cb(ctx, trust_verify);
		verdict = X509_verify_cert(ctx) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(ctx);
	}
	X509_STORE_CTX_free(ctx);
	ERR_clear_error();
	return verdict;
}

const char *principal_identify(struct net_conn *conn, struct admin_principal *ret)
{
	const struct tls_conn *c = container_of(conn, struct tls_conn, conn);
	X509 *cert = SSL_get0_peer_certificate(c->ssl);
	char name[sizeof(ret->name)] = "";
	int verdict;

	memset(ret, 0, sizeof(*ret));
	if (cert == NULL)
		return "no certificate was presented";
	X509_NAME_get_text_by_NID(X509_get_subject_name(cert), NID_commonName, name, sizeof(name));
	utf8_escape(name, ret->name, sizeof(ret->name));
	verdict = verify_now(c, cert);
	if (verdict != X509_V_OK)
		return X509_verify_cert_error_string(verdict);
	if ((X509_get_extended_key_usage(cert) & XKU_SSL_SERVER) != 0)
		return "a certificate that is valid for servers cannot be used for administration";
	if (name[0] == '\0')
		return "the certificate has no common name";
	ret->role = principal_role(cert);
	return NULL;
}
