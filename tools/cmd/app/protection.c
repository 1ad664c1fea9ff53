/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starting and ending the protection of a namespace.
 *
 * The group is labelled with the Namespace's UID, and the Namespace is annotated with the group.
 * The first ties captures to this incarnation of the namespace.  The second tells an agent that the
 * namespace is a former home of the application once the group has moved away.
 */
#include "proto/protect.h"
#include "tools/cmd/app/capture.h"
#include "tools/cmd/app/once.h"

/* The group with most of the claims.  A capture reports the other claims. */
static const char *group_of_claims(struct cluster *c, const json_t *namespace)
{
	struct inventory v = inventory_new(c->kube, text_at(namespace, "metadata.name"));
	struct selection s = {.kinds = c->kube->kinds,
			      .exclude = annotation(namespace, ANNOTATION "exclude")};
	json_t *counts = PACK("{}");
	const char *best = "";

	if (inventory_list(&v, CLAIM " " VOLUME) < 0)
		return NULL;
	FOR_KEYS(key, v.objects) {
		const json_t *claim = inventory_get(&v, key);
		const char *group = volume_group(claim_volume(v.objects, claim), c->driver);

		if (!is_set(group) || selection_excludes(&s, key) ||
		    annotation_is_true(claim, ANNOTATION "exclude"))
			continue;
		json_object_set_new(counts, group, json_integer(member_number(counts, group) + 1));
		if (member_number(counts, group) > member_number(counts, best))
			best = group;
	}
	if (!is_set(best))
		return fail_null(
			"not_found",
			"The objects are stored with the volumes. Create a claim, or name a group with --group.",
			"cannot protect %s: it has no bound claim on a Twinshore volume",
			v.namespace);
	return best;
}

struct app_group *protection_group(struct cluster *c, const json_t *namespace, const char *name)
{
	const char *application = text_at(namespace, "metadata.name");
	struct app_group *g;

	if (groups_survey(c, application, &g) < 0)
		return NULL;
	while (g != NULL && !group_is_ours(g) && !equal(g->name, annotation(namespace, MARK)))
		g = g->next;
	if (g != NULL && name != NULL && !equal(g->name, name))
		return fail_null("exists", "Run 'twinshore app unprotect' first.",
				 "cannot use group %s: %s is protected in group %s", name,
				 application, g->name);
	if (g == NULL && name == NULL)
		name = group_of_claims(c, namespace);
	if (g == NULL && name != NULL)
		g = group_open(c, name);
	if (g == NULL || group_await(g, NULL, TAKEOVER_MS) < 0)
		return NULL;
	if (is_set(group_label(g, OWNER)) && !group_is_ours(g))
		return fail_null("not_owner", "Select that cluster with --context.",
				 "cannot protect %s: cluster %s owns group %s", application,
				 group_label(g, OWNER), g->name);
	if (equal(group_label(g, APP_GROUP), g->name) &&
	    !equal(group_label(g, APP_NAMESPACE), application))
		return fail_null("exists", "", "cannot protect %s: group %s holds application %s",
				 application, g->name, group_label(g, APP_NAMESPACE));
	return g;
}

int protection_begin(struct app_group *g, const json_t *namespace)
{
	json_t *patch = PACK("{}");

	annotate(patch, MARK, g->name);
	if (!equal(annotation(namespace, MARK), g->name) &&
	    kube_request(g->cluster->kube, "PATCH",
			 kube_path(g->cluster->kube, NULL, key_of(namespace)), patch) == NULL)
		return -1;
	if (equal(group_label(g, APP_GROUP), g->name))
		return 0;
	if (group_change(g,
			 PACK("{ss ss ss ss ss ss}", OWNER, g->cluster->name, APP_GROUP, g->name,
			      APP_NAMESPACE, text_at(namespace, "metadata.name"), APP_INSTANCE,
			      text_at(namespace, "metadata.uid"), APP_MOVE, group_next_move(g),
			      APP_PHASE, ""),
			 "") == 0)
		return 0;
	/* The agent and the command may begin at the same time. */
	return failed_with("stale") && group_refresh(g) == 0 && group_runs_in(g, namespace) ? 0
											    : -1;
}

/* The driver would have deleted the group with its last volume.  This follows its procedure. */
static int delete_if_empty(struct app_group *g)
{
	const Adm__Group *status = group_status(g, g->site);

	if (status == NULL || status->n_volumes > 0 || status->snapshots > 0 ||
	    !is_set(group_label(g, "csi/class")))
		return 0;
	if (group_change(g, PACK("{ss}", "csi/closed", "true"), "") < 0)
		return -1;
	return ASK(g->site, GROUP_DELETE, group_delete, .name = g->name, .uuid = status->uuid) !=
				       NULL ||
			       failed_with("in_use")
		       ? 0
		       : -1;
}

int protection_end(struct app_group *g)
{
	json_t *labels = PACK("{ss}", PROTECT_HAS_POD_HOOKS, "");

	if (group_change(g,
			 PACK("{ss ss ss ss}", APP_MOVE, group_next_move(g), APP_INSTANCE, "",
			      APP_STANDBY, "", APP_CAPTURE, ""),
			 "") < 0 ||
	    slots_remove(g) < 0 || group_confirm(g) < 0)
		return -1;
	FOR_KEYS(key, g->labels)
		if (starts_with(key, "app/") &&
		    !is_among(key, APP_SOURCE " " APP_MOVE " " APP_RUNS))
			json_object_set_new(labels, key, json_string(""));
	return group_change(g, labels, "") < 0 ? -1 : delete_if_empty(g);
}
