/* SPDX-License-Identifier: Apache-2.0 */
/* The store's side of destage_stall.h. */
#ifndef TS_STORE_DESTAGE_WATCH_H
#define TS_STORE_DESTAGE_WATCH_H

#include "engine/base/types.h"
#include "engine/store/destage_stall.h"

struct replica_watch {
	enum destage_stall stall;
	struct lsn folded;    /* at the last check */
	uint32_t checks;      /* in a row that saw no progress */
	struct lsn tail;      /* at the last check, if a write waited for journal space */
	uint32_t full_checks; /* in a row that saw the same write wait */
};

struct destage_watch {
	struct mono_ns next_check;
	uint64_t progress, progress_seen; /* batches and windows that succeeded */
	uint32_t stalled;		  /* replicas */
	uint64_t failing_bytes;		  /* of journal, held by replicas that cannot be destaged */
};

/* The replica's destaging fails, or may lack map pages, and it holds all the journal that it may. */
bool replica_must_stop_writing(const struct replica *r, bool has_data);
/* Its destaging has failed, so the segments of its journal will not be freed for now. */
bool replica_destaging_fails(const struct replica *r);

#endif
