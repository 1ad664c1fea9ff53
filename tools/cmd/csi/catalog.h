/* SPDX-License-Identifier: Apache-2.0 */
/* Finding groups, volumes and snapshots in the pools. */
#ifndef TS_CSI_CATALOG_H
#define TS_CSI_CATALOG_H

#include "proto/label_catalog.h"
#include "tools/cmd/csi/id.h"
#include "tools/cmd/csi/pool.h"

#define LABEL_OWNER TS_LABEL_OWNER
#define LABEL_NAMESPACE "csi/namespace" /* of a group */
#define LABEL_CLASS LABEL_CSI_CLASS	/* of a group: storage_class.key */
#define LABEL_SET "csi/set"		/* of a group: its claim's name without the ordinal */
#define LABEL_ORDINAL "csi/ordinal"	/* of a group: the only pod whose claims it takes */
#define LABEL_CLOSED LABEL_CSI_CLOSED	/* of a group: it is about to be deleted */
#define LABEL_RELEASED TS_LABEL_RELEASED
#define LABEL_ADDED_REPLICA \
	"csi/added-replica"	    /* of a group: a site that its class did not ask for */
#define LABEL_REQUEST "csi/request" /* of a volume or snapshot: identifies what was asked for */
#define LABEL_CLAIM "csi/claim"	    /* of a volume: the name of its PersistentVolumeClaim */
#define LABEL_ENCRYPTION "csi/encryption" /* of a volume: "luks2" */
#define LABEL_EPHEMERAL "csi/ephemeral"	  /* of a volume: its claim belongs to a pod */
#define LABEL_DIRECT "csi/direct"	  /* of a volume: it is attached with --direct */
#define LABEL_NO_DIRECT "csi/no-direct"	  /* or with --no-direct */
#define LABEL_NO_TRIM "csi/no-trim"	  /* of a volume: nodes leave out its daily trim */
#define LABEL_TEMPORARY "csi/temporary"	  /* of a volume: it is not kept for undelete */

#define label_of(object, key) pairs_get(PAIRS(object, labels), key)

/* An object and its group, as their primary reports them. */
struct found {
	struct id id;
	const struct pool *pool;
	Adm__Object *group;  /* NULL if it was not found */
	Adm__Object *object; /* the volume or snapshot */
	Adm__Volume *volume; /* the volume, or that member of the snapshot */
};

/* GRPC_NOT_FOUND only if the object certainly does not exist. */
MUST_CHECK int catalog_find(struct call *call, const char *id, enum id_kind kind,
			    struct found *ret);
/* The same for a change: GRPC_FAILED_PRECONDITION if another cluster owns the group. */
MUST_CHECK int catalog_find_ours(struct call *call, const char *id, enum id_kind kind,
				 struct found *ret);
/* One object from its primary.  `name` is "" for a group. */
MUST_CHECK int catalog_get(struct call *call, const struct pool *pool, Adm__ObjectKind kind,
			   char *group, char *name, Adm__Object **ret);

/* The pool that a group's name points to, or NULL. */
const struct pool *catalog_tagged_pool(const struct csi_config *config, const char *group);
/* Set a label of a group or volume, or remove it for "", and update *object. */
MUST_CHECK int catalog_label(struct call *call, const struct pool *pool, Adm__Object **object,
			     char *key, const char *value);

enum ts_ownership group_ownership(const struct call *call, const Adm__Object *group);
bool group_is_ours(const struct call *call, const Adm__Object *group); /* even if it is released */
bool group_is_released(const Adm__Object *group);
/* Another cluster owns it, or may take it at any time. */
bool group_is_foreign(const struct call *call, const Adm__Object *group);
/* GRPC_FAILED_PRECONDITION if it is foreign.  `what` is the object that the call is about. */
MUST_CHECK int catalog_check_ours(struct call *call, const Adm__Object *group, const char *what);
/* Whether a delete call may remove the object: the driver created it, and its group is ours. */
bool catalog_may_delete(const struct call *call, const struct found *found);

struct surveyed_group {
	const struct pool *pool;
	const struct site *site; /* its primary, or a replica if that does not answer */
	Adm__Object *object;
	bool disowned; /* its primary answers but does not claim it: it was just deleted or moved */
};

/* The groups at all reachable sites, sorted by name. */
struct survey {
	size_t n_groups;
	struct surveyed_group **groups;
	char *outage; /* why no site of some pool has answered, or NULL */
	bool has_silent_site;
};

void catalog_survey(struct call *call, struct survey *ret);
const struct surveyed_group *survey_group(const struct survey *survey, const struct pool *pool,
					  const char *name);

/* `object` is valid only until the visitor returns. */
typedef void catalog_visitor(struct call *call, const Adm__Object *object, void *arg);

/* Visit the volumes or snapshots with this name ("" for all), except in other clusters' groups. */
MUST_CHECK int catalog_search(struct call *call, const struct survey *survey, Adm__ObjectKind kind,
			      char *name, catalog_visitor *visit, void *arg);
/* The group in which the driver has created an object of this name, or NULL. */
MUST_CHECK int catalog_locate(struct call *call, const struct survey *survey, Adm__ObjectKind kind,
			      char *name, char **ret_group);
/* Visit what one site lists, or for NULL the primary of the query's group. */
MUST_CHECK int catalog_list_at(struct call *call, const struct pool *pool, const struct site *site,
			       Adm__ObjectList query, catalog_visitor *visit, void *arg);
/* Visit the objects of one group. */
MUST_CHECK int catalog_list(struct call *call, const struct surveyed_group *group,
			    Adm__ObjectKind kind, catalog_visitor *visit, void *arg);

#endif
