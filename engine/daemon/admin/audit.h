/* SPDX-License-Identifier: Apache-2.0 */
/* Audit events for admin requests. */
#ifndef TS_ADMIN_AUDIT_H
#define TS_ADMIN_AUDIT_H

#include "engine/shard/ops/command.h"
#include "proto/admin/command_table.h"

struct session;

struct admin_audit {
	const struct admin_command *command; /* whose event is still due, or NULL */
	bool continues;			     /* further parts of an import follow */
	char group[NAME_BYTES_MAX + 1];
	char text[REQUEST_TEXT_BYTES];
};

void audit_begin(struct session *s, const struct admin_command *command,
		 const Adm__Request *request);
/* Emits the event if this response ends the request. */
void audit_response(struct session *s, const Adm__Response *response);
/* Emits the event that is due, if any. */
void audit_end(struct session *s, const char *result);

#endif
