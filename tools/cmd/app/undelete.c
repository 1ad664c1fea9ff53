/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undeleting a namespace.
 *
 * We choose a volume for each claim and check everything before the first change.  The groups then return, each
 * volume is reserved for its claim and undeleted, and the claims are bound.  The reservation records the choice, so
 * a repeated command continues.  The rest of a protected namespace comes from its capture, by a failover to the
 * cluster that already owns it.
 */
#include "tools/cmd/app/undelete.h"

#define BACKUP_HINT \
	"Deletions are kept only for backup.keepDeleted; 'twinshore app restore --backup' uses a backup instead."

struct undelete {
	struct recovery *request;
	struct remains remains;
	struct app_group *application; /* NULL if the namespace was not protected */
	json_t *capture, *choices;
	bool runs;
};

static int find_application(struct undelete *u)
{
	struct recovery *r = u->request;
	json_t *gaps = PACK("[]");
	struct app_group *all, *g;

	if (groups_survey_all(r->plan.cluster, r->namespace, &all, gaps) < 0)
		return -1;
	for (g = all; g != NULL && !group_is_ours(g);)
		g = g->next;
	FOR_ITEMS(gap, gaps)
		if (json_is_true(at(gap, "unreadable")) &&
		    starts_with(text_at(gap, "group"), format("%.13s-", r->namespace)))
			return fail_hint("unreachable",
					 "Repeat the command when that site is back.",
					 "cannot undelete %s: no reachable site has group %s",
					 r->namespace, text_at(gap, "group"));
	if (g != NULL && group_await(g, NULL, TAKEOVER_MS) < 0)
		return -1;
	if (g != NULL &&
	    (!has_key(g->labels, APP_INSTANCE) || has_key(g->labels, APP_REVERTED) ||
	     !equal(or_else(group_label(g, APP_PHASE), PHASE_RESTORING), PHASE_RESTORING)))
		return fail_hint("busy", "Repeat the command that was interrupted.",
				 "cannot undelete %s: it is %s", r->namespace,
				 or_else(group_label(g, APP_PHASE), "being unprotected"));
	u->application = g;
	return remains_survey(r->plan.cluster, r->namespace, &u->remains);
}

/* The deleted group of a protected namespace, if that can have its name back; or NULL. */
static const char *deleted_application(const struct undelete *u)
{
	const char *newest = NULL;
	int64_t newest_ns = 0;

	FOR_KEYS(name, u->remains.groups) {
		const json_t *group = json_object_get(u->remains.groups, name),
			     *labels = at(group, "labels");
		const char *former = text_at(group, "former_name");

		if (number_at(group, "deleted_ns") > newest_ns &&
		    !has_key(u->remains.groups, former) && !has_key(labels, STANDBY_LOCK) &&
		    equal(member_text(labels, OWNER), u->remains.cluster->name)) {
			newest = equal(member_text(labels, APP_GROUP), former) ? name : NULL;
			newest_ns = number_at(group, "deleted_ns");
		}
	}
	return newest;
}

static int load(struct undelete *u)
{
	struct recovery *r = u->request;
	struct app_group *g;

	if (claims_await_deletion(&r->plan) < 0 || find_application(u) < 0)
		return -1;
	if (u->application == NULL && !r->dry_run && deleted_application(u) != NULL &&
	    (remains_undelete_group(&u->remains, deleted_application(u)) < 0 ||
	     find_application(u) < 0))
		return -1;
	g = u->application;
	if (g == NULL)
		return 0;
	u->runs = group_runs_in(g, plan_namespace(&r->plan)) && !has_key(g->labels, APP_PHASE);
	r->keys = cluster_keys(g->cluster);
	u->capture = r->keys != NULL ? slots_read(g, g->site, "", r->keys) : NULL;
	return u->capture != NULL ? 0 : -1;
}

static int choose(struct undelete *u)
{
	const struct plan *p = &u->request->plan;
	const struct undelete_facts facts = {
		u->remains.candidates,
		p->existing.objects,
		{.kinds = p->cluster->kube->kinds,
		 .namespace = p->mapping.namespace,
		 .driver = p->mapping.driver,
		 .exclude = p->mapping.exclude},
		p->mapping.include,
		u->capture,
		u->application != NULL ? time_of(group_number(u->application, APP_CHECKED)) : "",
		u->runs};
	json_t *left = PACK("[]");

	u->choices = undelete_choose(&facts, left);
	json_object_set(u->request->report, "left_deleted", left);
	if (json_array_size(left) > 0)
		ctl_note(
			"claims that were not deleted with the namespace need --include pvc/NAME: %s",
			summarize(left));
	if (json_object_size(u->choices) == 0 && u->application == NULL)
		return fail_hint(
			"not_found", BACKUP_HINT,
			"cannot undelete %s: cluster %s keeps no volume of a deleted claim of it",
			p->mapping.namespace, p->cluster->name);
	return 0;
}

/* Plan the recovery for the volumes as they will be. */
static int check_application(struct undelete *u)
{
	struct recovery *r = u->request;
	struct app_group *g = u->application;
	json_t *volumes = group_list(g, g->site, ADM__OBJECT_KIND__VOLUME);
	int rc;

	if (volumes == NULL)
		return -1;
	FOR_ITEMS(candidate, u->remains.candidates)
		if (has_key(u->choices, text_at(candidate, "claim")))
			json_object_del(volumes, text_at(candidate, "volume"));
	FOR_KEYS(claim, u->choices) {
		json_t *choice = json_object_get(u->choices, claim);

		if (equal(text_at(choice, "group"), g->name))
			json_object_set(volumes, text_at(choice, "volume"), choice);
	}
	recovery_target(r, g);
	r->plan.replaces_claims = true;
	rc = recovery_plan(r, u->capture, volumes);
	r->plan.replaces_claims = false;
	if (rc < 0 && failed_with("partial"))
		COPY(failure.hint,
		     "Pass --allow-partial to continue without these objects. " BACKUP_HINT);
	return rc;
}

static int check_replacements(struct undelete *u)
{
	struct plan *p = &u->request->plan;
	json_t *texts = PACK("[]");

	FOR_KEYS(claim, u->choices) {
		json_t *choice = json_object_get(u->choices, claim);
		const json_t *group = json_object_get(u->remains.groups, text_at(choice, "group"));
		bool group_is_taken = remains_name_group(&u->remains, choice);

		if (claims_describe(p, choice) < 0)
			return -1;
		if (is_set(claims_rival(p, choice))) {
			json_object_set(object_at(choice, "replaced"), claims_rival(p, choice),
					json_true());
			append_text(texts, format("claim %s", claim));
		}
		if (group_is_taken &&
		    !has_item(texts, PACK("s+", "group ", text_at(group, "former_name"))))
			append_text(texts, format("group %s", text_at(group, "former_name")));
	}
	if (json_array_size(texts) == 0 || p->overwrite)
		return 0;
	return fail_hint(
		"refused",
		"Pass --overwrite to replace them. Their volumes are retained, and the pods that use them are deleted.",
		"cannot undelete %s: these have been created again: %s", p->mapping.namespace,
		summarize(texts));
}

/* One flag resolves both kinds of conflict, so the user must hear of the replaced claims first. */
static int check(struct undelete *u)
{
	struct ts_error conflict;

	if (u->application == NULL || u->runs || check_application(u) == 0)
		return check_replacements(u);
	conflict = failure;
	if (failed_with("conflict") && check_replacements(u) == 0)
		failure = conflict;
	return -1;
}

static int bring_back(struct undelete *u)
{
	struct plan *p = &u->request->plan;

	FOR_KEYS(claim, u->choices) {
		SCOPE;
		const json_t *choice = json_object_get(u->choices, claim);

		if (remains_undelete_group(&u->remains, text_at(choice, "group")) < 0 ||
		    claims_reserve(p, choice) < 0 ||
		    remains_undelete_volume(&u->remains, choice) < 0)
			return -1;
	}
	return claims_bind(p, u->choices);
}

static void report_claims(const struct undelete *u)
{
	json_t *claims = PACK("[]");

	FOR_KEYS(claim, u->choices) {
		const json_t *choice = json_object_get(u->choices, claim);

		json_array_append(claims, PACK("{ss ss ss? sO}", "claim", claim, "volume",
					       text_at(choice, "pv.spec.csi.volumeHandle"),
					       "deleted", or_else(text_at(choice, "time"), NULL),
					       "retained", keys_of(at(choice, "replaced"), NULL)));
	}
	json_object_set(u->request->report, "claims", claims);
}

/* An unprotected namespace has no group that records the request, so only its deadline keeps it from running again. */
static int admit(struct recovery *r)
{
	struct app_group *g = NULL;

	if (r->once.id != NULL && groups_survey(r->plan.cluster, r->namespace, &g) < 0)
		return -1;
	while (g != NULL && !group_is_ours(g))
		g = g->next;
	r->keys = g != NULL ? cluster_keys(g->cluster) : NULL;
	return g == NULL || r->keys != NULL ? recovery_admit(r, g, PHASE_RESTORING, g != NULL) : -1;
}

int recovery_undelete(struct recovery *r)
{
	struct undelete u = {r};
	int admitted = admit(r);

	if (admitted <= 0)
		return admitted;
	if (load(&u) < 0 || choose(&u) < 0 || check(&u) < 0 || (!r->dry_run && bring_back(&u) < 0))
		return -1;
	report_claims(&u);
	if (u.application == NULL || r->dry_run)
		return 0;
	r->group = u.application->name;
	r->plan.cluster->options.site =
		u.application->site->name; /* the primary stays where it is */
	if (recovery_failover(r) < 0)
		return -1;
	if (json_object_size(u.choices) > 0)
		json_object_del(r->report, "unchanged");
	return 0;
}
