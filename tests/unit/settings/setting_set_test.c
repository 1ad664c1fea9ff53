/* SPDX-License-Identifier: Apache-2.0 */
/* Merging sets of cluster settings, including what a faulty site could send. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/daemon/settings/setting_set.h"
#include "engine/tls/revocation.h"
#include "tests/lib/test_main.h"

#define SITES 4

static const struct wall_ns now = {1800000000 * SEC_NS};
static struct pki_pair ca;

static struct pem_text text_of(char *text)
{
	return (struct pem_text){text, strlen(text)};
}

static int absorb(struct setting_set *set, const Adm__Settings *news)
{
	static const Adm__Settings none = ADM__SETTINGS__INIT;
	struct setting_set merged;
	int rc = setting_set_merge(set->list != NULL ? set->list : &none, news, text_of(ca.cert),
				   &merged);

	if (rc == 0) {
		setting_set_free(set);
		*set = merged;
	}
	return rc;
}

/* An empty value deletes the setting. */
static int put(struct setting_set *set, const char *name, uint64_t version, const char *key,
	       const char *value)
{
	Adm__SettingField field = ADM__SETTING_FIELD__INIT, *fields = &field;
	Adm__Setting setting = ADM__SETTING__INIT, *settings = &setting;
	Adm__Settings one = ADM__SETTINGS__INIT;

	field.name = (char *)key;
	field.value = (ProtobufCBinaryData){strlen(value), (uint8_t *)value};
	setting.name = (char *)name;
	setting.version = version;
	setting.fields = &fields;
	setting.n_fields = value[0] != '\0';
	one.settings = &settings;
	one.n_settings = 1;
	return absorb(set, &one);
}

START_TEST(sites_converge_on_the_highest_version_in_any_order)
{
	static const char *const names[] = {"future.kind", "policy.a", "webhook"};
	static const char *const values[] = {"", "x", "y", "longer"};
	struct setting_set sites[SITES] = {0};
	uint64_t highest[ARRAY_COUNT(names)] = {0};
	unsigned seed = (unsigned)_i;

	for (size_t step = 0; step < 24; step++) {
		size_t which = step % ARRAY_COUNT(names);
		uint64_t version = 1 + (uint64_t)(rand_r(&seed) % 3); /* so that many tie */

		ck_assert_int_eq(put(&sites[step % SITES], names[which], version, "document",
				     values[rand_r(&seed) % 4]),
				 0);
		highest[which] = version > highest[which] ? version : highest[which];
		ck_assert_int_eq(absorb(&sites[rand_r(&seed) % SITES], sites[step % SITES].list),
				 0);
	}
	for (int i = 0; i < 2 * SITES; i++)
		ck_assert_int_eq(absorb(&sites[(i + 1) % SITES], sites[i % SITES].list), 0);
	for (size_t i = 0; i < ARRAY_COUNT(names); i++)
		ck_assert_uint_eq(setting_find(sites[0].list, names[i])->version, highest[i]);
	for (int i = SITES; i-- > 0; setting_set_free(&sites[i])) {
		ck_assert_uint_eq(sites[i].image.bytes, sites[0].image.bytes);
		ck_assert_mem_eq(sites[i].image.data, sites[0].image.data, sites[0].image.bytes);
	}
}
END_TEST

static char *list_number(const struct pki_pair *issuer, int number)
{
	char *crl = NULL;

	while (number-- > 0) {
		char *previous = crl;

		ck_assert_int_eq(revocation_issue(issuer,
						  &(struct revocation_request){previous, NULL, ""},
						  now, &crl),
				 0);
		free(previous);
	}
	return crl;
}

START_TEST(no_version_lets_an_older_foreign_or_deleted_list_win)
{
	char issuer[CRL_ISSUER_BYTES], name[SETTING_NAME_BYTES], *current, *rival;
	struct setting_set ours = {0}, theirs = {0};
	struct pki_pair other;

	ck_assert_int_eq(pki_make_ca("Twinshore CA", now, &ca), 0);
	ck_assert_int_eq(pki_make_ca("Twinshore CA", now, &other), 0);
	current = list_number(&ca, 2);
	rival = _i == 0 ? list_number(&ca, 1) : _i == 1 ? list_number(&other, 3) : strdup("");
	ck_assert_ptr_null(crl_check(text_of(current), text_of(ca.cert), issuer));
	snprintf(name, sizeof(name), SETTING_CRL "%s", issuer);
	ck_assert_int_eq(put(&ours, name, 1, "crl", current), 0);
	ck_assert_int_eq(put(&theirs, name, 99, "crl", rival), 0);
	ck_assert_int_eq(absorb(&ours, theirs.list), 0);
	ck_assert_int_eq(absorb(&theirs, ours.list), 0);
	ck_assert_uint_eq(setting_find(ours.list, name)->version, 1);
	ck_assert_uint_eq(setting_find(theirs.list, name)->version, 1);
	setting_set_free(&ours);
	setting_set_free(&theirs);
	free(current);
	free(rival);
}
END_TEST

START_TEST(records_and_other_settings_are_measured_apart)
{
	struct setting_set set = {0};
	size_t others;

	ck_assert_int_eq(put(&set, "webhook", 1, "url", "x"), 0);
	others = set.image.bytes;
	ck_assert_int_eq(put(&set, SETTING_SITE "east", 1, "document", "{}"), 0);
	ck_assert_int_eq(put(&set, SETTING_MACHINE "east", 1, "document", "{}"), 0);
	ck_assert_uint_eq(setting_set_part_bytes(&set, false), others);
	ck_assert_uint_eq(setting_set_part_bytes(&set, true), set.image.bytes - others);
	setting_set_free(&set);
}
END_TEST

START_TEST(a_name_that_is_no_file_name_is_refused)
{
	static const char *const names[] = {"", "..", "target.a/b", "/webhook", "../targets/x"};
	struct setting_set set = {0};

	for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
		ck_assert_int_eq(put(&set, names[i], 1, "key", "x"), -ERR_CORRUPT);
		ck_assert_int_eq(put(&set, "webhook", 1, names[i], "x"), -ERR_CORRUPT);
	}
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("settings");
	TCase *c = tcase_create("settings");

	tcase_add_loop_test(c, sites_converge_on_the_highest_version_in_any_order, 0, 16);
	tcase_add_loop_test(c, no_version_lets_an_older_foreign_or_deleted_list_win, 0, 3);
	tcase_add_test(c, records_and_other_settings_are_measured_apart);
	tcase_add_test(c, a_name_that_is_no_file_name_is_refused);
	suite_add_tcase(suite, c);
	return suite;
}
