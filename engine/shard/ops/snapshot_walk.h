/* SPDX-License-Identifier: Apache-2.0 */
/* The snapshots of a group with what each owns, or the differences of two, part by part. */
#ifndef TS_OPS_SNAPSHOT_WALK_H
#define TS_OPS_SNAPSHOT_WALK_H

#include "engine/shard/ops/catalog.h"

#define WALK_RUNS_MAX 256u

struct walk_spec {
	const char *group;
	const char *from, *to; /* both NULL for the list */
	const char *volume;    /* "": all.  For one volume, `from` may be "" */
	uint64_t offset;       /* in that volume */
	struct op *op;	       /* waits with `bit` while the store works */
	uint32_t bit;
	struct mono_ns owned_until; /* when a list stops counting what snapshots own; 0: never */
};

struct walk_part {
	const char *group;
	bool is_list;
	bool last;		   /* it has no snapshot and no runs */
	const char *failed_action; /* after an error */
	struct snapshot_status snapshot;
	bool owned_known;
	uint64_t owned_bytes;
	uint32_t site_count, sites[SITES_MAX];
	const char *volume;
	uint64_t volume_bytes; /* if one volume was asked for */
	uint32_t run_count;
	struct {
		uint64_t offset, bytes;
		uint32_t kind;
	} runs[WALK_RUNS_MAX];
};

struct snapshot_walk;

/* -ERR_NOT_FOUND (*ret_missing is a snapshot's name, or NULL for the group), -ERR_CLOSED, -ERR_NOMEM. */
MUST_CHECK int snapshot_walk_open(struct conductor *c, const struct walk_spec *spec,
				  const char **ret_missing, struct snapshot_walk **ret);
/* 1: here is a part; 0: wait for the op; or an error.  The texts of *ret belong to the walk. */
MUST_CHECK int snapshot_walk_next(struct snapshot_walk *w, struct walk_part *ret);
void snapshot_walk_cancel(struct snapshot_walk *w);   /* a list stops counting */
void snapshot_walk_close(struct snapshot_walk **w);   /* while the op does not wait; accepts NULL */
void snapshot_walk_abandon(struct snapshot_walk **w); /* a simulated crash: frees memory only */

#endif
