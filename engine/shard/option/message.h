/* SPDX-License-Identifier: Apache-2.0 */
/* Options in the messages of admin.proto that have a field named `options`. */
#ifndef TS_OPTION_MESSAGE_H
#define TS_OPTION_MESSAGE_H

#include "engine/shard/option/option.h"
#include "proto/admin.pb-c.h"

/* Returns zeroed memory that outlives the message, or NULL. */
typedef void *option_allocator(void *context, size_t bytes);

/* Write the options of `mask`, except those stored apart.  False: out of memory. */
MUST_CHECK bool options_to_message(const struct option_table *t, uint64_t mask, const void *values,
				   ProtobufCMessage *m, option_allocator *allocate, void *context);
/*
 * Read and validate the options that a caller of this role has set, and add them to *mask.  Returns
 * -ERR_INVALID, -ERR_PERMISSION or -ERR_UNSUPPORTED with a whole message in `remark`.  All valid options
 * are read even then.
 */
int options_from_message(const struct option_table *t, const ProtobufCMessage *m,
			 enum admin_role role, void *values, uint64_t *mask,
			 struct option_remark *remark);

static inline void options_from_status(const struct option_table *t, const ProtobufCMessage *m,
				       void *values)
{
	options_from_message(t, m, ADMIN_ROLE_ADMIN, values, &(uint64_t){0},
			     &(struct option_remark){0});
}

#endif
