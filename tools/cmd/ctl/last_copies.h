/* SPDX-License-Identifier: Apache-2.0 */
/* The snapshots that retention keeps only for a deleted volume, in `snapshot list` and `df`. */
#ifndef TS_CTL_LAST_COPIES_H
#define TS_CTL_LAST_COPIES_H

#include "tools/lib/cli/client.h"
#include "tools/lib/cli/json.h"

/* Print those of a group, or of the site for "": as the member "last_copies" of `j`, or as text for NULL. */
void last_copies_show(const struct ctl *ctl, const char *group, struct json *j);

#endif
