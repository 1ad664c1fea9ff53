/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Judging a revocation list that someone else has issued.
 *
 * The issuer is found by the signature, because the CAs of different clusters have the same name.
 * Lists are ordered by their CRL numbers, then by their dates, and then by their lengths.
 */
#include "engine/tls/crl.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "engine/tls/names.h"

typedef STACK_OF(X509_INFO) pem_blocks;

static pem_blocks *blocks_read(struct pem_text text)
{
	BIO *bio = BIO_new_mem_buf(text.data, (int)text.bytes);
	pem_blocks *blocks = bio != NULL ? PEM_X509_INFO_read_bio(bio, NULL, NULL, NULL) : NULL;

	BIO_free(bio);
	return blocks;
}

static void blocks_free(pem_blocks *a, pem_blocks *b)
{
	sk_X509_INFO_pop_free(a, X509_INFO_free);
	sk_X509_INFO_pop_free(b, X509_INFO_free);
	ERR_clear_error();
}

/* A text with anything else in it, such as a private key, must not be distributed. */
static X509_CRL *only_list(const pem_blocks *blocks)
{
	const X509_INFO *info =
		sk_X509_INFO_num(blocks) == 1 ? sk_X509_INFO_value(blocks, 0) : NULL;

	return info != NULL && info->x509 == NULL && info->x_pkey == NULL ? info->crl : NULL;
}

static X509 *signer_of(X509_CRL *crl, const pem_blocks *cas)
{
	for (int i = 0; i < sk_X509_INFO_num(cas); i++) {
		X509 *ca = sk_X509_INFO_value(cas, i)->x509;

		if (ca != NULL &&
		    X509_NAME_cmp(X509_get_subject_name(ca), X509_CRL_get_issuer(crl)) == 0 &&
		    X509_CRL_verify(crl, X509_get0_pubkey(ca)) == 1)
			return ca;
	}
	return NULL;
}

const char *crl_check(struct pem_text crl, struct pem_text cas, char ret_issuer[CRL_ISSUER_BYTES])
{
	pem_blocks *given = blocks_read(crl), *trusted = blocks_read(cas);
	X509_CRL *list = only_list(given);
	X509 *signer = list != NULL ? signer_of(list, trusted) : NULL;
	unsigned char digest[EVP_MAX_MD_SIZE] = {0};
	const char *why = NULL;

	if (list == NULL)
		why = "expected exactly one revocation list in PEM format, and nothing else";
	else if (signer == NULL || X509_pubkey_digest(signer, EVP_sha256(), digest, NULL) != 1)
		why = "it is signed by another CA than those in tls.ca";
	else if (X509_CRL_get_ext_by_NID(list, NID_delta_crl, -1) >= 0)
		why = "it is a delta CRL; publish the complete list";
	for (size_t i = 0; i < CRL_ISSUER_BYTES / 2; i++)
		snprintf(ret_issuer + 2 * i, 3, "%02x", digest[i]);
	blocks_free(given, trusted);
	return why;
}

size_t crl_count(struct pem_text crls)
{
	pem_blocks *given = blocks_read(crls);
	size_t count = 0;

	for (int i = 0; i < sk_X509_INFO_num(given); i++)
		count += sk_X509_INFO_value(given, i)->crl != NULL;
	blocks_free(given, NULL);
	return count;
}

bool crl_has_foreign(struct pem_text crls, struct pem_text cas)
{
	pem_blocks *given = blocks_read(crls), *trusted = blocks_read(cas);
	bool found = false;

	for (int i = 0; i < sk_X509_INFO_num(given); i++) {
		X509_CRL *list = sk_X509_INFO_value(given, i)->crl;

		found |= list != NULL && signer_of(list, trusted) == NULL;
	}
	blocks_free(given, trusted);
	return found;
}

static int compare_lists(X509_CRL *a, X509_CRL *b)
{
	ASN1_INTEGER *x = X509_CRL_get_ext_d2i(a, NID_crl_number, NULL, NULL);
	ASN1_INTEGER *y = X509_CRL_get_ext_d2i(b, NID_crl_number, NULL, NULL);
	int order = x != NULL && y != NULL ? ASN1_INTEGER_cmp(x, y) : (x != NULL) - (y != NULL);

	ASN1_INTEGER_free(x);
	ASN1_INTEGER_free(y);
	if (order == 0)
		order = ASN1_TIME_compare(X509_CRL_get0_lastUpdate(a), X509_CRL_get0_lastUpdate(b));
	return order != 0 ? order
			  : sk_X509_REVOKED_num(X509_CRL_get_REVOKED(a)) -
				    sk_X509_REVOKED_num(X509_CRL_get_REVOKED(b));
}

int crl_compare(struct pem_text a, struct pem_text b)
{
	pem_blocks *first = blocks_read(a), *second = blocks_read(b);
	X509_CRL *x = only_list(first), *y = only_list(second);
	int order = x != NULL && y != NULL ? compare_lists(x, y) : (x != NULL) - (y != NULL);

	blocks_free(first, second);
	return order;
}

static void describe_entry(X509_CRL *list, const X509_REVOKED *entry, const pem_blocks *certs,
			   char ret[NAMES_TEXT_BYTES])
{
	BIGNUM *number = ASN1_INTEGER_to_BN(X509_REVOKED_get0_serialNumber(entry), NULL);
	char *hex = number != NULL ? BN_bn2hex(number) : NULL;

	snprintf(ret, NAMES_TEXT_BYTES, "serial %s", hex != NULL ? hex : "unknown");
	OPENSSL_free(hex);
	BN_free(number);
	for (int i = 0; i < sk_X509_INFO_num(certs); i++) {
		X509 *cert = sk_X509_INFO_value(certs, i)->x509;

		if (cert != NULL &&
		    ASN1_INTEGER_cmp(X509_get0_serialNumber(cert),
				     X509_REVOKED_get0_serialNumber(entry)) == 0 &&
		    X509_NAME_cmp(X509_get_issuer_name(cert), X509_CRL_get_issuer(list)) == 0)
			names_text(cert, false, ret);
	}
}

size_t crl_dropped(struct pem_text before, struct pem_text after, const struct crl_visitor *visitor)
{
	pem_blocks *first = blocks_read(before), *second = blocks_read(after);
	pem_blocks *certs = visitor != NULL ? blocks_read(visitor->certs) : NULL;
	X509_CRL *earlier = only_list(first), *later = only_list(second);
	STACK_OF(X509_REVOKED) *entries = earlier != NULL ? X509_CRL_get_REVOKED(earlier) : NULL;
	char name[NAMES_TEXT_BYTES];
	size_t count = 0;

	for (int i = 0; i < sk_X509_REVOKED_num(entries); i++) {
		X509_REVOKED *entry = sk_X509_REVOKED_value(entries, i), *kept;

		if (later != NULL &&
		    X509_CRL_get0_by_serial(later, &kept, X509_REVOKED_get0_serialNumber(entry)) ==
			    1)
			continue;
		count++;
		if (visitor == NULL)
			continue;
		describe_entry(earlier, entry, certs, name);
		visitor->visit(visitor->arg, name);
	}
	blocks_free(first, second);
	blocks_free(certs, NULL);
	return count;
}

bool pem_has_certificate(struct pem_text text)
{
	pem_blocks *given = blocks_read(text);
	bool found = false;

	for (int i = 0; i < sk_X509_INFO_num(given); i++)
		found |= sk_X509_INFO_value(given, i)->x509 != NULL;
	blocks_free(given, NULL);
	return found;
}
