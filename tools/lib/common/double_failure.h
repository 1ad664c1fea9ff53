/* SPDX-License-Identifier: Apache-2.0 */
/* Which double failures a group with three copies survives; see double_failure.c. */
#ifndef TS_COMMON_DOUBLE_FAILURE_H
#define TS_COMMON_DOUBLE_FAILURE_H

#include "proto/admin.pb-c.h"

struct double_failure {
	const char *text; /* static; NULL unless the group has three synchronous sites */
	bool survives;	  /* both the data and the quorum do */
};

struct double_failure double_failure_of(const Adm__Group *group, const Adm__Quorum *quorum);

#endif
