/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/words.h: what the scripts say: wait for something, or fail. */
#ifndef TS_TESTS_SCENARIO_WORDS_H
#define TS_TESTS_SCENARIO_WORDS_H

#include "tests/sim/site_sim.h"

#define FOREVER (1000 * SEC_NS)

void expect(struct sim *s, uint64_t ns, bool (*pred)(struct sim *s), const char *what);
/* Writes are acknowledged within ns from now. */
void expect_acks(struct sim *s, uint64_t ns, const char *when);
void expect_quiet(struct sim *s); /* the client writes no more, and all of it is answered */
void cut(struct sim *s, uint32_t a, uint32_t b, bool on);
bool isr_is_one(struct sim *s);
bool is_open_at(struct sim *s, uint32_t site);
/* An operator at that site: REQUEST_SWITCHOVER or FAILOVER; until he is answered, which is what it returns. */
int ask_role(struct sim *s, uint32_t site, const struct request_kind *kind);

#endif
