/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Returning to a snapshot or a backup.
 *
 * Under its own name in its own cluster, an application is reverted in place: it is stopped, its
 * group is rolled back, and the objects of the snapshot are applied.  The engine keeps the replaced
 * state as a snapshot, from which the same command undoes this.  Anything else makes a copy.
 */
#include "tools/cmd/app/recovery.h"

#define RESTORE_PHASES PHASE_REVERTING " " PHASE_RESTORING

/* Everything that belongs to the application now is replaced or deleted. */
static int adopt_current(struct recovery *r)
{
	struct plan *p = &r->plan;
	json_t *current;

	if (plan_namespace(p) == NULL || !p->overwrite)
		return 0;
	current = capture_collect(p->group, plan_namespace(p));
	return current != NULL ? json_object_update(p->own_uids, uids_of(at(current, "objects")))
			       : -1;
}

static int roll_back(struct recovery *r)
{
	struct app_group *g = r->plan.group;
	const Adm__Response *response;

	if (recovery_claim(r, PHASE_REVERTING, PACK("{ss}", APP_REVERTED, r->snapshot)) < 0 ||
	    workloads_stop(&r->plan) < 0 || holders_revoke(g, true) < 0 ||
	    holders_revoke(g, false) < 0)
		return -1;
	cluster_progress(g->cluster, "rolling back the volumes");
	response = ASK(g->site, ROLLBACK, rollback, .group = g->name, .name = (char *)r->snapshot,
		       .force = true);
	if (response == NULL)
		return -1;
	if (response->body_case == ADM__RESPONSE__BODY_SNAPSHOT_MADE) {
		set_text(r->report, "previous_state", response->snapshot_made->name);
		ctl_note("the previous state is kept in snapshot %s",
			 response->snapshot_made->name);
		for (size_t i = 0; i < response->snapshot_made->n_removed_volumes; i++)
			ctl_note("removed the newer volume %s/%s", g->name,
				 response->snapshot_made->removed_volumes[i]);
	}
	return group_await(g, NULL, TAKEOVER_MS) < 0
		       ? -1
		       : group_change(g, PACK("{ss}", APP_PHASE, PHASE_RESTORING), "");
}

/* The survey in `admit` can have seen a replica's old labels.  Another version of the request may
 * have restored another snapshot, so its result is not ours. */
static int admit_revert(struct recovery *r, struct app_group *g)
{
	if (r->once.id != NULL && once_check_version(g->labels, &r->once) < 0)
		return -1;
	return recovery_admit(r, g, RESTORE_PHASES, group_is_ours(g));
}

static int revert(struct recovery *r, struct app_group *g, const struct origin *o)
{
	bool resumed = equal(group_label(g, APP_REVERTED), r->snapshot) &&
		       is_set(group_label(g, APP_PHASE));
	int running = group_await(g, NULL, TAKEOVER_MS) == 0 ? recovery_is_complete(g) : -1;
	json_t *namespace = running >= 0 ? cluster_namespace(g->cluster, r->namespace) : NULL;
	int admitted = namespace != NULL ? admit_revert(r, g) : -1;

	if (admitted <= 0)
		return admitted;
	if (has_key(namespace, "metadata") && !resumed && !r->plan.overwrite &&
	    (!equal(annotation(namespace, CREATED), CREATED_EMPTY) ||
	     is_set(annotation(namespace, MARK))))
		return fail_hint(
			"refused",
			"Pass --as to restore a copy next to it, or --overwrite to revert it.",
			"cannot restore %s: Namespace/%s exists, and would lose all changes after %s",
			r->namespace, r->namespace, time_of(o->time_s));
	recovery_target(r, g);
	r->plan.historic = true;
	set_text(r->report, "site", g->site->name);
	if (recovery_plan(r, slots_read(g, g->site, o->point, r->keys), o->volumes) < 0 ||
	    adopt_current(r) < 0)
		return -1;
	recovery_announce(r, PACK("{sb ss sI ss}", "possible", true, "recovery_point",
				  time_of(o->time_s), "age_seconds",
				  (json_int_t)(wall_s() - o->time_s), "snapshot", o->point));
	if (r->dry_run)
		return 0;
	if ((running && capture_update(g) == NULL) ||
	    (!(resumed && equal(group_label(g, APP_PHASE), PHASE_RESTORING)) && roll_back(r) < 0))
		return -1;
	return recovery_complete(r);
}

/* A name that is free, or whose group an interrupted command has not labelled yet. */
static const char *unused_name(const struct recovery *r, const struct origin *o)
{
	for (unsigned index = 0;; index++) {
		const char *name = copy_name(r, o->site, format("%s/%u", origin_text(o), index));
		const struct app_group *g = group_open(r->plan.cluster, name);

		if (g == NULL || !equal(group_label(g, APP_SOURCE), origin_text(o)))
			return name;
	}
}

static int restore_copy(struct recovery *r, const struct origin *o)
{
	const char *namespace = r->plan.mapping.namespace;
	struct app_group *g;
	int complete;

	if (groups_survey(r->plan.cluster, namespace, &g) < 0)
		return -1;
	while (g != NULL && !group_is_ours(g))
		g = g->next;
	if (g == NULL)
		return copy_run(r, o, unused_name(r, o));
	complete = group_check_located(g) == 0 ? recovery_is_complete(g) : -1;
	if (complete < 0)
		return -1;
	if (!equal(group_label(g, APP_SOURCE), origin_text(o)) ||
	    (!complete && has_key(g->labels, APP_INSTANCE)))
		return fail_hint(
			"conflict",
			format("Choose another name with --as, or run 'twinshore app unprotect %s' first.",
			       namespace),
			"cannot restore to Namespace/%s: cluster %s has an application of that name in group %s",
			namespace, g->cluster->name, g->name);
	recovery_target(r, g);
	return complete ? recovery_confirm(r) : copy_run(r, o, g->name);
}

/* The backup from which `g` was restored.  "not_found" if it has none that the request could have meant. */
static int choose_source(const struct recovery *r, const struct app_group *g, struct origin *o)
{
	char *source = format("%s", group_label(g, APP_SOURCE));
	bool from_backup = equal(strsep(&source, " "), "backup");
	struct recovery first = *r;

	first.group = strsep(&source, "@");
	first.snapshot = source;
	if (!from_backup || first.snapshot == NULL ||
	    !(r->group != NULL ? equal(r->group, first.group)
			       : group_name_fits(first.group, r->namespace, o->site)))
		return fail("not_found", "group %s was not restored from a backup of %s", g->name,
			    r->namespace);
	return backup_choose(&first, o);
}

/*
 * A repeated command continues with the backup that it began with.  Meanwhile, the original may have got a newer
 * one, and the copy backups of its own.  If both have, a new choice would be ambiguous.
 */
static int restore_backup(struct recovery *r)
{
	struct origin o, begun;
	bool chosen = origin_of_backup(r, &o) == 0;
	const struct ts_error ambiguity = failure;
	struct app_group *g;

	if ((!chosen && !failed_with("ambiguous")) ||
	    groups_survey(r->plan.cluster, r->plan.mapping.namespace, &g) < 0)
		return -1;
	while (g != NULL && !group_is_ours(g))
		g = g->next;
	begun = o;
	if (g != NULL && r->snapshot == NULL &&
	    (!chosen || !has_key(g->labels, APP_INSTANCE) || equal(o.group, g->name))) {
		if (choose_source(r, g, &begun) == 0)
			return restore_copy(r, &begun);
		if (!failed_with("not_found"))
			return -1;
	}
	if (chosen)
		return restore_copy(r, &o);
	failure = ambiguity;
	return -1;
}

/* A restore records its run in the group that it reverts or creates. */
static int admit(struct recovery *r)
{
	struct app_group *g = NULL;

	if (r->once.id == NULL)
		return 1;
	if (groups_survey(r->plan.cluster, r->plan.mapping.namespace, &g) < 0)
		return -1;
	while (g != NULL && !once_is_recorded(g->labels, r->once.id))
		g = g->next;
	/* A newer backup may have been made since the copy was begun. */
	if (g != NULL && r->snapshot == NULL && strchr(group_label(g, APP_SOURCE), '@') != NULL)
		r->snapshot = strchr(group_label(g, APP_SOURCE), '@') + 1;
	return recovery_admit(r, g, RESTORE_PHASES, g != NULL && group_is_ours(g));
}

int recovery_restore(struct recovery *r)
{
	bool same_name = equal(r->namespace, r->plan.mapping.namespace);
	struct app_group *g, *all;
	struct origin o;
	int admitted = admit(r);

	if (admitted <= 0)
		return admitted;
	if (r->backup.location != NULL)
		return restore_backup(r);
	if (groups_survey(r->plan.cluster, r->namespace, &all) < 0)
		return -1;
	/* A copy under the same name, which this command has made, is not its own source. */
	for (g = all; r->group == NULL && g != NULL; g = g->next)
		for (const struct app_group *copy = all; copy != NULL; copy = copy->next)
			if (equal(group_label(copy, APP_SOURCE),
				  origin_text(&(struct origin){g->name, r->snapshot})))
				r->group = g->name;
	g = recovery_find(r);
	if (g == NULL ||
	    origin_of_snapshot(g, g->served && g->cluster->options.site == NULL ? g->site : g->home,
			       r->snapshot, &o) < 0)
		return -1;
	return same_name && group_is_ours(g) ? revert(r, g, &o) : restore_copy(r, &o);
}
