/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Space accounting and the admission of writes.
 *
 * A write cannot fail once it is in the journal, so the store decides beforehand whether it will be
 * able to destage it.  Writes and trims that need no new space are always admitted.
 */
#ifndef TS_STORE_ADMISSION_H
#define TS_STORE_ADMISSION_H

#include "engine/store/replica.h"
#include "engine/store/store.h"

enum admit_result {
	ADMIT_OK,    /* the space is set aside; append the write next */
	ADMIT_WAIT,  /* the store is reading a map or freeing space; ask again in a moment */
	ADMIT_FULL,  /* the store has no space for it */
	ADMIT_QUOTA, /* the group would exceed quota_bytes */
	ADMIT_LIMIT, /* it needs more than limit_bytes */
};

struct admit_request {
	const struct record_extent *extents;
	uint32_t extent_count;
	uint64_t quota_bytes; /* see struct replica_usage; 0: none */
	uint64_t limit_bytes; /* of unreserved space for this write; UINT64_MAX: none */
	struct mono_ns since; /* when the write arrived */
	bool split;	      /* it will take several records; one such write at a time */
	uint64_t cost_bytes;  /* out: the unreserved space that it needs, at most */
};

/* At a primary. */
enum admit_result replica_admit(struct replica *r, struct admit_request *q);
/* A split write holds all of its space until the next record completes it, or it is abandoned. */
void replica_admit_last_piece(struct replica *r);
void replica_admit_abandon(struct replica *r);
/* At a follower, which can go a little further than a primary.  Repeating the call is harmless. */
enum admit_result replica_admit_record(struct replica *r, const struct record *rec,
				       struct mono_ns since);

/* Where the space of a store is.  The first six figures add up to its size. */
struct store_usage {
	uint64_t live_bytes; /* data of volumes; blocks shared by clones count once at best */
	uint64_t
		snapshot_bytes; /* all other data: snapshots, history, resyncs, pending deletions */
	uint64_t journal_bytes, metadata_bytes;
	uint64_t reserved_bytes; /* for volumes, and for the store's own operation */
	uint64_t writable_bytes;
	uint64_t provisioned_bytes;	/* the sizes of all volumes */
	uint64_t provision_limit_bytes; /* 0: none */
	uint64_t bytes;
};
void store_usage(const struct store *s, struct store_usage *ret);
uint64_t store_provision_limit(const struct store *s);
void store_set_overcommit(struct store *s, uint64_t bytes, uint32_t percent); /* see store_opts */
/* How much new data thin volumes can still write, and how much of that is admitted already. */
uint64_t store_writable_bytes(const struct store *s);
uint64_t store_admitted_bytes(const struct store *s);
/* How much more can be written before store_room() reports low space. */
uint64_t store_spare_bytes(const struct store *s);
/* With less writable space than this, store_room() reports `level`, which is not STORE_ROOM_OK. */
uint64_t store_room_threshold(const struct store *s, enum store_room level);
/* How much a resync of the group can store. */
uint64_t store_import_bytes(struct store *s, const struct uuid *group);
/* Space is being freed in the background, so store_writable_bytes() is about to grow. */
bool store_is_freeing(const struct store *s);
/* Blocks that are no longer shared have yet to be counted, which lowers reservations. */
bool store_is_recounting(const struct store *s);

struct replica_usage {
	uint64_t live_bytes, reserved_bytes, provisioned_bytes;
	uint64_t unshared_bytes; /* a lower bound of the live bytes that nothing else refers to */
	uint64_t quota_bytes;	 /* what counts against a quota: data, and reservations for holes */
	uint64_t snapshot_bytes; /* by how much a snapshot could raise reserved_bytes */
};
void replica_usage(const struct replica *r, struct replica_usage *ret);
/* An estimate of the space that a copy with its snapshots takes in another store. */
uint64_t replica_copy_bytes(const struct replica *r);
/* The usage of one volume if it had this size and were thick or thin. */
void replica_volume_usage(const struct replica *r, uint32_t slot, uint64_t bytes, bool thick,
			  struct replica_usage *ret);

#endif
