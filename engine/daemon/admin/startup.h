/* SPDX-License-Identifier: Apache-2.0 */
/* Holding requests while a site starts; see startup.c. */
#ifndef TS_ADMIN_STARTUP_H
#define TS_ADMIN_STARTUP_H

#include "engine/daemon/admin/session.h"

/*
 * True: leave the request unread; the session is woken to offer it again.  Otherwise the time for
 * which it was held has been taken off its timeout.
 */
bool startup_holds(struct session *s, Adm__Request *request);

#endif
