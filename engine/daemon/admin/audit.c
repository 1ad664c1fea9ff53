/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Audit events for admin requests.
 *
 * A request is described when it arrives, by walking its protobuf descriptor, so new commands need
 * no code here.  The event is emitted with the result.  Payloads, holder tokens and other
 * credentials are left out.  An import is many requests but one event.
 */
#include "engine/daemon/admin/audit.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "engine/base/log.h"
#include "engine/base/utf8.h"
#include "engine/daemon/admin/session.h"
#include "engine/daemon/admin/shards.h"

#define VALUE_BYTES 128u
#define DEPTH_MAX 3u

static void describe(struct admin_audit *a, const ProtobufCMessage *m, uint32_t depth);

static bool is_credential(const char *name)
{
	return strstr(name, "token") != NULL || strstr(name, "secret") != NULL ||
	       strstr(name, "pass") != NULL || strstr(name, "_key") != NULL;
}

/* Appends element `i` of a field unless it has its default value. */
static void describe_value(struct admin_audit *a, const ProtobufCFieldDescriptor *f,
			   const void *values, size_t i, uint32_t depth)
{
	char value[VALUE_BYTES] = "";
	size_t at = strlen(a->text);
	uint64_t number = 0;

	if (f->type == PROTOBUF_C_TYPE_MESSAGE)
		describe(a, ((ProtobufCMessage *const *)values)[i], depth + 1);
	else if (f->type == PROTOBUF_C_TYPE_STRING)
		utf8_escape(((char *const *)values)[i], value, sizeof(value));
	else if (f->type == PROTOBUF_C_TYPE_BOOL && ((const protobuf_c_boolean *)values)[i])
		snprintf(value, sizeof(value), "true");
	else if (f->type == PROTOBUF_C_TYPE_UINT32 || f->type == PROTOBUF_C_TYPE_ENUM)
		number = ((const uint32_t *)values)[i];
	else if (f->type == PROTOBUF_C_TYPE_UINT64)
		number = ((const uint64_t *)values)[i];
	if (number != 0)
		snprintf(value, sizeof(value), "%" PRIu64, number);
	if (value[0] != '\0' && snprintf(a->text + at, sizeof(a->text) - at, " %s=%s", f->name,
					 value) >= (int)(sizeof(a->text) - at))
		snprintf(a->text + at, sizeof(a->text) - at, " ...");
}

static void describe(struct admin_audit *a, const ProtobufCMessage *m, uint32_t depth)
{
	for (unsigned k = 0; m != NULL && depth < DEPTH_MAX && k < m->descriptor->n_fields; k++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[k];
		const void *values = (const char *)m + f->offset;
		const void *quantifier = (const char *)m + f->quantifier_offset;
		size_t count = 1;

		if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			count = *(const size_t *)quantifier;
			values = *(void *const *)values;
		} else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
			count = *(const uint32_t *)quantifier == f->id;
		}
		for (size_t i = 0; i < count && i < sizeof(a->text) && !is_credential(f->name); i++)
			describe_value(a, f, values, i, depth);
	}
}

void audit_begin(struct session *s, const struct admin_command *command,
		 const Adm__Request *request)
{
	struct admin_audit *a = &s->audit;

	a->continues = request->command_case == ADM__REQUEST__COMMAND_SNAPSHOT_IMPORT &&
		       !request->snapshot_import->last;
	if (a->command == command)
		return;
	audit_end(s, "interrupted");
	a->command = command;
	memcpy(a->group, s->access.group, sizeof(a->group));
	snprintf(a->text, sizeof(a->text), "%s from %s:", admin_role_name(s->access.principal.role),
		 s->access.peer);
	snprintf(a->text + strlen(a->text), sizeof(a->text) - strlen(a->text), " %s",
		 command->name);
	describe(a, admin_command_arguments(request), 0);
}

void audit_response(struct session *s, const Adm__Response *response)
{
	if (response->body_case == ADM__RESPONSE__BODY_ERROR)
		audit_end(s, response->error->code);
	else if (!response->more && !s->audit.continues)
		audit_end(s, "done");
}

void audit_end(struct session *s, const char *result)
{
	const struct admin_audit *a = &s->audit;

	if (a->command == NULL)
		return;
	s->audit.command = NULL;
	if (s->server->stopping) /* the conductor may be gone */
		log_info(s->server->env->log, "admin", "audit %s -> %s: %s",
			 s->access.principal.name, result, a->text);
	else if (s->server->o.shards != NULL)
		event_log_audit(s->server->o.shards->events, a->group, s->access.principal.name,
				result, a->text);
	else
		conductor_audit(s->server->o.conductor, a->group, s->access.principal.name, result,
				a->text);
}
