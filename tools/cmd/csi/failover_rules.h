/* SPDX-License-Identifier: Apache-2.0 */
/* What becomes of a pod, given its node and the holds of its volumes; see failover_rules.c. */
#ifndef TS_CSI_FAILOVER_RULES_H
#define TS_CSI_FAILOVER_RULES_H

#include <stdint.h>

#define LEASE_RENEWAL_MS 1000
#define LEASE_EXPIRY_MS 4000
#define FAST_SILENCE_MS 5000U /* at the storage, which hears an idle attachment every two seconds */

/* A node's hold on one volume.  A pod has the union of those of its volumes. */
enum hold_state {
	HOLD_UNATTACHED = 1, /* Kubernetes has not attached the volume to the node */
	HOLD_HEARD = 2,
	HOLD_SILENT = 4,
	HOLD_OUTDATED = 8, /* silent, and acknowledged writes were discarded since it was granted */
	HOLD_REVOKED = 16,
	HOLD_UNKNOWN = 32,   /* no serving primary has answered, or a restore holds the volume */
	HOLD_IMMOVABLE = 64, /* of another cluster, or shared with a pod that may not be moved */
};

enum pod_action {
	POD_LEAVE,
	POD_EXPLAIN,	     /* leave it, and say why */
	POD_FENCE_IF_SILENT, /* then move it */
	POD_FENCE,	     /* the same, because a hold is gone already */
	POD_RESTART,
};

enum pod_action failover_decide(bool node_is_ready, unsigned holds);
/* The reason for POD_EXPLAIN, unless the holds are HOLD_IMMOVABLE or HOLD_UNKNOWN. */
const char *failover_reason(bool node_is_ready, unsigned holds);

struct lease_facts {
	int64_t age_ms; /* for which the node's Lease has not changed */
	bool has_kubelet_lease;
	int64_t kubelet_later_ms; /* from our last renewal to kubelet's, by the node's clock */
	bool pods_run; /* kubelet has last reported the node plugin and the supervisor as ready */
	unsigned others,
		others_renewed; /* the Leases of other nodes with volumes, and the controller's */
};

/* Why the Lease cannot stand in for NotReady, or "" if it can. */
const char *failover_lease_objection(const struct lease_facts *f);

#endif
