/* SPDX-License-Identifier: Apache-2.0 */
/* `backup target add`, `list` and `remove`.  A target is saved only after its key and access are checked. */
#include <libgen.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/size.h"
#include "tools/cmd/protect/bounded_listing.h"
#include "tools/cmd/protect/command.h"
#include "tools/cmd/protect/shared_target.h"
#include "tools/cmd/protect/sites.h"
#include "tools/cmd/protect/target_check.h"
#include "tools/lib/cli/changed.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/confirm.h"
#include "tools/lib/cli/setting_change.h"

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

/* As --lock accepts it, which a lone "m" is not. */
void target_format_lock(int64_t lock_s, char ret[SIZE_TEXT_BYTES])
{
	char text[SIZE_TEXT_BYTES];

	duration_format((uint64_t)lock_s * SEC_NS, text);
	format_into(ret, SIZE_TEXT_BYTES, "%s%s", text, strchr(text, 'm') != NULL ? "in" : "");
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

/* What root creates for a target must be usable by the daemon, which owns the state directory. */
static void give_to_daemon(const struct context *c, const char *path)
{
	struct ts_error ignored; /* the agent's check reports what the daemon cannot use */
	struct stat st;

	if (c->is_local && geteuid() == 0 && directory_create(c->state, &ignored) == 0 &&
	    stat(c->state, &st) == 0 && st.st_uid != 0)
		(void)!lchown(path, st.st_uid, st.st_gid);
}

static int create_parents(const struct context *c, const char *path, struct ts_error *error)
{
	char copy[PATH_MAX];
	const char *parent;

	COPY(copy, path);
	parent = dirname(copy);
	if (access(parent, F_OK) == 0)
		return 0;
	if (create_parents(c, parent, error) < 0 || directory_create(parent, error) < 0)
		return -1;
	give_to_daemon(c, parent);
	return 0;
}

int target_generate_key(const struct context *c, const char *path, struct ts_error *error)
{
	uint8_t key[32];
	char text[2 * sizeof(key) + 1];
	int rc;

	random_fill(key, sizeof(key));
	hex_format(key, sizeof(key), text);
	text[sizeof(text) - 1] = '\n';
	rc = create_parents(c, path, error) < 0
		     ? -1
		     : file_publish(path, text, sizeof(text), true, error);
	if (rc == 0)
		give_to_daemon(c, path);
	OPENSSL_cleanse(key, sizeof(key));
	OPENSSL_cleanse(text, sizeof(text));
	return rc;
}

/* A repository that cannot be written to, such as one with read-only credentials, still restores. */
static int probe(struct invocation *v, const struct backup_target *t, bool exists)
{
	char config[PATH_MAX];

	FORMAT(config, "%s/config", t->location);
	if (t->location[0] == '/' && create_parents(&v->context, config, &v->error) < 0)
		return -1;
	if (backup_probe(t, true, &v->error) == 0)
		return 0;
	if (!exists || (t->location[0] != '/' && !ts_error_is(&v->error, "permission")))
		return -1;
	ctl_note("backups can be restored from this target, but not written to it: %s",
		 v->error.message);
	return 0;
}

static int open_probed(struct invocation *v, const struct backup_target *t, bool *ret_initializing)
{
	bool exists = backup_open(t, false, &v->repo, &v->error) == 0;

	if (t->read_only)
		return exists ? 0 : -1;
	if ((!exists && !ts_error_is(&v->error, "missing")) || probe(v, t, exists) < 0)
		return -1;
	if (exists && t->lock_s == 0)
		return 0;
	backup_close(v->repo);
	*ret_initializing = !exists;
	return backup_open(t, true, &v->repo, &v->error);
}

static int open_repository(struct invocation *v, const struct backup_target *t, bool generate)
{
	bool initializing = false;

	generate = generate && access(t->key_file, F_OK) < 0;
	if (generate && target_generate_key(&v->context, t->key_file, &v->error) < 0)
		return -1;
	if (open_probed(v, t, &initializing) < 0) {
		/* After other errors, the location may already depend on the new key. */
		if (generate && (!initializing || ts_error_is(&v->error, "wrong_key")))
			unlink(t->key_file);
		if (generate && ts_error_is(&v->error, "wrong_key"))
			error_set(&v->error, "wrong_key", v->error.hint,
				  "cannot generate a key for %s: it already has one", t->location);
		return -1;
	}
	if (generate || backup_is_new(v->repo))
		changed_locally(true);
	if (backup_is_new(v->repo))
		ctl_note("initialized an empty repository in %s; keep a copy of %s off-site, "
			 "because no backup can be restored without it",
			 t->location, t->key_file);
	return 0;
}

/* 1 if `old` has all that the command gives.  The rest of `t` is then taken from it. */
static int compare_existing(struct invocation *v, const struct backup_target *old,
			    struct backup_target *t)
{
	/* The cluster's targets have the content of the last four in place of a name. */
	static const char *const members[][2] = {{"location", "location"},
						 {"endpoint", "--endpoint"},
						 {"region", "--region"},
						 {"lock_seconds", "--lock"},
						 {"lock_mode", "--lock-mode"},
						 {"bandwidth", "--bandwidth"},
						 {"jobs", "--jobs"},
						 {"verify_seconds", "--verify-every"},
						 {"sse", "--sse"},
						 {"sse_key", "--sse-kms-key-id"},
						 {"storage_class", "--storage-class"},
						 {"read_only", "--read-only"},
						 {"profile", "--profile"},
						 {"key_file", "--key-file"},
						 {"ca_file", "--ca-file"},
						 {"credentials_file", "--credentials"}};
	json_t *merged = backup_target_document(old), *given = backup_target_document(t);
	struct name_list differing = {0};

	for (size_t i = 0; i < ARRAY_COUNT(members); i++) {
		json_t *value = json_object_get(given, members[i][0]);

		if (i != 0 && !json_is_true(value) &&
		    ctl_next(&v->ctl, members[i][1], &(int){0}) == NULL)
			continue;
		if (old->shared && i >= ARRAY_COUNT(members) - 4)
			json_object_set(merged, members[i][0], value);
		else if (!json_equal(value, json_object_get(merged, members[i][0])))
			name_list_add(&differing, members[i][1]);
	}
	if (old->shared && t->credentials_file[0] != '\0') /* it may be from the environment */
		json_object_set(merged, "profile", json_object_get(given, "profile"));
	backup_target_decode(old->name, merged, false, t); /* with the paths of its files */
	t->shared = old->shared;
	json_decref(merged);
	json_decref(given);
	changed_locally(false);
	if (differing.count == 0)
		return 1;
	return FAIL_HINT(&v->error, "exists", "Pass --replace to change it.",
			 "cannot add backup target %s: it exists with other settings: %s", t->name,
			 differing.text);
}

static int refuse_change(struct invocation *v, struct backup_target *t)
{
	struct backup_target old;

	if (backup_target_load(v->context.state, t->name, &old, &v->error) < 0)
		return ts_error_is(&v->error, "not_found") ? 0 : -1;
	if (old.shared)
		return FAIL_HINT(
			&v->error, "exists",
			"Pass --cluster to change it, or --replace to override it at this site.",
			"cannot add backup target %s: the cluster has one of that name", t->name);
	return compare_existing(v, &old, t);
}

struct target_users {
	const char *target;
	struct name_list policies; /* that back up to it */
	struct name_list groups;   /* whose labels record a backup in it */
};

static bool records_backup(json_t *labels, const char *prefix, const char *target)
{
	struct outcome o;

	for (const char *name = nullptr; (name = label_next(labels, prefix, name)) != nullptr;) {
		outcome_load(labels, prefix, name, &o);
		if (o.point_s != 0 && strcmp(o.target, target) == 0)
			return true;
	}
	return false;
}

static int note_users(struct invocation *v, void *arg)
{
	struct target_users *u = arg;
	char text[3 * NAME_BYTES];
	struct policy p;

	for (size_t i = 0; i < v->views.count; i++) {
		const struct group_view *g = &v->views.items[i];

		if (records_backup(g->labels, PROTECT_UPLOAD, u->target) ||
		    records_backup(g->labels, PROTECT_SITE, u->target))
			name_list_add(&u->groups, g->name);
		for (const char *name = nullptr;
		     (name = label_next(g->labels, PROTECT_POLICY, name)) != nullptr;) {
			FORMAT(text, "policy %s of %s", name, g->name);
			if (policy_load(g->labels, name, &p, &v->error) == 0 &&
			    strcmp(p.backup, u->target) == 0)
				name_list_add(&u->policies, text);
		}
	}
	return 0;
}

/* The labels know this even if the old location no longer answers, which is a common reason to replace it. */
static int find_users(struct invocation *v, struct target_users *u)
{
	if (sites_each(v, note_users, u) < 0)
		return -1;
	if (v->ctl.cluster && cluster_unread_group(0) != nullptr) {
		name_list_add(&u->policies, "any policy of the groups that are out of reach");
		name_list_add(&u->groups, "the groups that are out of reach");
	}
	return 0;
}

static void add_group(void *groups, const struct backup_point *p)
{
	static char last[NAME_BYTES];

	if (strcmp(last, p->group) != 0)
		name_list_add(groups, p->group);
	COPY(last, p->group);
}

/* Deleted groups and those of a lost cluster have no labels here. */
static void find_other_backups(struct invocation *v, const struct backup_target *old,
			       struct name_list *ret)
{
	const struct bounded_listing listing = {"", add_group, nullptr, ret, ret, sizeof(*ret)};
	struct backup_target with_secrets = *old;
	struct ts_error ignored;

	if (!old->shared ||
	    shared_target_fetch(&v->context, old->name, true, &with_secrets, &ignored) == 0)
		(void)bounded_listing_run(&v->context, &with_secrets, &listing);
}

/* --replace starts from the defaults, so an option that is left out ends its protection. */
static void list_lifted(const struct backup_target *old, const struct backup_target *t,
			struct name_list *ret)
{
	char lock[SIZE_TEXT_BYTES], text[2 * NAME_BYTES];

	target_format_lock(old->lock_s, lock);
	FORMAT(text, "loses --lock %s, so that new backups can be deleted sooner", lock);
	if (old->read_only)
		name_list_add(
			ret,
			"loses --read-only, so that its backups can be pruned and overwritten");
	else if (t->lock_s < old->lock_s)
		name_list_add(ret, text);
	else if (old->lock_s != 0 && t->lock_governance && !old->lock_governance)
		name_list_add(ret, "loses --lock-mode compliance, so that new locks can be lifted");
}

static bool confirm_replacement(struct invocation *v, const struct backup_target *old,
				const struct backup_target *t, bool yes)
{
	bool moves =
		strcmp(old->location, t->location) != 0 || strcmp(old->endpoint, t->endpoint) != 0;
	bool closes = t->read_only && !old->read_only;
	struct target_users u = {t->name};
	struct name_list losses = {};
	char text[PATH_BYTES / 2];

	if (!t->read_only)
		list_lifted(old, t, &losses);
	if (!yes && (moves || closes) && find_users(v, &u) < 0)
		return false;
	if (!yes && moves && u.groups.count == 0)
		find_other_backups(v, old, &u.groups);
	FORMAT(text, "becomes read-only, which ends the backups of %.200s", u.policies.text);
	if (closes && u.policies.count != 0)
		name_list_add(&losses, text);
	FORMAT(text, "leaves the backups of %.200s behind in %.200s", u.groups.text, old->location);
	if (moves && u.groups.count != 0)
		name_list_add(&losses, text);
	return losses.count == 0 ||
	       command_accept(v, ctl_confirm(&v->ctl, yes, "with this change, target %s %s",
					     t->name, losses.text));
}

struct s3_options {
	const char *profile, *sse, *sse_key, *storage_class;
};

static bool take_word(struct invocation *v, const char *option, const char *text, char *ret,
		      size_t bytes)
{
	bool valid = text == NULL || (text[0] != '\0' && strlen(text) < bytes);

	for (const char *c = text; c != NULL && *c != '\0'; c++)
		valid &= *c > ' ' && *c <= '~';
	if (!valid)
		return command_accept(
			v,
			ctl_usage(
				&v->ctl,
				"invalid %s '%.80s': expected 1 to %zu ASCII characters without spaces",
				option, text, bytes - 1));
	format_into(ret, bytes, "%s", text != NULL ? text : "");
	return true;
}

static int take_s3_options(struct invocation *v, const struct s3_options *o,
			   struct backup_target *t)
{
	if (!take_word(v, "--profile", o->profile, t->profile, sizeof(t->profile)) ||
	    !take_word(v, "--sse", o->sse, t->sse, sizeof(t->sse)) ||
	    !take_word(v, "--sse-kms-key-id", o->sse_key, t->sse_key, sizeof(t->sse_key)) ||
	    !take_word(v, "--storage-class", o->storage_class, t->storage_class,
		       sizeof(t->storage_class)))
		return -1;
	if (o->sse_key != NULL && o->sse == NULL)
		COPY(t->sse, "aws:kms");
	if (t->sse[0] != '\0' && !starts_with(t->sse, "aws:kms") &&
	    (o->sse_key != NULL || strcmp(t->sse, "AES256") != 0))
		return FAIL(&v->error, "usage",
			    "invalid --sse '%s': expected %saws:kms or aws:kms:dsse", t->sse,
			    o->sse_key == NULL ? "AES256, " : "");
	if (strcasecmp(t->storage_class, "GLACIER") == 0 ||
	    strcasecmp(t->storage_class, "DEEP_ARCHIVE") == 0)
		return FAIL(
			&v->error, "usage",
			"invalid --storage-class '%s': backups must be readable at any time, as in GLACIER_IR",
			t->storage_class);
	if (t->location[0] == '/' &&
	    (t->endpoint[0] | t->region[0] | t->credentials_file[0] | t->ca_file[0] |
	     t->profile[0] | t->sse[0] | t->storage_class[0]) != '\0')
		return FAIL(&v->error, "usage",
			    "the S3 options require a location of the form s3://BUCKET[/PREFIX]");
	return backup_target_adopt_environment(t, &v->error);
}

/* The target stays: commands run as their caller, so it may still serve for a restore. */
static int report_daemon_access(struct invocation *v, const struct backup_target *t)
{
	struct ts_error problem = {0};

	if (target_check_await(&v->context, t->name, &problem) < 0) {
		fprintf(stderr,
			"twinshore: warning: policies %s fail, because twinshored cannot use the target: %s\n",
			ts_error_is(&problem, "timeout") ? "may" : "will", problem.message);
		if (t->location[0] == '/')
			ctl_note(
				"give the directory to the daemon's user, and list it in ReadWritePaths= with 'systemctl edit twinshored'");
		else if (t->credentials_file[0] == '\0')
			ctl_note(
				"without --credentials, policies take the credentials from twinshored's environment");
		ctl_note(
			"'systemctl reload twinshored' makes /etc/twinshore/*.key readable for the daemon; repeat this command to check again");
	}
	if (!command_print_json(v, json_pack("{ss ss sb ss}", "result", "done", "target", t->name,
					     "daemon_access", problem.code[0] == '\0',
					     "daemon_error", problem.message)))
		return ctl_done(&v->ctl, "target", t->name);
	return 0;
}

/* The target stays, so that it works as soon as the directory is fixed. */
static int report_sites_access(struct invocation *v, const struct backup_target *t, int64_t check,
			       bool changed)
{
	struct target_verdicts verdicts;
	struct ts_error ignored;

	if (shared_target_await(v, check, &verdicts) < 0)
		return -1;
	if (verdicts.unchecked.count != 0)
		ctl_note(
			"not checked at %s; every site must mount this directory at %s, writable for twinshored",
			verdicts.unchecked.text, t->location);
	/* A directory that the caller cannot write either has been added only for restores. */
	if (verdicts.failed.count != 0 && backup_probe(t, false, &ignored) == 0)
		return FAIL_HINT(
			&v->error, "incomplete",
			"Mount it there at the same path, give it to the daemon's user ('chown -R twinshore: DIRECTORY'), and list it in ReadWritePaths= with 'systemctl edit twinshored'. Repeat this command to check again.",
			"backup target %s is stored, but twinshored cannot use it at %s: %s",
			t->name, verdicts.failed.text, verdicts.cause);
	if (!command_print_json(v, json_pack("{ss sb ss sb ss}", "result", "done", "changed",
					     changed, "target", t->name, "daemon_access",
					     verdicts.failed.count + verdicts.unchecked.count == 0,
					     "daemon_error", verdicts.cause)))
		return ctl_done(&v->ctl, "target", t->name);
	return 0;
}

static int add_to_cluster(struct invocation *v, struct backup_target *t, bool generate,
			  bool replace, bool yes)
{
	struct ts_error ignored; /* storing the target fails in the same way */
	struct backup_target old;
	uint32_t check = 0;
	bool changed;

	while (t->location[0] == '/' && check == 0)
		random_fill(&check, sizeof(check));
	t->shared = true;
	if (shared_target_check(t, &v->error) < 0 || !sites_confirm(v) ||
	    !command_connect(v, NULL, NULL) ||
	    ADMIN_CALL(v->context.client, &v->error, SETTING_READ, setting_read) < 0)
		return -1; /* nothing is created for a caller who could not store it */
	if (shared_target_fetch(&v->context, t->name, !replace, &old, &ignored) == 0 &&
	    (replace ? !confirm_replacement(v, &old, t, yes) : compare_existing(v, &old, t) < 0))
		return -1;
	if (open_repository(v, t, generate) < 0)
		return -1;
	changed_get(&changed); /* a new request for the check is no change */
	if (!shared_target_store(v, t, check))
		return -1;
	if (check != 0)
		return report_sites_access(v, t, check, changed);
	if (t->credentials_file[0] == '\0')
		ctl_note(
			"without --credentials, each site takes them from twinshored's environment");
	return ctl_done(&v->ctl, "target", t->name);
}

int run_target_add(struct invocation *v)
{
	const char *key = NULL, *endpoint = NULL, *region = NULL, *credentials = NULL, *ca = NULL,
		   *lock = NULL, *mode = "compliance", *bandwidth = NULL, *jobs = NULL,
		   *verify = NULL, *location;
	bool generate = false, replace = false, read_only = false, yes = false;
	struct s3_options s3 = {0};
	const struct opt opts[] = {{"--key-file", &key},
				   {"--generate-key", NULL, &generate},
				   {"--endpoint", &endpoint},
				   {"--region", &region},
				   {"--credentials", &credentials},
				   {"--ca-file", &ca},
				   {"--profile", &s3.profile},
				   {"--sse", &s3.sse},
				   {"--sse-kms-key-id", &s3.sse_key},
				   {"--storage-class", &s3.storage_class},
				   {"--lock", &lock},
				   {"--lock-mode", &mode},
				   {"--bandwidth", &bandwidth},
				   {"--jobs", &jobs},
				   {"--verify-every", &verify},
				   {"--replace", NULL, &replace},
				   {"--read-only", NULL, &read_only},
				   {"--yes", NULL, &yes},
				   {NULL}};
	struct backup_target t = {.jobs = BACKUP_JOBS_DEFAULT, .verify_s = BACKUP_VERIFY_S_DEFAULT};
	struct backup_target old;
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
	t.read_only = read_only;
	if (read_only && (generate || lock != NULL))
		return FAIL(&v->error, "usage",
			    "--read-only cannot be combined with --generate-key or --lock");
	if (verify != NULL && strcmp(verify, "off") == 0)
		t.verify_s = 0;
	else if (!command_seconds(v, "--verify-every", verify, &t.verify_s))
		return -1;
	if (key == NULL)
		return FAIL(&v->error, "usage",
			    "--key-file is required; add --generate-key to create the file");
	if (take_s3_options(v, &s3, &t) < 0)
		return -1;
	if (t.location[0] == '/' && strchr(location, '/') == NULL && access(location, F_OK) < 0)
		return FAIL_HINT(&v->error, "not_found", "Give its full path to create it.",
				 "directory %s does not exist", t.location);
	if (v->ctl.cluster)
		return add_to_cluster(v, &t, generate, replace, yes);
	if (!command_connect_locally(v, NULL) || (!replace && refuse_change(v, &t) < 0) ||
	    (replace && backup_target_load(v->context.state, t.name, &old, &v->error) == 0 &&
	     !confirm_replacement(v, &old, &t, yes)) ||
	    open_repository(v, &t, generate) < 0 ||
	    backup_target_save(v->context.state, &t, &v->error) < 0)
		return -1;
	return report_daemon_access(v, &t);
}

int run_target_list(struct invocation *v)
{
	json_t *names, *items;
	int rc = 0;

	if (!command_parse(v, NULL, 0, 0) || !command_connect_for_targets(v))
		return -1;
	names = usable_target_names(&v->context, &v->error);
	if (names == NULL)
		return -1;
	items = v->ctl.json ? json_array()
			    : json_pack("[[sssss]]", "TARGET", "LOCATION", "ENDPOINT", "LOCK",
					"KEY FILE");
	for (size_t i = 0; rc == 0 && i < json_array_size(names); i++) {
		char lock[SIZE_TEXT_BYTES] = "";
		struct backup_target t = {0};

		rc = usable_target_load(&v->context, json_string_value(json_array_get(names, i)),
					false, &t, &v->error);
		if (t.lock_s != 0)
			target_format_lock(t.lock_s, lock);
		if (t.read_only)
			COPY(lock, "read-only");
		json_array_append_new(
			items, v->ctl.json ? backup_target_document(&t)
					   : json_pack("[sssss]", t.name, t.location, t.endpoint,
						       lock, t.shared ? "(cluster)" : t.key_file));
		if (v->ctl.json)
			json_object_set_new(json_array_get(items, i), "cluster",
					    json_boolean(t.shared));
	}
	if (rc == 0 && !command_print_json(v, json_pack("{sO}", "targets", items)))
		table_print(json_incref(items));
	json_decref(items);
	json_decref(names);
	return rc;
}

void target_snapshot_prefix(const char *target, char ret[2 * NAME_BYTES])
{
	/* The checksum keeps the prefix apart from users' names and from other targets'. */
	format_into(ret, 2 * NAME_BYTES, "backup-%.30s-%04x-", target,
		    crc32c(target, strlen(target)) & 0xffff);
}

bool target_owns_snapshot(const char *name, const char *prefix)
{
	return starts_with(name, prefix) &&
	       strlen(name) == strlen(prefix) + strlen("YYYYMMDDTHHMMSSZ");
}

/* `backup create` keeps its last snapshot as the next base, and nothing else would ever delete it. */
static void delete_bases(struct invocation *v, const struct group_view *g, const char *target)
{
	struct site_snapshots list = {0};
	char prefix[2 * NAME_BYTES];

	target_snapshot_prefix(target, prefix);
	if (site_snapshots(v->context.client, g->name, &list, &v->error) < 0)
		ctl_note("cannot look for the target's base snapshot in group %s: %s", g->name,
			 v->error.message);
	for (size_t i = 0; i < list.count; i++) {
		const char *name = list.items[i].name;

		if (!target_owns_snapshot(name, prefix))
			continue;
		if (site_snapshot_delete(v->context.client, g->name, name, &v->error) == 0)
			ctl_note("deleted the target's base snapshot %s@%s", g->name, name);
		else
			ctl_note(
				"the target's base snapshot stays: %s; run 'twinshore snapshot delete %s@%s --defer' on the primary",
				v->error.message, g->name, name);
	}
	free(list.items);
}

static int check_unused(struct invocation *v, void *arg)
{
	const char *target = arg;
	struct policy p;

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
	return 0;
}

static int delete_all_bases(struct invocation *v, void *target)
{
	for (size_t i = 0; i < v->views.count; i++)
		delete_bases(v, &v->views.items[i], target);
	return 0;
}

static int check_defaults(struct invocation *v, const char *target)
{
	json_t *all = default_policies_describe(v);
	int rc = all != NULL ? 0 : -1;

	for (size_t i = 0; i < json_array_size(all); i++)
		if (strcmp(member_text(json_array_get(all, i), "backup"), target) == 0)
			rc = FAIL_HINT(&v->error, "in_use", "Change or delete the policy first.",
				       "cannot remove backup target %s: default policy %s uses it",
				       target, member_text(json_array_get(all, i), "name"));
	json_decref(all);
	return rc;
}

static int remove_from_cluster(struct invocation *v, char *target)
{
	if (!command_connect(v, NULL, NULL))
		return -1;
	if (shared_target_fetch(&v->context, target, false, &(struct backup_target){0}, &v->error) <
	    0) {
		if (ts_error_is(&v->error, "not_found"))
			COPY(v->error.hint,
			     "To remove a site's own target, pass --no-cluster there.");
		return -1;
	}
	if (check_defaults(v, target) < 0 || sites_each(v, check_unused, target) < 0)
		return -1;
	if (cluster_unread_group(0) != NULL)
		return FAIL(
			&v->error, "incomplete",
			"cannot remove backup target %s: group %s is out of reach and may use it",
			target, cluster_unread_group(0));
	if (!command_accept(
		    v, setting_store(&v->ctl, &(struct setting_draft){SETTING_TARGET, target})))
		return -1;
	return sites_each(v, delete_all_bases, target);
}

/* If the cluster has a target of the same name, that one takes over. */
static int remove_from_site(struct invocation *v, char *target, bool yes)
{
	struct backup_target own, successor;
	bool has_successor;

	if (!command_connect_locally(v, NULL) || !command_load_views(v))
		return -1;
	has_successor = shared_target_fetch(&v->context, target, false, &successor, &v->error) == 0;
	if (!has_successor && check_unused(v, target) < 0)
		return -1;
	if (has_successor && backup_target_load(v->context.state, target, &own, &v->error) == 0) {
		COPY(successor.location, own.location); /* the command was told to forget that */
		COPY(successor.endpoint, own.endpoint);
		if (!confirm_replacement(v, &own, &successor, yes))
			return -1;
	}
	if (backup_target_remove(v->context.state, target, &v->error) < 0) {
		if (has_successor)
			COPY(v->error.hint, "To remove the cluster's target, pass --cluster.");
		return -1;
	}
	target_check_forget(&v->context, target);
	return has_successor ? 0 : delete_all_bases(v, target);
}

int run_target_remove(struct invocation *v)
{
	char target[NAME_BYTES];
	bool yes = false;

	if (!command_parse(v, (struct opt[]){{"--yes", NULL, &yes}, {NULL}}, 1, 1) ||
	    !command_name(v, "target", v->args[0], target) ||
	    (v->ctl.cluster ? remove_from_cluster(v, target) : remove_from_site(v, target, yes)) <
		    0)
		return -1;
	return ctl_done(&v->ctl, "target", target);
}
