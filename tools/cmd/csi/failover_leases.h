/* SPDX-License-Identifier: Apache-2.0 */
/* What the Leases say about a node that Kubernetes still calls Ready; see failover_leases.c. */
#ifndef TS_CSI_FAILOVER_LEASES_H
#define TS_CSI_FAILOVER_LEASES_H

#include "tools/cmd/csi/node_lease.h"

/* Update `seen`, a lasting object with the nodes as keys.  Returns the array of nodes whose Leases have expired, or NULL. */
json_t *leases_observe(const struct leases *l, json_t *seen);
/* True once for each expiry. */
bool leases_expiry_is_new(json_t *seen, const char *node);
/*
 * Why an expired Lease does not show that its node is lost; "" if it does, and NULL after an error.  The keys of
 * `attached` are the nodes with volumes.  *ret_digest is that of leases_digest.
 */
const char *leases_objection(const struct leases *l, json_t *seen, const json_t *attached,
			     const char *node, const char **ret_digest);
/* A text that changes with the node's Lease or its kubelet's; NULL after an error. */
const char *leases_digest(const struct leases *l, const char *node);
/* Let another attacher take over, if its leader is on this Node. */
MUST_CHECK int leases_depose_attacher(const struct leases *l, const json_t *node);

#endif
