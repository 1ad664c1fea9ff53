/* SPDX-License-Identifier: Apache-2.0 */
/* How long a group's policies keep the last copy of a deleted volume, for programs that only have its labels. */
#ifndef TS_COMMON_POLICY_PERIOD_H
#define TS_COMMON_POLICY_PERIOD_H

#include <jansson.h>
#include <string.h>

#include "proto/protect.h"

/* The --keep-deleted of the policy that this label defines; 0 for any other label. */
static inline int64_t policy_period_s(const char *key, const char *value)
{
	json_t *policy, *period;
	int64_t period_s;

	if (strncmp(key, PROTECT_POLICY, strlen(PROTECT_POLICY)) != 0)
		return 0;
	policy = json_loads(value, 0, nullptr);
	period = json_object_get(policy, "keep_deleted_seconds");
	period_s = period != nullptr ? json_integer_value(period) : PROTECT_KEEP_DELETED_S_DEFAULT;
	json_decref(policy);
	return period_s;
}

#endif
