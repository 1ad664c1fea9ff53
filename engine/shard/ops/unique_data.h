/* SPDX-License-Identifier: Apache-2.0 */
/* Listing the data that would be lost with a site; see unique_data.c. */
#ifndef TS_OPS_UNIQUE_DATA_H
#define TS_OPS_UNIQUE_DATA_H

#include "engine/shard/controller/cluster.h"
#include "engine/shard/ops/command.h"

#define UNIQUE_STORE_ITEMS_MAX 8U
#define UNIQUE_ITEMS_MAX ((size_t)SHARDS_MAX * UNIQUE_STORE_ITEMS_MAX)

struct unique_item {
	char group[NAME_BYTES_MAX + 1];
	char text[RELOCATION_TEXT_BYTES];
};

/* 0 when the site's running stores have answered since `since`; otherwise -ERR_AGAIN. */
MUST_CHECK int unique_data_await(struct conductor_request *r, uint32_t site, struct mono_ns since);
/* The result, from index 0; NULL at the end. */
const struct unique_item *unique_data_at(const struct conductor *c, uint32_t site, uint32_t index);

void unique_data_receive(struct conductor *c, const struct link_msg *m, enum cluster_message type,
			 struct cursor *in);
void unique_data_free(struct conductor *c);

#endif
