/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups in the commands of admin.proto.  Arguments are found through the protobuf-c descriptors. */
#include "proto/admin/command_table.h"

static const struct admin_command commands[] = {
#define ADMIN_COMMAND(CASE, field, type, kind, handler, role, audited, scope, group, routed) \
	{ADM__REQUEST__COMMAND_##CASE,                                                       \
	 #field,                                                                             \
	 ADMIN_ROLE_##role,                                                                  \
	 audited,                                                                            \
	 ADMIN_SCOPE_##scope,                                                                \
	 group,                                                                              \
	 routed},
#include "proto/admin_commands.h"
#undef ADMIN_COMMAND
};

const struct admin_command *admin_command_find(const Adm__Request *request)
{
	for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++)
		if (commands[i].number == request->command_case)
			return &commands[i];
	return NULL;
}

const ProtobufCMessage *admin_command_arguments(const Adm__Request *request)
{
	return (const ProtobufCMessage *)request->ping; /* all commands share one union */
}

const char *admin_command_group(const struct admin_command *command, const Adm__Request *request)
{
	const ProtobufCMessage *m = admin_command_arguments(request);
	const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field_by_name(
		m->descriptor, command->group_field);

	return field != NULL ? *(char *const *)((const char *)m + field->offset) : "";
}

bool admin_command_is_local(const struct admin_command *command, const Adm__Request *request)
{
	if (admin_command_arguments(request) == NULL)
		return false;
	if (command->number == ADM__REQUEST__COMMAND_CLONE)
		return request->clone->local;
	if (command->number == ADM__REQUEST__COMMAND_SWITCHOVER)
		return request->switchover->all;
	return command->scope == ADMIN_SCOPE_SITE;
}
