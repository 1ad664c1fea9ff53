/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshots and labels, converted between memory and the tables of a checkpoint. */
#ifndef TS_STORE_TABLES_H
#define TS_STORE_TABLES_H

#include "engine/store/checkpoint/table_capture.h"
#include "engine/store/snapshot/snapshot_state.h"

/* --- snapshot_table.c: between memory and the tables "snapshots" and "snapshot volumes" --- */

/* Pages are there only if something has changed; the counts stay valid until it does again. */
struct snapshot_capture {
	struct table_capture entries, volumes;
	uint32_t entry_slots, volume_slots;
	bool any_past; /* an anchor, or a snapshot of the past, has been stored */
};

/* Something is to be pinned now: by a mark, an anchor, a snapshot of the past.  Asked last before the capture. */
bool snapshots_marks_reached(struct store *s);
/* Run the marks of all replicas; pin what else is to be. */
void snapshots_run_marks(struct store *s);
/* Encode what has changed, and give it addresses in these two tables.  -ERR_NOMEM, -ERR_FULL. */
MUST_CHECK int snapshots_capture(struct store *s, struct snapshot_capture *c, struct table *entries,
				 struct table *volumes);
void snapshot_capture_free(struct snapshot_capture *c); /* its pages */

/* --- snapshot_load.c: all of these fail with -ERR_CORRUPT or -ERR_NOMEM --- */

struct snapshot_load {
	struct store *s;
	uint32_t entry_slots, volume_slots; /* of the tables */
	struct loaded_entry *entries;
	uint32_t count, attached, volumes_read;
	bool sorted;
	struct snapshot *current; /* whose volumes are being read into `volumes` */
	struct volume_root *volumes;
};

MUST_CHECK int snapshot_load_begin(struct snapshot_load *l, struct store *s,
				   const struct disk_root *root);
/* Pages come in order, those of snapshots first. */
MUST_CHECK int snapshots_decode(struct snapshot_load *l, const struct disk_snapshots *page,
				uint32_t groups);
MUST_CHECK int snapshot_volumes_decode(struct snapshot_load *l, const struct disk_volumes *page);
/* Those of group index `group` become r's.  Call it in ascending order. */
MUST_CHECK int snapshots_attach(struct snapshot_load *l, uint32_t group, struct replica *r);
void snapshot_load_free(struct snapshot_load *l);

/* label_table.c: the leaf pages of the table, as read at open. */
struct label_pages {
	struct disk_labels *pages;
	uint32_t count, capacity;
};
/* As snapshots_capture, and before it. */
MUST_CHECK int labels_capture(struct store *s, struct table_capture *c, struct table *t);
/* When all pages have been read, and before they are attached. */
MUST_CHECK int label_pages_note(const struct label_pages *p, struct store *s);
MUST_CHECK int label_pages_load(struct label_pages *p, const struct disk_labels *page,
				uint32_t groups);
MUST_CHECK int label_pages_attach(const struct label_pages *p, uint32_t group, struct replica *r);
void label_pages_free(struct label_pages *p);

#endif
