/* SPDX-License-Identifier: Apache-2.0 */
/* The moves between the stores of this site, in a status reply. */
#ifndef TS_ADMIN_STORE_MOVES_H
#define TS_ADMIN_STORE_MOVES_H

#include "proto/admin.pb-c.h"
#include "proto/admin/arena.h"

struct admin_server;

bool store_moves_status(struct arena *a, const struct admin_server *s,
			Adm__StatusReply *m); /* false: no memory */

#endif
