/* SPDX-License-Identifier: Apache-2.0 */
/* Asking every site of the cluster what it has of a group; see copy_search.c. */
#ifndef TS_CONTROLLER_COPY_SEARCH_H
#define TS_CONTROLLER_COPY_SEARCH_H

#include "engine/quorum/rules/recovery.h"
#include "engine/shard/controller/cluster.h"

/* These values are sent (proto/repl.md). */
enum copy_flag {
	COPY_SERVING = 1,  /* the site is the open primary */
	COPY_EXCLUDES = 2, /* its view of the group does not include the site that asks */
	COPY_DELETED = 4,  /* it knows that the group was deleted */
	COPY_NAMESAKE = 8, /* it is the primary of another group with that name */
};

struct copy_report {
	uint32_t site;
	uint32_t flags;
	uint32_t highest_site; /* among the ids of the quorum's sites that it knows */
	uint64_t cfg;	       /* of its view; 0: it has none */
	uint64_t epoch;	       /* in which its journal ends; 0: it has no complete copy */
	struct lsn commit;
	struct wall_ns newest; /* 0: unknown */
	struct recovery_copy recovery;
};

/* The answers of the other sites to one round of questions. */
struct copy_reports {
	struct mono_ns asked;
	uint32_t count;
	struct copy_report of[CLUSTER_SITES_MAX];
};

/*
 * The last finished round, if it began at `since` or later; otherwise NULL.  The search continues
 * for as long as this is called, and the result is valid until the caller's step returns.
 */
const struct copy_reports *copy_search(struct conductor *c, const struct uuid *group,
				       const char *name, struct mono_ns since);
/* NULL if there is no such report. */
const struct copy_report *copy_report_of(const struct copy_reports *reports, uint32_t site);

void copy_search_progress(struct conductor *c);
void copy_search_asked(struct conductor *c, const struct link_msg *m, struct cursor *in);
void copy_search_answered(struct conductor *c, const struct link_msg *m, struct cursor *in);
void copy_search_free_all(struct conductor *c);

/* copy_choice.c */
struct copy_rank copy_choice_own(struct conductor *c, const struct uuid *group);
/* The best of the reported copies; NULL if no site has one. */
const struct copy_report *copy_choice_best(const struct copy_reports *reports);
/* The same, but only if it should be promoted instead of the copy at this site. */
const struct copy_report *copy_choice_better(const struct group *g,
					     const struct copy_reports *reports);
/*
 * That site by the latest search, or 0 if there is none or the group needs no promotion.  The search
 * continues for as long as this is called.
 */
uint32_t copy_choice_site(struct group *g);

#endif
