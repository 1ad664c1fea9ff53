/* SPDX-License-Identifier: Apache-2.0 */
/* What the kernel's nbd driver says, from a kernel that is played here: it sends an ACK after an answer, if it was asked for one. */
#include <errno.h>
#include <linux/genetlink.h>
#include <linux/netlink.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>

#include "engine/base/err.h"
#include "tests/lib/test_main.h"
#include "tools/lib/attach/device.h"

#define FAMILY 40

static struct {
	uint8_t mails[4][64];
	size_t bytes[4];
	uint32_t first, count;
	int verdict; /* on whatever the driver is asked for */
	int helper;  /* the socket that the driver gets */
} kernel;

static void *mail(uint16_t type, size_t bytes)
{
	uint32_t i = (kernel.first + kernel.count++) % 4;
	struct nlmsghdr h = {.nlmsg_len = (uint32_t)NLMSG_HDRLEN + (uint32_t)bytes,
			     .nlmsg_type = type};

	memset(kernel.mails[i], 0, sizeof(kernel.mails[i]));
	memcpy(kernel.mails[i], &h, sizeof(h));
	kernel.bytes[i] = h.nlmsg_len;
	return kernel.mails[i] + NLMSG_HDRLEN;
}

static void acknowledge(int error)
{
	memcpy(mail(NLMSG_ERROR, sizeof(struct nlmsgerr)), &error, sizeof(error));
}

/* Seconds that a receive waits; 0: for ever. */
static long patience(int fd)
{
	struct timeval wait = {.tv_sec = -1};
	socklen_t bytes = sizeof(wait);

	ck_assert_int_eq(getsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, &bytes), 0);
	return wait.tv_sec;
}

/* In the place of libc's; netlink's messages begin with their length, those to the helper do not. */
ssize_t send(int fd, const void *data, size_t bytes, int flags)
{
	struct nlmsghdr h;

	memcpy(&h, data, sizeof(h));
	if (h.nlmsg_len != bytes)
		return (ssize_t)bytes;
	if (h.nlmsg_type == GENL_ID_CTRL) {
		const uint16_t id[] = {sizeof(struct nlattr) + 2, CTRL_ATTR_FAMILY_ID, FAMILY, 0};

		memcpy((uint8_t *)mail(GENL_ID_CTRL, sizeof(struct genlmsghdr) + sizeof(id)) +
			       sizeof(struct genlmsghdr),
		       id, sizeof(id));
		if ((h.nlmsg_flags & NLM_F_ACK) != 0)
			acknowledge(0);
	} else {
		ck_assert_uint_eq(h.nlmsg_type, FAMILY);
		ck_assert_int_eq(patience(kernel.helper), 0); /* the driver's requests may wait */
		acknowledge(kernel.verdict);
	}
	return (ssize_t)bytes;
}

ssize_t recv(int fd, void *data, size_t bytes, int flags)
{
	uint32_t i = kernel.first;

	memset(data, 0, bytes);
	if ((flags & MSG_WAITALL) != 0) { /* the helper's greeting */
		kernel.helper = fd;
		ck_assert_int_gt(patience(fd), 0);
		return (ssize_t)bytes;
	}
	ck_assert_uint_gt(kernel.count, 0);
	memcpy(data, kernel.mails[i], kernel.bytes[i]);
	kernel.first = (i + 1) % 4;
	kernel.count--;
	return (ssize_t)kernel.bytes[i];
}

int connect(int fd, const struct sockaddr *to, socklen_t bytes)
{
	return 0;
}

static int attach(int verdict, char reason[DEVICE_REASON_BYTES])
{
	memset(&kernel, 0, sizeof(kernel));
	kernel.verdict = verdict;
	return device_connect("/dev/nbd999", device_socket_create(), "/nowhere", "backend", 4096,
			      reason);
}

START_TEST(what_the_driver_refuses_is_told)
{
	char reason[DEVICE_REASON_BYTES] = "";

	ck_assert_int_eq(attach(0, reason), 0);
	ck_assert_int_eq(attach(-EPERM, reason), -ERR_PERMISSION);
	ck_assert_ptr_nonnull(strstr(reason, "as root"));
	ck_assert_int_eq(attach(-EBUSY, reason), -ERR_IN_USE);
	ck_assert_int_eq(attach(-EINVAL, reason), -ERR_CLOSED);
	ck_assert_ptr_nonnull(strstr(reason, "detach it"));
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("attach device");
	TCase *t = tcase_create("device");

	tcase_add_test(t, what_the_driver_refuses_is_told);
	suite_add_tcase(s, t);
	return s;
}
