/* SPDX-License-Identifier: Apache-2.0 */
/* Adapting captured objects to where they are restored.  Nothing here does I/O. */
#ifndef TS_APP_MAPPING_H
#define TS_APP_MAPPING_H

#include "tools/cmd/app/selection.h"

struct mapping {
	const char *namespace, *group, *driver;
	json_t *classes; /* old name: new name; may be NULL */
	json_t *images;	 /* old prefix: new prefix; may be NULL */
	bool drill;
	/* See omission.h.  The lists are as in the annotation `exclude`, and may be NULL. */
	const char *exclude, *include;
	bool isolate, from_backup;
	bool open_network; /* a copy gets no NetworkPolicy of ours */
};

/* The capture's objects as they should be at the target, under their new keys. */
json_t *mapping_apply(const struct mapping *m, const json_t *capture);

#endif
