/* SPDX-License-Identifier: Apache-2.0 */
/* The objects that exist in a namespace, and the cluster-scoped ones that it may refer to. */
#ifndef TS_APP_INVENTORY_H
#define TS_APP_INVENTORY_H

#include "tools/cmd/app/object.h"
#include "tools/lib/kube/kube.h"

struct inventory {
	struct kube *kube;
	const char *namespace;
	json_t *objects;    /* by key */
	json_t *unreadable; /* kind: the server's message */
	bool consistent;    /* inventory_scan has seen all kinds at one revision */
	json_t *forbidden;  /* the unreadable kinds that we have no permission for */
};

MUST_CHECK int kube_discover(struct kube *k);
/* The URL path of a key, or of a kind's collection.  A NULL namespace means all. */
const char *kube_path(const struct kube *k, const char *namespace, const char *key);
/* The kinds that inventory_scan lists, separated by spaces. */
const char *kube_scanned_kinds(const struct kube *k);

struct inventory inventory_new(struct kube *k, const char *namespace);
json_t *inventory_get(const struct inventory *v, const char *key);
void inventory_put(struct inventory *v, json_t *object);

/* List all kinds, or note them as unreadable.  `selector` is a label selector or "". */
MUST_CHECK int inventory_scan(struct inventory *v, const char *selector);
/* Replace the objects of some kinds, which must be readable. */
MUST_CHECK int inventory_list(struct inventory *v, const char *kinds);
/* Read an array of keys.  Those that do not exist are removed from the inventory. */
MUST_CHECK int inventory_fetch(struct inventory *v, const json_t *keys);

#endif
