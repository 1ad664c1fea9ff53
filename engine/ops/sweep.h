/* SPDX-License-Identifier: Apache-2.0 */
/* Background deletion of deferred snapshots and of the labels of deleted volumes. */
#ifndef TS_VOLUME_SWEEP_H
#define TS_VOLUME_SWEEP_H

#include "engine/base/types.h"

struct group;

struct group_sweep {
	struct mono_ns next; /* 0: at the group's next step */
	struct mono_ns labels_next;
	uint64_t labels_version; /* in which no unowned labels were found */
};

void sweep_progress(struct group *g);

#endif
