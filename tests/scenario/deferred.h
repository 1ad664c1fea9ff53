/* SPDX-License-Identifier: Apache-2.0 */
/* A scenario of deferred snapshot deletion; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_DEFERRED_H
#define TS_TESTS_SCENARIO_DEFERRED_H

struct sim;

void deferred_deletion_waits_for_a_record(struct sim *s);

#endif
