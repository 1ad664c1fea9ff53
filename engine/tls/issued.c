/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizing what a CA has signed: its certificates, and the records of machines.
 *
 * The signature of a record covers a fixed prefix and the record.  No DER structure begins with that prefix,
 * so a record can never pass for a certificate or a revocation list.
 */
#include "engine/tls/issued.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "engine/tls/pki_x509.h"

#define RECORD_PREFIX "twinshore machine record\n"
#define SIGNATURE_BYTES_MAX 1024U
#define DAY_S 86400

static bool is_issued(X509 *ca, X509 *cert)
{
	return ca != NULL && cert != NULL && X509_cmp(cert, ca) != 0 &&
	       X509_verify(cert, X509_get0_pubkey(ca)) == 1;
}

char *pki_take_text(BIO *bio)
{
	char *data = NULL;
	long bytes = bio != NULL ? BIO_get_mem_data(bio, &data) : -1;
	char *text = bytes >= 0 ? strndup(bytes != 0 ? data : "", (size_t)bytes) : NULL;

	BIO_free(bio);
	ERR_clear_error();
	return text;
}

bool issued_read(const char *ca, const char *cert, struct issued *ret)
{
	X509 *issuer = pki_read_cert(ca), *x = pki_read_cert(cert);
	BIO *bio = BIO_new(BIO_s_mem());
	int days, seconds;
	bool good;

	*ret = (struct issued){0};
	good = bio != NULL && is_issued(issuer, x) &&
	       ASN1_TIME_diff(&days, &seconds, X509_get0_notBefore(x), X509_get0_notAfter(x)) ==
		       1 &&
	       i2a_ASN1_INTEGER(bio, X509_get0_serialNumber(x)) > 0 &&
	       BIO_read(bio, ret->serial, sizeof(ret->serial) - 1) > 0 && BIO_pending(bio) == 0 &&
	       PEM_write_bio_X509(bio, x) == 1 &&
	       BIO_read(bio, ret->text, sizeof(ret->text) - 1) > 0 && BIO_pending(bio) == 0;
	if (good) {
		X509_NAME_get_text_by_NID(X509_get_subject_name(x), NID_commonName, ret->name,
					  sizeof(ret->name));
		ret->end_s = (int64_t)(names_end_ns(x) / SEC_NS);
		ret->begin_s = ret->end_s - (int64_t)days * DAY_S - seconds;
	} else {
		*ret = (struct issued){0};
	}
	BIO_free(bio);
	X509_free(x);
	X509_free(issuer);
	ERR_clear_error();
	return good;
}

bool issued_has_key(const char *cert, const char *key)
{
	BIO *bio = BIO_new_mem_buf(key, -1);
	EVP_PKEY *pair =
		bio != NULL ? PEM_read_bio_PrivateKey(bio, NULL, NULL, (char[]){""}) : NULL;
	EVP_PKEY_CTX *context = pair != NULL ? EVP_PKEY_CTX_new(pair, NULL) : NULL;
	X509 *x = pki_read_cert(cert);
	/* The first check compares only the public halves. */
	bool has = x != NULL && context != NULL && X509_check_private_key(x, pair) == 1 &&
		   EVP_PKEY_pairwise_check(context) == 1;

	X509_free(x);
	EVP_PKEY_CTX_free(context);
	EVP_PKEY_free(pair);
	BIO_free(bio);
	ERR_clear_error();
	return has;
}

char *issued_serials(const char *ca, const char *certs)
{
	BIO *in = BIO_new_mem_buf(certs, -1), *out = in != NULL ? BIO_new(BIO_s_mem()) : NULL;
	X509 *issuer = pki_read_cert(ca);

	for (X509 *x; out != NULL && (x = PEM_read_bio_X509(in, NULL, NULL, NULL)) != NULL;
	     X509_free(x))
		if (is_issued(issuer, x) && i2a_ASN1_INTEGER(out, X509_get0_serialNumber(x)) > 0)
			BIO_puts(out, " ");
	for (const char *at = certs;
	     out != NULL && (at = strstr(at, ISSUED_SERIAL_LINE)) != NULL;) {
		at += strlen(ISSUED_SERIAL_LINE);
		if (BIO_write(out, at, (int)strspn(at, "0123456789ABCDEF")) > 0)
			BIO_puts(out, " ");
	}
	X509_free(issuer);
	BIO_free(in);
	return pki_take_text(out);
}

char *issued_sign(const struct pki_pair *ca, const char *line)
{
	unsigned char signature[SIGNATURE_BYTES_MAX];
	char hex[2 * SIGNATURE_BYTES_MAX + 1], *document = NULL;
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	size_t bytes = sizeof(signature);
	EVP_PKEY *key = NULL;
	X509 *issuer = NULL;

	if (context == NULL || !pki_read_ca(ca, &issuer, &key) ||
	    EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key) != 1 ||
	    EVP_DigestSignUpdate(context, RECORD_PREFIX, strlen(RECORD_PREFIX)) != 1 ||
	    EVP_DigestSignUpdate(context, line, strlen(line)) != 1 ||
	    EVP_DigestSignFinal(context, signature, &bytes) != 1 ||
	    OPENSSL_buf2hexstr_ex(hex, sizeof(hex), NULL, signature, bytes, '\0') != 1 ||
	    asprintf(&document, "%s\n%s", line, hex) < 0)
		document = NULL;
	EVP_MD_CTX_free(context);
	EVP_PKEY_free(key);
	X509_free(issuer);
	ERR_clear_error();
	return document;
}

bool issued_verify(const char *ca, const char *document)
{
	unsigned char signature[SIGNATURE_BYTES_MAX];
	const char *end = strchr(document, '\n');
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	X509 *issuer = pki_read_cert(ca);
	size_t bytes;
	bool good =
		end != NULL && context != NULL && issuer != NULL &&
		OPENSSL_hexstr2buf_ex(signature, sizeof(signature), &bytes, end + 1, '\0') == 1 &&
		EVP_DigestVerifyInit(context, NULL, EVP_sha256(), NULL, X509_get0_pubkey(issuer)) ==
			1 &&
		EVP_DigestVerifyUpdate(context, RECORD_PREFIX, strlen(RECORD_PREFIX)) == 1 &&
		EVP_DigestVerifyUpdate(context, document, (size_t)(end - document)) == 1 &&
		EVP_DigestVerifyFinal(context, signature, bytes) == 1;

	EVP_MD_CTX_free(context);
	X509_free(issuer);
	ERR_clear_error();
	return good;
}
