/* SPDX-License-Identifier: Apache-2.0 */
/* What the tests of engine/quorum/rules/rules.c start from: a group of two sites in sync, site 1 primary. */
#ifndef TS_TESTS_RULES_FIXTURE_H
#define TS_TESTS_RULES_FIXTURE_H

#include "engine/quorum/rules/rules.h"

#define MS(n) ((n)*MS_NS)

extern struct vg_view view;
extern struct rules rules;
extern struct rules_facts facts;
extern struct rules_effects effects;

/* Site `self` at 100 s, everything heard and durable; mutant: 0, or one of enum rules_mutant. */
void setup(uint32_t self, uint32_t mutant);
/* One step of the rules with `facts`, into `effects`. */
void step(void);
void later(uint64_t ms_count);

/* The sites whose acknowledgement counts, with one bit for each of the fixture's small ids. */
static inline uint32_t ack_mask(void)
{
	uint32_t mask = 0;

	for (uint32_t i = 0; i < effects.ack_sites.count; i++)
		mask |= 1u << effects.ack_sites.ids[i];
	return mask;
}

#endif
