/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What Twinshore knows about Kubernetes objects.  Nothing here does I/O.
 *
 * An application's objects are kept in a JSON object under keys such as "Secret/db" and
 * "StatefulSet.apps/db".  The part before the slash is called the kind.
 */
#ifndef TS_APP_OBJECT_H
#define TS_APP_OBJECT_H

#include "tools/lib/kube/document.h"

#define ANNOTATION "app.twinshore/"
#define MARK ANNOTATION "group"	      /* on each restored object: the group that it came from */
#define STATE ANNOTATION "state"      /* on a Namespace whose workloads we have stopped */
#define ARRIVAL ANNOTATION "move"     /* on a Namespace: the move that last started it */
#define NUDGE ANNOTATION "bind-retry" /* on a claim that was slow to bind */
#define CREATED_EMPTY "empty" /* as the value of CREATED: a Namespace that a check has needed */
#define CREATED ANNOTATION "created" /* on an object that a move has created: which one */
/* On a PersistentVolume that an undelete has reserved: the reclaim policy that it gets once it is bound, or "done". */
#define UNDELETED ANNOTATION "undeleted"
#define OWN_ANNOTATIONS MARK " " STATE " " ARRIVAL " " NUDGE " " CREATED " " UNDELETED

#define CLAIM "PersistentVolumeClaim"
#define VOLUME "PersistentVolume"
#define DEFINITION "CustomResourceDefinition.apiextensions.k8s.io"
#define RBAC ".rbac.authorization.k8s.io"
#define CLUSTER_ROLE "ClusterRole" RBAC
#define CLUSTER_BINDING "ClusterRoleBinding" RBAC
#define SCALED_KINDS "Deployment.apps StatefulSet.apps ReplicaSet.apps ReplicationController"
#define WORKLOAD_KINDS SCALED_KINDS " DaemonSet.apps Job.batch CronJob.batch"
/* Other applications may depend on these. */
#define SHARED_KINDS DEFINITION " " CLUSTER_ROLE " " CLUSTER_BINDING

/* The order of a restore. */
enum stage {
	STAGE_DEFINITIONS,
	STAGE_ROLES,
	STAGE_SETTINGS,
	STAGE_VOLUMES,
	STAGE_CLAIMS,
	STAGE_SERVICES,
	STAGE_WORKLOADS,
	STAGE_CUSTOM, /* this and the next cannot be kept stopped, so a standby omits them */
	STAGE_RUNNING,
};

const char *kind_name(const char *api_version, const char *kind);
const char *key_of(const json_t *object); /* also of an owner reference */
const char *key_kind(const char *key);
const char *key_name(const char *key);
bool key_is(const char *key, const char *kinds);
enum stage key_stage(const char *key);
/* Whether objects of this kind only describe the state of one cluster. */
bool kind_is_transient(const char *kind);

const char *annotation(const json_t *object, const char *name);
void annotate(json_t *object, const char *name, const char *value);
bool annotation_is_true(const json_t *object, const char *name);
bool has_condition(const json_t *object, const char *type);
bool is_finished(const json_t *object);		 /* a Pod or Job */
const char *controller_of(const json_t *object); /* a key, or "" */
json_t *pod_spec(const json_t *object);		 /* of a Pod or workload, otherwise NULL */
/* The group and the volume that a PersistentVolume refers to; "" if it has another driver. */
const char *volume_group(const json_t *volume, const char *driver);
const char *volume_name(const json_t *volume);

/* A copy without what its cluster has assigned.  It keeps its UID and owner references. */
json_t *object_portable(const json_t *object);
/* Change an object so that it runs no pods and its cluster cannot delete any data. */
void object_stop(json_t *object);
/* Whether a workload or Pod has all the ready pods that it asks for.  True for other kinds. */
bool object_is_ready(const json_t *object);

#endif
