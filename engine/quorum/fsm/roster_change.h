/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decisions about the roster, as pure functions that the built-in quorum and etcd share.
 *
 * A site computes the next roster from the recorded one, its own configuration and an
 * administrator's request, and proposes it by compare-and-set until it sees the result.
 */
#ifndef TS_QUORUM_ROSTER_CHANGE_H
#define TS_QUORUM_ROSTER_CHANGE_H

#include "engine/quorum/fsm/fsm.h"
#include "engine/quorum/fsm/members_ask.h"

/* What a site knows about the cluster's sites without asking the quorum. */
struct roster_seed {
	struct roster file;  /* the sites of its configuration file, with position-derived ids */
	struct roster saved; /* the newest roster that it has stored; version 0: none */
	struct roster moved; /* names with addresses that take precedence over all others; no ids */
	struct roster_site self; /* what it publishes about itself; an empty text has no effect */
	bool required;		 /* the configuration does not work until the roster is recorded */
};

struct roster_request {
	struct members_ask ask; /* ticket 0: none is in progress */
	struct members_answer answer;
	uint64_t until_ms;
	uint64_t tag; /* for roster.request */
	bool changed, confirmed;
};

/* Whether `next` may replace `now`, which may be NULL (R16).  -ERR_REFUSED, -ERR_IN_USE. */
MUST_CHECK int roster_check(const struct roster *now, const struct roster *next,
			    const struct fsm *groups);

/*
 * Fill `ret` with the newest of `now` and the saved roster, the sites that were added to the file
 * and the site's own details.  Returns whether that should be proposed without a request.
 * `now` and `seed` may be NULL.
 */
bool roster_merge(const struct roster *now, const struct roster_seed *seed, uint32_t self,
		  struct roster *ret);

void roster_request_start(struct roster_request *q, const struct members_ask *ask, uint32_t self,
			  uint64_t now_ms);
/* Tag `next`.  Returns whether a roster of this request was recorded, so that `now` is recent. */
bool roster_request_confirm(struct roster_request *q, const struct roster *now,
			    struct roster *next);
PRINTF_LIKE(3, 4) void roster_request_end(struct roster_request *q, int rc, const char *fmt, ...);
/* Ends a request with "cannot VERB site NAME: " and the cause. */
PRINTF_LIKE(3, 4) void roster_request_fail(struct roster_request *q, int rc, const char *fmt, ...);

/*
 * Apply a MEMBERS_SITE_ADD or MEMBERS_SITE_REMOVE to `next`, which roster_merge has filled.
 * Returns true if `next` must be proposed, and false if the request has ended.
 */
bool roster_request_apply(struct roster_request *q, const struct roster *now, struct roster *next,
			  const struct fsm *groups, uint32_t self);

/* Like roster_named, for a roster that is being changed. */
struct roster_site *roster_edit(struct roster *r, const char *name);

#endif
