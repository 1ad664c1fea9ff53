/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a group as its reachable replicas report it, for calls that work without a primary. */
#ifndef TS_CSI_REPLICAS_H
#define TS_CSI_REPLICAS_H

#include "tools/cmd/csi/catalog.h"

struct report {
	const struct site *site; /* NULL: there is no such replica */
	Adm__Group *status;
	bool has_quorum;
};

struct replicas {
	const struct pool *pool;
	struct report newest; /* of the latest epoch, and from its primary if that answers */
	struct report local;  /* the best among this cluster's local sites */
	Adm__Object *group;   /* this and the volumes are from `newest`; see group->current */
	size_t n_volumes;
	Adm__Object **volumes;
};

/* Serialize this controller's changes to a group's owner, role and holders. */
MUST_CHECK int replicas_lock(struct call *call, const char *group);

/* The report of one site, or of the primary if `site` is NULL. */
MUST_CHECK int replicas_ask(struct call *call, const struct pool *pool, const struct site *site,
			    char *group, struct report *ret);

/* Both return GRPC_NOT_FOUND only if the object certainly does not exist. */
MUST_CHECK int replicas_load(struct call *call, char *group, struct replicas *ret);
MUST_CHECK int replicas_volume(struct call *call, const struct replicas *replicas, const char *name,
			       Adm__Object **ret);

#endif
