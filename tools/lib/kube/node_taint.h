/* SPDX-License-Identifier: Apache-2.0 */
/* The taint of fast node failover; see node_taint.c. */
#ifndef TS_KUBE_NODE_TAINT_H
#define TS_KUBE_NODE_TAINT_H

#include "tools/lib/kube/kube.h"

#define LEASES_FORMAT "/apis/coordination.k8s.io/v1/namespaces/%s/leases"
#define NODE_LEASE_LABEL "twinshore/node-lease" /* its value is the driver's name */

const char *node_leases_path(const char *driver, const char *namespace);
const json_t *node_taint_of(const json_t *node, const char *driver); /* or NULL */
/* The call that sets the taint, or removes it for a NULL `value`, unless the Node has changed. */
json_t *node_taint_call(const json_t *node, const char *driver, const char *value);
/* Remove the taint from all nodes, and the Leases for which a controller would set it again. */
MUST_CHECK int node_taints_clear(struct kube *k, const char *driver, const char *namespace);

#endif
