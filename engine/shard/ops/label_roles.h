/* SPDX-License-Identifier: Apache-2.0 */
/* The role that a change of labels needs; see label_roles.c. */
#ifndef TS_OPS_LABEL_ROLES_H
#define TS_OPS_LABEL_ROLES_H

#include "engine/shard/ops/request.h"

/* 0, or the refusal of the request's changes to the labels of the group itself. */
MUST_CHECK int label_roles_admit(struct conductor_request *r, const struct group *g);

#endif
