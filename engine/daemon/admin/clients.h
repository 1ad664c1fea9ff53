/* SPDX-License-Identifier: Apache-2.0 */
/* The volumes that a site serves and their clients, for the admin API and the web page. */
#ifndef TS_ADMIN_CLIENTS_H
#define TS_ADMIN_CLIENTS_H

#include "engine/daemon/admin/admin_server.h"
#include "proto/admin.pb-c.h"
#include "proto/admin/arena.h"

/* One page, as for a ClientList.  NULL if the arena is full. */
Adm__ClientsReply *clients_page(struct arena *a, const struct admin_server *s, const char *group,
				uint32_t skip);

#endif
