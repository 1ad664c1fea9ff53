/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers of the admin commands that change something.  command_FIELD sets the kind of a zeroed
 * request and copies its arguments from the message; the admin server adds the group.  A handler or one of
 * its helpers that returns false has put the refusal into the request. */
#ifndef TS_OPS_HANDLER_H
#define TS_OPS_HANDLER_H

#include "engine/shard/ops/command.h"
#include "engine/shard/option/message.h"

#pragma GCC diagnostic ignored "-Wcast-qual" /* in the initializers of protobuf-c */

#define ADMIN_SESSION_HANDLER(name, type)
#define ADMIN_CHANGE_HANDLER(name, type) bool name(struct conductor_request *r, const type *m);
#define ADMIN_COMMAND(CASE, field, type, kind, name, ...) ADMIN_##kind##_HANDLER(name, type)
#include "proto/admin_commands.h"
#undef ADMIN_COMMAND

struct reply {
	void (*send)(struct reply *reply, Adm__Response__BodyCase which, ProtobufCMessage *body);
};

PRINTF_LIKE(4, 5)
bool request_refuse(struct conductor_request *r, int rc, const char *hint, const char *fmt, ...);
bool request_require(struct conductor_request *r, bool condition, const char *message);
bool request_take_name(struct conductor_request *r, const char *what, const char *name,
		       char ret[NAME_BYTES_MAX + 1]);
bool request_take_site(struct conductor_request *r, const char *name,
		       char ret[SITE_NAME_BYTES_MAX + 1]); /* or "" */
bool request_take_options(struct conductor_request *r, const struct option_table *t,
			  const ProtobufCMessage *m, void *values, uint64_t *mask);
/* The object that the labels belong to and that the reply describes. */
bool request_take_object(struct conductor_request *r, enum object_kind kind, const char *name);
bool request_take_term(struct conductor_request *r, enum term_kind kind, const char *key,
		       const char *value);
bool request_take_labels(struct conductor_request *r, Adm__Label *const *labels, size_t count);
bool request_take_tests(struct conductor_request *r, struct label_terms *terms,
			Adm__LabelMatch *const *tests, size_t count);
bool request_check_label(struct conductor_request *r, const char *key, const char *value);

#endif
