/* SPDX-License-Identifier: Apache-2.0 */
/* Reconciliation of a group's snapshot list with its peers.  Private to engine/shard/group. */
#ifndef TS_VOLUME_SNAPSHOT_SYNC_H
#define TS_VOLUME_SNAPSHOT_SYNC_H

#include "engine/shard/group/earlier.h"
#include "engine/shard/group/tombstone_sync.h"

/* Repeated passes over the snapshot list of one peer. */
struct snapshot_scan {
	uint32_t site;
	uint64_t epoch;	  /* 0: not connected for this group */
	struct lsn since; /* commit LSN when the peer connected */
	struct mono_ns deadline, ask_at;
	uint64_t pause_ms;
	uint32_t cursor;
	struct tombstone_fetch tombstones;
	bool known;	 /* `last` is valid */
	bool reconciled; /* the peer has applied all deletions up to `since` */
	struct snapshot_pass {
		struct earlier_lacks lacks;
		struct earlier_one oldest; /* of those */
		bool stale;	/* the peer lists a snapshot that was deleted up to `since` */
		bool unsettled; /* another pass should follow soon */
	} pass, last;
	/* The oldest that the last pass found lacking, newest first, so that a copy needs no new pass. */
	struct earlier_one *queue;
	uint32_t queued;
};

struct snapshot_sync {
	struct snapshot_scan scans[SITES_MAX]; /* of the sites in the view */
	struct completion flushed;
	bool dirty; /* the list has changes that neither a record nor a checkpoint holds */
};

void snapshot_sync_progress(struct group *g);
/* When snapshot_sync_progress must run next; UINT64_MAX if there is no need. */
uint64_t snapshot_sync_next_ns(const struct group *g);
/* Whether this site currently exchanges snapshots with `site`. */
bool snapshot_sync_is_partner(const struct group *g, uint32_t site);
/* Whether `site` must stay out of the in-sync set until its list of snapshots is reconciled. */
bool snapshot_sync_holds_back(const struct group *g, uint32_t site);
/* Whether `site` has applied the deletions from before its current session. */
bool snapshot_sync_is_reconciled(const struct group *g, uint32_t site);
/* A follower neither reports nor joins until it has the primary's tombstones. */
bool snapshot_sync_is_inheriting(const struct group *g);
/* The next snapshot to copy and the site that has it; 0 if nothing is lacking. */
uint32_t snapshot_sync_wanted(const struct group *g, struct earlier_one *ret);
/* That snapshot has arrived: go on to the next one. */
void snapshot_sync_copied(struct group *g);
void snapshot_sync_free(struct group *g);
/* Handle SNAPS_TOLD and SNAPS_DELETED. */
void snapshot_sync_listed(struct group *g, uint32_t site, const struct earlier_told *t);
void snapshot_sync_deleted(struct group *g, uint32_t site, const struct earlier_told *t);

#endif
