/* SPDX-License-Identifier: Apache-2.0 */
/* The Protection objects that a cluster should have; see protection_view.c.  Nothing here does I/O. */
#ifndef TS_APP_PROTECTION_VIEW_H
#define TS_APP_PROTECTION_VIEW_H

#include "tools/cmd/app/resource.h"

struct protection_view {
	const char *cluster;
	const json_t *applications; /* the entries of `app status --json` */
	const char *silence;	    /* why that list may be incomplete, or NULL */
	int64_t round_s, now_s;	    /* what was observed before round_s is written again */
};

/* By name, the status to write, or null to delete the object.  `objects` is the array of the existing
 * ones.  Those that need no change are left out. */
json_t *protection_view_changes(const struct protection_view *v, const json_t *objects);

#endif
