/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hooks and drill checks.
 *
 * A policy holds only a hook's name, so the right to set policies is not the right to run arbitrary
 * commands.  The program is guarded (tools/lib/common/child.h), so a pre hook cannot go on after its post
 * hook has run.
 */
#include "tools/cmd/protect/hook.h"

#include <limits.h>
#include <sys/stat.h>

#include "engine/base/size.h"
#include "tools/cmd/protect/jobs.h"
#include "tools/lib/common/child.h"

#define HOOK_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

int hook_check(const struct context *c, const char *name, struct ts_error *error)
{
	char path[PATH_MAX];
	struct stat file, directory;

	if (c->hooks[0] == '\0')
		return FAIL_HINT(error, "not_found",
				 "Set hooks.directory in twinshored.yaml and reload the daemon.",
				 "cannot run hook %s: site %s has no hook directory", name,
				 c->site);
	if (!name_is_valid(name))
		return FAIL(error, "invalid",
			    "cannot run hook '%s': expected the name of a file in %s", name,
			    c->hooks);
	FORMAT(path, "%s/%s", c->hooks, name);
	if (stat(c->hooks, &directory) < 0)
		return FAIL(error, "config", "cannot open the hook directory %s: %m", c->hooks);
	if (stat(path, &file) < 0)
		return FAIL_ERRNO(error, "run hook", path);
	if (!S_ISREG(file.st_mode) || (file.st_mode & 0111) == 0)
		return FAIL(error, "permission", "cannot run hook %s: it is not an executable file",
			    path);
	if (((file.st_mode | directory.st_mode) & S_IWOTH) != 0)
		return FAIL(error, "permission",
			    "cannot run hook %s: it or its directory is writable by all users",
			    path);
	return 0;
}

int hook_run(const struct context *c, const struct hook_call *call, struct ts_error *error)
{
	char what[2 * NAME_BYTES], path[PATH_MAX];
	struct child hook = {what,
			     (const char *[]){path, call->event, call->group, NULL},
			     json_pack("{so ss ss ss}", "TWINSHORE_ADMIN",
				       json_string_nocheck(c->options.addresses), "TWINSHORE_SITE",
				       c->site, "TWINSHORE_GROUP", call->group, "TWINSHORE_EVENT",
				       call->event),
			     call->timeout_ms != 0 ? call->timeout_ms : c->hook_timeout_ms,
			     .clean_environment = true, /* the daemon's may hold S3 credentials */
			     .guarded = true,
			     .kill_leftovers = call->kill_leftovers};
	int rc = call->command != NULL ? 0 : hook_check(c, call->name, error);
	bool runnable = rc == 0;

	json_object_update_new(hook.environment, call->environment);
	job_stop_watchdog();
	if (call->command != NULL) {
		rc = child_run_check(call->command, hook.environment, hook.timeout_ms, error);
	} else if (runnable) {
		FORMAT(what, "hook %s (%s)", call->name, call->event);
		FORMAT(path, "%s/%s", c->hooks, call->name);
		json_object_set_new(hook.environment, "PATH", json_string(HOOK_PATH));
		rc = child_run(&hook, error);
	}
	json_decref(hook.environment);
	return rc < 0 && runnable ? FAIL(error, "hook", "%s", error->message) : rc;
}
