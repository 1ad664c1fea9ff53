/* SPDX-License-Identifier: Apache-2.0 */
/* Every kind of request, and options for them. */
#ifndef TS_TESTS_LIB_REQUESTS_H
#define TS_TESTS_LIB_REQUESTS_H

#include "engine/shard/ops/request_group.h"
#include "engine/shard/ops/request_label.h"
#include "engine/shard/ops/request_role.h"
#include "engine/shard/ops/request_snap.h"
#include "engine/shard/ops/request_store.h"
#include "engine/shard/ops/request_volume.h"

/* Give the request another kind and empty arguments.  Its names stay. */
static inline struct conductor_request *request_reuse(struct conductor_request *r,
						      const struct request_kind *kind)
{
	memset(r->arguments, 0, sizeof(r->arguments));
	return request_of_kind(r, kind);
}

/* The configuration of a `group set`, after marking one option as specified. */
#define SET_GROUP_OPTION(r, ID) \
	(group_args(r)->given |= OPTION_BIT(GROUP_OPTION_##ID), &group_args(r)->config)
#define VOLUME_OPTION_BIT(ID) OPTION_BIT(VOLUME_OPTION_##ID)

#endif
