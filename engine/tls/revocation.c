/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The revocation list of `twinshore pki`.
 *
 * The list is its own database: a new one copies its entries from the previous ones, after checking their signatures,
 * and has a higher CRL number.  Nobody reissues it on a schedule, so it is valid as long as the CA.
 */
#include "engine/tls/revocation.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/tls/pki_x509.h"

#define CLOCK_SKEW_S 86400

static X509_CRL *crl_read(const char *text)
{
	BIO *bio = BIO_new_mem_buf(text, -1);
	X509_CRL *crl = bio != NULL ? PEM_read_bio_X509_CRL(bio, NULL, NULL, NULL) : NULL;

	BIO_free(bio);
	return crl;
}

static bool add_entry(X509_CRL *crl, X509_CRL *previous[2], ASN1_INTEGER *serial, ASN1_TIME *when)
{
	X509_REVOKED *old = NULL, *entry;

	for (int i = 0; i < 2 && old == NULL; i++)
		if (previous[i] != NULL)
			X509_CRL_get0_by_serial(previous[i], &old, serial);
	entry = old != NULL ? X509_REVOKED_dup(old) : X509_REVOKED_new();
	if (entry != NULL &&
	    (old != NULL || (X509_REVOKED_set_serialNumber(entry, serial) == 1 &&
			     X509_REVOKED_set_revocationDate(entry, when) == 1)) &&
	    X509_CRL_add0_revoked(crl, entry) == 1)
		return true;
	X509_REVOKED_free(entry);
	return false;
}

static bool add_entries(X509_CRL *crl, X509_CRL *previous[2], const char *serials, ASN1_TIME *when)
{
	bool good = true;

	while (good && *serials != '\0') {
		BIGNUM *number = NULL;
		int digits = BN_hex2bn(&number, serials);
		ASN1_INTEGER *serial = digits > 0 ? BN_to_ASN1_INTEGER(number, NULL) : NULL;

		good = serial != NULL && serials[digits] == ' ' &&
		       add_entry(crl, previous, serial, when);
		serials += digits + 1;
		ASN1_INTEGER_free(serial);
		BN_free(number);
	}
	return good;
}

static long number_of(X509_CRL *crl)
{
	ASN1_INTEGER *number =
		crl != NULL ? X509_CRL_get_ext_d2i(crl, NID_crl_number, NULL, NULL) : NULL;
	long value = ASN1_INTEGER_get(number);

	ASN1_INTEGER_free(number);
	return value;
}

static bool add_extensions(X509_CRL *crl, X509 *ca, X509_CRL *previous[2])
{
	long last = number_of(previous[number_of(previous[1]) > number_of(previous[0]) ? 1 : 0]);
	ASN1_INTEGER *number = ASN1_INTEGER_new();
	X509_EXTENSION *key_id;
	X509V3_CTX context;
	bool good;

	X509V3_set_ctx(&context, ca, NULL, NULL, crl, 0);
	key_id = X509V3_EXT_conf_nid(NULL, &context, NID_authority_key_identifier, "keyid,issuer");
	good = key_id != NULL && number != NULL && X509_CRL_add_ext(crl, key_id, -1) == 1 &&
	       ASN1_INTEGER_set(number, last + 1) == 1 &&
	       X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, 0, 0) == 1;
	X509_EXTENSION_free(key_id);
	ASN1_INTEGER_free(number);
	return good;
}

static char *crl_write(X509_CRL *crl)
{
	BIO *bio = BIO_new(BIO_s_mem());

	if (bio != NULL && PEM_write_bio_X509_CRL(bio, crl) == 1)
		return pki_take_text(bio);
	BIO_free(bio);
	return NULL;
}

static int issue(X509 *ca, EVP_PKEY *key, X509_CRL *previous[2], const char *serials, time_t now,
		 char **ret)
{
	ASN1_TIME *when = ASN1_TIME_set(NULL, now - CLOCK_SKEW_S);
	X509_CRL *crl = X509_CRL_new();

	if (when != NULL && crl != NULL && X509_CRL_set_version(crl, X509_CRL_VERSION_2) == 1 &&
	    X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca)) == 1 &&
	    X509_CRL_set1_lastUpdate(crl, when) == 1 &&
	    X509_CRL_set1_nextUpdate(crl, X509_get0_notAfter(ca)) == 1 &&
	    add_entries(crl, previous, serials, when) && add_extensions(crl, ca, previous) &&
	    X509_CRL_sign(crl, key, EVP_sha256()) > 0)
		*ret = crl_write(crl);
	X509_CRL_free(crl);
	ASN1_TIME_free(when);
	return *ret != NULL ? 0 : -ERR_IO;
}

int revocation_issue(const struct pki_pair *ca, const struct revocation_request *r,
		     struct wall_ns now, char **ret)
{
	const char *texts[2] = {r->crl, r->other};
	X509_CRL *previous[2] = {NULL};
	EVP_PKEY *key = NULL;
	X509 *issuer = NULL;
	int rc = pki_read_ca(ca, &issuer, &key) ? 0 : -ERR_INVALID;

	*ret = NULL;
	for (int i = 0; i < 2 && rc == 0; i++) {
		previous[i] = texts[i] != NULL ? crl_read(texts[i]) : NULL;
		if (texts[i] != NULL &&
		    (previous[i] == NULL || X509_CRL_verify(previous[i], key) != 1))
			rc = -ERR_CORRUPT;
	}
	if (rc == 0)
		rc = issue(issuer, key, previous, r->serials, (time_t)(now.v / SEC_NS), ret);
	X509_CRL_free(previous[0]);
	X509_CRL_free(previous[1]);
	X509_free(issuer);
	EVP_PKEY_free(key);
	ERR_clear_error();
	return rc;
}

char *revocation_serials(const char *text)
{
	X509_CRL *crl = crl_read(text);
	STACK_OF(X509_REVOKED) *entries = crl != NULL ? X509_CRL_get_REVOKED(crl) : NULL;
	BIO *out = BIO_new(BIO_s_mem());

	for (int i = 0; out != NULL && i < sk_X509_REVOKED_num(entries); i++)
		if (i2a_ASN1_INTEGER(out, X509_REVOKED_get0_serialNumber(
						  sk_X509_REVOKED_value(entries, i))) > 0)
			BIO_puts(out, " ");
	X509_CRL_free(crl);
	return pki_take_text(out);
}

bool revocation_lists(const char *crl_text, const char *cert_text)
{
	X509_CRL *crl = crl_read(crl_text);
	X509 *cert = pki_read_cert(cert_text);
	X509_REVOKED *entry;
	bool listed = crl != NULL && cert != NULL && X509_CRL_get0_by_cert(crl, &entry, cert) == 1;

	X509_CRL_free(crl);
	X509_free(cert);
	ERR_clear_error();
	return listed;
}
