/* SPDX-License-Identifier: Apache-2.0 */
/* Writing and reading the blocks of layers.  Private to tools/backup. */
#ifndef TS_BACKUP_LAYER_H
#define TS_BACKUP_LAYER_H

#include "tools/backup/catalog.h"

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
MUST_CHECK int layer_verify(const struct catalog *c, const struct layer *l, struct ts_error *error);
/* Below which block a volume's content from before these layers is still valid. */
uint64_t layers_inherited_blocks(const struct layer *last, uint32_t count,
				 const struct uuid *volume);

#endif
