/* SPDX-License-Identifier: Apache-2.0 */
/* The schedule by which scattered writes are destaged; see sweep.c. */
#ifndef TS_STORE_SWEEP_H
#define TS_STORE_SWEEP_H

#include "engine/store/journal/index.h"

struct replica;
struct store;

struct sweep_slice {
	struct lsn destaged;	 /* the index has no older entry in this slice */
	uint32_t leaves, blocks; /* of its last window */
};

struct replica_sweep {
	bool active;
	uint32_t windows;     /* since it became active */
	struct mono_ns ended; /* the last window */
	struct lsn due;	      /* the commit LSN at which the next one starts */
	struct sweep_slice slices[INDEX_SLICES];
};

struct store_sweeps {
	uint32_t active; /* replicas */
	bool running;	 /* the window of a sweep is being destaged */
};

/* The replica leaves its store. */
void sweep_forget(struct replica *r);
uint32_t sweep_slice_shift(const struct store *s);
/* Windows and their batches destage blocks in the order of this number. */
uint64_t sweep_order(const struct replica *r, uint32_t volume, uint64_t block);

/* Can the leaves that writers may touch all stay dirty, so that they need no sweep? */
bool sweep_maps_fit(const struct store *s);
/* Is a window due by the schedule?  Only for an active sweep. */
bool sweep_is_due(const struct replica *r);
/* How close the replica's backlog is to its limits, in thousandths.  Writers are delayed above 500. */
uint64_t sweep_backlog_fill(const struct replica *r);
/* The same scale for something that a sweep keeps well filled on purpose. */
uint64_t sweep_scale_fill(uint64_t fill);

/* Choose the slices of a window.  `drain`: the whole backlog has to be destaged soon. */
void sweep_window_begin(struct replica *r, struct index_window *w, bool drain);
/* The window is destaged.  Returns the LSN below which the whole replica is. */
struct lsn sweep_window_done(struct replica *r, const struct index_window *w);
/* The worker has finished with the window, successfully or not. */
void sweep_window_end(struct store_sweeps *sweeps);

#endif
