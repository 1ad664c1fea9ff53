/* SPDX-License-Identifier: Apache-2.0 */
/* What the agent tells Kubernetes and Prometheus about applications; see publish.c. */
#ifndef TS_APP_PUBLISH_H
#define TS_APP_PUBLISH_H

#include "tools/cmd/app/cluster.h"

/* Bring the Protection objects up to date.  Those last written before `round_s` are written anyway. */
MUST_CHECK int publish_protections(struct cluster *c, int64_t round_s);

MUST_CHECK int publish_metrics_listen(const char *address);
/* Read the objects that the metrics describe.  After a failure, the old ones stay. */
MUST_CHECK int publish_metrics(struct kube *k);

#endif
