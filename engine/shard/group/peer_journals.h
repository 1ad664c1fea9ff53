/* SPDX-License-Identifier: Apache-2.0 */
/* What the other replicas of a group prove about a restarted one; see peer_journals.c. */
#ifndef TS_GROUP_PEER_JOURNALS_H
#define TS_GROUP_PEER_JOURNALS_H

#include "engine/repl/repl.h"

struct group;

struct peer_journal {
	uint32_t site;		 /* 0: the entry is unused */
	uint64_t session;	 /* of the link on which it was last asked */
	struct mono_ns asked_at; /* first in that session */
	bool answered;		 /* in that session */
	uint64_t epoch;
	struct lsn committed, readable;
};

struct peer_journals {
	struct peer_journal of[SITES_MAX]; /* by index in the view */
	struct mono_ns ask_at;
	struct mono_ns unconfirmed_at; /* the last step before the quorum's first confirmation */
};

void peer_journals_step(struct group *g);
void peer_journals_told(struct group *g, const struct link_msg *m);
/* Ask the sites outside the in-sync set; the members too if this journal `lacks_writes`. */
void peer_journals_ask(struct group *g, bool lacks_writes);
/* A site has yet to connect, or to answer, and still has time. */
bool peer_journals_are_due(const struct group *g);
/* A site whose journal has an epoch that the view of this restarted member lacks; 0: none. */
uint32_t peer_journals_later_site(const struct group *g);
/* The highest position that another replica knows to be committed; 0: none. */
struct lsn peer_journals_commit(const struct group *g);
/* That site is a connected member, and its journal may reach `lsn`. */
bool peer_journals_may_supply(const struct group *g, uint32_t site, struct lsn lsn);

#endif
