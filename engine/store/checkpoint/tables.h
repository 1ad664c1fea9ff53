/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshots and labels, converted between memory and the tables of a checkpoint. */
#ifndef TS_STORE_TABLES_H
#define TS_STORE_TABLES_H

#include "engine/store/snapshot/snapshot_state.h"

/* --- snapshot_table.c: between memory and the tables "snapshots" and "snapshot volumes" --- */

struct captured_snapshot {
	uint32_t group;
	uint32_t kind, state, flags;
	struct uuid snapshot, source;
	struct lsn lsn;
	struct wall_ns time;
	char name[NAME_BYTES_MAX + 1];
};

struct captured_snapshot_volume {
	uint32_t snapshot;
	struct volume_root root;
};

struct snapshot_capture {
	struct captured_snapshot *snaps;
	struct captured_snapshot_volume *volumes;
	uint32_t count, volume_count;
	uint32_t max, volume_max; /* while tables are read */
	bool any_past;		  /* anchors, or snapshots of the past */
};

/* Something is to be pinned now: by a mark, an anchor, a snapshot of the past.  Asked last before the capture. */
bool snapshots_marks_reached(struct store *s);
/* Run the marks of all replicas; pin what else is to be. */
void snapshots_run_marks(struct store *s);
MUST_CHECK int snapshots_capture(struct store *s, struct snapshot_capture *ret);
void snapshot_capture_free(struct snapshot_capture *c);
uint32_t snapshot_capture_pages(const struct snapshot_capture *c);
uint32_t snapshot_capture_volume_pages(const struct snapshot_capture *c);
void snapshots_encode(const struct snapshot_capture *c, uint32_t page, struct disk_snapshots *ret);
void snapshot_volumes_encode(const struct snapshot_capture *c, uint32_t page,
			     struct disk_volumes *ret);
/* Pages come in order, those of snapshots first. -ERR_CORRUPT, -ERR_NOMEM. */
MUST_CHECK int snapshots_decode(struct snapshot_capture *c, const struct disk_snapshots *d,
				uint32_t entries, uint32_t groups);
MUST_CHECK int snapshot_volumes_decode(struct snapshot_capture *c, const struct disk_volumes *d,
				       uint32_t entries, uint64_t disk_bytes);
/* Those of group index `group` become r's. -ERR_CORRUPT, -ERR_NOMEM. */
MUST_CHECK int snapshots_attach(struct snapshot_capture *c, uint32_t group, struct replica *r);

/* label_table.c: the leaf pages of the table, captured for a checkpoint or read at open. */
struct label_pages {
	struct disk_labels *pages;
	uint32_t count, capacity;
};
MUST_CHECK int label_pages_capture(struct store *s, struct label_pages *p);
MUST_CHECK int label_pages_load(struct label_pages *p, const struct disk_labels *page,
				uint32_t groups);
MUST_CHECK int label_pages_attach(const struct label_pages *p, uint32_t group, struct replica *r);
void label_pages_free(struct label_pages *p);

#endif
