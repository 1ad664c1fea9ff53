/* SPDX-License-Identifier: Apache-2.0 */
/* The findings of engine/diagnosis for this site, and their messages. */
#ifndef TS_ADMIN_PROBLEMS_H
#define TS_ADMIN_PROBLEMS_H

#include "engine/admin/status.h"
#include "engine/diagnosis/group.h"

/* The result borrows both arguments. */
struct group_facts admin_group_facts(const struct admin_server *s, const struct group_status *g);
/* Append to a repeated field.  A full arena is marked as failed. */
void problems_append(struct arena *a, const struct diagnosis *d, size_t *count, Adm__Problem ***list);

#endif
