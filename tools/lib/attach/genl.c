/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/genl.c
 * Purpose.     Requests to a generic netlink family, built and parsed with libmnl.
 * Invariants.  G1  Every answer is taken before the next message is sent.  The acknowledgement is the last one: the
 *                  kernel may say something before it (the nbd driver: which device it has made).
 * Limits.      A message has a kilobyte; an answer comes within WAIT_SECONDS.
 */
#include "tools/lib/attach/genl.h"

#include <errno.h>
#include <linux/genetlink.h>
#include <sys/time.h>
#include <unistd.h>

#define WAIT_SECONDS 10
#define ANSWER_BYTES 8192

void genl_begin(struct genl_message *m, int family, uint8_t command)
{
	struct genlmsghdr *g;

	*m = (struct genl_message){.bytes = {0}}; /* libmnl 1.0.4 leaves the padding alone */
	g = mnl_nlmsg_put_extra_header(mnl_nlmsg_put_header(m), sizeof(*g));
	m->head.nlmsg_type = (uint16_t)family;
	m->head.nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
	g->cmd = command;
	g->version = 1;
}

static int exchange(int fd, const struct genl_message *m, mnl_cb_t each, void *arg)
{
	_Alignas(struct nlmsghdr) char answer[ANSWER_BYTES];
	int rc = send(fd, m, m->head.nlmsg_len, 0) < 0 ? MNL_CB_ERROR : MNL_CB_OK;

	while (rc == MNL_CB_OK) { /* G1 */
		ssize_t n = recv(fd, answer, sizeof(answer), 0);

		rc = n < 0 ? MNL_CB_ERROR : mnl_cb_run(answer, (size_t)n, 0, 0, each, arg);
	}
	return rc == MNL_CB_ERROR ? -errno : 0;
}

int genl_exchange(int fd, const struct genl_message *m)
{
	return exchange(fd, m, NULL, NULL);
}

struct family {
	int id, attribute_max;
};

static int take_family(const struct nlattr *a, void *arg)
{
	struct family *family = arg;

	if (mnl_attr_get_type(a) == CTRL_ATTR_FAMILY_ID)
		family->id = mnl_attr_get_u16(a);
	else if (mnl_attr_get_type(a) == CTRL_ATTR_MAXATTR)
		family->attribute_max = (int)mnl_attr_get_u32(a);
	return MNL_CB_OK;
}

static int read_family(const struct nlmsghdr *answer, void *family)
{
	return mnl_attr_parse(answer, sizeof(struct genlmsghdr), take_family, family);
}

static int find_family(int fd, const char *name, struct family *ret)
{
	struct genl_message m;

	genl_begin(&m, GENL_ID_CTRL, CTRL_CMD_GETFAMILY);
	mnl_attr_put_strz(&m.head, CTRL_ATTR_FAMILY_NAME, name);
	*ret = (struct family){0};
	return exchange(fd, &m, read_family, ret);
}

int genl_attribute_max(int fd, const char *name)
{
	struct family family;
	int rc = find_family(fd, name, &family);

	return rc < 0 ? rc : family.attribute_max;
}

int genl_open(const char *name, int *ret_family)
{
	const struct timeval wait = {.tv_sec = WAIT_SECONDS};
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_GENERIC), rc;
	struct family family;

	if (fd < 0)
		return -errno;
	(void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof(wait));
	rc = find_family(fd, name, &family);
	*ret_family = family.id;
	if (rc == 0 && *ret_family != 0)
		return fd;
	close(fd);
	return rc < 0 ? rc : -EPROTO;
}
