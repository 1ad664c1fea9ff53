/* SPDX-License-Identifier: Apache-2.0 */
/* A disk or a network that harms a group without having failed. */
#ifndef TS_STATE_SICKNESS_H
#define TS_STATE_SICKNESS_H

#include <stdint.h>

/* Deliberate bugs, numbered apart from enum rules_mutant. */
enum health_mutant {
	HEALTH_MUTANT_FIRST = 3000,
	HEALTH_MUTANT_STAY = HEALTH_MUTANT_FIRST, /* a sick primary keeps its role */
	HEALTH_MUTANT_NO_REOPEN,		  /* a store that has timed out stays failed */
	HEALTH_MUTANT_KEEP_SICK,		  /* the copy at a sick site is not replaced */
	HEALTH_MUTANT_KEEP_FLAPPING,		  /* nor is that at a flapping site */
	HEALTH_MUTANT_ANY_MODE,			  /* a site in maintenance takes the role */
	HEALTH_MUTANT_IGNORE_CPU,		  /* a starved site claims as soon as any */
};

enum sickness_kind {
	SICKNESS_NONE,
	SICKNESS_DISK,	  /* the site's disk stalls */
	SICKNESS_NETWORK, /* the site loses packets on all its paths */
	SICKNESS_PATH,	  /* only the path to the site is known to lose packets */
	SICKNESS_MTU,	  /* that path drops large packets */
};

/* What a primary does about its own sickness. */
enum sickness_response {
	SICKNESS_UNCONCERNED, /* another site is sick, or this one is not the primary */
	SICKNESS_OBSERVING,
	SICKNESS_SWITCHING, /* as soon as the target is in sync */
	SICKNESS_DISABLED,
	SICKNESS_PLAIN_CLIENT,
	SICKNESS_NO_TARGET,
};

struct group_sickness {
	enum sickness_kind kind;
	enum sickness_response response;
	uint32_t site, target; /* target 0: none */
	uint32_t percent;      /* of the time for which the disk stalls */
};

#endif
