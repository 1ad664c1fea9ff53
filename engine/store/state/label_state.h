/* SPDX-License-Identifier: Apache-2.0 */
/* The state of labels inside the store. */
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

#endif
