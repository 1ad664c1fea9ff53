/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/genl.h: talk with a part of the kernel by generic netlink (linux/genetlink.h).
 *
 *	genl_begin, libmnl's mnl_attr_put... on `head`; then genl_exchange
 */
#ifndef TS_ATTACH_GENL_H
#define TS_ATTACH_GENL_H

#include <libmnl/libmnl.h>

#include "engine/base/attr.h"

struct genl_message {
	union {
		struct nlmsghdr head;
		uint8_t bytes[1024];
	};
};

/* A socket and the number of the family with that name; a negative errno: -ENOENT: the kernel has none. */
MUST_CHECK int genl_open(const char *name, int *ret_family);

/* The highest attribute that the family knows, or a negative errno. */
MUST_CHECK int genl_attribute_max(int fd, const char *name);

void genl_begin(struct genl_message *m, int family, uint8_t command);

/* Send m: 0, or the negative errno that the kernel says. */
MUST_CHECK int genl_exchange(int fd, const struct genl_message *m);

#endif
