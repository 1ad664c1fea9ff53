/* SPDX-License-Identifier: Apache-2.0 */
/* The runs that this cluster has refused; see refusals.c.  `object` is a Recovery with a run. */
#ifndef TS_APP_REFUSALS_H
#define TS_APP_REFUSALS_H

#include "tools/cmd/app/cluster.h"

/* 1 if the run was refused, 0 if not, or -1. */
MUST_CHECK int refusals_contain(const struct cluster *c, const json_t *object);
MUST_CHECK int refusals_add(const struct cluster *c, const json_t *object);

#endif
