/* SPDX-License-Identifier: Apache-2.0 */
/* A group's policies, backups and drills in `twinshore status`. */
#ifndef TS_CTL_TASK_SHOW_H
#define TS_CTL_TASK_SHOW_H

#include "proto/admin.pb-c.h"
#include "tools/lib/cli/json.h"

void tasks_print(FILE *out, const Adm__Group *g, bool all); /* or those that need attention */
void tasks_json(struct json *j, const Adm__Group *g);

#endif
