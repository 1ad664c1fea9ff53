/* SPDX-License-Identifier: Apache-2.0 */
/* Problems in the output of commands. */
#ifndef TS_CTL_PROBLEM_SHOW_H
#define TS_CTL_PROBLEM_SHOW_H

#include "proto/admin.pb-c.h"
#include "tools/lib/cli/json.h"

/* Writes the key "problems". */
void problems_json(struct json *j, size_t count, Adm__Problem *const *list);

/* Whether a group has this problem only because a disk is dead, like all others on that disk. */
bool problem_is_of_disk(const Adm__Problem *p);
/*
 * A dead disk gets one line.  Returns 0 if an earlier group has the same problem as groups[index], or else how many
 * have it.  Any other problem counts once.
 */
size_t problem_count_alike(const Adm__Group *const *groups, size_t count, size_t index,
			   const Adm__Problem *p);

#endif
