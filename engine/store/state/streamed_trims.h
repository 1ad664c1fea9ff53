/* SPDX-License-Identifier: Apache-2.0 */
/* The ranges that records have trimmed or zeroed during a copy; see streamed_trims.c. */
#ifndef TS_STORE_STREAMED_TRIMS_H
#define TS_STORE_STREAMED_TRIMS_H

#include "engine/base/types.h"

struct streamed_trims {
	struct trimmed_range {
		uint64_t begin, end; /* the volume's slot is in the high bits */
	} * ranges;		     /* ascending and apart */
	uint32_t count, capacity;
	bool overflowed; /* some are missing, so destaging marks trimmed blocks in the maps */
};

void streamed_trims_add(struct streamed_trims *t, uint32_t slot, uint64_t block, uint64_t count);
bool streamed_trims_have(const struct streamed_trims *t, uint32_t slot, uint64_t block);
void streamed_trims_clear(struct streamed_trims *t);

#endif
