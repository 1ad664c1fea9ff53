/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules of node failover.
 *
 * A pod moves only on two independent signals: Kubernetes has lost its node, and the storage hears nothing
 * from that node.  A revoked hold stands for the second one, because the pod cannot work without it.  On a
 * node that is Ready, silence alone proves nothing, so a pod restarts only if an attachment cannot recover.
 */
#include "tools/cmd/csi/failover_rules.h"

enum pod_action failover_decide(bool node_is_ready, unsigned holds)
{
	bool undecidable = (holds & (HOLD_IMMOVABLE | HOLD_UNKNOWN)) != 0;

	if (node_is_ready && (holds & (HOLD_REVOKED | HOLD_OUTDATED)) != 0)
		return undecidable ? POD_EXPLAIN : POD_RESTART;
	if (node_is_ready)
		return (holds & HOLD_SILENT) != 0 && !undecidable ? POD_EXPLAIN : POD_LEAVE;
	if (undecidable)
		return POD_EXPLAIN;
	if ((holds & HOLD_REVOKED) != 0)
		return POD_FENCE;
	if ((holds & HOLD_HEARD) == 0 && (holds & (HOLD_SILENT | HOLD_OUTDATED)) != 0)
		return POD_FENCE_IF_SILENT;
	return POD_EXPLAIN;
}

const char *failover_reason(bool node_is_ready, unsigned holds)
{
	if (node_is_ready)
		return "its node is silent at the storage, but is Ready";
	if ((holds & HOLD_HEARD) != 0)
		return "its node is not Ready, but the storage has heard from it recently";
	return "its node is not Ready, but none of its volumes is attached there";
}

/*
 * If our own pods fail, the Lease and the holds fall silent together, and are only one signal.  Kubelet tells
 * that from a dead node: it reports the pods within moments, and renews its Lease within ten seconds.
 */
const char *failover_lease_objection(const struct lease_facts *f)
{
	if (f->age_ms < LEASE_EXPIRY_MS)
		return "it has been renewed since";
	if (!f->pods_run)
		return "the node plugin or the supervisor is not running there";
	if (!f->has_kubelet_lease)
		return "kubelet has no Lease";
	if (f->kubelet_later_ms > LEASE_RENEWAL_MS * 3 / 2)
		return "kubelet has renewed its own since";
	if (2 * f->others_renewed <= f->others)
		return "too few other nodes renew theirs";
	return "";
}
