/* SPDX-License-Identifier: Apache-2.0 */
/* Roles of admin API clients.  Each role includes the rights of those before it. */
#ifndef TS_BASE_ROLE_H
#define TS_BASE_ROLE_H

enum admin_role { ADMIN_ROLE_NONE, ADMIN_ROLE_VIEWER, ADMIN_ROLE_OPERATOR, ADMIN_ROLE_ADMIN };

struct admin_principal {
	char name[64];
	enum admin_role role;
};

static inline const char *admin_role_name(enum admin_role role)
{
	static const char *const names[] = {"none", "viewer", "operator", "admin"};

	return names[role];
}

#endif
