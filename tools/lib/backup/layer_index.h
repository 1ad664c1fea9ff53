/* SPDX-License-Identifier: Apache-2.0 */
/* The index of a layer: which of its packs mentions a block.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_LAYER_INDEX_H
#define TS_BACKUP_LAYER_INDEX_H

#include "tools/lib/backup/block_pack.h"
#include "tools/lib/backup/catalog.h"

/* An address orders the blocks of a layer: by the volume's index in it, then by block number. */
#define BLOCK_ADDRESS(volume, block) (((uint64_t)(volume) << 48) + (block))

struct index_entry {
	uint64_t address, pack;
	uint32_t count; /* blocks */
	bool is_hole;
};

/* Disjoint runs.  Start with zeroes, and free `entries`. */
struct index_runs {
	struct index_entry *entries;
	size_t count;
};

/* The addresses [begin, end) contain all runs of a page. */
struct index_range {
	uint64_t begin, end;
};

void index_runs_add(struct index_runs *runs, const struct layer_section *section, uint64_t pack,
		    const struct block_pack *table);
void index_runs_sort(struct index_runs *runs);
/* The position of the first sorted run that ends after this address. */
size_t index_runs_find(const struct index_runs *runs, uint64_t address);

/* Upload the runs as further pages of the layer and empty them, if they are many or the `last`. */
MUST_CHECK int index_flush(const struct catalog *c, struct layer *l, struct index_runs *runs,
			   bool last, struct ts_error *error);
void index_key(const struct catalog *c, const struct layer *l, size_t page, char ret[KEY_BYTES]);
/* Download the page t->entry.key into the empty `ret`.  Sets t->error. */
MUST_CHECK int index_read_page(struct transfer *t, struct index_runs *ret);
MUST_CHECK int index_verify(const struct catalog *c, const struct layer *l, struct ts_error *error);

#endif
