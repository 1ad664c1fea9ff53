/* SPDX-License-Identifier: Apache-2.0 */
/* A capture, compared with what exists in one cluster, and the steps that bring them together. */
#ifndef TS_APP_PLAN_H
#define TS_APP_PLAN_H

#include "tools/cmd/app/capture.h"
#include "tools/cmd/app/mapping.h"

struct plan {
	struct cluster *cluster;
	struct app_group *group; /* must be set before any change */
	struct mapping mapping;
	bool overwrite;	      /* adopt conflicting objects */
	bool replaces_claims; /* the caller resolves the conflicts of claims */
	bool historic;	      /* the capture is old, so shared objects are not reverted to it */
	/* Set by plan_load. */
	json_t *capture;
	json_t *wanted;	 /* objects by key */
	json_t *omitted; /* the keys of captured objects that are not wanted */
	struct inventory existing;
	json_t *own_uids;  /* of unmarked objects that were captured in this cluster */
	json_t *refused;   /* key: the {status, message} of the server */
	json_t *replaced;  /* the keys of objects that must be deleted and created again */
	bool stopped;	   /* objects are wanted in their stopped form */
	size_t unbound;	   /* claims, at the last poll */
	uint64_t nudge_ns; /* when to prompt their controller */
};

/* plan.c: these change nothing. */

struct plan plan_new(struct app_group *g);
MUST_CHECK int plan_load(struct plan *p, json_t *capture);
/* A claim that was bound or deleted after the capture, judging by `volumes`, makes it partial. */
void plan_match_volumes(struct plan *p, json_t *volumes);
/* API versions, classes and conflicts.  The error names the objects. */
MUST_CHECK int plan_check(struct plan *p);
const char *plan_conflict(const struct plan *p, const char *key); /* the reason, or NULL */
bool plan_owns(const struct plan *p, const char *key);
bool plan_has_volume(const struct plan *p, const json_t *volume); /* it is in the plan's group */
/* The object to create, or the patch for the existing one.  NULL if it is as wanted. */
json_t *plan_change(const struct plan *p, const char *key);
json_t *plan_obsolete(const struct plan *p);  /* the keys of our objects that the capture lacks */
json_t *plan_summary(const struct plan *p);   /* arrays of keys: {create, update, delete} */
json_t *plan_namespace(const struct plan *p); /* the existing one, or NULL */
json_t *keys_of(json_t *objects, const char *kinds);

/* converge.c */

/* The call that an object needs next, or NULL.  If the call has "again" set, the step is repeated. */
typedef json_t *plan_step(struct plan *p, const char *key);
/* Run a step for an array of keys.  Refusals are collected in `refused`. */
MUST_CHECK int plan_try(struct plan *p, json_t *keys, plan_step *step);
/* The same, but a refusal is an error. */
MUST_CHECK int plan_run(struct plan *p, json_t *keys, plan_step *step);
MUST_CHECK int plan_check_refusals(const struct plan *p);
bool plan_needs_replacement(const json_t *call); /* its patch has changed an immutable field */
/* These calls take effect only if the object is still as it was last read. */
json_t *plan_patch(const struct plan *p, const char *key, json_t *patch);
json_t *plan_delete(struct plan *p, const char *key);
/* Poll until `pending` adds no text to its array. */
MUST_CHECK int plan_await(struct plan *p, const char *what, const char *hint,
			  int (*pending)(struct plan *p, json_t *texts));

/* apply.c */

json_t *plan_apply(struct plan *p, const char *key); /* the step that creates or updates */
/* Create and update the objects in their stopped form, and delete obsolete ones. */
MUST_CHECK int plan_prepare(struct plan *p, bool standby);
/* These leave in `refused` what the running application has to do without. */
MUST_CHECK int plan_start(struct plan *p);
MUST_CHECK int plan_create_missing(struct plan *p, const char *keys); /* a list with spaces */

/* workloads.c */

/* Stop our workloads, and wait until the cluster uses no volume of the group. */
MUST_CHECK int workloads_stop(struct plan *p);
MUST_CHECK int workloads_await_ready(struct plan *p);

#endif
