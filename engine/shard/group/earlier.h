/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/earlier.h: snapshots that were made before a site had the group, and how they get there.  Only the volume
 * room includes it.  The two link messages are said here byte by byte in proto/repl.md.
 */
#ifndef TS_VOLUME_EARLIER_H
#define TS_VOLUME_EARLIER_H

#include "engine/repl/repl.h"
#include "engine/store/snapshot.h"

struct group;

#define EARLIER_NAMED_MAX 16u
#define EARLIER_TOLD_MAX 12u

/* What a site lacks of the snapshots of its primary, oldest first. */
struct earlier_lacks {
	uint32_t count, named; /* named: of them, in snaps */
	struct uuid snaps[EARLIER_NAMED_MAX];
};

struct earlier_ask {
	struct uuid group;
	uint32_t from; /* 0, or `next` of the previous answer */
	bool known;    /* lacks was found by a look at all of them */
	struct earlier_lacks lacks;
};

struct earlier_one {
	struct replica_stage_snapshot s;
	struct lsn lsn;
	bool whole; /* its content is there, and can be had */
};

struct earlier_told {
	struct uuid group;
	uint32_t from, next; /* next: 0: there are no more */
	uint32_t count;
	struct earlier_one snaps[EARLIER_TOLD_MAX];
};

uint32_t earlier_ask_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct earlier_ask *m);
MUST_CHECK int earlier_ask_decode(const uint8_t *in, uint32_t bytes, struct earlier_ask *ret);
/* False: there is no room for one more in the message. */
bool earlier_told_fits(const struct earlier_told *m, const struct earlier_one *one);
uint32_t earlier_told_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct earlier_told *m);
MUST_CHECK int earlier_told_decode(const uint8_t *in, uint32_t bytes, struct earlier_told *ret);

struct group_earlier {
	/* as the receiver */
	struct repl_follower *follower;
	bool closing;
	struct completion closed;
	struct mono_ns copy_at;
	uint64_t retry_ms, epoch;
	uint64_t store_bytes; /* a store that has grown retries at once */
	uint32_t site;	      /* that `want` comes from */
	struct earlier_one want;
	struct uuid base;      /* for the next attempt only; nil: the nearest snapshot */
	struct uuid too_large; /* the last attempt to copy this snapshot ran out of space */
	struct uuid measured;  /* copying this snapshot takes measured_bytes */
	uint64_t measured_bytes;
	struct {
		uint64_t writable_bytes; /* of the store, when the last real copy began */
		struct mono_ns settled;	 /* by then, the last attempt has freed its space */
		bool filled_store;
	} attempt;
	bool dense;	       /* the local trees were unreadable: share nothing with them */
	bool answer_due;       /* `asked` is answered when the list is durable */
	uint32_t asked;
	struct {
		struct uuid snapshot; /* nil: nothing is looked for */
		uint32_t from;
		struct mono_ns ask_at, until;
		uint64_t epoch;
		bool found, ended;
	} look;
	/* as the sender */
	struct {
		uint32_t site; /* 0: free */
		struct repl_source *source;
		bool known;
		bool copied; /* it was resynced by a copy in this epoch */
		struct earlier_lacks lacks;
		struct mono_ns progress; /* when `lacks` last changed, or a copy last ran */
	} sites[GROUP_SOURCES_MAX];
};

/* The site is being resynced by a copy, so what it reported about its snapshots no longer holds. */
void earlier_forget_lacks(struct group *g, uint32_t site);
/* At a primary that has fetched snapshots: have the other replicas compare their lists again. */
void earlier_announce(struct group *g);
MUST_CHECK int earlier_ask_send(struct group *g, uint32_t site, const struct earlier_ask *a);
void earlier_list_send(struct group *g, uint32_t site, enum link_kind kind,
		       const struct earlier_told *t);
void earlier_progress(struct group *g);
bool earlier_stop(struct group *g); /* true: nothing of a copy is in flight here */
void earlier_shut(struct group *g); /* this reign is over */
bool earlier_is_idle(const struct group *g);
struct repl_source *earlier_source(const struct group *g, uint32_t site); /* NULL: none */
bool earlier_site_has(const struct group *g, uint32_t site, const struct snapshot_info *i);
/* How many snapshots the site lacks, and when it last got on with them.  False if it has not reported. */
bool earlier_lacks_of(const struct group *g, uint32_t site, uint32_t *ret_count,
		      struct mono_ns *ret_progress);
void earlier_attach(struct group *g, const struct repl_attach *a);

#endif
