/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Choosing the repository of a backup command.
 *
 * It is either a target that the local site defines, or a --location with its key and credentials.
 * The latter needs no daemon and no store, so backups can be read on any machine after a disaster.
 */
#include "tools/cmd/protect/repository.h"
#include "tools/cmd/protect/shared_target.h"
#include "tools/cmd/protect/sites.h"

#include <limits.h>
#include <unistd.h>

#define READER_JOBS BACKUP_JOBS_MAX /* most requests of a reader are small */

static int only_target(struct invocation *v, char ret[NAME_BYTES])
{
	json_t *names = usable_target_names(&v->context, &v->error);
	size_t count = json_array_size(names);

	if (names == NULL)
		return -1;
	if (count == 1)
		format_into(ret, NAME_BYTES, "%s", json_string_value(json_array_get(names, 0)));
	json_decref(names);
	if (count == 0)
		return FAIL_HINT(&v->error, "not_found",
				 "Add one with 'twinshore backup target add'.",
				 "site %s has no backup target", v->context.site);
	return count == 1 ? 0
			  : FAIL(&v->error, "usage",
				 "this site has several backup targets; choose one with --target");
}

static bool take_text(struct invocation *v, const char *prefix, const char *text,
		      char ret[PATH_BYTES])
{
	if (text == NULL)
		return true;
	if (text[0] == '\0' || strlen(prefix) + strlen(text) >= PATH_BYTES)
		return command_accept(
			v, ctl_usage(&v->ctl,
				     "invalid path or URL '%.80s': it is empty or too long", text));
	format_into(ret, PATH_BYTES, "%s%s", prefix, text);
	return true;
}

bool command_path(struct invocation *v, const char *text, char ret[PATH_BYTES])
{
	char directory[PATH_MAX], prefix[PATH_MAX + 1] = "";

	if (text != NULL && text[0] != '/') {
		if (getcwd(directory, sizeof(directory)) == NULL)
			return FAIL_ERRNO(&v->error, "resolve", text) == 0;
		FORMAT(prefix, "%s/", strcmp(directory, "/") != 0 ? directory : "");
	}
	return take_text(v, prefix, text, ret);
}

bool command_volume_subject(struct invocation *v, char ret[NAME_BYTES])
{
	char text[PATH_BYTES], *snapshot = text, *volume;

	COPY(text, v->args[0]);
	volume = strsep(&snapshot, "@");
	ret[0] = '\0';
	return command_name(v, "group", strsep(&volume, "/"), v->group) &&
	       command_name(v, "volume", volume, ret) &&
	       command_name(v, "snapshot", snapshot, v->snapshot);
}

static bool select_location(struct invocation *v, struct target_options *o)
{
	const char *location =
		o->location + (starts_with(o->location, "file:///") ? strlen("file://") : 0);
	bool is_url = location[strcspn(location, ":/")] == ':';
	struct backup_target *t = &o->target;

	if (o->name != NULL)
		return FAIL(&v->error, "usage", "specify either --target or --location") == 0;
	if (o->key_file == NULL)
		return FAIL(&v->error, "usage", "--location requires --key-file") == 0;
	return (is_url ? take_text(v, "", location, t->location)
		       : command_path(v, location, t->location)) &&
	       command_path(v, o->key_file, t->key_file) &&
	       take_text(v, "", o->endpoint, t->endpoint) &&
	       command_path(v, o->credentials, t->credentials_file) &&
	       command_path(v, o->ca_file, t->ca_file) &&
	       command_name(v, "region", o->region, t->region) &&
	       command_name(v, "profile", o->profile, t->profile) &&
	       backup_target_adopt_environment(t, &v->error) == 0;
}

static bool select_target(struct invocation *v, struct target_options *o)
{
	char name[NAME_BYTES];

	if (o->key_file != NULL || o->endpoint != NULL || o->region != NULL ||
	    o->credentials != NULL || o->profile != NULL || o->ca_file != NULL)
		return FAIL(&v->error, "usage",
			    "--key-file and the S3 options require --location") == 0;
	if (!command_name(v, "target", o->name, name))
		return false;
	if (!command_connect_for_targets(v)) {
		if (v->error.sys_errno != 0 && o->offers_location)
			COPY(v->error.hint,
			     "Start twinshored, or pass --location and --key-file to do without it.");
		return false;
	}
	return (o->name != NULL || only_target(v, name) == 0) &&
	       usable_target_load(&v->context, name, true, &o->target, &v->error) == 0 &&
	       sites_prefer_group(v, v->group);
}

bool repository_select(struct invocation *v, struct target_options *o)
{
	return (o->location != NULL ? select_location(v, o) : select_target(v, o)) &&
	       target_take_limits(v, o->bandwidth, o->jobs, &o->target);
}

static bool open_selected(struct invocation *v, const struct target_options *o)
{
	if (backup_open(&o->target, false, &v->repo, &v->error) < 0)
		return false;
	backup_use_state(v->repo, v->context.is_local ? v->context.state : "");
	v->progress = (struct progress){.label = v->ctl.command->name, .enabled = v->ctl.progress};
	backup_watch(v->repo, progress_callback, &v->progress);
	return true;
}

bool repository_open(struct invocation *v, struct target_options *o)
{
	return repository_select(v, o) && open_selected(v, o);
}

struct backup_reader *repository_open_reader(struct invocation *v, struct target_options *o,
					     bool random_access)
{
	struct backup_reader *reader;
	struct own_group own;

	o->offers_location = true;
	if (!repository_select(v, o))
		return NULL;
	if (o->jobs == NULL && random_access)
		o->target.jobs = READER_JOBS;
	if (!open_selected(v, o))
		return NULL;
	own_group_load(v->context.client, v->group, &own);
	reader = backup_reader_open(v->repo, v->group, v->snapshot, &own, &v->error);
	if (reader != NULL && !backup_reader_contents(reader)->pinned)
		ctl_note("cannot write a lease to %s, so a prune could remove this backup while it "
			 "is being read",
			 o->target.location);
	return reader;
}
