/* SPDX-License-Identifier: Apache-2.0 */
#ifndef TS_OPS_SNAPSHOT_ADMIT_H
#define TS_OPS_SNAPSHOT_ADMIT_H

#include "engine/shard/ops/request_object.h"

/*
 * May a command take this snapshot now?  `members` has a bit per volume slot; NULL or no bit means
 * all volumes.  Returns 0, -ERR_EXISTS, -ERR_FULL or -ERR_AGAIN.  A refusal is explained in `r`,
 * which is NULL for a request that another site has relayed.
 */
MUST_CHECK int snapshot_admit(struct conductor_request *r, const struct group *g, const char *name,
			      const uint8_t *members);
/* The same for the snapshot that a record would take; 0 if it takes none. */
MUST_CHECK int snapshot_admit_draft(struct conductor_request *r, const struct group *g,
				    const struct record_draft *d);
/* The same for the snapshot that a rollback keeps, and for the reservations that it restores. */
MUST_CHECK int snapshot_admit_rollback(struct conductor_request *r, const struct group *g,
				       const char *kept_name, const struct uuid *target);

#endif
