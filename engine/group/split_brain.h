/* SPDX-License-Identifier: Apache-2.0 */
/* Reporting that two sites served one group at the same time. */
#ifndef TS_VOLUME_SPLIT_BRAIN_H
#define TS_VOLUME_SPLIT_BRAIN_H

#include <stdbool.h>
#include <stddef.h>

#include "engine/base/types.h"

struct group;
struct vg_view;

/* All zero: none was seen since the daemon started. */
struct split_brain {
	uint32_t rival;
	bool lost;	      /* this site had the older epoch */
	struct mono_ns heard; /* when the rival last claimed to be primary */
	uint32_t namesake;    /* the primary of another group with this name */
	struct mono_ns namesake_heard;
};

/* `rival` serves the group, too; `lost`: its epoch is the newer one. */
void split_brain_seen(struct group *g, uint32_t rival, bool lost);

/* `other` is a different group that was created under the name of g, which may be NULL. */
void split_brain_namesake(struct group *g, const struct vg_view *other);

/* The status text, including the command to run.  Returns false once nothing is left to resolve. */
bool split_brain_describe(struct group *g, char *text, size_t bytes);

#endif
