/* SPDX-License-Identifier: Apache-2.0 */
/* Equal rates for volumes whose budgets compete for one link or disk; see share.c. */
#ifndef TS_SCHED_SHARE_H
#define TS_SCHED_SHARE_H

#include "engine/sched/window.h"

#define SCHED_REPORTS_MAX 32u

struct sched_budget;
struct sched_flow;

/* What each volume gets from a budget that holds requests back. */
struct sched_report {
	const void *store, *budget; /* only compared */
	enum sched_path path;
	uint32_t link_site; /* the link to this site is the bottleneck; 0: no link is */
	double bytes_per_ns;
	struct mono_ns until;
};

/* The slowest reports at a site.  The site and each of its stores have a copy.  Starts zeroed. */
struct sched_reports {
	uint32_t count;
	struct sched_report entries[SCHED_REPORTS_MAX];
	struct mono_ns replies_delayed_at; /* replies to a client waited for the network */
};

struct sched_share {
	/* Set by the owner of the budget. */
	struct sched_reports *reports; /* the store's; may be NULL */
	uint32_t site;		       /* of a peer */
	bool link_is_slow;	       /* most of the peer's latency is a queue in the network */
	/* The current interval. */
	struct mono_ns began;
	uint64_t cost_bytes, delivered_before;
	uint32_t flows;
	bool saturated;
	/* Earlier intervals. */
	double bytes_per_ns; /* per volume */
	uint32_t saturated_intervals, link_intervals;
	struct mono_ns yields_until; /* one small request at a time */
};

/* For budget.c, when a client's flow has been served and when a request has completed. */
void sched_share_count(struct sched_flow *f, uint64_t cost_bytes);
void sched_share_update(struct sched_budget *b, struct mono_ns now);

void sched_report_delayed_replies(struct sched_reports *store, struct mono_ns now);

/* Give the site the reports of one store, and the store those of the others. */
void sched_reports_exchange(struct sched_reports *site, struct sched_reports *store,
			    struct mono_ns now);

#endif
