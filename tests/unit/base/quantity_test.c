/* SPDX-License-Identifier: Apache-2.0 */
/* Values as other tools print them, the reasons for rejecting ambiguous ones, and echoed text. */
#include <check.h>
#include <string.h>

#include "engine/base/allow.h"
#include "engine/base/quantity.h"
#include "engine/base/suggest.h"
#include "engine/base/types.h"
#include "engine/base/utf8.h"
#include "tests/unit/base/base_test.h"

typedef int parse_fn(const char *text, uint64_t *ret);

START_TEST(ordinary_spellings_have_exact_values)
{
	static const struct {
		parse_fn *parse;
		const char *text;
		uint64_t value;
	} rows[] = {
		{size_parse, "10GB", 10000000000},
		{size_parse, "10Gi", 10ull << 30},
		{size_parse, " 10 gib\n", 10ull << 30},
		{size_parse, "1.5T", 3ull << 39},
		{size_parse, ".5g", 1 << 29},
		{size_parse, "0.1k", 103},
		{size_parse, "129e6", 129000000},
		{size_parse, "1.5e+09", 1500000000},
		{size_parse, "1E", 1ull << 60},
		{size_parse, "0x1000", 4096},
		{size_parse, "4096.0", 4096},
		{size_parse, "1_000", 1000},
		{size_parse, "1G 512M", 3 << 29},
		{size_parse, "9007199254740993", 9007199254740993},
		{size_parse, "9.31 GiB (10000000000 bytes)", 10000000000},
		{rate_parse, "200MiB/s", 200 << 20},
		{rate_parse, "100 Mbit/s", 12500000},
		{rate_parse, "1Gbps", 125000000},
		{rate_parse, "50MBps", 50000000},
		{iops_parse, "1.5k", 1500},
		{iops_parse, "500/s", 500},
		{percent_parse, "12.5 %", 13},
		{duration_parse, "1h30m0s", 5400 * SEC_NS},
		{duration_parse, "1h 30min", 5400 * SEC_NS},
		{duration_parse, "1.5 hours", 5400 * SEC_NS},
		{duration_parse, "2w", 1209600 * SEC_NS},
		{duration_parse, "P1DT15M", 87300 * SEC_NS},
		{duration_parse_seconds, "30", 30 * SEC_NS},
		{duration_parse_seconds, "0.5", 500 * MS_NS},
	};

	for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
		uint64_t value = 0;

		ck_assert_msg(rows[i].parse(rows[i].text, &value) == 0 && value == rows[i].value,
			      "'%s'", rows[i].text);
	}
}
END_TEST

START_TEST(a_rejection_names_its_cause)
{
	static const struct {
		parse_fn *parse;
		const char *text, *cause;
	} rows[] = {
		{size_parse, "1,5G", "comma"},
		{size_parse, "-1G", "negative"},
		{size_parse, "16E", "too large"},
		{size_parse, "1e999999999999", "too large"},
		{size_parse, "", "empty"},
		{size_parse, "1.000", "other"},
		{rate_parse, "100Mb/s", "bits or bytes"},
		{rate_parse, "100mbps", "bits or bytes"},
		{rate_parse, "1G/h", "other"},
		{duration_parse, "10M", "ambiguous"},
		{duration_parse, "PT", "other"},
		{duration_parse_seconds, "1h30", "other"},
	};

	for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
		uint64_t value = 7;
		int rc = rows[i].parse(rows[i].text, &value);

		ck_assert_msg(rc < 0 && value == 7, "'%s'", rows[i].text);
		ck_assert_ptr_nonnull(
			strstr(quantity_problem(rows[i].text, rc, "other"), rows[i].cause));
	}
}
END_TEST

START_TEST(echoed_text_keeps_utf8_and_shows_control_characters)
{
	char shown[64];

	ck_assert(utf8_escape("Z\u00fcrich\n\x1b[0m\xc2\x9b\xff", shown, sizeof(shown)));
	ck_assert_str_eq(shown, "Z\u00fcrich\\n\\x1b[0m\\xc2\\x9b\\xff");
	ck_assert(!utf8_escape("Z\u00fc", shown, 3));
	ck_assert_str_eq(shown, "Z");
}
END_TEST

START_TEST(only_a_close_word_is_suggested)
{
	struct suggestion s = {.typed = "stauts"};

	suggestion_offer(&s, "scrub", 5);
	ck_assert_str_eq(s.hint, "");
	suggestion_offer(&s, "status", 6);
	ck_assert_str_eq(s.hint, "; did you mean 'status'?");
}
END_TEST

START_TEST(stored_allow_lists_keep_their_meaning)
{
	ck_assert(allow_is_mistyped_address("127.0.0.300") && allow_is_valid("127.0.0.300"));
	ck_assert(!allow_is_mistyped_address("db1.example") && !allow_is_mistyped_address("42"));
	ck_assert(allow_fits_peer("010.000.0.0/8", "10.1.2.3:1"));
}
END_TEST

int main(void)
{
	const TTest *const tests[] = {
		ordinary_spellings_have_exact_values,
		a_rejection_names_its_cause,
		echoed_text_keeps_utf8_and_shows_control_characters,
		only_a_close_word_is_suggested,
		stored_allow_lists_keep_their_meaning,
	};

	return base_test_run("base-quantity", tests, ARRAY_COUNT(tests));
}
