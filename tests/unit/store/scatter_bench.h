/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store of any size with sparse volumes of any size, written through admission as a primary does.
 * A model keeps the version of each block that has been written.
 */
#ifndef TS_TESTS_SCATTER_BENCH_H
#define TS_TESTS_SCATTER_BENCH_H

#include "engine/store/admission.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/fakes.h"

#define SCATTER_GROUPS 2U
#define MIB (1ULL << 20)
#define GIB (1ULL << 30)

struct scatter_block {
	uint64_t key;	  /* 0: the slot is free */
	uint32_t version; /* 0: a hole */
};

struct scatter {
	struct fake *f;
	struct store *store;
	struct store_opts opts;
	struct replica *replicas[SCATTER_GROUPS];
	uint32_t group;	  /* the one that the functions below act on */
	bool uncommitted; /* leave new records so */
	uint32_t version;
	uint64_t random;
	struct scatter_block *model;
	struct fake_wait space;		     /* for the journal, as a primary waits */
	void (*on_stall)(struct scatter *b); /* if set, called while that wait is reported */
};

struct scatter *scatter_open(uint64_t disk_bytes, uint64_t memory_bytes);
void scatter_close(struct scatter **bench);
uint64_t scatter_random(struct scatter *b, uint64_t end);

void scatter_create(struct scatter *b, uint32_t slot, uint64_t bytes);
void scatter_delete(struct scatter *b, uint32_t slot);
/* Create or delete the snapshot sb_uuid(id). */
void scatter_snapshot(struct scatter *b, enum record_snap_op op, uint32_t id);
/* One record that writes or discards `length` blocks at each of `count` places, and its commit. */
enum admit_result scatter_change(struct scatter *b, enum extent_kind kind, uint32_t slot,
				 const uint64_t *blocks, uint32_t count, uint32_t length);
/* Run until everything is destaged and all deleted data is free. */
void scatter_rest(struct scatter *b);
/* Cut the power, require a clean offline check, open the store and compare it with the model. */
void scatter_crash_and_verify(struct scatter *b);
void scatter_verify(struct scatter *b);

#endif
