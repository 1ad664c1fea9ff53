/* SPDX-License-Identifier: Apache-2.0 */
/* Bringing the data of a standby's volumes to that of a backup.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_STANDBY_COPY_H
#define TS_BACKUP_STANDBY_COPY_H

#include "tools/lib/backup/layer.h"
#include "tools/lib/backup/standby.h"

/* The way from the standby's recovery point to a backup, through their last common snapshot. */
struct route {
	const struct layer *from, *to; /* `from` is NULL if there is no such way */
	uint32_t undone, added;	       /* the layers since that snapshot, up to `from` and `to` */
};

enum copy_mode {
	COPY_ALL,	  /* the volume is empty */
	COPY_CHANGES,	  /* it is at the start of the route */
	COPY_DIFFERENCES, /* it has any other content */
};

struct volume_copy {
	struct standby *standby;
	const struct catalog *catalog;
	const struct route *route;
	const struct archive_volume *volume;
	const char *name; /* at the standby */
	enum copy_mode mode;
	bool skips_equal; /* with COPY_CHANGES: read each block first, which is slow, to save space */
};

struct route route_find(const struct catalog *c, const char *from_id, const struct point *to);
/* Continues from `packs_done` of the state, and saves that at intervals. */
MUST_CHECK int volume_copy_run(const struct volume_copy *v, struct ts_error *error);
/* The most that it can write, without reading anything. */
uint64_t volume_copy_bound(const struct volume_copy *v);
/* Add a closer bound to `bytes`, which can take as long as the copy. */
MUST_CHECK int volume_copy_measure(const struct volume_copy *v, uint64_t *bytes,
				   struct ts_error *error);
/* Fails with "full" unless the store can take so much and still has space for other groups. */
MUST_CHECK int standby_check_space(const struct standby *s, uint64_t bytes, struct ts_error *error);

#endif
