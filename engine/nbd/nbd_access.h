/* SPDX-License-Identifier: Apache-2.0 */
/* engine/nbd/nbd_access.h: who may open which export. */
#ifndef TS_NBD_ACCESS_H
#define TS_NBD_ACCESS_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/port/net.h"

struct volume_info;

enum nbd_access { NBD_ACCESS_NONE, NBD_ACCESS_READ, NBD_ACCESS_WRITE };

/* The list that applies: the group's, or else the site's, which may be NULL. */
const char *nbd_access_list(const struct volume_info *info, const char *site_allow);
/* What the group's list (base/allow.h) grants the client, or, if that is empty, the site's, which may
 * be NULL.  Without a list everyone may write.  Over a unix socket the socket's mode decides, and the
 * list only when it names users. */
enum nbd_access nbd_access_of(struct net_conn *net, const struct volume_info *info,
			      const char *site_allow);
/* The same; makes `info` read-only, or returns -ERR_PERMISSION with a message for the client. */
MUST_CHECK int nbd_access_check(struct net_conn *net, struct volume_info *info,
				const char *site_allow, char *message, uint32_t bytes);

#endif
