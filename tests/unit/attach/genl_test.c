/* SPDX-License-Identifier: Apache-2.0 */
/* Messages to a part of the kernel: their bytes, and which of its answers counts. */
#include <errno.h>
#include <linux/genetlink.h>
#include <linux/nbd-netlink.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/test_main.h"
#include "tools/lib/attach/device.h"
#include "tools/lib/attach/driver.h"
#include "tools/lib/attach/genl.h"

static const struct nlattr *attr_at(const struct genl_message *m, size_t at)
{
	return (const struct nlattr *)(const void *)(m->bytes + at);
}

START_TEST(attributes_follow_each_other_in_fours_and_nests_have_the_length_of_what_is_in_them)
{
	size_t at = NLMSG_HDRLEN + GENL_HDRLEN;
	struct genl_message m;
	uint32_t v;

	genl_begin(&m, 40, 3);
	mnl_attr_put_strz(&m.head, 1, "ab");
	device_socket(&m, 0x01020304);
	mnl_attr_put_u64(&m.head, 4, 5);
	ck_assert_uint_eq(m.head.nlmsg_type, 40);
	ck_assert_uint_eq(m.bytes[NLMSG_HDRLEN], 3);
	ck_assert_uint_eq(attr_at(&m, at)->nla_len, 4 + 3);
	ck_assert_str_eq((const char *)m.bytes + at + 4, "ab");
	at += 8;
	ck_assert_uint_eq(attr_at(&m, at)->nla_type, 7 | NLA_F_NESTED);
	ck_assert_uint_eq(attr_at(&m, at)->nla_len, 4 + 4 + 8);
	ck_assert_uint_eq(attr_at(&m, at + 4)->nla_len, 4 + 8);
	ck_assert_uint_eq(attr_at(&m, at + 8)->nla_type, 1);
	memcpy(&v, m.bytes + at + 12, sizeof(v));
	ck_assert_uint_eq(v, 0x01020304);
	at += 16;
	ck_assert_uint_eq(attr_at(&m, at)->nla_len, 4 + 8);
	ck_assert_uint_eq(m.head.nlmsg_len, at + 12);
}
END_TEST

static void answer(int fd, uint16_t type, int error)
{
	struct {
		struct nlmsghdr head;
		struct nlmsgerr error;
	} a = {.head = {.nlmsg_len = sizeof(a), .nlmsg_type = type}, .error = {.error = error}};

	ck_assert_int_eq(send(fd, &a, sizeof(a), 0), sizeof(a));
}

/* The nbd driver says which device it has made, and then that all is well.  Both belong to one message. */
START_TEST(the_verdict_is_the_last_answer)
{
	struct genl_message m;
	int ends[2];

	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends), 0);
	answer(ends[1], 40, 0);
	answer(ends[1], NLMSG_ERROR, 0);
	answer(ends[1], NLMSG_ERROR, -EBUSY);
	genl_begin(&m, 40, 1);
	ck_assert_int_eq(genl_exchange(ends[0], &m), 0);
	genl_begin(&m, 40, 3);
	ck_assert_int_eq(genl_exchange(ends[0], &m), -EBUSY);
	close(ends[0]);
	close(ends[1]);
}
END_TEST

START_TEST(the_kernel_resolves_a_family)
{
	int family, fd = genl_open("nlctrl", &family);

	ck_assert_int_ge(fd, 0);
	ck_assert_int_eq(family, GENL_ID_CTRL);
	close(fd);
	ck_assert_int_eq(genl_open("no-such-family", &family), -ENOENT);
}
END_TEST

/* Whatever the version of the running kernel is. */
START_TEST(direct_devices_need_a_driver_that_knows_backend_identifiers)
{
	char reason[DIRECT_REASON_BYTES] = "";
	struct genl_message m;
	int ends[2];

	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends), 0);
	genl_begin(&m, GENL_ID_CTRL, CTRL_CMD_NEWFAMILY);
	mnl_attr_put_u32(&m.head, CTRL_ATTR_MAXATTR, NBD_ATTR_DEVICE_LIST + (uint32_t)_i);
	ck_assert_int_eq(send(ends[1], &m, m.head.nlmsg_len, 0), m.head.nlmsg_len);
	answer(ends[1], NLMSG_ERROR, 0);
	ck_assert_int_eq(driver_check_features(ends[0], reason) == 0, _i > 0);
	ck_assert_int_eq(strstr(reason, "omit --direct") != NULL, _i == 0);
	close(ends[0]);
	close(ends[1]);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("attach genl");
	TCase *t = tcase_create("genl");

	tcase_add_test(
		t,
		attributes_follow_each_other_in_fours_and_nests_have_the_length_of_what_is_in_them);
	tcase_add_test(t, the_verdict_is_the_last_answer);
	tcase_add_test(t, the_kernel_resolves_a_family);
	tcase_add_loop_test(t, direct_devices_need_a_driver_that_knows_backend_identifiers, 0, 3);
	suite_add_tcase(s, t);
	return s;
}
