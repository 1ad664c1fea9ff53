/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Claims that wait for their data after a rebuild.  proto/app.md describes the survey's documents.
 *
 * A backup is described as {target, group, group_id, id, last, time, bytes, claims, labels, paired}.  `last` is the ID of
 * the last backup of that UUID, `claims` is a set of names, and `paired` the cluster that its pairing names.
 */
#ifndef TS_APP_WAITING_H
#define TS_APP_WAITING_H

#include "proto/standby.h"
#include "tools/cmd/app/recovery.h"
#include "tools/lib/kube/waiting.h"

#define VOLUMES "/api/v1/persistentvolumes"

/* One pass. */
struct waiting {
	struct cluster *cluster;
	const json_t
		*settings; /* from the operator: {survey, targets, pairing, copies, separate} */
	json_t *survey;	   /* the ConfigMap */
	json_t *pages;	   /* an array, which begins with that */
	json_t *classes;   /* an array */
	json_t *volumes;   /* PersistentVolumes by handle */
	json_t *groups;	   /* those of this cluster by name, as from site_list, with "volumes" */
	json_t *names;	   /* the set of all groups in the pool */
};

struct waiting_namespace {
	struct waiting *pass;
	const char *name;
	json_t *object, *record;
	json_t *pending; /* its claims that need a volume of this pool, as an array */
};

/* waiting_rules.c: no I/O */

/* Those of an array of backups that no group in the pool makes unnecessary. */
json_t *waiting_needed(const json_t *backups, json_t *groups, const char *namespace);
/* Take the claims whose deletion was recorded out of the backups of one namespace.  `seen` is the set of the groups' UUIDs
 * in the targets, and `latest` has the time of each cluster's last backup. */
void waiting_apply_deletions(const json_t *backups, const json_t *seen, const json_t *latest);
/* Reduce a new record's backups to those that have to be restored, and list the claims that wait. */
void waiting_list_claims(json_t *record, json_t *groups, const char *namespace);
bool waiting_overlap(const json_t *backup, const json_t *other);
/* Fails if the backups cannot be restored without a decision. */
MUST_CHECK int waiting_check_backups(const json_t *backups, const json_t *namespace,
				     const char *cluster);
/* Fails if one of an array of claims was deleted before the backup that would be restored without a decision. */
MUST_CHECK int waiting_check_deleted(const json_t *record, const json_t *claims,
				     const json_t *namespace);
/* Fails unless a claim of this class can use a volume with these labels. */
MUST_CHECK int waiting_check_volume(const json_t *claim, const json_t *class, const json_t *labels);

/* survey_store.c */

/* Change keys of a ConfigMap, unless someone else has changed it.  Null removes one. */
MUST_CHECK int survey_store(struct kube *k, json_t *page, json_t *data);
MUST_CHECK int survey_load_pages(struct waiting *w, struct kube *k);
json_t *survey_page(const struct waiting *w, const char *namespace);
/* Store these records, by namespace, in place of all others, and change the keys `data` with them. */
MUST_CHECK int survey_replace_records(struct waiting *w, json_t *records, json_t *data);
/* Keep the operator away from a waiting namespace while a command recovers it.  Only a restore can fail. */
MUST_CHECK int survey_reserve(const struct cluster *c, const char *namespace, bool restores);

/* survey.c */

MUST_CHECK int survey_read_pool(struct waiting *w, const json_t *namespaces); /* NULL: all */
/* A Namespace that has outlived the disks keeps its UID, and with it the decision of an earlier disaster.  This notes
 * those annotations, and needs neither a target nor a site. */
MUST_CHECK int survey_note_stale(struct waiting *w);
/* `groups` is NULL, or a set of those that were damaged. */
MUST_CHECK int survey_run(struct waiting *w, json_t *groups);
const char *survey_locations(const struct waiting *w); /* a digest of where the targets are */
struct backup_repo *survey_open_target(const struct waiting *w, const char *target);
json_t *survey_find_backup(const struct waiting *w, const char *id);

/* deletions.c */

/* Bring the targets up to date with an array of the driver's notes. */
MUST_CHECK int deletions_record(struct waiting *w, const json_t *notes);

/* waiting_restore.c */

void waiting_tell(const struct waiting_namespace *n, const json_t *claims, bool warning,
		  const char *reason, const char *message);
MUST_CHECK int waiting_save(const struct waiting_namespace *n);
/* Restore what is missing, and return 1 if anything was.  Also afterwards, it fails if the backups are no longer those of the survey. */
MUST_CHECK int waiting_restore(const struct waiting_namespace *n);

/* waiting_claims.c */

/* Give a restored group the labels, replicas and options of the class that it was made for, if that exists. */
MUST_CHECK int waiting_adopt_group(const struct waiting_namespace *n, struct app_group *g);
/* One pass.  1 if some claim cannot get its data yet. */
int waiting_run(struct ctl *ctl, const json_t *settings);

#endif
