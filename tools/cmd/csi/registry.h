/* SPDX-License-Identifier: Apache-2.0 */
/* A cluster's state in a pool that belongs to no group of volumes. */
#ifndef TS_CSI_REGISTRY_H
#define TS_CSI_REGISTRY_H

#include "tools/cmd/csi/catalog.h"

/* Must be held to change a registry. */
MUST_CHECK int registry_lock(struct call *call);

/* The name of this cluster's registry. */
char *registry_name(struct call *call, const struct pool *pool);
/* Whether the group is the registry of any cluster. */
bool group_is_registry(const Adm__Object *group);

/* Create this cluster's registry unless the survey has it. */
MUST_CHECK int registry_provide(struct call *call, const struct survey *survey,
				const struct pool *pool);
/* Delete this cluster's surveyed registries that record nothing now. */
MUST_CHECK int registry_prune(struct call *call, const struct survey *survey);

#endif
