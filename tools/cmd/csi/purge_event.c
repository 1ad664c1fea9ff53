/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The warning that a deleted volume was not kept.
 *
 * It is an event of the PersistentVolume, because the claim is gone and its namespace may accept no more objects.
 */
#include "tools/cmd/csi/purge_event.h"

#include "tools/cmd/csi/node_lease.h"
#include "tools/lib/kube/event.h"

const char *purge_event_record(const char *volume, const char *message)
{
	SCOPE;
	struct kube_event event = {"twinshore-csi",
				   "PersistentVolume",
				   "VolumeNotKept",
				   message,
				   PACK("{s{ss}}", "metadata", "name", volume),
				   true};
	struct kube *kube = failover_client();

	return kube == NULL || kube_event_record(kube, &event) < 0 ? failure.message : NULL;
}
