/* SPDX-License-Identifier: Apache-2.0 */
/* Deep maps, clones, large trims and full stores for every simulator with sites; see shapes.c. */
#ifndef TS_TESTS_SIM_SHAPES_H
#define TS_TESTS_SIM_SHAPES_H

#include "tests/sim/shape_bed.h"

struct shapes;

/* Returns the bed to fill in.  A failure can leave requests in flight, so free *ret after the sites. */
struct shape_bed *shapes_new(uint64_t seed, struct shapes **ret);
/* Delete every group, and then play the seed's shapes on the first two sites. */
void shapes_play(struct shapes *s);
/* Before that: deepen the map of a simulator's own large volume, and check it or a clone of it. */
void shapes_scatter(struct shapes *s, const char *group, const char *volume, uint64_t bytes);
void shapes_verify_scattered(struct shapes *s, uint32_t site, const char *group, uint32_t slot);

#endif
