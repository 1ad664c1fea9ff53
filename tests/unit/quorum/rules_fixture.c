/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/quorum/rules_fixture.h"

#include <string.h>

struct vg_view view;
struct rules rules;
struct rules_facts facts;
struct rules_effects effects;

void setup(uint32_t self, uint32_t mutant)
{
	struct rules_opts o = {.self = self,
			       .incarnation = 70 + self,
			       .boot = {MS(1000)},
			       .drop_ms = 600,
			       .lease_ms = 800,
			       .grace_ms = 880,
			       .hold_down_ms = 1000,
			       .mutant = mutant};

	memset(&view, 0, sizeof(view));
	view.cfg = 10;
	view.epoch = 3;
	view.primary = 1;
	view.primary_incarnation = 71;
	view.site_count = 2;
	view.site[0].id = 1;
	view.site[1].id = 2;
	view.site[1].replica.b[0] = 2;
	view.isr = 3;
	view.config.min_isr = 1;
	rules_init(&rules, &o);
	memset(&facts, 0, sizeof(facts));
	facts.view = &view;
	facts.now.v = MS(100000);
	facts.floor_epoch = 3;
	facts.floor_cfg = 10;
	facts.has_replica = true;
	facts.peers[0].up = true;
	facts.peers[0].heard = facts.now;
	facts.peers[0].store.b[0] = 2;
	facts.peers[0].incarnation = 5;
	facts.opened = true;
}

void step(void)
{
	if (view.config.three_copies == 0)
		facts.peers[0].site = vg_peers(&view, rules.o.self).ids[0];
	rules_step(&rules, &facts, &effects);
}

void later(uint64_t ms_count)
{
	facts.now.v += MS(ms_count);
}
