/* SPDX-License-Identifier: Apache-2.0 */
/* Writing the Leases of fast node failover; see node_lease.c. */
#ifndef TS_CSI_NODE_LEASE_H
#define TS_CSI_NODE_LEASE_H

#include "tools/lib/kube/node_taint.h"

struct leases {
	struct kube *kube;
	const char *driver, *namespace;
};

/* A client that soon leaves a silent server.  NULL after an error, which is logged. */
struct kube *failover_client(void);
const char *node_lease_path(const struct leases *l, const char *node);
MUST_CHECK int controller_lease_renew(const struct leases *l);
int64_t lease_renewed_ms(const json_t *lease); /* by the clock of its writer */

#endif
