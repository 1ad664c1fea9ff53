/* SPDX-License-Identifier: Apache-2.0 */
/* Moving a group between clusters.  Callers hold replicas_lock. */
#ifndef TS_CSI_ROLES_H
#define TS_CSI_ROLES_H

#include "tools/cmd/csi/replicas.h"

/* GRPC_FAILED_PRECONDITION only if `force` would succeed. */
MUST_CHECK int roles_promote(struct call *call, struct replicas *replicas, bool force);
MUST_CHECK int roles_demote(struct call *call, const struct replicas *replicas);
MUST_CHECK int roles_resync(struct call *call, const struct replicas *replicas, bool force,
			    bool *ret_ready);

/* Take another cluster's group if a network fence has cut off all its clients. */
MUST_CHECK int roles_take_fenced(struct call *call, char *group);

#endif
