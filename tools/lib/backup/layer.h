/* SPDX-License-Identifier: Apache-2.0 */
/* Writing and reading the blocks of layers.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_LAYER_H
#define TS_BACKUP_LAYER_H

#include "tools/lib/backup/layer_index.h"

struct extent {
	size_t volume; /* index in the layer that is written, or in the newest that is read */
	uint64_t block, count;
	const uint8_t *data; /* NULL: a hole */
	const uint32_t *crcs;
};

typedef int extent_sink(void *arg, const struct extent *extent, struct ts_error *error);

struct layer_writer {
	const struct catalog *catalog;
	struct layer *layer;
	struct pipeline pipeline;
	struct transfer *filling;
	struct index_runs runs; /* of uploaded packs, not yet in the index */
	bool resuming;
	uint64_t resumed_bytes;
};

/* The caller sets the layer's ID, snapshots, volumes and lock.  If packs with this ID exist, they
 * are reused; if they hold other blocks, writing fails with the code "fork". */
MUST_CHECK int layer_write_begin(struct layer_writer *w, const struct catalog *c,
				 struct layer *layer, struct ts_error *error);
extent_sink layer_write; /* extents must not overlap */
/* Unless `rc` is an error, finish the uploads and store the layer.  Always frees the writer. */
MUST_CHECK int layer_write_end(struct layer_writer *w, int rc, const struct lease *lease,
			       struct ts_error *error);

/* Pass the combined changes of `last` and the `count - 1` layers before it to `sink`.  Each block is
 * passed at most once, in no particular order.  An empty extent follows each pack. */
MUST_CHECK int layers_read(const struct catalog *c, const struct layer *last, uint32_t count,
			   extent_sink *sink, void *arg, struct ts_error *error);

struct layers_reading {
	extent_sink *sink; /* may be NULL */
	void *arg;
	const struct uuid *volume; /* if set, read no other */
	/* Resume after this many empty extents of an earlier reading with the same chain_id. */
	uint64_t skip_packs;
	/* If set, gets each pack, with a flag for each of its blocks that was passed to the sink. */
	int (*pack_read)(void *arg, const struct layer *l, const struct transfer *t,
			 const bool *used, struct ts_error *error);
	uint64_t skipped_bytes; /* result: an estimate of what resuming has saved */
};
MUST_CHECK int layers_read_with(const struct catalog *c, const struct layer *last, uint32_t count,
				struct layers_reading *how, struct ts_error *error);
/* Identifies the layers of a chain together with what they are read for. */
void chain_id(const struct catalog *c, const struct layer *last, const char *purpose,
	      char ret[ID_BYTES]);
MUST_CHECK int layer_verify(const struct catalog *c, const struct layer *l, struct ts_error *error);
/* Below which block a volume's content from before these layers is still valid. */
uint64_t layers_inherited_blocks(const struct layer *last, uint32_t count,
				 const struct uuid *volume);

/* --- metadata.c --- */

/* Check that a point has a chain, and download the rest of it into the zeroed `ret`. */
MUST_CHECK int point_load(const struct catalog *c, struct point *p, struct point_content *ret,
			  struct ts_error *error);

/* --- full_target.c: these do nothing in a bucket --- */

bool target_is_full(const struct backup_repo *repo);
void reserve_create(struct backup_repo *repo);
void reserve_release(struct backup_repo *repo);
/* Drop the obsolete blocks of the layers before `last` that only it `uses`.  Adds to `freed_bytes`. */
MUST_CHECK int layers_trim(const struct catalog *c, const struct layer *last,
			   const struct lease *lease, uint64_t *freed_bytes,
			   struct ts_error *error);
/* Fails if a trimmed layer leads to this snapshot. */
MUST_CHECK int layers_check_trimmed(const struct catalog *c, const char *snapshot,
				    struct ts_error *error);

#endif
