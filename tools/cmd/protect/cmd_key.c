/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `backup key change`.
 *
 * The repository changes first and the site's definition of the target second.  If the repository
 * already has the new key, only the second step remains, so the same command finishes an interrupted
 * change and updates the other sites.
 */
#include <unistd.h>

#include "tools/cmd/protect/repository.h"
#include "tools/cmd/protect/shared_target.h"
#include "tools/cmd/protect/sites.h"
#include "tools/cmd/protect/target_check.h"
#include "tools/lib/cli/confirm.h"

static bool confirm_key(struct invocation *v, const struct backup_target *t, const char *path,
			bool yes)
{
	return !backup_key_is_retired(t, path) ||
	       command_accept(v, ctl_confirm(&v->ctl, yes,
					     "the key in %s was retired earlier; with this change, "
					     "whoever has it can decrypt all backups, also the "
					     "later ones",
					     path));
}

int run_backup_key_change(struct invocation *v)
{
	struct target_options o = {0};
	const char *new_key = NULL;
	bool generate = false, yes = false;
	const struct opt opts[] = {
		{"--target", &o.name},	      LOCATION_OPTIONS(o),
		{"--new-key-file", &new_key}, {"--generate-key", NULL, &generate},
		{"--yes", NULL, &yes},	      {NULL}};
	struct backup_key_change result;
	char path[PATH_BYTES];

	if (!command_parse(v, opts, 0, 0))
		return -1;
	if (new_key == NULL)
		return FAIL(&v->error, "usage",
			    "--new-key-file is required; add --generate-key to create the file");
	if (!command_path(v, new_key, path) || (o.location == NULL && !sites_confirm(v)) ||
	    !repository_select(v, &o) ||
	    (generate && access(path, F_OK) < 0 &&
	     target_generate_key(&v->context, path, &v->error) < 0) ||
	    !confirm_key(v, &o.target, path, yes) ||
	    backup_change_key(&o.target, path, &result, &v->error) < 0)
		return -1;
	COPY(o.target.key_file, path);
	if (o.target.shared && !shared_target_store(v, &o.target, 0)) {
		ctl_note(
			"the key was changed; repeat the command until every site has the new one");
		return -1;
	}
	if (o.location == NULL && !o.target.shared &&
	    backup_target_save(v->context.state, &o.target, &v->error) < 0)
		return FAIL_HINT(&v->error, v->error.code, "Repeat the command.",
				 "the key was changed, but the target still names the old one: %s",
				 v->error.message);
	if (o.location == NULL && !o.target.shared &&
	    target_check_await(&v->context, o.target.name, &v->error) < 0)
		ctl_note("policies may fail, because twinshored cannot use the target: %s",
			 v->error.message);
	if (result.changed) {
		ctl_note(
			"keep a copy of %s off-site%s", path,
			o.target.shared
				? ""
				: ", and repeat this command with it at every other site; their backups fail until then");
		ctl_note(
			"whoever has the old key can still decrypt what was uploaded before now, if "
			"they have an earlier copy of object config");
	}
	if (generate && !result.changed)
		ctl_note(
			"no key was generated, because %s exists; name a new file to change the key",
			path);
	if (result.old_versions != 0)
		ctl_note("the bucket retains %u such copies, which could not be deleted",
			 result.old_versions);
	if (!command_print_json(v, json_pack("{ss sb ss* si}", "result", "done", "changed",
					     result.changed, "key_file", path,
					     "old_config_versions", (int)result.old_versions)))
		printf("%s %s the key in %s\n", o.target.location,
		       result.changed ? "now has" : "already has", path);
	return 0;
}
