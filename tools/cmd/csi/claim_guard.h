/* SPDX-License-Identifier: Apache-2.0 */
/* Refusing empty volumes for claims whose data waits for a recovery. */
#ifndef TS_CSI_CLAIM_GUARD_H
#define TS_CSI_CLAIM_GUARD_H

#include "tools/cmd/csi/catalog.h"
#include "tools/lib/common/storage_class.h"

/* GRPC_FAILED_PRECONDITION if --guard-claims is set, and a standby or another cluster's group has
 * a volume for this claim. */
MUST_CHECK int claim_guard_check(struct call *call, const struct survey *survey,
				 const char *namespace, const char *claim);
/* GRPC_UNAVAILABLE if the claim may have data from before its cluster was rebuilt. */
MUST_CHECK int claim_guard_check_waiting(struct call *call, const struct survey *survey,
					 const struct storage_class *class, bool clones,
					 bool *ret_is_ephemeral);
/* Before a volume is deleted, so that a rebuilt cluster does not give its backup to the next claim of that name. */
void claim_guard_note_deletion(const struct call *call, const struct found *found);

bool serves_kubernetes(const struct csi_config *config);

#endif
