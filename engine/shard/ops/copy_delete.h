/* SPDX-License-Identifier: Apache-2.0 */
/* Deleting a leftover copy; see copy_delete.c. */
#ifndef TS_OPS_COPY_DELETE_H
#define TS_OPS_COPY_DELETE_H

#include "engine/shard/ops/command.h"

extern const struct request_kind REQUEST_COPY_DELETE[];

#endif
