/* SPDX-License-Identifier: Apache-2.0 */
/* Which cluster owns a group, and which holders still count. */
#ifndef TS_CSI_OWNERSHIP_H
#define TS_CSI_OWNERSHIP_H

#include "tools/cmd/csi/replicas.h"

/* GRPC_ABORTED if a client is connected to a volume of the group. */
MUST_CHECK int ownership_check_idle(struct call *call, const struct replicas *replicas);
/* Make this cluster the owner and revoke the earlier holders.  Reloads `replicas`. */
MUST_CHECK int ownership_take(struct call *call, struct replicas *replicas);
/* Let any cluster take the group.  GRPC_FAILED_PRECONDITION while a volume is published. */
MUST_CHECK int ownership_release(struct call *call, const struct replicas *replicas);

/* Complete a request for a hold, whose node and mode are set, so that it replaces a stale one. */
MUST_CHECK int ownership_prepare_hold(struct call *call, const struct found *found,
				      Adm__HolderChange *change);
/* Whether acknowledged writes have been discarded since the hold was granted. */
MUST_CHECK int ownership_hold_is_outdated(struct call *call, const struct found *found,
					  const Adm__Holder *holder, bool *ret);
MUST_CHECK int ownership_drop_stale_hold(struct call *call, const struct found *found);

#endif
