/* SPDX-License-Identifier: Apache-2.0 */
/* The admin requests that backups, policies and drills share.  All return 0, or -1 and an error. */
#ifndef TS_BACKUP_SITE_H
#define TS_BACKUP_SITE_H

#include "engine/base/uuid.h"
#include "tools/lib/client/request.h"
#include "tools/lib/common/util.h"

#define SITE_BULK_TIMEOUT_MS (30u * 60 * 1000) /* for one part of an export or import */

typedef int site_visit(void *arg, const Adm__Response *response, struct ts_error *error);

/* Pass each response, which must have this kind of body, to `visit`. */
MUST_CHECK int site_stream(struct ts_client *client, const Adm__Request *request,
			   Adm__Response__BodyCase body, site_visit *visit, void *arg,
			   struct ts_error *error);

const char *site_object_label(const Adm__Object *o, const char *key); /* "" if it is not set */

struct site_snapshot {
	char name[NAME_BYTES], id[UUID_TEXT_BYTES];
	uint64_t lsn;
	uint64_t epoch; /* see history.c; 0: unknown */
	int64_t time_s;
	bool discarded; /* known to be of a branch that a forced failover has discarded */
	bool readable;	/* its content is at this site */
	bool current; /* a state of the present history: not discarded, replaced by a rollback or deleted */
	bool ordinary;		      /* a current state of the whole group */
	bool scheduled;		      /* by a policy or for shipping */
	bool has_labels;	      /* those of a policy */
	bool in_use;		      /* by a reader, a clone or a hold */
	char origin[UUID_TEXT_BYTES]; /* the backup that a standby has applied to get it, or "" */
	bool last_copy; /* among the snapshots of its policy; see struct retention_item */
	int64_t deleted_at_s, last_copy_until_s; /* from PROTECT_LAST_COPY */
};

/* Zero it before the first use, and free `items` after the last. */
struct site_snapshots {
	struct site_snapshot *items; /* oldest first */
	size_t count;
};

MUST_CHECK int site_snapshots(struct ts_client *client, const char *group,
			      struct site_snapshots *ret, struct ts_error *error);
/* The newest current and readable snapshot that `accepts`; NULL if there is none. */
const struct site_snapshot *site_snapshot_newest(const struct site_snapshots *list,
						 bool (*accepts)(const void *arg,
								 const struct site_snapshot *s),
						 const void *arg);
/* The snapshot of this name, or for "" the newest ordinary one that is readable; NULL if none. */
const struct site_snapshot *site_snapshot_find(const struct site_snapshots *list, const char *name);
MUST_CHECK int site_snapshot_create(struct ts_client *client, const char *group, const char *name,
				    struct ts_error *error);
/* Read all data of a drill's copy at this site.  Fails if any of it is unreadable. */
MUST_CHECK int site_read_copy(struct ts_client *client, const char *group, struct ts_error *error);
/* Read and write the label PROTECT_LAST_COPY.  An `until_s` of 0 removes it. */
void site_last_copy_parse(const char *label, int64_t *ret_deleted_at_s, int64_t *ret_until_s);
MUST_CHECK int site_last_copy_mark(struct ts_client *client, const char *group,
				   const char *snapshot, int64_t deleted_at_s, int64_t until_s,
				   struct ts_error *error);
struct volume_options;
/* `mask` selects rows of volume_option_table. */
MUST_CHECK int site_volume_set(struct ts_client *client, const char *group, const char *volume,
			       uint64_t mask, const struct volume_options *options,
			       struct ts_error *error);
/* These succeed if the object does not exist. */
MUST_CHECK int site_snapshot_delete(struct ts_client *client, const char *group, const char *name,
				    struct ts_error *error);
MUST_CHECK int site_group_delete(struct ts_client *client, const char *group,
				 struct ts_error *error);

/* The status with exactly this group, or the first part of the site's status for "".  NULL on
 * failure; free it with ts_response_free. */
Adm__Response *site_status(struct ts_client *client, const char *group, struct ts_error *error);
/* The store of the one group in such a status; NULL if it has no usage to report. */
const Adm__Store *site_store_of(const Adm__StatusReply *status);

#endif
