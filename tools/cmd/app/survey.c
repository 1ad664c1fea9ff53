/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The survey of a new pool: which claims have data that no PersistentVolume leads to.
 *
 * It lists the volumes on the pool's disks, and in each target the newest backup of every history that belongs to this
 * cluster or to its pairing.  Whatever it missed would get an empty volume, so a target that cannot be read fails it, and
 * a group with damaged backups is noted for the namespaces that it may concern.  The result is stored in Kubernetes, so it
 * is lost when the PersistentVolumes are.
 */
#include "proto/deleted.h"
#include "proto/protect.h"
#include "tools/cmd/app/waiting.h"
#include "tools/lib/backup/deletion.h"
#include "tools/lib/backup/ownership.h"
#include "tools/lib/backup/reader.h"
#include "tools/lib/common/policy_period.h"

#define NEW_POOL_S 86400 /* for so long, the first target is surveyed too */

static int add_group(struct waiting *w, struct storage_site *site, const char *name, json_t *group)
{
	json_t *volumes = site_list(site, ADM__OBJECT_KIND__VOLUME, name, false),
	       *claims = object_at(group, "claims");

	if (volumes == NULL)
		return -1;
	json_object_set(group, "volumes", volumes);
	FOR_KEYS(volume, volumes) {
		const char *claim = text_at(json_object_get(volumes, volume), "labels.csi/claim");

		if (is_set(claim))
			json_object_set(claims, claim, json_true());
	}
	return json_object_set(w->groups, name, group);
}

static int read_site(struct waiting *w, struct storage_site *site, const json_t *namespaces)
{
	json_t *groups = site_list(site, ADM__OBJECT_KIND__GROUP, "", false);

	FOR_KEYS(name, groups) {
		json_t *group = json_object_get(groups, name), *labels = at(group, "labels");
		const char *namespace = member_text(labels, "csi/namespace");

		if (has_key(w->names, name) && !json_is_true(at(group, "current")))
			continue;
		json_object_set(w->names, name, json_true());
		json_object_del(w->groups, name);
		if (equal(member_text(labels, OWNER), w->cluster->name) && is_set(namespace) &&
		    !has_key(labels, STANDBY_LOCK) &&
		    (namespaces == NULL || has_key(namespaces, namespace)) &&
		    add_group(w, site, name, group) < 0)
			return -1;
	}
	return 0;
}

/* A silent site is harmless as long as the others have every group that the quorum knows. */
int survey_read_pool(struct waiting *w, const json_t *namespaces)
{
	const Adm__ClusterReply *quorum = NULL;

	w->groups = PACK("{}");
	w->names = PACK("{}");
	for (size_t i = 0; i < w->cluster->site_count; i++) {
		struct storage_site *site = &w->cluster->sites[i];
		const Adm__Response *r = quorum == NULL ? ASK(site, CLUSTER, cluster) : NULL;

		if (r != NULL && r->body_case == ADM__RESPONSE__BODY_CLUSTER &&
		    r->cluster->confirmed)
			quorum = r->cluster;
		if (read_site(w, site, namespaces) < 0)
			return -1;
	}
	if (quorum == NULL)
		return fail("unreachable", "the pool has no quorum");
	for (size_t i = 0; i < quorum->n_groups; i++) {
		const char *name = quorum->groups[i]->name;
		bool matters = namespaces == NULL;

		FOR_KEYS(namespace, (json_t *)namespaces)
			matters |= waiting_may_own(namespace, name);
		if (matters && !has_key(w->names, name) && strstr(name, DELETED_MARK "-") == NULL)
			return fail("unreachable", "no site with a copy of group %s answers", name);
	}
	return 0;
}

struct backup_repo *survey_open_target(const struct waiting *w, const char *target)
{
	struct recovery *r = scope_allocate(sizeof(*r));
	struct backup_repo *repo = NULL;

	*r = (struct recovery){.backup.location = target, .plan.cluster = w->cluster};
	for (size_t i = 0; i < w->cluster->site_count; i++) {
		if (ASK(&w->cluster->sites[i], PING, ping) == NULL)
			continue;
		repo = repository_open(r, &w->cluster->sites[i], false);
		break;
	}
	if (repo == NULL)
		error_set(&failure, failure.code, "", "cannot read backup target %s: %s", target,
			  failed_with("usage")
				  ? "the pool does not have it yet; see the operator's events"
				  : failure.message);
	return repo;
}

struct walk {
	struct backup_repo *repo;
	json_t *backup;
	const char *id;	  /* "": the newest current one */
	int64_t later;	  /* the number of backups that were visited before this one */
	int64_t oldest_s; /* of the deletions that count; 0 until a backup has a claim */
};

static void describe_point(json_t *backup, const struct backup_contents *contents, json_t *labels)
{
	const struct backup_point *p = &contents->point;
	json_t *claims = PACK("{}"), *kept = PACK("{}");

	for (uint32_t i = 0; i < contents->volume_count; i++)
		if (is_set(contents->volumes[i].claim))
			json_object_set(claims, contents->volumes[i].claim, json_true());
	FOR_KEYS(key, labels)
		if (is_among(key, OWNER " csi/namespace " APP_DRILL))
			json_object_set(kept, key, json_object_get(labels, key));
	json_object_update(backup,
			   PACK("{ss ss sI sO sO}", "id", p->id, "group_id", p->group_id, "time",
				(json_int_t)p->time_s, "claims", claims, "labels", kept));
	json_object_set_new(backup, "lineage", backup_lineage(p, labels));
}

/*
 * A claim is "ended" if the target has a record of its deletion.  Without one it is live in the newest backup, and
 * "deleted" in an earlier one: backups continue while claims are being deleted, which may be the start of the disaster.
 */
static int note_deleted_claims(struct walk *w, const struct backup_contents *contents,
			       int64_t period_s, struct ts_error *error)
{
	const struct backup_point *p = &contents->point;
	json_t *ended = object_at(w->backup, "ended"), *live = PACK("{}");

	for (uint32_t i = 0; i < contents->volume_count; i++) {
		const struct backup_volume *v = &contents->volumes[i];
		json_t *record, *last;

		if (!is_set(v->claim))
			continue;
		if (w->oldest_s == 0)
			w->oldest_s = p->time_s - period_s;
		if (w->later > 0 &&
		    (has_key(at(w->backup, "claims"), v->claim) || has_key(ended, v->claim) ||
		     has_key(at(w->backup, "deleted"), v->claim)))
			continue;
		record = has_key(w->backup, "paired")
				 ? PACK("{}") /* only a failover decides about it */
				 : scoped(deletion_load(
					   w->repo,
					   &(struct deleted_volume){p->group, p->group_id,
								    UUID_TEXT(&v->uuid)},
					   p->time_s, error));
		if (record == nullptr)
			return -1;
		last = PACK("{ss ss ss sI sI sO*}", "group", p->group, "volume", v->name, "id",
			    p->id, "time", (json_int_t)p->time_s, "order", (json_int_t)w->later,
			    "deletion", json_object_size(record) > 0 ? record : nullptr);
		json_object_set(has_key(last, "deletion") ? ended
				: w->later > 0		  ? object_at(w->backup, "deleted")
							  : live,
				v->claim, last);
	}
	FOR_KEYS(claim, live) /* a retained volume can have a namesake */
		json_object_del(ended, claim);
	return 0;
}

static int visit_point(void *arg, const struct backup_contents *contents, json_t *labels,
		       struct ts_error *error)
{
	const struct backup_point *p = &contents->point;
	struct walk *w = arg;
	int64_t period_s = PROTECT_KEEP_DELETED_S_DEFAULT;

	if (is_set(w->id) ? !equal(p->id, w->id) : p->standing != BACKUP_CURRENT)
		return 0;
	if (labels == NULL)
		return -1;
	if (!has_key(w->backup, "claims"))
		describe_point(w->backup, contents, labels);
	if (is_set(w->id) || !has_key(labels, "csi/namespace"))
		return 1;
	FOR_KEYS(key, labels)
		period_s = MAX(period_s, policy_period_s(key, member_text(labels, key)));
	if (note_deleted_claims(w, contents, period_s, error) < 0)
		return -1;
	w->later++;
	return p->time_s < w->oldest_s;
}

/* Fills in the backup with its "id", or without one the newest current backup. */
static int describe(const struct waiting *w, struct backup_repo *repo, json_t *backup)
{
	const char *group = text_at(backup, "group");
	struct walk walk = {repo, backup, format("%s", text_at(backup, "id"))};
	struct ownership record = {0};

	if (equal(text_at(backup, "target"), text_at(w->settings, "pairing")) &&
	    ownership_read(repo, group, &record, &failure) < 0)
		return -1;
	if (record.generation != 0)
		set_text(backup, "paired", record.cluster);
	return backup_walk(repo, group, format("%s", text_at(backup, "group_id")), visit_point,
			   &walk, &failure);
}

struct findings {
	json_t *backups; /* the newest of each history over all targets, by UUID */
	json_t *damaged; /* {namespace, cause} by the name of the group */
	json_t *seen;	 /* the set of all groups' UUIDs */
	json_t *latest;	 /* the time of each cluster's last backup */
	json_t *heads;	 /* of the present group */
};

static void note_head(void *arg, const struct backup_point *p)
{
	const struct findings *f = arg;

	json_object_set(f->seen, p->group_id, json_true());
	/* Each side of a fork competes as a history of its own. */
	if (!p->continued && (p->is_tip || !p->forked))
		json_object_set(f->heads, p->is_tip ? p->id : p->group_id,
				PACK("{ss ss ss ss*}", "group", p->group, "group_id", p->group_id,
				     "last", p->id, "id", p->is_tip ? p->id : NULL));
	if (p->forked)
		json_object_del(f->heads, p->group_id);
}

static int survey_group(const struct waiting *w, struct backup_repo *repo, const char *target,
			const char *group, struct findings *f)
{
	SCOPE;

	f->heads = PACK("{}");
	if (backup_list(repo, group, note_head, f, &failure) < 0)
		return -1;
	FOR_KEYS(history, f->heads) {
		json_t *backup = json_object_get(f->heads, history), *known;
		const char *owner;

		set_text(backup, "target", target);
		if (describe(w, repo, backup) < 0)
			return -1;
		owner = member_text(at(backup, "labels"), OWNER);
		if (number_at(backup, "time") > member_number(f->latest, owner))
			json_object_set(f->latest, owner, at(backup, "time"));
		/* The owners of a pairing share one history, whose newest backup stands for all. */
		if (!equal(history, text_at(backup, "group_id")) &&
		    !equal(history, text_at(backup, "id")))
			continue;
		known = json_object_get(f->backups, history);
		if (known == NULL || has_key(backup, "paired") ||
		    (!has_key(known, "paired") &&
		     number_at(backup, "time") > number_at(known, "time")))
			json_object_set(f->backups, history, backup);
	}
	return 0;
}

static int find_namespace(void *damage, const struct backup_contents *contents, json_t *labels,
			  struct ts_error *error)
{
	if (labels == nullptr)
		return 0;
	set_text(damage, "namespace", member_text(labels, "csi/namespace"));
	return 1;
}

/* `groups` is the set to survey, or NULL for all. */
static int survey_target(const struct waiting *w, const char *target, json_t *groups,
			 struct findings *f)
{
	SCOPE;
	struct backup_repo *repo = survey_open_target(w, target);

	if (repo == nullptr ||
	    (groups == nullptr && backup_list_groups(repo, groups = PACK("{}"), &failure) < 0))
		return -1;
	FOR_KEYS(group, groups) {
		json_t *damage;

		if (survey_group(w, repo, target, group, f) == 0)
			continue;
		if (!error_is_damage(&failure))
			return -1;
		damage = PACK("{so}", "cause", json_string_nocheck(failure.message));
		if (backup_walk(repo, group, "", find_namespace, damage, &failure) < 0 &&
		    !error_is_damage(&failure))
			return -1;
		/* The pool's own copy wins anyway, and a group that is not the driver's has no claims. */
		if (!has_key(w->groups, group) &&
		    (!has_key(damage, "namespace") || is_set(text_at(damage, "namespace"))))
			json_object_set(f->damaged, group, damage);
	}
	return 0;
}

static void note_id(void *backup, const struct backup_point *p)
{
	if (equal(p->id, text_at(backup, "id")))
		json_object_update(backup,
				   PACK("{ss ss}", "group", p->group, "group_id", p->group_id));
}

json_t *survey_find_backup(const struct waiting *w, const char *id)
{
	FOR_ITEMS(target, at(w->settings, "targets")) {
		struct backup_repo *repo = survey_open_target(w, text_of(target));
		json_t *backup = PACK("{sO ss}", "target", target, "id", id);

		if (repo == NULL || (backup_list(repo, "", note_id, backup, &failure) < 0 &&
				     !has_key(backup, "group")))
			return NULL;
		if (has_key(backup, "group"))
			return describe(w, repo, backup) == 0 ? backup : NULL;
	}
	return fail_null("not_found", "", "no backup target has a backup with the ID '%.80s'", id);
}

static json_t *record_of(json_t *records, const char *namespace)
{
	if (!has_key(records, namespace))
		json_object_set(records, namespace, PACK("{s{} s[]}", "claims", "backups"));
	return json_object_get(records, namespace);
}

static void list_unbound_volumes(const struct waiting *w, json_t *records)
{
	FOR_KEYS(name, w->groups) {
		const json_t *group = json_object_get(w->groups, name);

		FOR_KEYS(volume, at(group, "volumes")) {
			const char *claim = text_at(json_object_get(at(group, "volumes"), volume),
						    "labels.csi/claim");

			if (is_set(claim) && !has_key(w->volumes, format("%s/%s", name, volume)))
				json_object_set(
					at(record_of(records,
						     text_at(group, "labels.csi/namespace")),
					   "claims"),
					claim, json_true());
		}
	}
}

static bool is_for_this_cluster(const struct waiting *w, const json_t *backup)
{
	const json_t *labels = at(backup, "labels");

	if (!is_set(member_text(labels, "csi/namespace")) || has_key(labels, APP_DRILL) ||
	    (json_object_size(at(backup, "claims")) == 0 && !has_key(backup, "deleted") &&
	     json_object_size(at(backup, "ended")) == 0))
		return false;
	if (!has_key(backup, "paired"))
		return equal(member_text(labels, OWNER), w->cluster->name);
	return equal(text_at(backup, "paired"), w->cluster->name) ||
	       !has_item(at(w->settings, "separate"), at(labels, "csi/namespace"));
}

/* The pool has been in use since, and a volume that is being created has no PersistentVolume either. */
static void keep_records(const struct waiting *w, json_t *records)
{
	FOR_ITEMS(page, w->pages)
		FOR_KEYS(key, at(page, "data"))
			if (starts_with(key, SURVEY_NAMESPACE))
				json_object_set(
					records, key + strlen(SURVEY_NAMESPACE),
					waiting_record(page, key + strlen(SURVEY_NAMESPACE)));
}

/* The backups that an earlier survey has recorded were compared then, and stay. */
static void drop_continued(json_t *backups)
{
	backup_drop_continued(backups);
	FOR_ITEMS(backup, backups)
		json_object_del(backup, "lineage");
}

/* The PersistentVolumes of claims whose groups the pool lacks, as an array. */
static json_t *lost_volumes(const struct waiting *w)
{
	json_t *lost = PACK("[]");

	FOR_KEYS(handle, w->volumes) {
		json_t *volume = json_object_get(w->volumes, handle);

		if (is_set(text_at(volume, "spec.claimRef.name")) &&
		    !has_key(w->names, volume_group(volume, w->cluster->driver)))
			json_array_append(lost, volume);
	}
	return lost;
}

int survey_note_stale(struct waiting *w)
{
	json_t *stale = PACK("{}"), *lost;

	/* A group that no site shows counts as lost, so that a new choice also works while the pool is not whole. */
	(void)!survey_read_pool(w, PACK("{}"));
	lost = lost_volumes(w);
	FOR_ITEMS(volume, lost) {
		SCOPE;
		const char *name = text_at(volume, "spec.claimRef.namespace");
		const json_t *namespace = cluster_namespace(w->cluster, name);

		if (namespace == nullptr)
			return -1;
		if (is_set(annotation(namespace, RESTORE_ANNOTATION)))
			set_text(stale, name, annotation(namespace, RESTORE_ANNOTATION));
	}
	return survey_store(w->cluster->kube, w->survey,
			    PACK("{ss}", SURVEY_STALE, serialize(stale)));
}

/* Such a claim can have another name than its volume's label, or a volume that is newer than every backup. */
static void list_bound_claims(const struct waiting *w, const json_t *records)
{
	const json_t *lost = lost_volumes(w);

	FOR_ITEMS(volume, lost)
		if (equal(text_at(volume, "status.phase"), "Bound"))
			json_object_set(
				at(json_object_get(records,
						   text_at(volume, "spec.claimRef.namespace")),
				   "claims"),
				text_at(volume, "spec.claimRef.name"), json_true());
}

/* Add the findings to the records, and return the set of those that they have changed. */
static json_t *list_backups(const struct waiting *w, const struct findings *f, json_t *records)
{
	json_t *changed = PACK("{}");

	FOR_KEYS(id, f->backups) {
		json_t *backup = json_object_get(f->backups, id), *record;
		const char *namespace = text_at(backup, "labels.csi/namespace");

		if (!is_for_this_cluster(w, backup) ||
		    has_key(f->damaged, text_at(backup, "group")))
			continue;
		record = record_of(records, namespace);
		json_array_append(at(record, "backups"), backup);
		json_object_set(changed, namespace, record);
	}
	return changed;
}

const char *survey_locations(const struct waiting *w)
{
	const char *text = "";

	FOR_ITEMS(name, at(w->settings, "targets")) {
		struct backup_target *target = scope_allocate(sizeof(*target));
		int rc = -1;

		for (size_t i = 0; rc < 0 && i < w->cluster->site_count; i++)
			rc = load_site_target(&w->cluster->sites[i], text_of(name), target);
		text = format("%s %s %s %s", text, text_of(name), rc == 0 ? target->endpoint : "",
			      rc == 0 ? target->location : "");
	}
	return digest_of(text, 16);
}

int survey_run(struct waiting *w, json_t *groups)
{
	struct findings f = {PACK("{}"), PACK("{}"), PACK("{}"), PACK("{}")};
	json_t *records = PACK("{}"), *changed,
	       *data = PACK("{ss sn sn}", SURVEY_DONE, "true", SURVEY_ERROR, SURVEY_OPEN);
	bool is_first = !has_key(at(w->survey, "data"), SURVEY_DONE);

	if (groups == nullptr) /* before they are read, so that no change goes unnoticed */
		set_text(data, SURVEY_LOCATIONS, survey_locations(w));
	if (survey_read_pool(w, NULL) < 0)
		return -1;
	FOR_ITEMS(target, at(w->settings, "targets"))
		if (survey_target(w, text_of(target), groups, &f) < 0)
			return -1;
	if (groups != nullptr && json_object_size(f.damaged) == json_object_size(groups))
		return 0;
	if (json_array_size(at(w->settings, "targets")) == 0)
		set_text(data, SURVEY_OPEN, format("%lld", (long long)wall_s() + NEW_POOL_S));
	if (is_first)
		list_unbound_volumes(w, records);
	else
		keep_records(w, records);
	if (groups == nullptr && json_object_size(records) > 0 &&
	    !json_is_true(at(w->settings, "managed")))
		json_object_set(data, SURVEY_FOUNDED, json_null()); /* its disks are not new */
	changed = list_backups(w, &f, records);
	FOR_KEYS(namespace, records) {
		SCOPE;
		json_t *record = json_object_get(records, namespace);

		if (!is_first && !has_key(changed, namespace))
			continue;
		drop_continued(at(record, "backups"));
		waiting_apply_deletions(at(record, "backups"), f.seen, f.latest);
		waiting_list_claims(record, w->groups, namespace);
	}
	FOR_KEYS(key, at(w->survey, "data"))
		if (starts_with(key, SURVEY_DAMAGED) &&
		    (groups == nullptr || has_key(groups, key + strlen(SURVEY_DAMAGED))))
			json_object_set(data, key, json_null());
	FOR_KEYS(group, f.damaged)
		json_object_set_new(data, format(SURVEY_DAMAGED "%s", group),
				    json_string(serialize(json_object_get(f.damaged, group))));
	list_bound_claims(w, changed);
	return survey_replace_records(w, records, data);
}
