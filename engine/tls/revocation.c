/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The revocation list of `twinshore pki`.
 *
 * The list is its own database: a new one copies the entries of the previous one, after checking its signature,
 * and has the next CRL number.  Nobody reissues it on a schedule, so it is valid as long as the CA.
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

static bool copy_entries(X509_CRL *crl, X509_CRL *previous)
{
	STACK_OF(X509_REVOKED) *entries = previous != NULL ? X509_CRL_get_REVOKED(previous) : NULL;

	for (int i = 0; i < sk_X509_REVOKED_num(entries); i++) {
		X509_REVOKED *copy = X509_REVOKED_dup(sk_X509_REVOKED_value(entries, i));

		if (copy == NULL || X509_CRL_add0_revoked(crl, copy) != 1) {
			X509_REVOKED_free(copy);
			return false;
		}
	}
	return true;
}

static bool add_entry(X509_CRL *crl, X509 *cert, ASN1_TIME *when, struct revocation *r)
{
	X509_REVOKED *entry;

	r->found++;
	if (X509_CRL_get0_by_serial(crl, &entry, X509_get0_serialNumber(cert)) != 0)
		return true;
	r->added++;
	entry = X509_REVOKED_new();
	if (entry != NULL &&
	    X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(cert)) == 1 &&
	    X509_REVOKED_set_revocationDate(entry, when) == 1 &&
	    X509_CRL_add0_revoked(crl, entry) == 1)
		return true;
	X509_REVOKED_free(entry);
	return false;
}

static bool add_entries(X509_CRL *crl, X509 *ca, const char *certs, ASN1_TIME *when,
			struct revocation *r)
{
	BIO *bio = BIO_new_mem_buf(certs, -1);
	bool good = bio != NULL;

	for (X509 *cert; good && (cert = PEM_read_bio_X509(bio, NULL, NULL, NULL)) != NULL;) {
		if (X509_cmp(cert, ca) != 0 && X509_verify(cert, X509_get0_pubkey(ca)) == 1)
			good = add_entry(crl, cert, when, r);
		X509_free(cert);
	}
	BIO_free(bio);
	return good;
}

static bool add_extensions(X509_CRL *crl, X509 *ca, X509_CRL *previous)
{
	ASN1_INTEGER *last = previous != NULL
				     ? X509_CRL_get_ext_d2i(previous, NID_crl_number, NULL, NULL)
				     : NULL;
	ASN1_INTEGER *number = ASN1_INTEGER_new();
	X509_EXTENSION *key_id;
	X509V3_CTX context;
	bool good;

	X509V3_set_ctx(&context, ca, NULL, NULL, crl, 0);
	key_id = X509V3_EXT_conf_nid(NULL, &context, NID_authority_key_identifier, "keyid,issuer");
	good = key_id != NULL && number != NULL && X509_CRL_add_ext(crl, key_id, -1) == 1 &&
	       ASN1_INTEGER_set(number, ASN1_INTEGER_get(last) + 1) == 1 &&
	       X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, 0, 0) == 1;
	X509_EXTENSION_free(key_id);
	ASN1_INTEGER_free(number);
	ASN1_INTEGER_free(last);
	return good;
}

static char *crl_write(X509_CRL *crl)
{
	BIO *bio = BIO_new(BIO_s_mem());
	char *data, *text = NULL;

	if (bio != NULL && PEM_write_bio_X509_CRL(bio, crl) == 1) {
		long bytes = BIO_get_mem_data(bio, &data);

		text = strndup(data, (size_t)bytes);
	}
	BIO_free(bio);
	return text;
}

static int issue(X509 *ca, EVP_PKEY *key, X509_CRL *previous, const char *certs, time_t now,
		 struct revocation *ret)
{
	ASN1_TIME *when = ASN1_TIME_set(NULL, now - CLOCK_SKEW_S);
	X509_CRL *crl = X509_CRL_new();

	if (when != NULL && crl != NULL && X509_CRL_set_version(crl, X509_CRL_VERSION_2) == 1 &&
	    X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca)) == 1 &&
	    X509_CRL_set1_lastUpdate(crl, when) == 1 &&
	    X509_CRL_set1_nextUpdate(crl, X509_get0_notAfter(ca)) == 1 &&
	    copy_entries(crl, previous) && add_entries(crl, ca, certs, when, ret) &&
	    add_extensions(crl, ca, previous) && X509_CRL_sign(crl, key, EVP_sha256()) > 0)
		ret->crl = crl_write(crl);
	X509_CRL_free(crl);
	ASN1_TIME_free(when);
	return ret->crl != NULL ? 0 : -ERR_IO;
}

int revocation_add(const struct pki_pair *ca, const char *crl, const char *certs,
		   struct wall_ns now, struct revocation *ret)
{
	X509_CRL *previous = crl != NULL ? crl_read(crl) : NULL;
	EVP_PKEY *key = NULL;
	X509 *issuer = NULL;
	int rc;

	*ret = (struct revocation){0};
	if (!pki_read_ca(ca, &issuer, &key))
		rc = -ERR_INVALID;
	else if (crl != NULL && (previous == NULL || X509_CRL_verify(previous, key) != 1))
		rc = -ERR_CORRUPT;
	else
		rc = issue(issuer, key, previous, certs, (time_t)(now.v / SEC_NS), ret);
	X509_CRL_free(previous);
	X509_free(issuer);
	EVP_PKEY_free(key);
	ERR_clear_error();
	return rc;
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
