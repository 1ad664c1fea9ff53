/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Building admin requests in this repository's programs.  The header is not installed.
 *
 * What the macros return lives until the end of the enclosing block.  They take designated
 * initializers, and the other fields get their defaults:
 *
 *   REQUEST_OF(PAUSE, pause, .group = g, .site = s)
 *   REQUEST(GROUP_SET, group_set, &message)            for a message that was built before
 */
#ifndef TS_CLIENT_REQUEST_H
#define TS_CLIENT_REQUEST_H

#include "tools/lib/client/twinshore.h"

#define REQUEST(CASE, field, message)                                                \
	(&(Adm__Request){.base = PROTOBUF_C_MESSAGE_INIT(&adm__request__descriptor), \
			 .command_case = ADM__REQUEST__COMMAND_##CASE,               \
			 .field = (message)})
#define REQUEST_OF(CASE, field, ...)                                               \
	REQUEST(CASE, field,                                                       \
		message_complete(&(typeof(*(Adm__Request){0}.field)){__VA_ARGS__}, \
				 protobuf_c_message_descriptor_get_field_by_name(  \
					 &adm__request__descriptor, #field)        \
					 ->descriptor))
#define OBJECT_QUERY(...)                                                     \
	((Adm__ObjectList *)message_complete(&(Adm__ObjectList){__VA_ARGS__}, \
					     &adm__object_list__descriptor))
#define LABEL_OF(key, value)                                                            \
	(&(Adm__Label){PROTOBUF_C_MESSAGE_INIT(&adm__label__descriptor), (char *)(key), \
		       (char *)(value)})
/* Send REQUEST_OF(...) and discard its response.  0, or -1 and an error. */
/* For requests whose time grows with the data: a week. */
#define TS_CHECK_TIMEOUT_MS (7u * 24 * 3600 * 1000)

#define ADMIN_CALL(client, error, ...) ts_call(client, REQUEST_OF(__VA_ARGS__), 0, NULL, error)

/* Give a message its type, and the value "" to its strings that are NULL. */
static inline void *message_complete(void *message, const ProtobufCMessageDescriptor *type)
{
	((ProtobufCMessage *)message)->descriptor = type;
	for (unsigned i = 0; i < type->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &type->fields[i];
		const char **text = (void *)((char *)message + f->offset);

		if (f->type == PROTOBUF_C_TYPE_STRING && f->label != PROTOBUF_C_LABEL_REPEATED &&
		    *text == NULL)
			*text = protobuf_c_empty_string;
	}
	return message;
}

#endif
