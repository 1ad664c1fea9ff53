/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a pass that follow the nodes as they come, change and go. */
#ifndef TS_OPERATOR_NODES_H
#define TS_OPERATOR_NODES_H

#include "tools/cmd/operator/operator.h"

#define ROSTER_KEY "sites.json"
#define EXIT_STORE_MISSING 66 /* of a site's container */

/* Of a founder: the pool has the default overcommit limit.  Each disk has a copy of the founders. */
#define FOUNDER_LIMITED "limited"

static inline bool flag(const json_t *object, const char *path)
{
	return json_is_true(at(object, path));
}

static inline bool has_quorum(const struct pass *p)
{
	return p->cluster != NULL && p->cluster->confirmed;
}

/* --- roster.c --- */

MUST_CHECK int roster_follow_nodes(struct pass *p);
MUST_CHECK int roster_set_flag(struct pass *p, json_t *site, const char *name, bool value);
void roster_add(struct pass *p, const json_t *node);
void roster_found(struct pass *p, const json_t *candidates);
/* Run an existing site on this node. */
void roster_place(struct pass *p, json_t *site, const json_t *node);
json_t *roster_moved_sites(const struct pass *p); /* the key of the sites' configuration */
json_t *roster_site(const struct pass *p, const char *name);
json_t *site_on(const struct pass *p, const char *node);
json_t *node_of(const struct pass *p, const json_t *site); /* NULL if it is gone */
const char *node_address(const json_t *node);
json_t *node_devices(struct pass *p,
		     const json_t *node); /* NULL after an event if they are invalid */

/* --- cordon.c --- */

bool taint_announces_removal(const json_t *taint);
bool node_is_being_removed(const json_t *node);
bool node_is_cordoned(const json_t *node); /* or is being removed */
MUST_CHECK int cordon_reconcile(struct pass *p);
/* What has yet to leave a running site before it is evicted, or NULL. */
const char *cordon_obstacle(const struct pass *p, const json_t *site);

/* --- pods.c --- */

bool pod_is_failing(const json_t *pod);
int pod_exit_status(const json_t *pod); /* 0 while it runs */
MUST_CHECK int pod_delete(struct pass *p, const json_t *pod);
MUST_CHECK int pods_reconcile(struct pass *p);

/* budget.c: whether a site can restart now; otherwise *obstacle says why, or is NULL after a switchover. */
bool budget_prepare_restart(struct pass *p, const json_t *site, const char **obstacle);

MUST_CHECK int admission_reconcile(struct pass *p);
MUST_CHECK int reinstall_reconcile(struct pass *p);
MUST_CHECK int growth_reconcile(struct pass *p);
MUST_CHECK int outage_report(struct pass *p);
MUST_CHECK int manifests_print(struct pass *p);

#endif
