/* SPDX-License-Identifier: Apache-2.0 */
/* The pods of one node that use this driver's volumes; see failover_pods.c. */
#ifndef TS_CSI_FAILOVER_PODS_H
#define TS_CSI_FAILOVER_PODS_H

#include "tools/lib/kube/kube.h"

/*
 * An array of {pod, volumes, fixed, obstacle}, or NULL after an error.  `volumes` maps the name of each
 * PersistentVolume of the driver to its claim.  `fixed` says why the pod may never be deleted, and `obstacle`
 * why it may not be deleted while its node is away; each is absent if there is no such reason.
 */
json_t *failover_pods(struct kube *k, const char *driver, const char *node);

/* Returns -1 unless the object was found or is known not to exist, in which case *ret is NULL. */
MUST_CHECK int get_optional(struct kube *k, const char *path, json_t **ret);
/* Returns 1 if the call has made the change, 0 if the object has changed or is gone, and -1 otherwise. */
MUST_CHECK int run_conditional(struct kube *k, json_t *call);
bool is_ready(const json_t *object);			/* a Node or a Pod */
const char *attachment_token(const json_t *attachment); /* of a VolumeAttachment's hold, or "" */

#endif
