/* SPDX-License-Identifier: Apache-2.0 */
/* What a new definition of a policy would delete. */
#ifndef TS_PROTECT_POLICY_CHANGE_H
#define TS_PROTECT_POLICY_CHANGE_H

#include "tools/cmd/protect/command.h"

/* If `p` deletes restore points that the group's present policy of that name keeps, say how many
 * and have it confirmed.  The group's view is loaded. */
bool policy_confirm_change(struct invocation *v, const struct policy *p, bool yes);

#endif
