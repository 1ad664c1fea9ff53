/* SPDX-License-Identifier: Apache-2.0 */
/* The properties of admin requests (admin.proto), shared by the daemon and the client library. */
#ifndef TS_ADMIN_COMMAND_TABLE_H
#define TS_ADMIN_COMMAND_TABLE_H

#include "engine/base/role.h"
#include "proto/admin.pb-c.h"

enum admin_scope { ADMIN_SCOPE_ANY, ADMIN_SCOPE_SITE };

struct admin_command {
	Adm__Request__CommandCase number;
	const char *name;
	enum admin_role role;
	bool audited;
	enum admin_scope scope;
	const char *group_field;
	bool routed; /* to a shard */
};

/* NULL if the request has no command that this version knows. */
const struct admin_command *admin_command_find(const Adm__Request *request);

/* The message that holds the arguments of a known command. */
const ProtobufCMessage *admin_command_arguments(const Adm__Request *request);

/* The group that the request names, or "". */
const char *admin_command_group(const struct admin_command *command, const Adm__Request *request);

/* Whether the effect of the request depends on which site receives it. */
bool admin_command_is_local(const struct admin_command *command, const Adm__Request *request);

#endif
