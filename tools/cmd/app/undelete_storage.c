/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the sites have left of a namespace.
 *
 * The driver's labels lead from groups to their namespace and from volumes to their claims, also after a deletion.
 * Only a primary's word counts.  A group whose name is in use again returns under another, because the name of
 * a live group is part of its volumes' handles and cannot change.
 */
#include "tools/cmd/app/undelete.h"

static struct storage_site *site_of(const struct remains *m, const json_t *group)
{
	return &m->cluster->sites[number_at(group, "site")];
}

static void add_groups(struct remains *m, size_t index, json_t *listed)
{
	FOR_KEYS(name, listed) {
		json_t *group = json_object_get(listed, name), *labels = at(group, "labels");

		if (!equal(member_text(labels, "csi/namespace"), m->namespace) ||
		    has_key(labels, APP_DRILL) ||
		    (has_key(m->groups, name) && !json_is_true(at(group, "current"))))
			continue;
		set_at(group, "site", json_integer((json_int_t)index));
		json_object_set(m->groups, name, group);
	}
}

static void add_candidates(struct remains *m, const char *name, const json_t *group,
			   json_t *volumes)
{
	FOR_KEYS(key, volumes) {
		json_t *volume = json_object_get(volumes, key);
		bool kept = has_key(volume, "former_name");
		int64_t deleted_ns = number_at(kept ? volume : group, "deleted_ns");
		const char *claim = member_text(at(volume, "labels"), "csi/claim");

		json_object_update(
			volume, PACK("{ss ss ss sb ss ss}", "claim", claim, "volume",
				     kept ? text_at(volume, "former_name") : key, "group", name,
				     "kept", kept, "time",
				     deleted_ns != 0 ? time_of(deleted_ns / (int64_t)SEC_NS) : "",
				     "class_key", member_text(at(group, "labels"), "csi/class")));
		if (is_set(claim))
			json_array_append(m->candidates, volume);
	}
}

static int add_volumes(struct remains *m, const char *name, const json_t *group)
{
	const json_t *labels = at(group, "labels");

	if (!json_is_true(at(group, "current")))
		return fail_hint("unreachable", "Repeat the command when its primary is back.",
				 "cannot undelete %s: no reachable site serves group %s",
				 m->namespace, name);
	if (!equal(member_text(labels, OWNER), m->cluster->name) || has_key(labels, STANDBY_LOCK))
		return 0;
	for (int deleted = 0; deleted < 2; deleted++) {
		json_t *volumes =
			site_list(site_of(m, group), ADM__OBJECT_KIND__VOLUME, name, deleted);

		if (volumes == NULL)
			return -1;
		add_candidates(m, name, group, volumes);
	}
	return 0;
}

int remains_survey(struct cluster *c, const char *namespace, struct remains *ret)
{
	*ret = (struct remains){c, namespace, PACK("{}"), PACK("[]")};
	for (size_t i = 0; i < c->site_count; i++) {
		json_t *live = site_list(&c->sites[i], ADM__OBJECT_KIND__GROUP, "", false);
		json_t *deleted =
			live != NULL ? site_list(&c->sites[i], ADM__OBJECT_KIND__GROUP, "", true)
				     : NULL;

		if (deleted == NULL)
			ctl_note("groups that only site %s has are not undeleted: %s",
				 c->sites[i].name, failure.message);
		add_groups(ret, i, live);
		add_groups(ret, i, deleted);
	}
	FOR_KEYS(name, ret->groups)
		if (add_volumes(ret, name, json_object_get(ret->groups, name)) < 0)
			return -1;
	return 0;
}

static bool is_taken(const struct remains *m, const char *name)
{
	FOR_KEYS(key, m->groups)
		if (equal(key, name) || equal(text_at(json_object_get(m->groups, key), "to"), name))
			return true;
	return false;
}

bool remains_name_group(struct remains *m, json_t *candidate)
{
	json_t *group = json_object_get(m->groups, text_at(candidate, "group"));
	const char *former = or_else(text_at(group, "former_name"), text_at(candidate, "group"));

	if (!has_key(group, "to"))
		set_text(group, "to",
			 has_key(group, "former_name") && is_taken(m, former)
				 ? group_name_for(m->namespace, text_at(group, "uuid"),
						  site_of(m, group))
				 : former);
	set_text(candidate, "to", text_at(group, "to"));
	return !equal(text_at(group, "to"), former) && has_key(m->groups, former);
}

int remains_undelete_group(struct remains *m, const char *name)
{
	json_t *group = json_object_get(m->groups, name);
	const char *former = text_at(group, "former_name"),
		   *to = or_else(text_at(group, "to"), former);
	struct app_group *successor;

	if (!is_set(former) || has_key(group, "undeleted"))
		return 0;
	/* New claims then join the group that returns. */
	if (!equal(to, former) && has_key(m->groups, former)) {
		successor = group_open(m->cluster, former);
		if (successor == NULL ||
		    group_change(successor, PACK("{ss}", "csi/closed", "true"), "") < 0)
			return -1;
	}
	cluster_progress(m->cluster, format("undeleting group %s", to));
	if (ASK(site_of(m, group), GROUP_UNDELETE, group_undelete, .group = (char *)name,
		.to = (char *)to) == NULL)
		return -1;
	if (!equal(to, former))
		ctl_note(
			"group %s has returned as %s, under which name it is backed up from now on%s",
			former, to,
			has_key(at(group, "labels"), STANDBY_STATE)
				? "; to give it a standby again, run 'twinshore standby disable' and then 'standby enable' for it"
				: "");
	return json_object_set(group, "undeleted", json_true());
}

int remains_undelete_volume(struct remains *m, const json_t *candidate)
{
	struct app_group *g;

	if (!json_is_true(at(candidate, "kept")))
		return 0;
	cluster_progress(m->cluster,
			 format("undeleting the volume of %s", text_at(candidate, "claim")));
	g = group_open(m->cluster, text_at(candidate, "to"));
	return g != NULL && group_await(g, NULL, TAKEOVER_MS) == 0 &&
			       ASK(g->site, VOLUME_UNDELETE, volume_undelete, .group = g->name,
				   .name = (char *)text_at(candidate, "volume"),
				   .uuid = (char *)text_at(candidate, "uuid")) != NULL
		       ? 0
		       : -1;
}
