/* SPDX-License-Identifier: Apache-2.0 */
/* The life cycle of the consistency groups that hold the driver's volumes. */
#ifndef TS_CSI_GROUPS_H
#define TS_CSI_GROUPS_H

#include "tools/cmd/csi/catalog.h"
#include "tools/cmd/csi/placement.h"

/* Serialize the creation of volumes in a namespace with the deletion of its groups. */
MUST_CHECK int groups_lock(struct call *call, const char *namespace, const char *class_key);

/*
 * Find or create the group for a new volume, and set ret->pool and ret->group.  `source` is the
 * volume's content source, or NULL.  The survey must have been taken under groups_lock.
 */
MUST_CHECK int groups_provide(struct call *call, const struct survey *survey,
			      const struct storage_class *class, const char *volume,
			      const struct found *source, struct preference preference,
			      struct found *ret);

/* Delete a group of this cluster if nothing is left in it.  `group` may be NULL or out of date. */
MUST_CHECK int groups_prune(struct call *call, const struct pool *pool, Adm__Object *group);

/* The engine's requests alone, without labels or checks. */
MUST_CHECK int groups_create(struct call *call, const struct storage_class *class,
			     const struct placement *placement, char *name);
MUST_CHECK int groups_delete(struct call *call, const struct pool *pool, char *name, char *uuid,
			     bool force);

/* Whether a caller must assume that the failed change may still happen. */
static inline bool status_is_uncertain(int rc)
{
	return rc == GRPC_UNAVAILABLE || rc == GRPC_DEADLINE_EXCEEDED || rc == GRPC_ABORTED;
}

#endif
