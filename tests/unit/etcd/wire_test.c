/* SPDX-License-Identifier: Apache-2.0 */
/* Requests and answers of etcd's gateway, and the documents kept there: also cut, huge, and of wrong types. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/daemon/etcd/base64.h"
#include "engine/daemon/etcd/value.h"
#include "engine/daemon/etcd/wire.h"
#include "tests/lib/test_main.h"
#include "tests/sim/prng.h"

#define HEADER \
	"\"header\":{\"cluster_id\":\"9\",\"member_id\":\"7\",\"revision\":\"12\",\"raft_term\":\"2\"}"

static int parse(const char *text, struct wire_answer **a)
{
	return wire_answer_parse(text, strlen(text), a);
}

START_TEST(base64_is_what_the_standard_says)
{
	static const char *const pairs[][2] = {{"", ""},
					       {"f", "Zg=="},
					       {"fo", "Zm8="},
					       {"foo", "Zm9v"},
					       {"foob", "Zm9vYg=="},
					       {"fooba", "Zm9vYmE="},
					       {"foobar", "Zm9vYmFy"}};
	static const char *const bad[] = {
		"Zg=", "Z", "Zg==Zg==", "Zh==", "Zm9=", "Zm 9", "====", "=Zm9", "Zm9v\n"};
	char *out, *text;
	size_t n;

	for (uint32_t i = 0; i < ARRAY_COUNT(pairs); i++) {
		text = base64_encode(pairs[i][0], strlen(pairs[i][0]));
		ck_assert_str_eq(text, pairs[i][1]);
		ck_assert_int_eq(base64_decode(text, strlen(text), &out, &n), 0);
		ck_assert_uint_eq(n, strlen(pairs[i][0]));
		ck_assert_str_eq(out, pairs[i][0]);
		free(out);
		free(text);
	}
	for (uint32_t i = 0; i < ARRAY_COUNT(bad); i++)
		ck_assert_msg(base64_decode(bad[i], strlen(bad[i]), &out, &n) == -ERR_CORRUPT,
			      "%s was taken", bad[i]);
}
END_TEST

START_TEST(a_transaction_says_what_must_hold)
{
	const struct wire_if ifs[] = {{.key = "k", .value = "v", .value_bytes = 1, .mod = 5},
				      {.key = "n"}};
	const struct wire_change changes[] = {{.key = "k", .value = "w", .value_bytes = 1},
					      {.key = "o"}};
	char *text = wire_txn(ifs, 2, changes, 2, "k");

	ck_assert_str_eq(
		text,
		"{\"compare\":[{\"key\":\"aw==\",\"result\":\"EQUAL\",\"target\":\"MOD\",\"mod_revision\":\"5\"},"
		"{\"key\":\"aw==\",\"result\":\"EQUAL\",\"target\":\"VALUE\",\"value\":\"dg==\"},"
		"{\"key\":\"bg==\",\"result\":\"EQUAL\",\"target\":\"VERSION\",\"version\":\"0\"}],"
		"\"success\":[{\"request_put\":{\"key\":\"aw==\",\"value\":\"dw==\"}},"
		"{\"request_delete_range\":{\"key\":\"bw==\"}}],"
		"\"failure\":[{\"request_range\":{\"key\":\"aw==\"}}]}");
	free(text);
	text = wire_range("/a/", 11);
	ck_assert_str_eq(text, "{\"key\":\"L2Ev\",\"range_end\":\"L2Ew\",\"sort_target\":\"MOD\","
			       "\"sort_order\":\"ASCEND\",\"min_mod_revision\":\"12\"}");
	free(text);
}
END_TEST

START_TEST(answers_are_taken_whole)
{
	struct wire_answer *a;

	ck_assert_int_eq(
		parse("{" HEADER
		      ",\"kvs\":[{\"key\":\"aw==\",\"mod_revision\":\"3\",\"value\":\"dg==\"}]}",
		      &a),
		0);
	ck_assert_uint_eq(a->revision, 12);
	ck_assert_uint_eq(a->kv_count, 1);
	ck_assert_str_eq(a->kv[0].value, "v");
	ck_assert_uint_eq(a->kv[0].mod, 3);
	wire_answer_free(&a);
	ck_assert_int_eq(
		parse("{" HEADER ",\"succeeded\":true,\"responses\":[{\"response_put\":{}}]}", &a),
		0);
	ck_assert(a->succeeded && a->kv_count == 0);
	wire_answer_free(&a);
	ck_assert_int_eq(
		parse("{" HEADER
		      ",\"responses\":[{\"response_range\":{\"kvs\":[{\"key\":\"aw==\",\"mod_revision\":\"3\"}]}}]}",
		      &a),
		0);
	ck_assert(!a->succeeded && a->kv_count == 1 && a->kv[0].value_bytes == 0);
	wire_answer_free(&a);
}
END_TEST

START_TEST(answers_that_are_none_are_refused)
{
	static const char *const bad[] = {
		"",
		"{",
		"null",
		"[]",
		"5",
		"\"x\"",
		"{}",
		"<html>",
		"{\"header\":5}",
		"{\"header\":{\"revision\":\"-1\"}}",
		"{\"header\":{\"revision\":\"99999999999999999999\"}}",
		"{\"header\":{\"revision\":true}}",
		"{" HEADER ",\"succeeded\":\"true\"}",
		"{" HEADER ",\"kvs\":{}}",
		"{" HEADER ",\"kvs\":[5]}",
		"{" HEADER ",\"kvs\":[{\"key\":\"aw==\"}]}",
		"{" HEADER ",\"kvs\":[{\"mod_revision\":\"3\"}]}",
		"{" HEADER ",\"kvs\":[{\"key\":\"aw=\",\"mod_revision\":\"3\"}]}",
		"{" HEADER ",\"kvs\":[{\"key\":\"YQBi\",\"mod_revision\":\"3\"}]}",
		"{" HEADER ",\"kvs\":[{\"key\":\"aw==\",\"value\":{},\"mod_revision\":\"3\"}]}",
		"{" HEADER ",\"errors\":[5]}",
		"{" HEADER ",\"token\":5}",
		"{" HEADER "," HEADER "}",
		"{" HEADER "} x",
	};
	static const char whole[] =
		"{" HEADER
		",\"kvs\":[{\"key\":\"aw==\",\"mod_revision\":\"3\",\"value\":\"dg==\"}]}";
	struct wire_answer *a = NULL;
	char *deep = malloc(1 << 20);

	for (uint32_t i = 0; i < ARRAY_COUNT(bad); i++)
		ck_assert_msg(parse(bad[i], &a) == -ERR_PROTOCOL, "%s was taken", bad[i]);
	for (size_t n = 0; n + 1 < sizeof(whole); n++)
		ck_assert_int_eq(wire_answer_parse(whole, n, &a), -ERR_PROTOCOL);
	memset(deep, '[', 1 << 20);
	ck_assert_int_eq(wire_answer_parse(deep, 1 << 20, &a), -ERR_PROTOCOL);
	free(deep);
	ck_assert_ptr_null(a);
}
END_TEST

START_TEST(refusals_are_told_in_one_line)
{
	static const char said[] = "{\"error\":\"etcdserver: user\\nname is empty\",\"code\":3}";
	char text[64];

	wire_refusal(said, strlen(said), text, sizeof(text));
	ck_assert_str_eq(text, "etcdserver: user name is empty");
	wire_refusal(said, strlen(said), text, 24);
	ck_assert_str_eq(text, "etcdserver: user name i");
	wire_refusal("404 page not found\n", 19, text, sizeof(text));
	ck_assert_str_eq(text, "the endpoint is not etcd: 404 page not found ");
}
END_TEST

static struct vg_view a_view(void)
{
	struct vg_view v = {
		.name = "pg",
		.cfg = 1ull << 33,
		.epoch = 3,
		.primary = 2,
		.primary_incarnation = UINT64_MAX,
		.content_generation = 1,
		.isr = 3,
		.site_count = 3,
		.site = {{.id = 1}, {.id = 2}, {.id = 19, .mode = VG_SITE_ASYNC}},
		.config = {.min_isr = 1, .history_bytes = UINT64_MAX, .strict_reads = 1}};

	memset(v.vg.b, 7, sizeof(v.vg.b));
	return v;
}

START_TEST(documents_come_back_as_they_were)
{
	const struct value_site sites[] = {{.id = 1, .name = "east", .commands = 3},
					   {.id = 2, .name = "west", .commands = 3}};
	struct vg_view v = a_view(), back;
	struct value_site site;
	char *text = value_group(&v, sites, 2);

	ck_assert_int_eq(value_group_read(text, strlen(text), &back), 0);
	ck_assert_int_eq(memcmp(&v, &back, sizeof(v)), 0);
	ck_assert_ptr_nonnull(strstr(text, "\"primary\": \"west\""));
	for (size_t n = 0; n < strlen(text); n++)
		ck_assert_int_eq(value_group_read(text, n, &back), -ERR_CORRUPT);
	free(text);
	v.flags = VG_FLAG_DELETED;
	text = value_group(&v, sites, 2);
	ck_assert_int_eq(value_group_read(text, strlen(text), &back), 0);
	ck_assert(uuid_equal(&v.vg, &back.vg) && back.flags == VG_FLAG_DELETED);
	free(text);
	text = value_site(&sites[1]);
	ck_assert_int_eq(value_site_read(text, strlen(text), &site), 0);
	ck_assert(strcmp(site.name, "west") == 0 && site.commands == 3);
	free(text);
}
END_TEST

/* Whatever happened to a document: it is refused, or says something that the state machine can hold. */
START_TEST(damaged_documents_do_no_harm)
{
	struct vg_view v = a_view(), back;
	char *text = value_group(&v, NULL, 0);
	size_t bytes = strlen(text);
	struct value_site site;
	struct prng rng;

	prng_init(&rng, 5, 0);
	for (uint32_t i = 0; i < 20000; i++) {
		size_t at = prng_below(&rng, bytes);
		char was = text[at];

		text[at] = (char)prng_below(&rng, 256);
		if (value_group_read(text, bytes, &back) == 0 &&
		    (back.flags & VG_FLAG_DELETED) == 0)
			ck_assert(back.isr != 0 && vg_in_isr(&back, back.primary));
		(void)!value_site_read(text, bytes, &site);
		text[at] = was;
	}
	free(text);
	ck_assert_int_eq(value_site_read("{\"name\": \"a b\", \"commands\": 1}", 30, &site),
			 -ERR_CORRUPT);
	ck_assert_int_eq(value_site_read("{\"name\": \"ab\", \"commands\": -1}", 30, &site),
			 -ERR_CORRUPT);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("etcd wire");
	TCase *t = tcase_create("wire");

	tcase_add_test(t, base64_is_what_the_standard_says);
	tcase_add_test(t, a_transaction_says_what_must_hold);
	tcase_add_test(t, answers_are_taken_whole);
	tcase_add_test(t, answers_that_are_none_are_refused);
	tcase_add_test(t, refusals_are_told_in_one_line);
	tcase_add_test(t, documents_come_back_as_they_were);
	tcase_add_test(t, damaged_documents_do_no_harm);
	suite_add_tcase(s, t);
	return s;
}
