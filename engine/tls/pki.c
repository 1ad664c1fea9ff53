/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/tls/pki.c
 * Purpose.     X.509 certificates that OpenSSL, GnuTLS and Go all take: EC P-256, SHA-256.
 * Invariants.  P1  Only a site's certificate has DNS names (names.c, A1).
 * Failure.     Anything OpenSSL refuses is lack of memory or of randomness.
 */
#include "engine/tls/pki.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/tls/names.h"
#include "engine/tls/pki_x509.h"
#include "engine/tls/principal.h"

#define DAY_S 86400

static X509 *cert_begin(const char *name, EVP_PKEY *key, struct wall_ns now, uint32_t days);
static bool cert_extend(X509 *cert, X509 *issuer, int nid, const char *value);
static bool cert_name_site(X509 *cert, const struct pki_request *r);
static int pair_write(X509 *cert, EVP_PKEY *key, struct pki_pair *ret);

int pki_make_ca(const char *name, struct wall_ns now, struct pki_pair *ret)
{
	EVP_PKEY *key = EVP_EC_gen("P-256");
	X509 *cert = key == NULL ? NULL : cert_begin(name, key, now, PKI_CA_DAYS);
	int rc = -ERR_IO;

	if (cert != NULL && X509_set_issuer_name(cert, X509_get_subject_name(cert)) == 1 &&
	    cert_extend(cert, cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
	    cert_extend(cert, cert, NID_key_usage, "critical,keyCertSign,cRLSign") &&
	    cert_extend(cert, cert, NID_subject_key_identifier, "hash") &&
	    X509_sign(cert, key, EVP_sha256()) > 0)
		rc = pair_write(cert, key, ret);
	X509_free(cert);
	EVP_PKEY_free(key);
	ERR_clear_error();
	return rc;
}

static bool cert_fill(X509 *cert, X509 *issuer, const struct pki_request *r)
{
	const ASN1_TIME *end = X509_get0_notAfter(issuer);
	char role[64];

	snprintf(role, sizeof(role), "URI:" PRINCIPAL_ROLE_URI "%s", admin_role_name(r->role));
	if (ASN1_TIME_compare(X509_get0_notAfter(cert), end) > 0 &&
	    X509_set1_notAfter(cert, end) != 1)
		return false;
	return X509_set_issuer_name(cert, X509_get_subject_name(issuer)) == 1 &&
	       cert_extend(cert, issuer, NID_basic_constraints, "critical,CA:FALSE") &&
	       cert_extend(cert, issuer, NID_key_usage, "critical,digitalSignature") &&
	       cert_extend(cert, issuer, NID_ext_key_usage,
			   r->kind == PKI_SITE ? "serverAuth,clientAuth" : "clientAuth") &&
	       cert_extend(cert, issuer, NID_subject_key_identifier, "hash") &&
	       cert_extend(cert, issuer, NID_authority_key_identifier, "keyid") &&
	       (r->role == ADMIN_ROLE_NONE ||
		cert_extend(cert, issuer, NID_subject_alt_name, role)) &&
	       (r->kind != PKI_SITE || cert_name_site(cert, r)); /* P1 */
}

int pki_make_cert(const struct pki_pair *ca, const struct pki_request *request, struct wall_ns now,
		  struct pki_pair *ret)
{
	EVP_PKEY *ca_key = NULL, *key = NULL;
	X509 *ca_cert = NULL, *cert = NULL;
	time_t at = (time_t)(now.v / SEC_NS);
	int rc = -ERR_INVALID;

	if (!pki_read_ca(ca, &ca_cert, &ca_key))
		goto out;
	rc = -ERR_STALE;
	if (X509_cmp_time(X509_get0_notAfter(ca_cert), &at) <= 0)
		goto out;
	rc = -ERR_IO;
	key = EVP_EC_gen("P-256");
	cert = key == NULL ? NULL : cert_begin(request->name, key, now, PKI_CERT_DAYS);
	if (cert != NULL && cert_fill(cert, ca_cert, request) &&
	    X509_sign(cert, ca_key, EVP_sha256()) > 0)
		rc = pair_write(cert, key, ret);
out:
	X509_free(cert);
	EVP_PKEY_free(key);
	X509_free(ca_cert);
	EVP_PKEY_free(ca_key);
	ERR_clear_error();
	return rc;
}

static X509 *cert_begin(const char *name, EVP_PKEY *key, struct wall_ns now, uint32_t days)
{
	X509 *cert = X509_new();
	BIGNUM *serial = BN_new();
	time_t at = (time_t)(now.v / SEC_NS) - DAY_S;
	bool good = cert != NULL && serial != NULL && X509_set_version(cert, 2) == 1 &&
		    BN_rand(serial, 127, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
		    BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(cert)) != NULL &&
		    ASN1_TIME_set(X509_getm_notBefore(cert), at) != NULL &&
		    ASN1_TIME_adj(X509_getm_notAfter(cert), at, (int)days + 1, 0) != NULL &&
		    X509_set_pubkey(cert, key) == 1 &&
		    X509_NAME_add_entry_by_NID(X509_get_subject_name(cert), NID_commonName,
					       MBSTRING_UTF8, (const unsigned char *)name, -1, -1,
					       0) == 1;

	BN_free(serial);
	if (good)
		return cert;
	X509_free(cert);
	return NULL;
}

static bool cert_extend(X509 *cert, X509 *issuer, int nid, const char *value)
{
	X509_EXTENSION *e;
	X509V3_CTX ctx;
	bool good;

	X509V3_set_ctx(&ctx, issuer, cert, NULL, NULL, 0);
	e = X509V3_EXT_conf_nid(NULL, &ctx, nid, value);
	good = e != NULL && X509_add_ext(cert, e, -1) == 1;
	X509_EXTENSION_free(e);
	return good;
}

/* An IP address as such, anything else as a DNS name. */
static bool names_add(GENERAL_NAMES *names, const char *text, bool may_be_ip)
{
	ASN1_OCTET_STRING *ip = may_be_ip ? a2i_IPADDRESS(text) : NULL;
	ASN1_IA5STRING *dns = ip == NULL ? ASN1_IA5STRING_new() : NULL;
	GENERAL_NAME *n = GENERAL_NAME_new();

	if (n != NULL && ip != NULL) {
		GENERAL_NAME_set0_value(n, GEN_IPADD, ip);
	} else if (n != NULL && dns != NULL && ASN1_STRING_set(dns, text, -1) == 1) {
		GENERAL_NAME_set0_value(n, GEN_DNS, dns);
	} else {
		ASN1_STRING_free(ip);
		ASN1_STRING_free(dns);
		GENERAL_NAME_free(n);
		return false;
	}
	if (sk_GENERAL_NAME_push(names, n) > 0)
		return true;
	GENERAL_NAME_free(n);
	return false;
}

static bool cert_name_site(X509 *cert, const struct pki_request *r)
{
	GENERAL_NAMES *names = sk_GENERAL_NAME_new_null();
	bool good = names != NULL && names_add(names, r->name, false);

	for (uint32_t i = 0; good && i < r->address_count; i++)
		if (strcmp(r->addresses[i], r->name) != 0)
			good = names_add(names, r->addresses[i], true);
	good = good &&
	       X509_add1_ext_i2d(cert, NID_subject_alt_name, names, 0, X509V3_ADD_DEFAULT) == 1;
	GENERAL_NAMES_free(names);
	return good;
}

X509 *pki_read_cert(const char *pem)
{
	BIO *b = BIO_new_mem_buf(pem, -1);
	X509 *x = b == NULL ? NULL : PEM_read_bio_X509(b, NULL, NULL, NULL);

	BIO_free(b);
	return x;
}

/* False if it is neither a host name nor an IP address that fits. */
static bool address_text(const GENERAL_NAME *n, char text[NAMES_HOST_BYTES])
{
	if (n->type == GEN_IPADD && (n->d.ip->length == 4 || n->d.ip->length == 16))
		return inet_ntop(n->d.ip->length == 4 ? AF_INET : AF_INET6, n->d.ip->data, text,
				 NAMES_HOST_BYTES) != NULL;
	return n->type == GEN_DNS && snprintf(text, NAMES_HOST_BYTES, "%.*s", n->d.dNSName->length,
					      n->d.dNSName->data) == n->d.dNSName->length &&
	       n->d.dNSName->length < (int)NAMES_HOST_BYTES;
}

bool pki_describe(const char *cert, struct pki_request *r, char hosts[][NAMES_HOST_BYTES])
{
	X509 *x = pki_read_cert(cert);
	GENERAL_NAMES *names = x != NULL ? X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL) : NULL;
	bool good = x != NULL && X509_check_ca(x) == 0 && names_has(x, r->name, true);

	r->kind = good && names_has(x, r->name, false) ? PKI_SITE : PKI_CLIENT;
	r->role = good ? principal_role(x) : ADMIN_ROLE_NONE;
	for (int i = 0; good && r->kind == PKI_SITE && i < sk_GENERAL_NAME_num(names); i++) {
		char text[NAMES_HOST_BYTES];

		good = address_text(sk_GENERAL_NAME_value(names, i), text);
		if (!good || strcmp(text, r->name) == 0)
			continue;
		good = r->address_count < PKI_ADDRESSES_MAX;
		if (good) {
			r->addresses[r->address_count] = hosts[r->address_count];
			memcpy(hosts[r->address_count++], text, sizeof(text));
		}
	}
	GENERAL_NAMES_free(names);
	X509_free(x);
	ERR_clear_error();
	return good;
}

bool pki_client_name(const char *cert, char *ret, uint32_t bytes)
{
	X509 *x = pki_read_cert(cert);
	GENERAL_NAMES *names = x != NULL ? X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL) : NULL;
	bool found = x != NULL &&
		     X509_NAME_get_text_by_NID(X509_get_subject_name(x), NID_commonName, ret, (int)bytes) > 0 &&
		     names_has(x, ret, true);

	for (int i = 0; !found && i < sk_GENERAL_NAME_num(names); i++) {
		char text[NAMES_HOST_BYTES];

		found = address_text(sk_GENERAL_NAME_value(names, i), text) && names_has(x, text, false) &&
			snprintf(ret, bytes, "%s", text) < (int)bytes;
	}
	GENERAL_NAMES_free(names);
	X509_free(x);
	ERR_clear_error();
	return found;
}

bool pki_fits(const char *cert, const struct pki_request *r, struct wall_ns *ret_end)
{
	X509 *x = pki_read_cert(cert);
	bool fits = x != NULL && names_has(x, r->name, false) == (r->kind == PKI_SITE) && /* P1 */
		    names_has(x, r->name, true) && principal_role(x) == r->role;

	for (uint32_t i = 0; fits && i < r->address_count; i++)
		fits = X509_check_ip_asc(x, r->addresses[i], 0) == 1 ||
		       names_has(x, r->addresses[i], false);
	ret_end->v = x == NULL ? 0 : names_end_ns(x);
	X509_free(x);
	ERR_clear_error();
	return fits;
}

/* Everything in b as text; false: it does not fit. */
static bool bio_take(BIO *b, char *text, size_t bytes)
{
	int n = BIO_read(b, text, (int)bytes - 1);

	text[n > 0 ? n : 0] = '\0';
	return n > 0 && BIO_pending(b) == 0;
}

static int pair_write(X509 *cert, EVP_PKEY *key, struct pki_pair *ret)
{
	BIO *b = BIO_new(BIO_s_mem());
	bool good = b != NULL && PEM_write_bio_X509(b, cert) == 1 &&
		    bio_take(b, ret->cert, sizeof(ret->cert)) &&
		    PEM_write_bio_PrivateKey(b, key, NULL, NULL, 0, NULL, NULL) == 1 &&
		    bio_take(b, ret->key, sizeof(ret->key));

	BIO_free(b);
	return good ? 0 : -ERR_NOMEM;
}

bool pki_read_ca(const struct pki_pair *pair, X509 **ret_cert, EVP_PKEY **ret_key)
{
	BIO *cert = BIO_new_mem_buf(pair->cert, -1), *key = BIO_new_mem_buf(pair->key, -1);

	if (cert != NULL && key != NULL) {
		*ret_cert = PEM_read_bio_X509(cert, NULL, NULL, NULL);
		*ret_key = PEM_read_bio_PrivateKey(key, NULL, NULL, NULL);
	}
	BIO_free(cert);
	BIO_free(key);
	return *ret_cert != NULL && *ret_key != NULL && X509_check_ca(*ret_cert) != 0 &&
	       X509_check_private_key(*ret_cert, *ret_key) == 1;
}
