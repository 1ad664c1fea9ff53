/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From the spec of a Recovery to commands of `twinshore app`.
 *
 * The action is the command, and the fields are its options.  The schema and the command line come
 * from one table, and the command checks everything again.  This file only adds the choice of the
 * applications.
 */
#include "tools/cmd/app/recovery_spec.h"

#define REQUEST_DIGITS 8
#define VERSION_DIGITS 10

static const struct field {
	const char *path, *option, *type, *actions;
} fields[] = {
#define FIELD(path, option, type, actions, description) {path, option, type, actions},
#include "tools/deploy/chart/recovery-fields.tbl"
#undef FIELD
};

static bool is_action(const json_t *object, const char *actions)
{
	return is_among(text_at(object, "spec.action"), actions);
}

const char *spec_run_id(const json_t *object)
{
	const json_t *run = at(object, "spec.run");
	const char *request =
		format("%s %s", text_at(object, "metadata.name"), text_at(object, "spec.action"));

	return run != NULL ? format("%s.%s", digest_of(request, REQUEST_DIGITS),
				    digest_of(serialize(run), VERSION_DIGITS))
			   : "";
}

int64_t spec_until_s(const json_t *object)
{
	return utc_parse(text_at(object, "spec.run.until"));
}

/* Applications leave the cluster `from`: only it can release them, and only others can take them. */
bool spec_is_for_cluster(const json_t *object, const char *cluster)
{
	const char *from = text_at(object, "spec.from");

	return !is_set(from) || equal(from, cluster) == is_action(object, "release");
}

bool spec_waits(const json_t *object)
{
	return is_action(object, "failover restore undelete") &&
	       !json_is_true(at(object, "spec.noWait"));
}

static bool is_source(const json_t *object, const char *cluster, const json_t *application)
{
	const char *owner = text_at(application, "owner"), *from = text_at(object, "spec.from");

	if (is_action(object, "release"))
		return equal(owner, cluster);
	return is_set(from) ? equal(owner, from) : !equal(owner, cluster);
}

/* How well an application fits a listed namespace; 0 if it must not be used. */
static int rank(const json_t *object, const char *cluster, const json_t *application)
{
	/* A restore may have recorded the run in its copy, which is not the source. */
	if (json_is_true(at(application, "recorded")))
		return is_action(object, "restore") ? 0 : 3;
	if (is_source(object, cluster, application))
		return is_action(object, "restore") && at(object, "spec.from") == NULL ? 1 : 2;
	/* It is here already, or a failover undoes its release. */
	return equal(text_at(application, "owner"), cluster) &&
	       (is_action(object, "failover") || at(object, "spec.from") == NULL);
}

static void choose_group(const json_t *object, const char *cluster, const json_t *applications,
			 json_t *item)
{
	const char *name = text_at(item, "name"), *group = text_at(object, "spec.group"),
		   *owner = NULL;
	json_t *best = PACK("[]");
	int best_rank = 1;

	FOR_ITEMS(a, applications) {
		if (!equal(text_at(a, "namespace"), name) ||
		    (is_set(group) && !equal(text_at(a, "group"), group)))
			continue;
		owner = text_at(a, "owner");
		if (rank(object, cluster, a) > best_rank) {
			best_rank = rank(object, cluster, a);
			json_array_clear(best);
		}
		if (rank(object, cluster, a) == best_rank)
			json_array_append(best, at(a, "group"));
	}
	if (json_array_size(best) == 1)
		json_object_set(item, "group", json_array_get(best, 0));
	else if (json_array_size(best) > 1)
		set_text(
			item, "obstacle",
			format("cannot choose among the groups of %s: %s. Select one with spec.group.",
			       name, summarize(best)));
	else if (owner != NULL)
		set_text(item, "obstacle", format("%s belongs to cluster %s", name, owner));
	else
		set_text(
			item, "obstacle",
			format("cannot find application %s: no reachable site has a replica or a standby with its capture. See 'kubectl get protections'.",
			       name));
}

static json_t *default_namespaces(const json_t *object, const char *cluster,
				  const json_t *applications)
{
	json_t *names = PACK("[]");

	FOR_ITEMS(a, applications) {
		bool wanted = is_source(object, cluster, a) &&
			      (is_action(object, "release") ? !json_is_true(at(a, "deleted"))
							    : json_is_true(at(a, "recoverable")));

		/* An unfinished failover is already ours, and so is what an earlier run has recovered. */
		wanted |= is_action(object, "failover") && equal(text_at(a, "owner"), cluster) &&
			  (json_is_true(at(a, "recoverable")) ||
			   (json_is_true(at(a, "moved")) && !json_is_true(at(a, "deleted"))));
		if ((wanted || json_is_true(at(a, "recorded"))) &&
		    !has_item(names, at(a, "namespace")))
			json_array_append(names, at(a, "namespace"));
	}
	return names;
}

json_t *spec_select(const json_t *object, const char *cluster, const json_t *applications)
{
	const json_t *names = at(object, "spec.namespaces");
	json_t *items = PACK("[]");

	if (names == NULL)
		names = default_namespaces(object, cluster, applications);
	FOR_ITEMS(name, names) {
		const char *target = or_else(text_at(object, "spec.as"), text_of(name));
		json_t *item = PACK("{sO}", "name", name);

		if (at(object, "spec.backup") == NULL && !is_action(object, "undelete"))
			choose_group(object, cluster, applications, item);
		FOR_ITEMS(a, applications)
			if (equal(text_at(a, "namespace"), target) &&
			    json_is_true(at(a, "recorded"))) {
				json_object_set(item, "recorded", json_true());
				json_object_del(item, "obstacle");
			}
		json_array_append(items, item);
	}
	return items;
}

/* One word, so that no value can be taken for an option. */
static void add_option(json_t *words, const char *option, const char *value)
{
	json_array_append_new(words, json_string(format("%s=%s", option, value)));
}

static void add_field(json_t *words, const struct field *f, json_t *value)
{
	if (equal(f->type, "job")) {
		add_option(words, f->option, serialize(value));
		return;
	}
	if (json_is_true(value))
		append_text(words, f->option);
	if (json_is_string(value))
		add_option(words, f->option, text_of(value));
	if (json_is_integer(value))
		add_option(words, f->option, format("%lld", json_integer_value(value)));
	FOR_ITEMS(element, value)
		add_option(words, f->option, text_of(element));
	FOR_KEYS(key, value)
		add_option(words, f->option, format("%s=%s", key, member_text(value, key)));
}

json_t *spec_command(const json_t *object, const json_t *item, enum recovery_step step)
{
	json_t *spec = at(object, "spec"),
	       *words = PACK("[sss]", text_at(spec, "action"), text_at(item, "name"), "--json");

	for (const struct field *f = fields; f < fields + ARRAY_COUNT(fields); f++)
		if (at(spec, f->path) != NULL && is_action(object, f->actions))
			add_field(words, f, at(spec, f->path));
	if (!has_key(spec, "group") && has_key(item, "group"))
		add_option(words, "--group", text_at(item, "group"));
	append_text(words, step == STEP_PLAN ? "--dry-run" : "--progress");
	if (step == STEP_PLAN && is_action(object, "failover restore"))
		append_text(words, "--create-namespace");
	if (step == STEP_START && spec_waits(object))
		append_text(words, "--no-wait");
	/* A drill moves nothing, and its copy does not outlive it. */
	if (step != STEP_PLAN && !is_action(object, "drill")) {
		add_option(words, "--once", spec_run_id(object));
		add_option(words, "--until", text_at(spec, "run.until"));
	}
	return words;
}

const char *spec_translate(const char *text)
{
	const char *result = "";

	for (const char *option; (option = strstr(text, "--")) != NULL;) {
		int bytes = (int)strspn(option, "-abcdefghijklmnopqrstuvwxyz");
		const char *word = format("%.*s", bytes, option);

		if (equal(word, "--until"))
			word = "spec.run.until";
		for (const struct field *f = fields; f < fields + ARRAY_COUNT(fields); f++)
			if (equal(word, f->option))
				word = format("spec.%s", f->path);
		result = format("%s%.*s%s", result, (int)(option - text), text, word);
		text = option + bytes;
	}
	return format("%s%s", result, text);
}
