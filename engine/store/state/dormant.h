/* SPDX-License-Identifier: Apache-2.0 */
/* Active and dormant replicas; see dormant.c. */
#ifndef TS_STORE_DORMANT_H
#define TS_STORE_DORMANT_H

#include "engine/base/list.h"
#include "engine/store/admission.h"

struct replica;
struct replica_entry;
struct store;

/* Stores with this many replicas at most check their dormant ones in every checkpoint. */
#define DORMANT_VERIFY_MAX 64U

/* Wide enough that sums neither saturate nor overflow, so terms can be subtracted again. */
typedef unsigned __int128 usage_sum;

struct store_activity {
	struct list active; /* replica_activity.link */
	uint32_t active_count;
	/* Of the dormant replicas: */
	usage_sum live_bytes, unshared_bytes, reserved_bytes, provisioned_bytes;
	uint32_t with_segments; /* those that hold full-size journal segments */
};

struct replica_activity {
	struct list_link link; /* not linked: dormant */
	/* What a dormant replica contributes to store_activity: */
	struct replica_usage usage;
	bool has_segments;
};

/* `e` is a struct replica_entry.  Replicas that become active meanwhile are visited too. */
#define FOR_EACH_ACTIVE(e, s) \
	for (struct replica_entry *e = active_next(s, NULL); (e) != NULL; (e) = active_next(s, e))
struct replica_entry *active_next(const struct store *s, const struct replica_entry *e);

/* Call before changing anything that a checkpoint stores, or that gives the worker work. */
void replica_activate(struct replica *r);
/* Whether nothing is left to do for the replica. */
bool replica_may_be_dormant(const struct replica *r);
/* The replica is as the durable checkpoint describes it.  It becomes dormant if it may. */
void replica_make_dormant(struct replica *r);
/* A dormant replica has changed without being activated.  Test builds stop here. */
void replica_activate_late(struct replica *r);

#endif
