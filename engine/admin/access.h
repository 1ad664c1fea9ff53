/* SPDX-License-Identifier: Apache-2.0 */
/* Admission of admin requests. */
#ifndef TS_ADMIN_ACCESS_H
#define TS_ADMIN_ACCESS_H

#include "engine/admin/command_table.h"
#include "engine/base/types.h"

struct session;

struct admin_access {
	char group[NAME_BYTES_MAX + 1]; /* that the current request names, or "" */
};

/* True if the request may run.  Otherwise it has been refused. */
bool access_admit(struct session *s, const Adm__Request *request);

/* Adds to an error what a client needs to find the right site. */
void access_redirect(const struct session *s, int rc, Adm__Error *error);

#endif
