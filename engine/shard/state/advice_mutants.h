/* SPDX-License-Identifier: Apache-2.0 */
/* Seeded bugs that turn advice into a dead end; sim_liveness finds them. */
#ifndef TS_STATE_ADVICE_MUTANTS_H
#define TS_STATE_ADVICE_MUTANTS_H

enum {
	ADVICE_MUTANT_REFUSAL_SILENT =
		7400,		   /* nothing says how to disconnect a client that waits */
	ADVICE_MUTANT_DELETE_MORE, /* a site that is full of its old replica advises deletions */
};

#endif
