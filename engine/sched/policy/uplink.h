/* SPDX-License-Identifier: Apache-2.0 */
/* One bandwidth limit for all groups and stores that send to a site; see uplink.c. */
#ifndef TS_POLICY_UPLINK_H
#define TS_POLICY_UPLINK_H

#include "engine/sched/policy/bucket.h"

#define UPLINK_NO_DEADLINE UINT64_MAX

/* All of these start zeroed.  A sender: */
struct uplink_flow {
	uint64_t slack_ns; /* set by its owner: until it misses its RPO; not 0 */
	bool behind;	   /* the same: it has more to send than its latest writes */
	uint64_t served;   /* bytes divided by its weight */
	uint64_t period;   /* in which it was last counted */
};

struct uplink_demand {
	uint64_t weight;
	uint64_t slack_ns; /* the least of those that are behind; 0: none is */
};

/* The senders of one store. */
struct uplink {
	struct bucket pace;
	uint64_t bytes_s, least_slack_ns;
	int64_t granted_bytes, spent_bytes; /* since the last exchange */
	uint64_t period;
	struct uplink_demand demand[2]; /* in this period and the one before */
	uint64_t round, front;
	uint64_t waiting
		[2]; /* the least `served` that was refused in this round and the one before */
};

/* The site's accounts of its stores, for each destination. */
struct uplink_ledgers {
	struct uplink_ledger {
		uint32_t site;
		struct mono_ns at;
		struct uplink_account {
			struct uplink_demand demand;
			struct mono_ns at;
			int64_t bytes;
		} stores[SHARDS_MAX];
	} sites[CLUSTER_SITES_MAX];
};

/* A sender that is refused asks again within 10 ms, or loses its place. */
bool uplink_may_send(struct uplink *u, struct uplink_flow *f, struct mono_ns now);
void uplink_sent(struct uplink *u, struct uplink_flow *f, uint64_t bytes, struct mono_ns now);
/* Only `link_bytes` of so many were sent. */
void uplink_correct(struct uplink *u, struct uplink_flow *f, uint64_t bytes, uint64_t link_bytes);

struct uplink_ledger *uplink_ledger_of(struct uplink_ledgers *all, uint32_t site);
/* Settle the account of a store, at least four times a second.  A limit of 0 is none. */
void uplink_exchange(struct uplink_ledger *l, uint32_t store, struct uplink *u, uint64_t bytes_s,
		     struct mono_ns now);

#endif
