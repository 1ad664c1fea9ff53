/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/older.h: scenarios of stores that are not what they were; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_OLDER_H
#define TS_TESTS_SCENARIO_OLDER_H

struct sim;

void older_store_at_the_secondary(struct sim *s);
void older_store_at_the_primary(struct sim *s);
void older_store_is_all_there_is(struct sim *s);
void empty_store_at_the_secondary(struct sim *s);
void rolled_back_to_what_b_lacks(struct sim *s);
void rolled_back_while_writes_wait_for_b(struct sim *s);
void rolled_back_and_lost(struct sim *s);
void map_of_the_secondary_is_lost(struct sim *s);

#endif
