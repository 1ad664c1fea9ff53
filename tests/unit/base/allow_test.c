/* SPDX-License-Identifier: Apache-2.0 */
#include <check.h>
#include <string.h>

#include "engine/base/allow.h"
#include "tests/unit/base/base_test.h"

START_TEST(entries_are_names_networks_and_users)
{
	static const struct {
		const char *entry;
		enum allow_kind kind;
	} cases[] = {{"alice", ALLOW_NAME},
		     {"db-1.example", ALLOW_NAME},
		     {"a@b", ALLOW_NAME},
		     {"10.0.0.0/8", ALLOW_NETWORK},
		     {"10.0.0.7", ALLOW_NETWORK},
		     {"fd00::/8", ALLOW_NETWORK},
		     {"::1", ALLOW_NETWORK},
		     {"::", ALLOW_NETWORK},
		     {"1:2:3:4:5:6:7:8", ALLOW_NETWORK},
		     {"uid:1000", ALLOW_UID},
		     {"uid:", ALLOW_BAD},
		     {"uid:x", ALLOW_BAD},
		     {"10.0.0.0/33", ALLOW_BAD},
		     {"10.0.0/8", ALLOW_BAD},
		     {"10.0.0.0/", ALLOW_BAD},
		     {"1:2:3", ALLOW_BAD},
		     {"1::2::3", ALLOW_BAD},
		     {"12345::", ALLOW_BAD},
		     {"", ALLOW_BAD},
		     {"a b", ALLOW_BAD},
		     {"1:2:3:4:5:6:7:8:9", ALLOW_BAD},
		     {"1:2:3:4:5:6:7::8", ALLOW_BAD}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		ck_assert_msg(allow_kind(cases[i].entry) == cases[i].kind, "%s", cases[i].entry);
	ck_assert(allow_is_valid("") && allow_is_valid("alice,10.0.0.0/8,uid:0"));
	ck_assert(!allow_is_valid("alice,") && !allow_is_valid(",a") && !allow_is_valid("a,,b"));
}
END_TEST

START_TEST(addresses_are_in_networks_or_not)
{
	static const struct {
		const char *entry, *peer;
		bool fits;
	} cases[] = {{"10.0.0.0/8", "10.9.8.7:1234", true},
		     {"10.0.0.0/8", "11.0.0.1:1", false},
		     {"10.0.0.0/9", "10.127.0.1:1", true},
		     {"10.0.0.0/9", "10.128.0.1:1", false},
		     {"10.0.0.7", "10.0.0.7:1", true},
		     {"10.0.0.7", "10.0.0.70:1", false},
		     {"0.0.0.0/0", "1.2.3.4:1", true},
		     {"0.0.0.0/0", "[fd00::1]:1", false},
		     {"10.0.0.0/8", "[::ffff:10.1.2.3]:1", true},
		     {"fd00::/8", "[fdaa:1::2]:1", true},
		     {"fd00::/8", "[fe80::2]:1", false},
		     {"::1", "[::1]:1", true},
		     {"uid:1000", "unix:pid=3,uid=1000", true},
		     {"uid:100", "unix:pid=3,uid=1000", false},
		     {"uid:1000", "10.0.0.1:1", false},
		     {"alice", "10.0.0.1:1", false},
		     {"0.0.0.0/0", "unknown", false},
		     {"0.0.0.0/0", "unix:pid=3,uid=0", false}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		ck_assert_msg(allow_fits_peer(cases[i].entry, cases[i].peer) == cases[i].fits,
			      "%s %s", cases[i].entry, cases[i].peer);
}
END_TEST

START_TEST(root_is_listed_once)
{
	char list[ALLOW_ENTRY_BYTES];

	allow_root_and_user(0, list);
	ck_assert_str_eq(list, "uid:0");
	allow_root_and_user(UINT32_MAX, list);
	ck_assert_str_eq(list, "uid:0,uid:4294967295");
}
END_TEST

int main(void)
{
	const TTest *const tests[] = {
		entries_are_names_networks_and_users,
		addresses_are_in_networks_or_not,
		root_is_listed_once,
	};

	return base_test_run("base-allow", tests, 3);
}
