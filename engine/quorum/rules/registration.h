/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a site may register a group that the quorum does not know; see registration.c. */
#ifndef TS_QUORUM_REGISTRATION_H
#define TS_QUORUM_REGISTRATION_H

#include <stdint.h>

/* Seeded bugs; their numbers follow those of the rules and of the planner. */
enum registration_mutant {
	REGISTRATION_MUTANT_EMPTY = 3000, /* a member without a log speaks for the quorum */
	REGISTRATION_MUTANT_FORGETFUL,	  /* a quorum is assumed to remember every deletion */
	REGISTRATION_MUTANT_UNASKED,	  /* the other sites are not consulted */
};

/* Sites are given by id, and 0 means none. */
struct registration_facts {
	bool standalone; /* the site made its view as a standalone site, and has used no later one */
	bool confirmed;	 /* a majority has confirmed that the quorum lacks the group */
	bool forgetful;	 /* the quorum no longer lists every group that it has deleted */
	bool asked;	 /* the other sites have had their time to answer */
	uint32_t silent; /* a site that could have been the primary, and has not answered */
	uint32_t
		newer; /* a site that has later writes, or knows that the group has left this one */
	uint32_t deleted;  /* a site that knows of the group's deletion */
	uint32_t namesake; /* the last primary of another group with this name */
	uint32_t mutant;
};

enum registration {
	REGISTRATION_ALLOWED,
	REGISTRATION_PENDING,
	REGISTRATION_SITE_SILENT,
	REGISTRATION_OUTDATED,
	REGISTRATION_MAYBE_DELETED,
	REGISTRATION_NAME_CONTESTED,
	REGISTRATION_NEEDS_CONSENT, /* only after a recovery (recovery.h) */
};

enum registration registration_decide(const struct registration_facts *f);

#endif
