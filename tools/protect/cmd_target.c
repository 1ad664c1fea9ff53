/* SPDX-License-Identifier: Apache-2.0 */
/* `backup target add`, `list` and `remove`.  A target is saved only after its key and access are checked. */
#include <limits.h>
#include <openssl/crypto.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "tools/protect/command.h"

#define BANDWIDTH_BYTES_S_MIN (32u << 10)

bool target_take_limits(struct invocation *v, const char *bandwidth, const char *jobs,
			struct backup_target *t)
{
	if (bandwidth != NULL && (quantity_is_off(bandwidth) || quantity_is_unlimited(bandwidth))) {
		t->bandwidth_bytes_s = 0;
	} else if (bandwidth != NULL) {
		int rc = rate_parse(bandwidth, &t->bandwidth_bytes_s);

		if (rc < 0 ||
		    (t->bandwidth_bytes_s != 0 && t->bandwidth_bytes_s < BANDWIDTH_BYTES_S_MIN))
			return command_accept(v,
					      ctl_invalid(&v->ctl, "--bandwidth", bandwidth, rc,
							  "expected at least 32KiB/s, or 'off'"));
	}
	return command_count(v, "--jobs", jobs, BACKUP_JOBS_MAX, &t->jobs);
}

/* The agent has another working directory, so a relative path is made absolute. */
static bool take_place(struct invocation *v, const char *text, bool is_path, char ret[PATH_BYTES])
{
	char directory[PATH_MAX] = "";

	if (text == NULL)
		return true;
	if (text[0] == '\0' ||
	    (is_path && text[0] != '/' && getcwd(directory, sizeof(directory)) == NULL) ||
	    strlen(directory) + strlen(text) + 2 > PATH_BYTES)
		return command_accept(
			v, ctl_usage(&v->ctl,
				     "invalid path or URL '%.80s': it is empty or too long", text));
	format_into(ret, PATH_BYTES, "%s%s%s", directory, directory[0] != '\0' ? "/" : "", text);
	return true;
}

static int generate_key(const char *path, struct ts_error *error)
{
	uint8_t key[32];
	char text[2 * sizeof(key) + 1];
	int rc;

	random_fill(key, sizeof(key));
	hex_format(key, sizeof(key), text);
	text[sizeof(text) - 1] = '\n';
	rc = file_publish(path, text, sizeof(text), true, error);
	OPENSSL_cleanse(key, sizeof(key));
	OPENSSL_cleanse(text, sizeof(text));
	return rc;
}

static int open_repository(struct invocation *v, const struct backup_target *t, bool generate)
{
	generate = generate && access(t->key_file, F_OK) < 0;
	if (generate && generate_key(t->key_file, &v->error) < 0)
		return -1;
	if (backup_open(t, true, &v->repo, &v->error) < 0) {
		/* After other errors, the location may already depend on the new key. */
		if (generate &&
		    (ts_error_is(&v->error, "wrong_key") || ts_error_is(&v->error, "usage")))
			unlink(t->key_file);
		if (generate && ts_error_is(&v->error, "wrong_key"))
			error_set(&v->error, "wrong_key", v->error.hint,
				  "cannot generate a key for %s: it already has one", t->location);
		return -1;
	}
	if (backup_is_new(v->repo))
		ctl_note("initialized an empty repository in %s; keep a copy of %s off-site, "
			 "because no backup can be restored without it",
			 t->location, t->key_file);
	return 0;
}

static int refuse_change(struct invocation *v, const struct backup_target *t)
{
	struct backup_target old;
	json_t *before, *after;
	bool same;

	if (backup_target_load(v->context.state, t->name, &old, &v->error) < 0)
		return ts_error_is(&v->error, "not_found") ? 0 : -1;
	before = backup_target_document(&old);
	after = backup_target_document(t);
	same = json_equal(before, after);
	json_decref(before);
	json_decref(after);
	return same ? 0
		    : FAIL_HINT(&v->error, "exists", "Pass --replace to change it.",
				"cannot add backup target %s: it exists with other settings",
				t->name);
}

int run_target_add(struct invocation *v)
{
	const char *key = NULL, *endpoint = NULL, *region = NULL, *credentials = NULL, *ca = NULL,
		   *lock = NULL, *mode = "compliance", *bandwidth = NULL, *jobs = NULL,
		   *verify = NULL, *location;
	bool generate = false, replace = false;
	const struct opt opts[] = {{"--key-file", &key},
				   {"--generate-key", NULL, &generate},
				   {"--endpoint", &endpoint},
				   {"--region", &region},
				   {"--credentials", &credentials},
				   {"--ca-file", &ca},
				   {"--lock", &lock},
				   {"--lock-mode", &mode},
				   {"--bandwidth", &bandwidth},
				   {"--jobs", &jobs},
				   {"--verify-every", &verify},
				   {"--replace", NULL, &replace},
				   {NULL}};
	struct backup_target t = {.jobs = BACKUP_JOBS_DEFAULT, .verify_s = BACKUP_VERIFY_S_DEFAULT};
	uint32_t lock_s = 0;

	if (!command_parse(v, opts, 2, 2))
		return -1;
	location = v->args[1] + (starts_with(v->args[1], "file:///") ? strlen("file://") : 0);
	if (!command_name(v, "target", v->args[0], t.name) ||
	    !take_place(v, location, location[strcspn(location, ":/")] != ':', t.location) ||
	    !take_place(v, key, true, t.key_file) || !take_place(v, endpoint, false, t.endpoint) ||
	    !take_place(v, credentials, true, t.credentials_file) ||
	    !take_place(v, ca, true, t.ca_file) || !command_name(v, "region", region, t.region) ||
	    !command_seconds(v, "--lock", lock, &lock_s) ||
	    !command_accept(v, ctl_choice(&v->ctl, "--lock-mode", mode, "compliance", "governance",
					  &t.lock_governance)) ||
	    !target_take_limits(v, bandwidth, jobs, &t))
		return -1;
	t.lock_s = lock_s;
	if (verify != NULL && strcmp(verify, "off") == 0)
		t.verify_s = 0;
	else if (!command_seconds(v, "--verify-every", verify, &t.verify_s))
		return -1;
	if (key == NULL)
		return FAIL(&v->error, "usage",
			    "--key-file is required; add --generate-key to create the file");
	if (t.location[0] == '/' &&
	    (endpoint != NULL || region != NULL || credentials != NULL || ca != NULL))
		return FAIL(&v->error, "usage",
			    "the S3 options require a location of the form s3://BUCKET[/PREFIX]");
	if (t.location[0] == '/' && strchr(location, '/') == NULL && access(location, F_OK) < 0)
		return FAIL_HINT(&v->error, "not_found", "Give its full path to create it.",
				 "directory %s does not exist", t.location);
	if (!command_connect_locally(v, NULL) || (!replace && refuse_change(v, &t) < 0) ||
	    open_repository(v, &t, generate) < 0 ||
	    backup_target_save(v->context.state, &t, &v->error) < 0)
		return -1;
	if (endpoint != NULL && credentials == NULL)
		ctl_note(
			"without --credentials, policies take the credentials from twinshored's environment");
	return ctl_done(&v->ctl, "target", t.name);
}

int run_target_list(struct invocation *v)
{
	json_t *names, *items;
	int rc = 0;

	if (!command_parse(v, NULL, 0, 0) || !command_connect_locally(v, NULL))
		return -1;
	names = backup_target_names(v->context.state, &v->error);
	if (names == NULL)
		return -1;
	items = v->ctl.json ? json_array()
			    : json_pack("[[sssss]]", "TARGET", "LOCATION", "ENDPOINT", "LOCK",
					"KEY FILE");
	for (size_t i = 0; rc == 0 && i < json_array_size(names); i++) {
		char lock[SIZE_TEXT_BYTES] = "";
		struct backup_target t = {0};

		rc = backup_target_load(v->context.state,
					json_string_value(json_array_get(names, i)), &t, &v->error);
		if (t.lock_s != 0)
			duration_format((uint64_t)t.lock_s * SEC_NS, lock);
		json_array_append_new(items, v->ctl.json ? backup_target_document(&t)
							 : json_pack("[sssss]", t.name, t.location,
								     t.endpoint, lock, t.key_file));
	}
	if (rc == 0 && !command_print_json(v, json_pack("{sO}", "targets", items)))
		table_print(json_incref(items));
	json_decref(items);
	json_decref(names);
	return rc;
}

int run_target_remove(struct invocation *v)
{
	char target[NAME_BYTES];
	struct policy p;

	if (!command_parse(v, NULL, 1, 1) || !command_name(v, "target", v->args[0], target) ||
	    !command_connect_locally(v, NULL) || !command_load_views(v))
		return -1;
	for (size_t i = 0; i < v->views.count; i++) {
		const struct group_view *g = &v->views.items[i];

		for (const char *name = NULL;
		     (name = label_next(g->labels, PROTECT_POLICY, name)) != NULL;)
			if (policy_load(g->labels, name, &p, &v->error) == 0 &&
			    (strcmp(p.backup, target) == 0 || strcmp(p.from, target) == 0))
				return FAIL_HINT(
					&v->error, "in_use", "Change or delete the policy first.",
					"cannot remove backup target %s: policy %s of group %s uses it",
					target, name, g->name);
	}
	return backup_target_remove(v->context.state, target, &v->error) < 0
		       ? -1
		       : ctl_done(&v->ctl, "target", target);
}
