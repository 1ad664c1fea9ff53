/* SPDX-License-Identifier: Apache-2.0 */
/* The state of labels inside the store, and the hooks through which the store maintains it. */
#ifndef TS_STORE_LABEL_STATE_H
#define TS_STORE_LABEL_STATE_H

#include "engine/store/labels.h"
#include "proto/record_extension.h"
#include "proto/store.h"

struct store_labels {
	bool wanted;  /* the next superblock sets STORE_INCOMPAT_LABELS */
	bool enabled; /* the durable superblock has it */
	bool changed; /* since the table was captured */
	uint64_t version;
};

struct replica_label_state {
	struct label_set set;
	uint64_t version;
};

/* labels.c */
MUST_CHECK int labels_commit(struct replica *r, const struct record_extension *x);
void labels_remove(struct replica *r, const struct uuid *owner, const char *key); /* NULL: all */
/* Before a resync replaces `from`: carry over the labels of snapshots that only this site has. */
MUST_CHECK int labels_keep_local(const struct replica *from, struct replica *to);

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
