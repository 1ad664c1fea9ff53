/* SPDX-License-Identifier: Apache-2.0 */
/* Pagination for ListVolumes and ListSnapshots. */
#ifndef TS_CSI_LISTING_H
#define TS_CSI_LISTING_H

#include "tools/cmd/csi/catalog.h"

struct listing_item {
	const char *id;
	void *entry;
};

struct listing {
	const char *after; /* the id with which the previous page ended, or "" */
	size_t limit;
	size_t n_items;
	struct listing_item **items;
	char *next_token;
};

MUST_CHECK int listing_begin(struct call *call, int32_t max_entries, const char *token,
			     enum id_kind kind, struct listing *ret);

/* Fill one page.  `add_group` calls listing_add for the entries of a group, in any order. */
MUST_CHECK int listing_fill(struct call *call, struct listing *listing,
			    int (*add_group)(struct call *call, const struct surveyed_group *group,
					     struct listing *listing));
void listing_add(struct call *call, struct listing *listing, const char *id, void *entry);

#endif
