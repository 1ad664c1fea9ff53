/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios for volumes with several holders. */
#ifndef TS_TESTS_SCENARIO_HOLDERS_H
#define TS_TESTS_SCENARIO_HOLDERS_H

struct sim;

void one_of_several_holders_is_revoked(struct sim *s);

#endif
