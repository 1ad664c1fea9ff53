/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Restoring the groups of a waiting namespace.
 *
 * Everything is checked before the first download.  Each backup then records its site in the survey, which keeps `app
 * restore` away and lets a later pass resume there.  The group keeps its name and continues the backup's history.
 */
#include "tools/cmd/app/waiting.h"
#include "tools/lib/kube/event.h"

#define PROGRESS_NS (60 * SEC_NS)

void waiting_tell(const struct waiting_namespace *n, const json_t *claims, bool warning,
		  const char *reason, const char *message)
{
	SCOPE;
	const struct ts_error cause = failure;

	FOR_ITEMS(claim, claims) {
		const struct kube_event event = {
			"twinshore-operator", CLAIM, reason, message, claim, warning};

		if (kube_event_record(n->pass->cluster->kube, &event) < 0)
			ctl_note("cannot record an event: %s", failure.message);
	}
	failure = cause;
}

int waiting_save(const struct waiting_namespace *n)
{
	json_t *page = survey_page(n->pass, n->name), *stored = waiting_record(page, n->name);
	bool is_open = waiting_is_open(n->record);

	if (stored != nullptr ? json_equal(n->record, stored) : !is_open)
		return 0;
	return survey_store(n->pass->cluster->kube, page,
			    PACK("{ss?}", format(SURVEY_NAMESPACE "%s", n->name),
				 is_open ? serialize(n->record) : NULL));
}

/* The backup takes the place of those that it competes with. */
static int choose(const struct waiting_namespace *n, const char *id)
{
	json_t *backups = PACK("[]"), *chosen;

	FOR_ITEMS(backup, at(n->record, "backups"))
		if (equal(text_at(backup, "id"), id) &&
		    (has_key(backup, "chosen") || has_key(backup, "site")))
			return json_object_set(backup, "chosen", json_true());
	chosen = survey_find_backup(n->pass, id);
	if (chosen == NULL)
		return -1;
	if (!equal(text_at(chosen, "labels.csi/namespace"), n->name))
		return fail("conflict", "backup %s is not of namespace %s", id, n->name);
	FOR_ITEMS(backup, at(n->record, "backups")) {
		bool is_neighbor = has_key(backup, "done") &&
				   !equal(text_at(backup, "group"), text_at(chosen, "group"));

		/* A choice among histories does not revive the claims that are over, or replace those that are back. */
		if (equal(text_at(backup, "id"), id))
			json_object_set(chosen, "expired", at(backup, "expired"));
		FOR_KEYS(claim, is_neighbor			   ? at(backup, "claims")
				: equal(text_at(backup, "id"), id) ? at(backup, "expired")
								   : nullptr)
			json_object_del(at(chosen, "claims"), claim);
		if (!waiting_overlap(backup, chosen))
			json_array_append(backups, backup);
		else if (has_key(backup, "site") &&
			 has_key(n->pass->names, text_at(backup, "group")))
			return fail("conflict", "group %s has already been restored from backup %s",
				    text_at(backup, "group"), text_at(backup, "id"));
		else if (has_key(backup, "paired"))
			json_object_set(chosen, "paired", at(backup, "paired"));
	}
	json_object_set(chosen, "chosen", json_true());
	json_object_del(chosen, "lineage");
	json_array_append(backups, chosen);
	json_object_update(at(n->record, "claims"), at(chosen, "claims"));
	if (!has_key(n->pass->names, text_at(chosen, "group"))) /* no new claim may take its name */
		json_object_set(n->record, "restored", json_false());
	FOR_KEYS(claim, at(chosen, "claims"))
		json_object_del(at(n->record, "expired"), claim);
	return json_object_set(n->record, "backups", backups);
}

/* A group with damaged backups may have any claim of its namespace, unless one of them has been chosen. */
static int check_undamaged(const struct waiting_namespace *n)
{
	json_t *damaged = waiting_damage(n->pass->survey, n->name), *decided = PACK("{}");
	const char *group;

	FOR_ITEMS(backup, at(n->record, "backups"))
		if (has_key(backup, "chosen") &&
		    json_object_del(damaged, text_at(backup, "group")) == 0)
			json_object_set(decided,
					format(SURVEY_DAMAGED "%s", text_at(backup, "group")),
					json_null());
	if (json_object_size(decided) > 0 &&
	    survey_store(n->pass->cluster->kube, n->pass->survey, decided) < 0)
		return -1;
	group = json_object_iter_key(json_object_iter(damaged));
	return group == nullptr || waiting_takes_available(n->object)
		       ? 0
		       : fail("damaged",
			      "the backups of group %s are damaged: %s. Put the object back, or choose an intact one of 'twinshore backup list %s' with %s",
			      group, text_at(json_object_get(damaged, group), "cause"), group,
			      waiting_command(n->object, "ID"));
}

struct comparison {
	const json_t *backup;
	struct backup_point last;
};

static void note_last(void *arg, const struct backup_point *p)
{
	struct comparison *c = arg;

	if (equal(p->group_id, text_at(c->backup, "group_id")))
		c->last = *p;
}

static int check_unchanged(const struct waiting_namespace *n, const json_t *backup)
{
	SCOPE;
	struct backup_repo *repo = survey_open_target(n->pass, text_at(backup, "target"));
	const char *group = text_at(backup, "group"), *id = text_at(backup, "id");
	struct comparison c = {backup};

	if (repo == NULL || backup_list(repo, group, note_last, &c, &failure) < 0)
		return -1;
	if (equal(or_else(c.last.id, text_at(backup, "last")), text_at(backup, "last")) &&
	    (!c.last.continued || has_key(backup, "site")))
		return 0;
	return fail(
		"conflict",
		"the history of group %s has a backup that the survey did not see, so another cluster is still running it. "
		"Once that has stopped, choose a backup with %s",
		group, waiting_command(n->object, has_key(backup, "done") ? id : c.last.id));
}

/* Only a standby can take a pairing over, and the sites create none for a group of their own cluster's name. */
static int provide_standby(const struct waiting *w, const json_t *backup)
{
	char *name = format("%s", text_at(backup, "group"));
	Adm__Option copies = ADM__OPTION__INIT, *options = &copies;
	struct app_group *g = group_open(w->cluster, name);

	copies.name = format("copies");
	copies.value = format("%s", text_at(w->settings, "copies"));
	for (size_t i = 0; g == NULL && i < w->cluster->site_count; i++)
		if (ASK(&w->cluster->sites[i], GROUP_CREATE_OPTIONS, group_create_options,
			.name = name, .options = &options, .n_options = 1) != NULL)
			return provide_standby(w, backup);
	if (g == NULL || group_await(g, NULL, TAKEOVER_MS) < 0)
		return -1;
	return has_key(g->labels, STANDBY_STATE) || has_key(g->labels, OWNER)
		       ? 0
		       : group_change(g, PACK("{ss}", STANDBY_FOLLOW, "true"), "");
}

/* The emptiest, unless a restore has begun at one that is still up. */
static struct storage_site *choose_site(const struct waiting *w, const char *begun)
{
	const Adm__Response *r = NULL;
	const Adm__ClusterSite *best = NULL;

	for (size_t i = 0; r == NULL && i < w->cluster->site_count; i++)
		r = ASK(&w->cluster->sites[i], CLUSTER, cluster);
	for (size_t i = 0;
	     r != NULL && r->body_case == ADM__RESPONSE__BODY_CLUSTER && i < r->cluster->n_sites;
	     i++) {
		const Adm__ClusterSite *s = r->cluster->sites[i];

		if (s->async || s->state_code == ADM__SITE_STATE__CODE__DOWN ||
		    site_named(w->cluster->sites->config, s->name) == NULL)
			continue;
		if (best == NULL || equal(s->name, begun) ||
		    (!equal(best->name, begun) && s->writable > best->writable))
			best = s;
	}
	return best != NULL ? cluster_site(w->cluster, w->cluster->pools, best->name)
			    : fail_null("unreachable", "", "no site is available for the restore");
}

struct progress_events {
	const struct waiting_namespace *namespace;
	const char *group;
	uint64_t next_ns;
};

static void tell_progress(void *arg, uint64_t done, uint64_t total)
{
	SCOPE;
	struct progress_events *p = arg;

	if (monotonic_ns() < p->next_ns || total == 0)
		return;
	p->next_ns = monotonic_ns() + PROGRESS_NS;
	waiting_tell(p->namespace, p->namespace->pending, false, "RestoringData",
		     format("%.0f %% of group %s is restored", 100.0 * (double)done / (double)total,
			    p->group));
}

static int download(const struct waiting_namespace *n, const json_t *backup,
		    struct storage_site *site)
{
	const char *group = text_at(backup, "group");
	struct progress_events progress = {n, group, monotonic_ns() + PROGRESS_NS};
	struct backup_repo *repo = survey_open_target(n->pass, text_at(backup, "target"));
	struct backup_result result;

	if (repo == NULL)
		return -1;
	backup_watch(repo, tell_progress, &progress);
	waiting_tell(n, n->pending, false, "RestoringData",
		     format("restoring group %s from backup %s of %s", group, text_at(backup, "id"),
			    time_of(number_at(backup, "time"))));
	return backup_restore_continuing(repo, site->bulk, group, text_at(backup, "id"), false,
					 &result, &failure);
}

static bool has_snapshot(struct storage_site *site, const json_t *backup)
{
	json_t *snapshots =
		site_list(site, ADM__OBJECT_KIND__SNAPSHOT, text_at(backup, "group"), false);

	FOR_KEYS(name, snapshots)
		if (equal(text_at(json_object_get(snapshots, name), "uuid"), text_at(backup, "id")))
			return true;
	return false;
}

/* Otherwise the group's next backup would pass for the live data of the claims that were deleted. */
static int retire_deleted(const struct waiting_namespace *n, const json_t *backup,
			  struct app_group *g)
{
	json_t *volumes = site_list(g->site, ADM__OBJECT_KIND__VOLUME, g->name, false);

	if (volumes == nullptr)
		return -1;
	FOR_KEYS(claim, at(n->record, "deleted")) {
		const json_t *last = json_object_get(at(n->record, "deleted"), claim);

		if (equal(text_at(last, "id"), text_at(backup, "id")) &&
		    !has_key(backup, "chosen") &&
		    volume_label(g, text_at(last, "volume"),
				 PACK("{ss ss}", "csi/claim", "", "app/replaced-claim", claim)) < 0)
			return -1;
	}
	/* No new claim gets these.  It is an ordinary deletion, which can be undone. */
	FOR_KEYS(name, volumes) {
		bool is_over =
			has_key(at(json_object_get(volumes, name), "labels"), "csi/ephemeral");

		FOR_KEYS(claim, at(backup, "expired"))
			is_over |= equal(
				text_at(json_object_get(at(backup, "expired"), claim), "volume"),
				name);
		if (is_over && !has_key(n->pass->volumes, format("%s/%s", g->name, name)) &&
		    ASK(g->site, VOLUME_DELETE, volume_delete, .group = g->name,
			.name = (char *)name) == nullptr)
			return -1;
	}
	return 0;
}

/*
 * The volumes return under their old handles, so the provisioner would delete one whose claim goes meanwhile.  We retain
 * their PersistentVolumes, on condition that they are unchanged, and wait for those that it may be deleting already.
 */
static int retain_lost(const struct waiting_namespace *n, json_t *backup)
{
	FOR_KEYS(handle, n->pass->volumes) {
		json_t *volume = json_object_get(n->pass->volumes, handle), *patch;
		const char *name = text_at(volume, "metadata.name");

		if (!equal(volume_group(volume, n->pass->cluster->driver),
			   text_at(backup, "group")))
			continue;
		json_object_set(object_at(backup, "lost"), text_at(volume, "metadata.uid"),
				json_true());
		if (!equal(text_at(volume, "spec.persistentVolumeReclaimPolicy"), "Delete"))
			continue;
		if (is_among(text_at(volume, "status.phase"), "Released Failed"))
			return fail("busy", "PersistentVolume %s is still being deleted", name);
		patch = PACK("{s{sO} s{ss}}", "metadata", "resourceVersion",
			     at(volume, "metadata.resourceVersion"), "spec",
			     "persistentVolumeReclaimPolicy", "Retain");
		annotate(patch, UNDELETED, "Delete");
		if (json_object_update(volume, kube_request(n->pass->cluster->kube, "PATCH",
							    format(VOLUMES "/%s", name), patch)) <
		    0)
			return -1;
	}
	return 0;
}

static int restore_group(const struct waiting_namespace *n, json_t *backup)
{
	SCOPE;
	struct storage_site *site = choose_site(n->pass, text_at(backup, "site"));
	char *name = format("%s", text_at(backup, "group"));
	const json_t *present;
	struct app_group *g;

	if (site == NULL || retain_lost(n, backup) < 0)
		return -1;
	set_text(backup, "site", site->name);
	if (waiting_save(n) < 0)
		return -1;
	if (!has_snapshot(site, backup) && download(n, backup, site) < 0)
		return -1;
	/* An interrupted pass can have left the complete copy under the origin's UUID. */
	present = json_object_get(site_list(site, ADM__OBJECT_KIND__GROUP, name, false), name);
	if (equal(text_at(present, "uuid"), text_at(backup, "group_id")) &&
	    ASK(site, GROUP_ADOPT, group_adopt, .name = name, .force = true) == NULL)
		return -1;
	g = group_open(n->pass->cluster, name);
	if (g == NULL || group_await(g, NULL, TAKEOVER_MS) < 0 ||
	    ASK(g->site, GROUP_SET, group_set, .name = name, .set_allow = true,
		.allow = (char *)group_label(g, APP_ALLOW)) == NULL ||
	    group_change(g,
			 PACK("{ss ss ss ss}", OWNER, g->cluster->name, TS_LABEL_RELEASED, "",
			      "csi/added-replica", "", APP_PHASE, ""),
			 "") < 0)
		return -1;
	/* The driver will put new claims into it, which must not find a single copy while its own claims wait. */
	if (retire_deleted(n, backup, g) < 0 || waiting_adopt_group(n, g) < 0)
		return -1;
	json_object_set(backup, "done", json_true());
	return waiting_save(n);
}

/* Drop the backups that the pool, or the values, have made unnecessary since the survey. */
static void review_backups(const struct waiting_namespace *n)
{
	json_t *needed = waiting_needed(at(n->record, "backups"), n->pass->groups, n->name);

	for (size_t i = json_array_size(needed); i-- > 0;) {
		const json_t *backup = json_array_get(needed, i);

		if (!has_key(backup, "paired") ||
		    equal(text_at(backup, "paired"), n->pass->cluster->name) ||
		    !has_item(at(n->pass->settings, "separate"), PACK("s", n->name)))
			continue;
		FOR_KEYS(claim, at(backup, "claims"))
			json_object_del(at(n->record, "claims"), claim);
		FOR_KEYS(claim, at(n->record, "deleted"))
			if (equal(text_at(json_object_get(at(n->record, "deleted"), claim),
					  "group"),
				  text_at(backup, "group")))
				json_object_del(at(n->record, "claims"), claim);
		json_array_remove(needed, i);
	}
	json_object_set(n->record, "backups", needed);
}

int waiting_restore(const struct waiting_namespace *n)
{
	char *ids = format("%s", or_else(waiting_choice(n->object), ""));
	const char *cluster = n->pass->cluster->name;
	bool has_restored = false;

	for (const char *id; (id = strsep(&ids, ", ")) != NULL;)
		if (is_set(id) && !equal(id, RESTORE_AVAILABLE) && choose(n, id) < 0)
			return -1;
	review_backups(n);
	FOR_ITEMS(backup, at(n->record, "backups"))
		if (equal(text_at(backup, "paired"), cluster) &&
		    provide_standby(n->pass, backup) < 0)
			return -1;
	if (waiting_save(n) < 0 || check_undamaged(n) < 0 ||
	    waiting_check_backups(at(n->record, "backups"), n->object, cluster) < 0 ||
	    (!waiting_takes_available(n->object) &&
	     waiting_check_deleted(n->record, n->pending, n->object) < 0))
		return -1;
	FOR_ITEMS(backup, at(n->record, "backups"))
		if (!has_key(backup, "chosen") && check_unchanged(n, backup) < 0)
			return -1;
	FOR_ITEMS(backup, at(n->record, "backups")) {
		if (has_key(backup, "done"))
			continue;
		if (restore_group(n, backup) < 0)
			return -1;
		has_restored = true;
	}
	json_object_set(n->record, "restored", json_true());
	return waiting_save(n) < 0 ? -1 : has_restored;
}
