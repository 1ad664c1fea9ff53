/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The chart's backup targets and schedules, as settings of the cluster.
 *
 * Each is applied by the command that an administrator would run, which validates it, prepares the bucket and sends
 * setting_change.  The sites pass settings on among themselves, so nothing is done for a new node.
 *
 * The ConfigMap RELEASE-backup records a digest of each applied declaration, of its Secret's version and of the
 * setting's version.  A change to any of them repeats the command.  Only recorded settings are ever removed.
 */
#include "proto/settings.h"
#include "proto/standby.h"
#include "tools/cmd/operator/protection.h"
#include "tools/lib/common/child.h"

#define COMMAND_MS 120000u
#define OUTPUT_BYTES 8192u
#define DIGEST_DIGITS 16u

static int add_file(json_t *words, const char *option, const char *path)
{
	if (path == NULL)
		return -1;
	append_text(words, format("%s=%s", option, memory_file_for_child(path)));
	return 0;
}

static int run_command(const struct pass *p, json_t *arguments)
{
	json_t *words = PACK("[sssss]", "twinshore", "--json", "--cluster", "--admin",
			     text_at(p->informant, "admin")),
	       *result;
	struct child child = {.timeout_ms = COMMAND_MS,
			      .own_stderr = true,
			      .output = scope_allocate(OUTPUT_BYTES),
			      .output_bytes = OUTPUT_BYTES};
	const char **argv;

	if (add_file(words, "--admin-ca", p->admin.tls_ca) < 0 ||
	    add_file(words, "--admin-cert", p->admin.tls_cert) < 0 ||
	    add_file(words, "--admin-key", p->admin.tls_key) < 0)
		return -1;
	json_array_extend(words, arguments);
	child.argv = argv = scope_allocate((json_array_size(words) + 1) * sizeof(*argv));
	for (size_t i = 0; i < json_array_size(words); i++)
		argv[i] = text_of(json_array_get(words, i));
	if (child_run(&child, &failure) == 0)
		return 0;
	result = scoped(parse_reply(child.output, strlen(child.output)));
	return has_key(result, "error")
		       ? fail(text_at(result, "error.code"), "%s", text_at(result, "error.message"))
		       : -1;
}

static int add_secret_file(json_t *words, const char *option, const json_t *secret, const char *key)
{
	const json_t *content = base64_content(member_text(at(secret, "data"), key), key);

	return content != NULL
		       ? add_file(words, option,
				  memory_file_of(text_of(content), json_string_length(content)))
		       : -1;
}

static int add_secrets(json_t *words, const json_t *secret)
{
	static const char *const keys[] = {"key", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
					   "AWS_SESSION_TOKEN"};
	const char *credentials = "";

	for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
		const char *encoded = member_text(at(secret, "data"), keys[i]);
		const char *value = text_of(base64_content(encoded, keys[i]));

		if (!is_set(encoded) && !equal(keys[i], "AWS_SESSION_TOKEN"))
			return fail("config", "Secret %s has no item '%s'",
				    text_at(secret, "metadata.name"), keys[i]);
		if (is_set(value) && starts_with(keys[i], "AWS_"))
			credentials = format("%s%s=%.*s\n", credentials, keys[i],
					     (int)strcspn(value, "\r\n"), value);
	}
	if (has_key(at(secret, "data"), "ca.crt") &&
	    add_secret_file(words, "--ca-file", secret, "ca.crt") < 0)
		return -1;
	return add_secret_file(words, "--key-file", secret, "key") |
	       add_file(words, "--credentials", memory_file(credentials));
}

/* NULL if the pool does not answer. */
static const char *state_digest(const struct pass *p, const json_t *declared, const json_t *secret)
{
	char *name = format("%s", text_at(declared, "setting"));
	const Adm__Response *response =
		admin_ask(p, p->informant, REQUEST_OF(SETTING_LIST, setting_list, .name = name),
			  ADM__RESPONSE__BODY_SETTINGS);
	const Adm__Setting *stored;

	if (response == NULL)
		return NULL;
	stored = setting_find(response->settings, name);
	return digest_of(format("%s %s %llu", serialize(declared),
				text_at(secret, "metadata.resourceVersion"),
				stored != NULL ? (unsigned long long)stored->version : 0),
			 DIGEST_DIGITS);
}

static const char *value_name(const char *setting)
{
	if (equal(setting, SETTING_KEEP_DELETED))
		return "backup.keepDeleted";
	if (starts_with(setting, STANDBY_SETTING))
		return "backup.pairing";
	return format("backup.%s%s", starts_with(setting, SETTING_TARGET) ? "targets" : "schedules",
		      strchrnul(setting, '.'));
}

static int apply(struct pass *p, const json_t *values, json_t *applied)
{
	SCOPE;
	json_t *declared = copy_of(values);
	const char *name = text_at(declared, "setting"), *digest;
	json_t *words, *secret = NULL;

	if (has_key(declared, "schedule") &&
	    schedule_select(p, text_at(declared, "schedule"), applied, at(declared, "command")) < 0)
		return -1;
	words = copy_of(at(declared, "command"));
	if (has_key(declared, "secret") &&
	    (secret = kube_request(p->kube, "GET",
				   object_path(p, "secrets", text_at(declared, "secret")), NULL)) ==
		    NULL)
		return -1;
	digest = state_digest(p, declared, secret);
	if (digest == NULL || equal(digest, member_text(applied, name)))
		return digest != NULL ? 0 : -1;
	/* An incomplete change is stored, and reaches the other sites when they return. */
	if ((secret != NULL && add_secrets(words, secret) < 0) ||
	    (run_command(p, words) < 0 && !failed_with("incomplete")))
		return -1;
	event_record(p, "ConfigMap", p->owner, false, "BackupConfigured",
		     format("applied %s", value_name(name)));
	return json_object_set_new(
		applied, name, json_string(or_else(state_digest(p, declared, secret), "unknown")));
}

static void withdraw(struct pass *p, const char *name, json_t *applied)
{
	json_t *words;

	if (starts_with(name, SETTING_TARGET))
		words = PACK("[ssss]", "backup", "target", "remove", name + strlen(SETTING_TARGET));
	else if (starts_with(name, SETTING_POLICY))
		words = PACK("[ssss]", "policy", "default", "delete",
			     name + strlen(SETTING_POLICY));
	else if (starts_with(name, STANDBY_SETTING))
		words = PACK("[ssss]", "standby", "default", "delete",
			     name + strlen(STANDBY_SETTING));
	else if (equal(name, SETTING_KEEP_DELETED))
		words = PACK("[sss]", "settings", "set", "--keep-deleted=default");
	else
		return;
	if (run_command(p, words) < 0 && !failed_with("not_found")) {
		event_warn(p, "BackupConfigFailed",
			   format("cannot remove %s: %s", value_name(name), failure.message));
		return;
	}
	event_record(p, "ConfigMap", p->owner, false, "BackupConfigured",
		     format("removed %s; %s", value_name(name),
			    equal(name, SETTING_KEEP_DELETED) ? "the default of 3 days applies"
							      : "its backups are kept"));
	if (starts_with(name, SETTING_POLICY))
		json_object_del(applied,
				format(SCHEDULE_DECISION "%s", name + strlen(SETTING_POLICY)));
	json_object_del(applied, name);
}

int backups_reconcile(struct pass *p)
{
	const char *record = object_name(p, "backup");
	json_t *old = object_cached(p, "configmaps", record), *applied = PACK("{}"), *obsolete;

	json_object_update(applied, at(old, "data"));
	obsolete = copy_of(applied);
	FOR_ITEMS(declared, at(p->settings, "backup"))
	{
		const char *name = text_at(declared, "setting");

		json_object_del(obsolete, name);
		if (apply(p, declared, applied) < 0)
			event_warn(
				p, "BackupConfigFailed",
				format("cannot apply %s: %s", value_name(name), failure.message));
	}
	FOR_KEYS(name, obsolete)
	withdraw(p, name, applied);
	if (old == NULL && json_object_size(applied) == 0)
		return 0;
	return object_ensure(p, "configmaps", record, PACK("{sO}", "data", applied), true);
}
