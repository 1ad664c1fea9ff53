/* SPDX-License-Identifier: Apache-2.0 */
/* Constant destaging at the target of a resync; see resync.c. */
#ifndef TS_SCENARIO_RESYNC_H
#define TS_SCENARIO_RESYNC_H

#include "tests/sim/site_sim.h"

/* A condition for sim_run.  The second site must not crash meanwhile. */
bool destage_until_in_sync(struct sim *s);

#endif
