/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated disk that holds a quorum log. */
#ifndef TS_TESTS_SIM_QUORUM_LOG_H
#define TS_TESTS_SIM_QUORUM_LOG_H

#include <string.h>

#include "proto/quorum.h"
#include "tests/sim/sim_disk.h"

/* The daemon formats a log that is blank, as it still can be after an interrupted first start. */
static inline bool quorum_log_is_blank(struct sim_disk *d)
{
	static const uint8_t zero[BLOCK_BYTES];
	uint8_t meta[BLOCK_BYTES];

	for (uint32_t i = 0; i < 2; i++) {
		sim_disk_peek(d, QUORUM_META_OFF(i), meta, sizeof(meta));
		if (memcmp(meta, zero, sizeof(meta)) != 0)
			return false;
	}
	return true;
}

#endif
