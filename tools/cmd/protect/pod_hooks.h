/* SPDX-License-Identifier: Apache-2.0 */
/* Having the Kubernetes agent take a policy's snapshot between the hooks of the pods; see pod_hooks.c. */
#ifndef TS_PROTECT_POD_HOOKS_H
#define TS_PROTECT_POD_HOOKS_H

#include "tools/cmd/protect/context.h"

/* Whether the snapshot now exists.  If not, the caller takes a crash-consistent one. */
bool pod_hooks_snapshot(const struct context *c, const struct group_view *g, const struct policy *p,
			const char *snapshot, const Adm__Group *status);
/* Set the error of `ret` if the policy's last attempt has failed. */
void pod_hooks_outcome(const json_t *labels, const struct policy *p, struct outcome *ret);

#endif
