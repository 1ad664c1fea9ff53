/* SPDX-License-Identifier: Apache-2.0 */
/* Problems in the JSON output of commands. */
#ifndef TS_CTL_PROBLEM_SHOW_H
#define TS_CTL_PROBLEM_SHOW_H

#include "proto/admin.pb-c.h"
#include "tools/lib/cli/json.h"

/* Writes the key "problems". */
void problems_json(struct json *j, size_t count, Adm__Problem *const *list);

#endif
