/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/node/certs_test.c: the files of the section tls, real ones in a folder. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "engine/config/certs.h"
#include "engine/tls/pki.h"
#include "tests/lib/test_main.h"

#define ALONE "site: east\nstore: /s\n"
#define SITES                                                                                 \
	"sites: [{name: east, address: '10.0.0.1:1'}, {name: west, address: '10.0.1.1:1'}]\n" \
	"quorum: {state: /q, members: [{name: east, address: '10.0.0.1:2'}, "                 \
	"{name: west, address: '10.0.1.1:2'}, {name: w, address: '10.0.2.1:2'}]}\n"

static char dir[] = "/tmp/ts-certs-XXXXXX";

static void file_write(const char *name, const char *text)
{
	char path[64];
	FILE *f;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	f = fopen(path, "w");
	ck_assert_ptr_nonnull(f);
	fputs(text, f);
	fclose(f);
}

static void pair_write(const char *name, const struct pki_pair *p)
{
	char file[32];

	snprintf(file, sizeof(file), "%s.pem", name);
	file_write(file, p->cert);
	snprintf(file, sizeof(file), "%s.key", name);
	file_write(file, p->key);
}

static void setup(void)
{
	struct wall_ns now = {(uint64_t)time(NULL) * SEC_NS},
		       past = {now.v - (PKI_CERT_DAYS + 2) * 86400 * SEC_NS};
	struct pki_request r = {.kind = PKI_SITE, .name = "east"};
	struct pki_pair ca, pair;

	ck_assert_ptr_nonnull(mkdtemp(dir));
	ck_assert_int_eq(pki_make_ca("CA", past, &ca), 0);
	pair_write("ca", &ca);
	ck_assert_int_eq(pki_make_cert(&ca, &r, now, &pair), 0);
	pair_write("east", &pair);
	ck_assert_int_eq(pki_make_cert(&ca, &r, past, &pair), 0);
	pair_write("old", &pair);
	r.name = "west";
	ck_assert_int_eq(pki_make_cert(&ca, &r, now, &pair), 0);
	pair_write("west", &pair);
}

static void teardown(void)
{
	static const char *const names[] = {"ca", "east", "old", "west"};
	char path[64];

	for (uint32_t i = 0; i < ARRAY_COUNT(names) * 2; i++) {
		snprintf(path, sizeof(path), "%s/%s.%s", dir, names[i / 2], i % 2 ? "pem" : "key");
		unlink(path);
	}
	rmdir(dir);
	memcpy(dir, "/tmp/ts-certs-XXXXXX", sizeof(dir));
}

/* "" when it is good. */
static const char *try(const char *before, const char *ca, const char *cert, const char *key)
{
	static struct config_error e;
	struct config c;
	char text[1024];

	snprintf(text, sizeof(text), "%stls:\n  ca: %s/%s\n  cert: %s/%s\n  key: %s/%s\n", before,
		 dir, ca, dir, cert, dir, key);
	e.text[0] = '\0';
	if (config_parse("f", text, strlen(text), CONFIG_SITE, &c, &e) == 0)
		ck_assert_str_eq(e.text, "");
	else
		ck_assert_str_ne(e.text, "");
	return e.text;
}

static void expect(const char *error, const char *where, const char *file, const char *what)
{
	char full[256];

	snprintf(full, sizeof(full), "f:%s: %s/%s %s", where, dir, file, what);
	ck_assert_msg(strstr(error, full) == error, "got:  %s\nwant: %s", error, full);
}

START_TEST(good_files_are_enough_for_other_machines)
{
	ck_assert_str_eq(try(ALONE, "ca.pem", "east.pem", "east.key"), "");
	ck_assert_str_eq(try(ALONE SITES, "ca.pem", "east.pem", "east.key"), "");
}
END_TEST

START_TEST(a_bad_file_is_named_with_its_line_and_key)
{
	expect(try(ALONE SITES, "ca.pem", "none.pem", "east.key"), "7: tls.cert", "none.pem",
	       "does not exist");
	expect(try(ALONE SITES, "ca.key", "east.pem", "east.key"), "6: tls.ca", "ca.key",
	       "contains no PEM certificate");
	expect(try(ALONE SITES, "ca.pem", "east.pem", "west.key"), "8: tls.key", "west.key",
	       "does not match");
	expect(try(ALONE SITES, "ca.pem", "west.pem", "west.key"), "7: tls.cert", "west.pem",
	       "is issued to 'west', but this machine's name is 'east'");
	expect(try(ALONE SITES, "ca.pem", "old.pem", "old.key"), "7: tls.cert", "old.pem",
	       "has expired");
	expect(try(ALONE SITES, "east.pem", "east.pem", "east.key"), "7: tls.cert", "east.pem",
	       "cannot be verified");
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("certs");
	TCase *t = tcase_create("files");

	tcase_add_checked_fixture(t, setup, teardown);
	tcase_add_test(t, good_files_are_enough_for_other_machines);
	tcase_add_test(t, a_bad_file_is_named_with_its_line_and_key);
	suite_add_tcase(s, t);
	return s;
}
