/* SPDX-License-Identifier: Apache-2.0 */
/* A scenario, and the cluster that scenarios.c sets up for it. */
#ifndef TS_TESTS_SCENARIO_SCENARIO_H
#define TS_TESTS_SCENARIO_SCENARIO_H

#include "engine/repl/repl.h"

struct sim;

struct scenario {
	const char *name;
	void (*act)(struct sim *s);
	bool alone;			/* one site stays out: an operator must decide */
	bool ends_at_c;			/* the group does not return to the pair */
	struct repl_test_switches repl; /* at b */
	bool third, ships;   /* c is there, distant and async; it gets snapshots, one a second */
	bool silent;	     /* d is in the configurations, and never starts */
	bool tight;	     /* stores without the room that these snapshots may take */
	bool steps;	     /* many runs in one: only with --steps, or by its name */
	bool own;	     /* sites can be taken without the quorum */
	bool strict;	     /* reads need the other site's word */
	bool solo;	     /* the group has --solo lease */
	bool varied;	     /* the seed chooses the kind of quorum and --on-peer-loss */
	bool received, weak; /* the group acknowledges from memory; only flushed writes count */
	bool crc32c;	     /* the group does not switch to XXH3 */
};

#endif
