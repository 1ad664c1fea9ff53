/* SPDX-License-Identifier: Apache-2.0 */
/* Groups, volumes and snapshots as labeled objects: what requests add for them, and how to list them. */
#ifndef TS_VOLUME_OBJECTS_H
#define TS_VOLUME_OBJECTS_H

#include "engine/base/types.h"
#include "proto/label_terms.h"

struct conductor;
struct volume_status;

struct origin_spec {
	char group[NAME_BYTES_MAX + 1]; /* "": the new volume starts empty */
	char volume[NAME_BYTES_MAX + 1];
	char snapshot[NAME_BYTES_MAX + 1]; /* "": the volume as it is now */
};

struct object_spec {
	/* REQUEST_LABEL, REQUEST_HOLDER and REQUEST_HOLD act on this object. */
	enum object_kind kind;
	char group[NAME_BYTES_MAX + 1], name[NAME_BYTES_MAX + 1];
	struct label_terms terms;  /* LABEL and the three creates */
	struct origin_spec origin; /* VOLUME_CREATE; its options are in volume_set */
	bool may_exist;		   /* SNAPSHOT_CREATE */
	bool defer;		   /* SNAPSHOT_DELETE */
	struct holder holder;	   /* HOLDER; the token comes out */
	bool release;
	struct wall_ns hold_until; /* HOLD */
};

/* One group.  Valid until the conductor next runs. */
struct group_catalog {
	struct group *group; /* private */
	const char *name, *primary;
	struct uuid uuid;
	const struct replica *replica; /* NULL: the group has no data at this site */
	bool is_primary;
	bool current; /* no other site can have changed it */
};

/* Iterate in name order, from a zeroed *catalog; false at the end. */
bool conductor_catalog_next(struct conductor *c, struct group_catalog *catalog);
/* False while the site may not know all its groups yet. */
bool conductor_catalog_is_complete(const struct conductor *c);
/* Fill up to VOLUMES_MAX entries.  Returns their number, or -ERR_NOMEM. */
MUST_CHECK int catalog_volumes(const struct group_catalog *catalog, struct volume_status *ret);

#endif
