/* SPDX-License-Identifier: Apache-2.0 */
/* Groups, volumes and snapshots as labeled objects: how to list them. */
#ifndef TS_VOLUME_OBJECTS_H
#define TS_VOLUME_OBJECTS_H

#include "engine/base/types.h"
#include "proto/label_terms.h"

struct conductor;
struct volume_status;

/* One group.  Valid until the conductor next runs. */
struct group_catalog {
	struct group *group; /* private */
	const char *name, *primary;
	struct uuid uuid;
	const struct replica *replica; /* NULL: the group has no data at this site */
	bool is_primary;
	bool current;		    /* no other site can have changed it */
	bool with_deleted;	    /* in: visit deleted groups too */
	uint64_t retention_clock_s; /* with with_deleted; see proto/deleted.h */
};

struct deletion;
/* Of a deleted volume's snapshot, or with NULL of the deleted group.  UINT64_MAX: none. */
uint64_t catalog_deadline_s(const struct group_catalog *catalog, const struct uuid *owner,
			    const struct deletion *d);

/* No purge of the group's kept data frees more.  For a deleted group, that is all of it.  Needs a replica. */
uint64_t catalog_kept_bytes(const struct group_catalog *catalog);

/* Iterate in name order, from a zeroed *catalog; false at the end. */
bool conductor_catalog_next(struct conductor *c, struct group_catalog *catalog);
/* Skip the groups whose names sort before this one. */
void conductor_catalog_seek(struct conductor *c, struct group_catalog *catalog, const char *name);
/* False while the site may not know all its groups yet. */
bool conductor_catalog_is_complete(const struct conductor *c);
/* Fill up to VOLUMES_MAX entries.  Returns their number, or -ERR_NOMEM. */
MUST_CHECK int catalog_volumes(const struct group_catalog *catalog, struct volume_status *ret);

#endif
