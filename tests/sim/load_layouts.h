/* SPDX-License-Identifier: Apache-2.0 */
/* The runs of sim_load with primaries at several sites; see load_layouts.c. */
#ifndef TS_SIM_LOAD_LAYOUTS_H
#define TS_SIM_LOAD_LAYOUTS_H

#include "tests/sim/runner.h"

#define LOAD_LAYOUTS 8u

void load_layout_run(uint32_t layout, uint64_t seed, uint32_t mutant, struct runner_result *ret);

#endif
