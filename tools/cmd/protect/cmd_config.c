/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore config`: the configuration as ordinary, repeatable commands.
 *
 * The same configuration gives the same bytes, so the script has no times or identifiers, and everything is sorted.
 * It is collected in memory and printed only when it is complete, because a missing part would look like a deletion.
 *
 * Targets come first, because `group create --if-new` looks into them.  Default policies come after the groups.
 * Otherwise a new group would inherit one, and its own policy of that name would then have to ask.
 */
#include "proto/deleted.h"
#include "proto/standby.h"
#include "tools/cmd/protect/config_script.h"
#include "tools/cmd/protect/default_policy.h"
#include "tools/cmd/protect/sites.h"
#include "tools/lib/backup/standby.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/config_services.h"
#include "tools/lib/cli/setting_change.h"
#include "tools/lib/common/sorted_keys.h"

struct export
{
	FILE *out;
	const Adm__Settings *settings;
	uint32_t keep_deleted_s;
	json_t *groups; /* their lines by name */
};

static bool has_field(const Adm__Setting *s, const char *name)
{
	for (size_t i = 0; s != nullptr && i < s->n_fields; i++)
		if (strcmp(s->fields[i]->name, name) == 0)
			return true;
	return false;
}

/* The settings of one kind that are not deleted, from *cursor = 0. */
static const Adm__Setting *next_setting(const struct export *e, const char *kind, size_t *cursor)
{
	while (*cursor < e->settings->n_settings) {
		const Adm__Setting *s = e->settings->settings[(*cursor)++];

		if (s->n_fields != 0 && setting_is(s, kind))
			return s;
	}
	return nullptr;
}

static void print_target(FILE *out, const struct backup_target *t)
{
	char lock[SIZE_TEXT_BYTES];

	fprintf(out, "twinshore backup target add %s", t->name);
	script_word(out, t->location);
	script_word(out, t->shared ? "--cluster" : "--no-cluster");
	script_option(out, "--key-file", t->key_file);
	script_option(out, "--endpoint", t->endpoint);
	script_option(out, "--region", t->region);
	script_option(out, "--credentials", t->credentials_file);
	script_option(out, "--profile", t->profile);
	script_option(out, "--ca-file", t->ca_file);
	script_option(out, "--sse", t->sse);
	script_option(out, "--sse-kms-key-id", t->sse_key);
	script_option(out, "--storage-class", t->storage_class);
	target_format_lock(t->lock_s, lock);
	script_option(out, "--lock", t->lock_s != 0 ? lock : "");
	script_option(out, "--lock-mode", t->lock_governance ? "governance" : "");
	if (t->verify_s != BACKUP_VERIFY_S_DEFAULT)
		script_option(out, "--verify-every",
			      t->verify_s != 0 ? DURATION_TEXT(t->verify_s * SEC_NS) : "off");
	if (t->bandwidth_bytes_s != 0)
		fprintf(out, " --bandwidth %s/s", SIZE_EXACT(t->bandwidth_bytes_s));
	if (t->jobs != 0 && t->jobs != BACKUP_JOBS_DEFAULT)
		fprintf(out, " --jobs %u", t->jobs);
	fputs(t->read_only ? " --read-only\n" : "\n", out);
}

/* The secrets of the cluster's targets become the names of files that the user supplies. */
static void print_shared_targets(const struct export *e)
{
	const Adm__Setting *s;

	for (size_t at = 0; (s = next_setting(e, SETTING_TARGET, &at)) != nullptr;) {
		json_t *document = setting_document(s);
		struct backup_target t;

		backup_target_decode(s->name + strlen(SETTING_TARGET), document, true, &t);
		json_decref(document);
		FORMAT(t.key_file, "%s.key", t.name);
		if (has_field(s, "credentials"))
			FORMAT(t.credentials_file, "%s.credentials", t.name);
		if (has_field(s, "ca"))
			FORMAT(t.ca_file, "%s-ca.pem", t.name);
		print_target(e->out, &t);
	}
}

static int print_own_targets(struct invocation *v, FILE *out)
{
	json_t *names =
		v->context.is_local ? usable_target_names(&v->context, &v->error) : json_array();
	int rc = names != nullptr ? 0 : -1;

	for (size_t i = 0; rc == 0 && i < json_array_size(names); i++) {
		struct backup_target t;

		rc = usable_target_load(&v->context, json_string_value(json_array_get(names, i)),
					false, &t, &v->error);
		if (rc == 0 && strchr(t.endpoint, '@') != nullptr)
			rc = FAIL_HINT(&v->error, "invalid",
				       "Replace the target with one that has --credentials.",
				       "cannot print target %s: its endpoint contains a password",
				       t.name);
		if (rc == 0 && !t.shared)
			print_target(out, &t);
	}
	json_decref(names);
	return rc;
}

/* One command, because the first entry would exclude the clients of the others. */
static void print_allow_list(const struct export *e)
{
	json_t *entries = json_object();
	bool is_in_use = false;
	const char **keys;

	for (size_t i = 0; i < e->settings->n_settings; i++) {
		const Adm__Setting *s = e->settings->settings[i];
		ProtobufCBinaryData entry = setting_field(s, "document");

		is_in_use |= setting_is(s, SETTING_ALLOW);
		if (setting_is(s, SETTING_ALLOW) && entry.len != 0)
			json_object_setn_new(entries, (const char *)entry.data, entry.len,
					     json_null());
	}
	if (is_in_use && json_object_size(entries) == 0) /* an emptied list admits no TCP client */
		json_object_set_new(entries, "0.0.0.0/32", json_null());
	keys = sorted_keys(entries);
	for (size_t i = 0; keys[i] != nullptr; i++) {
		fputs(i == 0 ? "twinshore allow add" : "", e->out);
		script_word(e->out, keys[i]);
	}
	fputs(is_in_use ? "\n" : "", e->out);
	free((void *)keys);
	json_decref(entries);
}

static void print_webhook(const struct export *e)
{
	const Adm__Setting *s = next_setting(e, SETTING_WEBHOOK, &(size_t){0});
	ProtobufCBinaryData format = setting_field(s, "document");
	char text[NAME_BYTES];

	if (s == nullptr)
		return;
	FORMAT(text, "%.*s", (int)format.len, format.data);
	fputs("twinshore webhook set \"$(cat webhook.url)\"", e->out);
	script_option(e->out, "--format", strcmp(text, "auto") != 0 ? text : "");
	script_option(e->out, "--token-file", has_field(s, "token") ? "webhook.token" : "");
	script_option(e->out, "--ca-file", has_field(s, "ca") ? "webhook-ca.pem" : "");
	fputc('\n', e->out);
}

static int print_default_policies(const struct export *e, struct ts_error *error)
{
	const Adm__Setting *s;
	int rc = 0;

	for (size_t at = 0; rc == 0 && (s = next_setting(e, SETTING_POLICY, &at)) != nullptr;) {
		json_t *document = setting_document(s);
		const json_t *selector = json_object_get(document, "selector");
		struct policy p;

		rc = default_policy_decode(s->name + strlen(SETTING_POLICY), document, &p, error);
		if (rc == 0) {
			fprintf(e->out, "twinshore policy default set %s", p.name);
			script_policy(e->out, &p);
			for (size_t i = 0; i < json_array_size(selector); i++)
				script_option(e->out, "--selector",
					      json_string_value(json_array_get(selector, i)));
			fputc('\n', e->out);
		}
		json_decref(document);
	}
	return rc;
}

static void print_default_standbys(const struct export *e)
{
	const Adm__Setting *s;

	for (size_t at = 0; (s = next_setting(e, STANDBY_SETTING, &at)) != nullptr;) {
		json_t *d = setting_document(s);
		int64_t interval_s = member_number(d, "interval_seconds");

		fprintf(e->out, "twinshore standby default set %s",
			s->name + strlen(STANDBY_SETTING));
		script_option(e->out, "--as", member_text(d, "cluster"));
		fprintf(e->out, " --copies %lld", (long long)member_number(d, "copies"));
		if (interval_s != STANDBY_INTERVAL_S_DEFAULT)
			script_option(e->out, "--interval",
				      DURATION_TEXT((uint64_t)interval_s * SEC_NS));
		fputc('\n', e->out);
		json_decref(d);
	}
}

static int collect_groups(struct invocation *v, void *arg)
{
	struct export *e = arg;
	int rc = 0;

	for (size_t i = 0; rc >= 0 && i < v->views.count; i++) {
		const struct group_view *g = &v->views.items[i];
		char *text = nullptr;
		size_t bytes = 0;
		FILE *out = open_memstream(&text, &bytes);

		if (out == nullptr)
			return FAIL(&v->error, "no_memory", "out of memory");
		rc = script_group(v, out, g, e->keep_deleted_s);
		if (fclose(out) != 0)
			rc = FAIL(&v->error, "no_memory", "out of memory");
		if (rc == 0)
			json_object_set_new(e->groups, g->name, json_string_nocheck(text));
		else if (rc > 0 && v->group[0] != '\0')
			rc = FAIL(
				&v->error, "invalid",
				"cannot print the configuration of %s: it belongs to Kubernetes or to a drill",
				g->name);
		free(text);
	}
	return rc < 0 ? -1 : 0;
}

static int check_complete(struct invocation *v)
{
	const struct ts_site *silent = cluster_failed_site(0);
	struct name_list missing = {};

	if (silent != nullptr)
		return FAIL_HINT(&v->error, "unreachable",
				 "Repeat the command when it is back, or name a group.",
				 "cannot print the configuration: site %s has not answered",
				 silent->name);
	if (cluster_unread_group(0) != nullptr)
		name_list_add(&missing, cluster_unread_group(0));
	cluster_groups_elsewhere(&v->ctl, &missing);
	return missing.count == 0
		       ? 0
		       : FAIL_HINT(
				 &v->error, "incomplete",
				 v->ctl.cluster
					 ? "Repeat the command when that is served again, or name a group."
					 : "Pass --cluster, or name a group.",
				 "cannot print the configuration: no site has answered for %s",
				 missing.text);
}

static int print_script(struct invocation *v, struct export *e)
{
	const Adm__Setting *keep = next_setting(e, SETTING_KEEP_DELETED, &(size_t){0});
	const char *services = getenv(CONFIG_SERVICES_VARIABLE);
	bool is_whole = v->group[0] == '\0';
	struct group_options cluster = {};
	bool has_keep = setting_seconds(keep, &cluster.keep_deleted_s);
	char text[OPTION_TEXT_BYTES];
	const char **names;

	e->keep_deleted_s = has_keep ? cluster.keep_deleted_s : KEEP_DELETED_DEFAULT_S;
	print_shared_targets(e);
	if (print_own_targets(v, e->out) < 0 || sites_each(v, collect_groups, e) < 0 ||
	    (is_whole && check_complete(v) < 0))
		return -1;
	if (is_whole) {
		option_format(&group_option_table.rows[GROUP_OPTION_KEEP_DELETED], &cluster, text);
		if (has_keep)
			fprintf(e->out, "twinshore settings set --keep-deleted %s\n", text);
		print_allow_list(e);
		print_webhook(e);
	}
	names = sorted_keys(e->groups);
	for (size_t i = 0; names[i] != nullptr; i++)
		fprintf(e->out, "\n%s", member_text(e->groups, names[i]));
	free((void *)names);
	fputc('\n', e->out);
	if (is_whole && print_default_policies(e, &v->error) < 0)
		return -1;
	if (is_whole)
		print_default_standbys(e);
	fputs(services != nullptr ? services : "", e->out);
	return 0;
}

int run_config(struct invocation *v)
{
	const char *used_by_caller;
	const struct opt opts[] = {
		{"--machines", &used_by_caller}, {"--ssh", &used_by_caller}, {nullptr}};
	struct export e = {};
	Adm__Settings *settings;
	char *text = nullptr;
	size_t bytes = 0;
	int rc;

	if (!command_parse(v, opts, 0, 1) || !command_name(v, "group", v->args[0], v->group))
		return -1;
	cluster_mode_widen(&v->ctl);
	if (!command_connect(v, nullptr, v->group) ||
	    !command_accept(v, setting_list(&v->ctl, "", false, &settings)))
		return -1;
	e = (struct export){open_memstream(&text, &bytes), settings, .groups = json_object()};
	rc = e.out != nullptr ? print_script(v, &e) : 0;
	if (e.out == nullptr || fclose(e.out) != 0)
		rc = FAIL(&v->error, "no_memory", "out of memory");
	if (rc == 0) {
		const char *script = text + strspn(text, "\n");

		while (bytes > 1 && text[bytes - 2] == '\n')
			text[--bytes] = '\0';
		if (!command_print_json(v,
					json_pack("{so}", "script", json_string_nocheck(script))))
			fputs(script, stdout);
	}
	json_decref(e.groups);
	free(text);
	return rc;
}

static void count_point(void *count, const struct backup_point *p)
{
	++*(size_t *)count;
}

/* For `group create --if-new`.  A target that cannot be listed may have the only copy, so it is a refusal too. */
int run_check_new_group(struct invocation *v)
{
	struct backup_target target;
	size_t count = 0;
	json_t *names;
	int rc = 0;

	if (!command_parse(v, nullptr, 1, 1) || !command_name(v, "group", v->args[0], v->group) ||
	    !command_connect(v, nullptr, nullptr))
		return -1;
	names = usable_target_names(&v->context, &v->error);
	if (names == nullptr)
		return -1;
	for (size_t i = 0; rc == 0 && i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));

		if (usable_target_load(&v->context, name, true, &target, &v->error) < 0 ||
		    backup_open(&target, false, &v->repo, &v->error) < 0 ||
		    backup_list(v->repo, v->group, count_point, &count, &v->error) < 0)
			rc = FAIL_HINT(&v->error, v->error.code,
				       "If the group has no backups, create it without --if-new.",
				       "cannot create group %s: target %s may have its backups: %s",
				       v->group, name, v->error.message);
		if (count != 0) {
			rc = FAIL(&v->error, "exists",
				  "cannot create group %s: target %s has backups of it", v->group,
				  name);
			FORMAT(v->error.hint,
			       "Run 'twinshore backup restore %s --target %s --continue' first. For an empty group, omit --if-new.",
			       v->group, name);
		}
		backup_close(v->repo);
		v->repo = nullptr;
	}
	json_decref(names);
	return rc;
}
