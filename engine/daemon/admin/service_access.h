/* SPDX-License-Identifier: Apache-2.0 */
/* Which clients may send the requests of a service; see service_access.c. */
#ifndef TS_ADMIN_SERVICE_ACCESS_H
#define TS_ADMIN_SERVICE_ACCESS_H

#include "proto/admin/command_table.h"

struct session;

/* Whether it is a service's request from a client that may not write to the group.  Only in the site's thread. */
bool service_access_excludes(struct session *s, const Adm__Request *request);

#endif
