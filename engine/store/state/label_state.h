/* SPDX-License-Identifier: Apache-2.0 */
/* The state of labels inside the store. */
#ifndef TS_STORE_LABEL_STATE_H
#define TS_STORE_LABEL_STATE_H

#include "engine/store/labels.h"
#include "proto/record_extension.h"
#include "proto/store.h"

struct store_labels {
	bool changed; /* since the table was captured */
	uint64_t version;
	uint32_t *
		page_groups; /* for each page of the table, the index of its group plus one, or 0 */
	uint32_t page_count;
	uint64_t memory_bytes; /* an estimate, as of the last capture */
};

struct replica_label_state {
	struct label_set set;
	bool renamed; /* it has LABEL_RENAMED */
	uint64_t version;
	uint64_t table_version; /* of what the table holds; */
	uint32_t table_group;	/* under this index plus one, or 0 if it holds nothing */
};

#endif
