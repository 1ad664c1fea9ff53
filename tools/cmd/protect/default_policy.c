/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Policies that the cluster gives to every group with certain labels.
 *
 * The agent of the primary copies a default into the group's labels, where it runs like any other
 * policy and moves with the group.  The copy has the version of the default in its member "default";
 * `policy set` writes one without, which makes the policy the group's own.  A site acts only on a version
 * that is no older than the copy's, and removes a copy only on positive knowledge, so a site that has
 * not received the settings yet changes nothing.
 *
 * A paired group can have the other cluster's copy, whose version means nothing here.  The member
 * "group_id" tells them apart.
 */
#include "tools/cmd/protect/default_policy.h"

#include "tools/cmd/protect/drill.h"
#include "tools/cmd/protect/standby_jobs.h"
#include "tools/lib/cli/label_condition.h"

#define RELABEL_REPORT_S (7 * 86400LL)

int label_selector_parse(const json_t *conditions, struct label_selector *ret,
			 struct ts_error *error)
{
	ret->count = json_array_size(conditions);
	if (ret->count > LABEL_TESTS_MAX)
		return FAIL(error, "usage", "--selector can be given at most %u times",
			    LABEL_TESTS_MAX);
	for (size_t i = 0; i < ret->count; i++) {
		const json_t *item = json_array_get(conditions, i);
		const char *text = json_is_string(item) ? json_string_value(item) : "", *key;
		size_t bytes;

		ret->list[i] = &ret->items[i];
		adm__label_match__init(ret->list[i]);
		key = label_condition_split(text, ret->list[i], &bytes);
		FORMAT(ret->keys[i], "%.*s", (int)bytes, key);
		ret->items[i].key = ret->keys[i];
		if (!label_key_is_valid(ret->keys[i]) || starts_with(key, PROTECT_PREFIX) ||
		    !label_value_is_valid(ret->items[i].value))
			return FAIL(
				error, "usage",
				"invalid --selector '%.140s': expected KEY, !KEY, KEY=VALUE or KEY!=VALUE, with a key outside " PROTECT_PREFIX,
				text);
	}
	return 0;
}

int default_policy_check(const struct policy *p, struct ts_error *error)
{
	if ((p->pre[0] | p->post[0] | p->check[0] | p->drill[0] | p->ship[0]) == '\0')
		return 0;
	return FAIL_HINT(error, "usage", "Set those for each group with 'twinshore policy set'.",
			 "a default policy cannot have hooks, --ship or --drill");
}

int default_policy_decode(const char *name, const json_t *document, struct policy *ret,
			  struct ts_error *error)
{
	char *text = json_dumps(json_object_get(document, "policy"), JSON_COMPACT);
	json_t *labels = json_pack("{s+ s}", PROTECT_POLICY, name, text != NULL ? text : "");
	int rc = policy_load(labels, name, ret, error);

	json_decref(labels);
	free(text);
	return rc < 0 ? -1 : default_policy_check(ret, error);
}

/* 0 if the group has no such policy, or its own. */
static uint64_t inherited_version(const json_t *labels, const char *name)
{
	json_t *document = json_loads(label_text(labels, PROTECT_POLICY, name), 0, NULL);
	int64_t version = member_number(document, "default");

	json_decref(document);
	return (uint64_t)version;
}

bool policy_is_inherited(const json_t *labels, const char *name)
{
	return inherited_version(labels, name) != 0;
}

static bool is_foreign(const struct group_view *g, const char *name)
{
	json_t *document = json_loads(label_text(g->labels, PROTECT_POLICY, name), 0, NULL);
	bool foreign = member_number(document, "default") != 0 &&
		       strcmp(member_text(document, "group_id"), g->id) != 0 &&
		       standby_state_of(g->labels, g->id).is_stored;

	json_decref(document);
	return foreign;
}

static int inherit_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	struct policy p;

	return default_policy_decode(job->name, job->document, &p, error) < 0
		       ? -1
		       : view_store_policy(c, job->group_data, &p, job->version, error);
}

/*
 * Deleting the default is deliberate, but a new selector can be a typo, and is reported until someone
 * reacts.  New labels can be either: they are also the way to leave a default, so that report expires.
 */
static int withdraw_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	const struct group_view *g = job->group_data;
	struct outcome upload;
	struct policy p;
	char until[32];

	if (json_object_size(job->document) == 0 ||
	    policy_load(g->labels, job->name, &p, error) < 0 || p.backup[0] == '\0')
		return view_remove_policy(c, g, job->name, NULL, error);
	if (inherited_version(g->labels, job->name) != job->version)
		return view_remove_policy(c, g, job->name, "true", error);
	outcome_load(g->labels, PROTECT_UPLOAD, job->name, &upload);
	FORMAT(until, "%lld", (long long)wall_s() + RELABEL_REPORT_S);
	return view_remove_policy(c, g, job->name, upload.success_s != 0 ? until : NULL, error);
}

struct pass {
	struct jobs *jobs;
	const struct group_views *views;
};

static int add_ids(void *ids, const Adm__Response *response, struct ts_error *error)
{
	for (size_t i = 0; i < response->objects->n_objects; i++)
		json_object_set_new(ids, response->objects->objects[i]->uuid, json_true());
	return 0;
}

int label_selector_apply(const struct context *c, struct label_selector *selector, json_t *ids,
			 struct ts_error *error)
{
	return context_list(c,
			    OBJECT_QUERY(.selector = selector->list, .n_selector = selector->count),
			    add_ids, ids, error);
}

static void offer_changes(const struct pass *pass, const Adm__Setting *s, json_t *document,
			  const json_t *selected)
{
	const char *name = s->name + strlen(SETTING_POLICY);

	for (size_t i = 0; i < pass->views->count; i++) {
		const struct group_view *g = &pass->views->items[i];
		bool wanted =
			json_object_get(selected, g->id) != NULL && !protect_is_drill_copy(g->name);
		uint64_t version = inherited_version(g->labels, name);
		bool is_own =
			version == 0 && label_text(g->labels, PROTECT_POLICY, name)[0] != '\0';
		bool outdated = version <= s->version && version != (wanted ? s->version : 0);

		if (is_foreign(g, name))
			outdated = s->n_fields != 0 || (outdated && !view_is_standby(g));
		if (s->n_fields == 0 && label_text(g->labels, PROTECT_ENDED, name)[0] != '\0')
			outdated |= version == 0;
		if (g->current && !is_own && outdated)
			jobs_offer(pass->jobs,
				   &(struct job){QUEUE_SPACE, "default", g->name, name, s->version,
						 wanted ? inherit_job : withdraw_job, g,
						 .document = document});
	}
}

static int offer_defaults(void *arg, const Adm__Response *response, struct ts_error *error)
{
	const struct pass *pass = arg;

	for (size_t i = 0; i < response->settings->n_settings; i++) {
		const Adm__Setting *s = response->settings->settings[i];
		json_t *document = setting_document(s), *selected = json_object();
		struct label_selector selector;

		if (s->n_fields == 0 ||
		    (label_selector_parse(json_object_get(document, "selector"), &selector,
					  error) == 0 &&
		     label_selector_apply(pass->jobs->context, &selector, selected, error) == 0))
			offer_changes(pass, s, document, selected);
		json_decref(selected);
		json_decref(document);
	}
	return 0;
}

void default_policies_offer(struct jobs *j, const struct group_views *views)
{
	struct ts_error ignored; /* the next round asks again */

	(void)!site_stream(j->context->client,
			   REQUEST_OF(SETTING_LIST, setting_list, .name = (char *)SETTING_POLICY),
			   ADM__RESPONSE__BODY_SETTINGS, offer_defaults, &(struct pass){j, views},
			   &ignored);
}
