/* SPDX-License-Identifier: Apache-2.0 */
/* Where an API server is, and how to authenticate to it. */
#ifndef TS_KUBE_KUBECONFIG_H
#define TS_KUBE_KUBECONFIG_H

#include "tools/lib/kube/document.h"

/*
 * The "cluster" and "user" entries of a context.  Without `path`, use $KUBECONFIG, ~/.kube/config or
 * the pod's service account.  Without `context`, use the current one.
 */
json_t *kubeconfig_load(const char *path, const char *context);

/* The current "token", and the PEM texts "ca", "cert" and "key".  Each may be absent. */
json_t *kubeconfig_credentials(json_t *access);

#endif
