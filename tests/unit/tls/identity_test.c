/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/tls/identity_test.c: files that are refused before any connection, and certificates made here. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "tests/lib/test_main.h"
#include "tests/unit/tls/bench.h"

#define NOW ((struct wall_ns){1800000000ull * SEC_NS})
#define DAY_NS (86400 * SEC_NS)

static void expect(const char *ca, const char *cert, const char *key, struct wall_ns now,
		   enum identity_part part, const char *words)
{
	struct identity_fault fault = {.text = ""};
	struct identity *i = NULL;

	ck_assert_int_eq(identity_try(ca, cert, key, IDENTITY_LINK, "east", now, &i, &fault),
			 -ERR_CONFIG);
	ck_assert_ptr_null(i);
	ck_assert_int_eq(fault.part, part);
	ck_assert_msg(strstr(fault.text, words) != NULL, "'%s' is not in: %s", words, fault.text);
}

START_TEST(what_is_wrong_is_told_with_its_part)
{
	const struct certs *c = certs_make(NOW);

	expect("", c->east.cert, c->east.key, NOW, IDENTITY_CA, "no PEM certificate");
	expect(c->ca.cert, "text", c->east.key, NOW, IDENTITY_CERT, "no PEM certificate");
	expect(c->ca.cert, c->east.cert, c->east.cert, NOW, IDENTITY_KEY,
	       "no unencrypted PEM private key");
	expect(c->ca.cert, c->east.cert, c->west.key, NOW, IDENTITY_KEY, "does not match");
	expect(c->stranger_ca.cert, c->east.cert, c->east.key, NOW, IDENTITY_CERT,
	       "cannot be verified");
	expect(c->ca.cert, c->west.cert, c->west.key, NOW, IDENTITY_CERT,
	       "issued to 'west', but this machine's name is 'east'");
	expect(c->ca.cert, c->client.cert, c->client.key, NOW, IDENTITY_CERT, "purpose");
	expect(c->ca.cert, c->east.cert, c->east.key,
	       (struct wall_ns){NOW.v + PKI_CERT_DAYS * DAY_NS}, IDENTITY_CERT, "expired");
	expect(c->ca.cert, c->east.cert, c->east.key,
	       (struct wall_ns){NOW.v + PKI_CA_DAYS * DAY_NS}, IDENTITY_CA, "expired");
	expect(c->ca.cert, c->east.cert, c->east.key, (struct wall_ns){NOW.v - 2 * DAY_NS},
	       IDENTITY_CERT, "not yet valid");
}
END_TEST

START_TEST(a_good_one_tells_its_end)
{
	const struct certs *c = certs_make(NOW);
	struct identity *i = identity_of(&c->ca, &c->east, IDENTITY_LINK, NOW);

	ck_assert_uint_eq(identity_expires(i).v, NOW.v + PKI_CERT_DAYS * DAY_NS);
	identity_close(&i);
}
END_TEST

/* While a CA is replaced the file holds both. */
START_TEST(a_ca_file_may_hold_several)
{
	const struct certs *c = certs_make(NOW);
	struct identity_fault fault;
	struct identity *i = NULL;
	char both[2 * sizeof(c->ca.cert)];

	snprintf(both, sizeof(both), "%s%s", c->stranger_ca.cert, c->ca.cert);
	ck_assert_int_eq(identity_try(both, c->east.cert, c->east.key, IDENTITY_LINK, "east", NOW,
				      &i, &fault),
			 0);
	identity_close(&i);
}
END_TEST

START_TEST(no_certificate_outlives_its_ca)
{
	const struct certs *c = certs_make(NOW);
	struct pki_request r = {.kind = PKI_SITE, .name = "east"};
	struct wall_ns late = {NOW.v + (PKI_CA_DAYS - 10) * DAY_NS};
	struct identity *i;
	struct pki_pair pair;

	ck_assert_int_eq(pki_make_cert(&c->ca, &r, late, &pair), 0);
	i = identity_of(&c->ca, &pair, IDENTITY_LINK, late);
	ck_assert_uint_eq(identity_expires(i).v, late.v + 10 * DAY_NS);
	identity_close(&i);
	late.v += 11 * DAY_NS;
	ck_assert_int_eq(pki_make_cert(&c->ca, &r, late, &pair), -ERR_STALE);
	ck_assert_int_eq(pki_make_cert(&c->east, &r, NOW, &pair), -ERR_INVALID);
}
END_TEST

/* Else `pki client` would give a site's own key to people. */
START_TEST(a_sites_certificate_is_none_for_a_client_of_that_name)
{
	const struct certs *c = certs_make(NOW);
	struct pki_request site = {.kind = PKI_SITE, .name = "east"},
			   client = {.kind = PKI_CLIENT, .name = "east"};
	struct pki_pair people;
	struct wall_ns end;

	ck_assert(pki_fits(c->east.cert, &site, &end));
	ck_assert(!pki_fits(c->east.cert, &client, &end));
	ck_assert_int_eq(pki_make_cert(&c->ca, &client, NOW, &people), 0);
	ck_assert(pki_fits(people.cert, &client, &end));
	ck_assert(!pki_fits(people.cert, &site, &end));
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("tls-identity");
	TCase *t = tcase_create("files");

	tcase_add_test(t, what_is_wrong_is_told_with_its_part);
	tcase_add_test(t, a_good_one_tells_its_end);
	tcase_add_test(t, a_ca_file_may_hold_several);
	tcase_add_test(t, no_certificate_outlives_its_ca);
	tcase_add_test(t, a_sites_certificate_is_none_for_a_client_of_that_name);
	suite_add_tcase(s, t);
	return s;
}
