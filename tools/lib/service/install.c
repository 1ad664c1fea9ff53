/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checking that this machine can run a service, and setting up its runner.
 *
 * A standby may not start the service for years, so we look now for whatever would then be in the way, or would
 * start it behind the runner's back.  Each unit also gets a drop-in that keeps it from starting without its
 * volumes, as it otherwise would after a package upgrade.
 *
 * A mount gets a unit file that nothing enables.  A transient unit could not be created a second time while any other
 * unit still refers to it.
 */
#include "tools/lib/service/install.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <mntent.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/os/posix/file.h"
#include "tools/lib/common/child.h"
#include "tools/lib/service/guest_state.h"
#include "tools/lib/service/health_port.h"
#include "tools/lib/service/primary.h"
#include "tools/lib/service/resources.h"

#define UNIT_DIRECTORY "/etc/systemd/system"
#define SERVICE_UNIT_BYTES (SERVICE_NAME_BYTES + 32)
#define DROP_IN "twinshore-service.conf"
#define DEVICE_DIRECTORY "/dev/twinshore"
#define SYSTEMD_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#define SHELL_SYNTAX "|&;<>()$`\\\"'*?[#~={"
#define SYSTEMCTL_MS 120000U
#define STOP_MS 1260000U /* longer than the unit's TimeoutStopSec */
#define PROPERTIES_BYTES 8192U
#define ORDER_BYTES (1U << 20)
#define UNIT_FILE_BYTES 8192U

static const char *service_unit(const struct service_definition *d, char ret[SERVICE_UNIT_BYTES])
{
	format_into(ret, SERVICE_UNIT_BYTES, "twinshore-service@%s.service", SERVICE_FILE_NAME(d));
	return ret;
}

/* --- units --- */

/* As systemd.unit(5) escapes a path. */
static const char *mount_unit(const char *path, char ret[PATH_BYTES])
{
	ret[0] = '\0';
	for (const char *c = path + 1; *c != '\0'; c++) {
		bool is_plain = isalnum((unsigned char)*c) || *c == ':' || *c == '_' || *c == '/' ||
				(*c == '.' && c != path + 1);

		format_into(ret + strlen(ret), PATH_BYTES - strlen(ret),
			    is_plain ? "%c" : "\\x%02x", *c == '/' ? '-' : (unsigned char)*c);
	}
	format_into(ret + strlen(ret), PATH_BYTES - strlen(ret), ".mount");
	return ret;
}

static int show_unit(const char *unit, char ret[PROPERTIES_BYTES], struct ts_error *error)
{
	const char *const argv[] = {
		"systemctl",
		"show",
		"--property=Id,LoadState,UnitFileState,ActiveState,Type,RemainAfterExit,ExecStart",
		"--",
		unit,
		NULL};

	return child_run(&(struct child){.argv = argv,
					 .timeout_ms = SYSTEMCTL_MS,
					 .output = ret,
					 .output_bytes = PROPERTIES_BYTES},
			 error);
}

static const char *property(const char *properties, const char *name, char ret[SERVICE_TEXT_BYTES])
{
	const char *value = unit_property(properties, name);

	format_into(ret, SERVICE_TEXT_BYTES, "%.*s", (int)strcspn(value, "\n"), value);
	return ret;
}

#define PROPERTY(name) property(properties, name, (char[SERVICE_TEXT_BYTES]){0})

static int check_unit(const char *unit, struct ts_error *error)
{
	char properties[PROPERTIES_BYTES], hint[SERVICE_TEXT_BYTES];
	bool is_oneshot;

	if (show_unit(unit, properties, error) < 0)
		return -1;
	is_oneshot = strcmp(PROPERTY("Type"), "oneshot") == 0;
	if (strcmp(PROPERTY("LoadState"), "loaded") != 0)
		return FAIL_HINT(error, "invalid", "Install it on each machine of the service.",
				 "the unit %s cannot be loaded (%s)", unit, PROPERTY("LoadState"));
	if (is_oneshot && strstr(PROPERTY("ExecStart"), "/bin/true ;") != NULL)
		return FAIL_HINT(
			error, "invalid",
			"Name the unit that it starts, such as postgresql@15-main.service.",
			"the unit %s only wraps others, so their failure would go unnoticed", unit);
	if (is_oneshot && strcmp(PROPERTY("RemainAfterExit"), "yes") != 0)
		return FAIL_HINT(error, "invalid", "Give it RemainAfterExit=yes.",
				 "the unit %s does not stay active, and would count as failed",
				 unit);
	FORMAT(hint, "Run 'systemctl disable --now %.100s'.%s", unit,
	       starts_with(unit, "postgresql@")
		       ? " On Debian, also write 'manual' into the cluster's start.conf, and run "
			 "'systemctl daemon-reload'."
		       : "");
	if (starts_with(PROPERTY("UnitFileState"), "enabled"))
		return FAIL_HINT(error, "in_use", hint,
				 "the unit %s is enabled, and would start at every boot", unit);
	if (strcmp(PROPERTY("ActiveState"), "inactive") != 0 &&
	    strcmp(PROPERTY("ActiveState"), "failed") != 0)
		return FAIL_HINT(error, "in_use", hint, "the unit %s is running", unit);
	return 0;
}

/* The kernel lists a mount under its real path.  The last components need not exist yet. */
static int resolve_path(char path[SERVICE_TEXT_BYTES], struct ts_error *error)
{
	char known[SERVICE_TEXT_BYTES], real[PATH_MAX], result[PATH_MAX + SERVICE_TEXT_BYTES];
	size_t length = strlen(path);

	while (length > 1 && path[length - 1] == '/')
		path[--length] = '\0';
	if (path[0] != '/')
		return 0;
	COPY(known, path);
	while (known[0] != '\0' && realpath(known, real) == NULL)
		*strrchr(known, '/') = '\0';
	if (known[0] == '\0' || strcmp(real, "/") == 0)
		return 0;
	FORMAT(result, "%s%s", real, path + strlen(known));
	if (strlen(result) >= SERVICE_TEXT_BYTES)
		return FAIL(error, "usage", "the real path of %s is longer than %u bytes", path,
			    SERVICE_TEXT_BYTES - 1);
	format_into(path, SERVICE_TEXT_BYTES, "%s", result);
	return 0;
}

int service_resolve(struct service_definition *d, struct ts_error *error)
{
	struct service_list units = {0};
	char properties[PROPERTIES_BYTES];

	for (uint32_t i = 0; i < d->mounts.count; i++)
		if (resolve_path(d->mounts.items[i], error) < 0)
			return -1;
	if (service_definition_check(d, error) < 0)
		return -1;
	if (geteuid() != 0)
		return FAIL(error, "permission", "run this command as root");
	if (access("/run/systemd/system", F_OK) < 0)
		return FAIL(error, "unsupported", "this machine does not run systemd");
	for (uint32_t i = 0; i < d->units.count; i++) {
		if (show_unit(d->units.items[i], properties, error) < 0)
			return -1;
		if (service_list_has(&units, PROPERTY("Id")))
			return FAIL(error, "usage", "the unit %s is named twice", PROPERTY("Id"));
		if (service_list_add(&units, "units", PROPERTY("Id"), error) < 0)
			return -1;
	}
	d->units = units;
	return service_definition_check(d, error);
}

/* --- volumes and mount points --- */

static int check_fstab(const char *device, const char *mount, struct ts_error *error)
{
	FILE *table = setmntent("/etc/fstab", "re");
	char text[4 * PATH_BYTES], path[SERVICE_TEXT_BYTES];
	struct mntent entry;
	int rc = 0;

	while (rc == 0 && table != NULL && getmntent_r(table, &entry, text, sizeof(text)) != NULL) {
		COPY(path, entry.mnt_dir);
		if (strcmp(entry.mnt_fsname, device) == 0 ||
		    (mount[0] != '\0' && resolve_path(path, error) == 0 &&
		     strcmp(path, mount) == 0))
			rc = FAIL_HINT(error, "in_use",
				       "Delete that line, and run 'systemctl daemon-reload'.",
				       "/etc/fstab mounts %s at %s", entry.mnt_fsname,
				       entry.mnt_dir);
	}
	if (table != NULL)
		endmntent(table);
	return rc;
}

static int check_attachments(const char *volume, struct ts_error *error)
{
	char text[4 * PATH_BYTES] = "\n", line[SERVICE_TEXT_BYTES], hint[SERVICE_TEXT_BYTES];
	struct attachment a;
	glob_t files = {0};
	int rc = 0;

	FORMAT(line, "\nVOLUME=%s\n", volume);
	(void)glob("/etc/twinshore/attach/*.conf", 0, NULL, &files);
	for (size_t i = 0; rc == 0 && i < files.gl_pathc; i++) {
		const char *path = files.gl_pathv[i], *name = strrchr(path, '/') + 1;
		int bytes = file_read(path, text + 1, sizeof(text) - 3);

		memcpy(text + 1 + (bytes > 0 ? bytes : 0), "\n", 2);
		FORMAT(hint,
		       "Unmount the volume, run 'systemctl disable --now twinshore-attach@%.*s', and "
		       "delete that file.",
		       (int)(strlen(name) - strlen(".conf")), name);
		if (strstr(text, line) != NULL)
			rc = FAIL_HINT(error, "in_use", hint, "%s attaches %s at boot", path,
				       volume);
	}
	globfree(&files);
	FORMAT(hint, "Unmount it, and run 'twinshore detach %s'.", volume);
	for (void *at = NULL; attachment_next(ATTACHMENT_FOLDER, &at, &a);)
		if (rc == 0 && strcmp(a.volume, volume) == 0)
			rc = FAIL_HINT(error, "in_use", hint, "%s is attached to this machine",
				       volume);
	return rc;
}

static int check_mount_point(const char *path, struct ts_error *error)
{
	char source[PATH_BYTES], unit[PATH_BYTES], properties[PROPERTIES_BYTES];
	const struct dirent *entry;
	int rc = 0;
	DIR *dir;

	if (mount_source(path, source)[0] != '\0')
		return FAIL_HINT(error, "in_use", "Unmount it.", "%s is mounted at %s", source,
				 path);
	if (strlen(mount_unit(path, unit)) > NAME_MAX)
		return FAIL(error, "invalid", "the mount point %s is too long for a unit", path);
	if (show_unit(unit, properties, error) < 0)
		return -1;
	if (strcmp(PROPERTY("LoadState"), "not-found") != 0)
		return FAIL_HINT(error, "in_use", "Delete it, and run 'systemctl daemon-reload'.",
				 "there is already a unit %s", unit);
	dir = opendir(path);
	if (dir == NULL)
		return errno == ENOENT ? 0 : FAIL_ERRNO(error, "use the mount point", path);
	while (rc == 0 && (entry = readdir(dir)) != NULL)
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			rc = FAIL_HINT(
				error, "in_use", "Copy its files to the volume, or move them away.",
				"the mount point %s is not empty, and the volume would hide %s",
				path, entry->d_name);
	closedir(dir);
	return rc;
}

static int check_socket(const char *path, struct ts_error *error)
{
	char directory[ATTACHMENT_PATH_BYTES];
	struct stat st;

	FORMAT(directory, "%.*s/", (int)(strrchr(path, '/') - path), path);
	if (stat(directory, &st) < 0 && errno != ENOENT)
		return FAIL_ERRNO(error, "create a socket in", directory);
	return lstat(path, &st) < 0 ? 0 : FAIL(error, "exists", "%s already exists", path);
}

static int check_volume(const struct service_definition *d, uint32_t index, struct ts_error *error)
{
	char volume[SERVICE_NAME_BYTES], device[PATH_BYTES];
	const char *mount = d->mounts.items[index];

	FORMAT(volume, "%s/%s", d->group, d->volumes.items[index]);
	FORMAT(device, DEVICE_DIRECTORY "/%s", volume);
	if (check_attachments(volume, error) < 0 || check_fstab(device, mount, error) < 0)
		return -1;
	if (index < d->sockets.count)
		return check_socket(d->sockets.items[index], error);
	if (access("/sys/module/nbd", F_OK) < 0)
		return FAIL_HINT(error, "unsupported", "Install a kernel that has the module nbd.",
				 "this machine cannot load the nbd driver");
	return mount[0] != '\0' ? check_mount_point(mount, error) : 0;
}

static const char *shared_item(const struct service_list *a, const struct service_list *b)
{
	for (uint32_t i = 0; i < a->count; i++)
		for (uint32_t k = 0; k < b->count && a->items[i][0] != '\0'; k++)
			if (strcmp(a->items[i], b->items[k]) == 0)
				return a->items[i];
	return NULL;
}

/* Without their prefixes, and in one spelling. */
static void list_addresses(const struct service_definition *d, struct service_list *ret)
{
	struct service_address address;
	struct ts_error ignored;

	ret->count = 0;
	for (uint32_t i = 0; i < d->addresses.count; i++)
		if (service_address_parse(d->addresses.items[i], &address, &ignored) == 0)
			COPY(ret->items[ret->count++], address.text);
}

static int check_other_services(const struct service_definition *d, struct ts_error *error)
{
	struct service_list own, theirs;
	struct service_definition other;

	list_addresses(d, &own);
	for (size_t at = 0; service_definition_next(&at, &other);) {
		const char *shared = shared_item(&d->units, &other.units);

		list_addresses(&other, &theirs);
		if (shared == NULL)
			shared = shared_item(&d->mounts, &other.mounts);
		if (shared == NULL)
			shared = shared_item(&own, &theirs);
		if (shared == NULL)
			shared = shared_item(&d->sockets, &other.sockets);
		if (shared != NULL)
			return FAIL(error, "in_use", "%s belongs to service %s", shared,
				    SERVICE_NAME(&other));
	}
	return 0;
}

static int check_health_port(const char *text, struct ts_error *error)
{
	struct health_port trial = {0};
	struct service_address address;
	uint16_t port;

	if (text[0] != '\0' && (health_port_parse(text, &address, &port, error) < 0 ||
				service_address_check_link(&address, true, error) < 0 ||
				health_port_open(&trial, text, error) < 0))
		return -1;
	health_port_close(&trial);
	return 0;
}

/*
 * A check that cannot run looks like a long recovery, and on a standby nobody would see it before a takeover.  It must
 * not run without the volumes, so we only parse it, and look for its first program where the runner will.
 */
static int check_command(const struct service_definition *d, struct ts_error *error)
{
	static const char search[] =
		"cd /; PATH=" SYSTEMD_PATH "\n"
		"case $0 in */*) test -f $0 && test -x $0 ;; *) command -v -- $0 ;; esac";
	char program[sizeof(d->check)], output[SERVICE_TEXT_BYTES] = "";
	struct child shell = {.argv = (const char *[]){"/bin/sh", "-n", "-c", d->check, NULL},
			      .timeout_ms = SYSTEMCTL_MS,
			      .output = output,
			      .output_bytes = sizeof(output)};

	if (child_run(&shell, error) < 0)
		return shell.exit_status == CHILD_NO_STATUS
			       ? -1
			       : FAIL(error, "usage", "invalid --check: %.*s",
				      (int)strcspn(output, "\n"), output);
	FORMAT(program, "%.*s", (int)strcspn(d->check, " "), d->check);
	shell.argv = (const char *[]){"/bin/sh", "-c", search, program, NULL};
	if (program[0] == '\0' || strpbrk(program, SHELL_SYNTAX) != NULL ||
	    service_has_path(d, program) || child_run(&shell, error) == 0)
		return 0;
	return FAIL_HINT(
		error, "invalid",
		"Install it, or give its full path. If it exists only while the service runs, put 'env' before it.",
		"the check's program %.200s is missing or not executable", program);
}

int service_check_machine(const struct service_definition *d, struct ts_error *error)
{
	struct service_address address;

	if (check_other_services(d, error) < 0 || service_check_guests(d, error) < 0 ||
	    check_health_port(d->health_listen, error) < 0 ||
	    (d->check[0] != '\0' && check_command(d, error) < 0))
		return -1;
	for (uint32_t i = 0; i < d->units.count; i++)
		if (check_unit(d->units.items[i], error) < 0)
			return -1;
	for (uint32_t i = 0; i < d->volumes.count; i++)
		if (check_volume(d, i, error) < 0)
			return -1;
	for (uint32_t i = 0; i < d->addresses.count; i++)
		if (service_address_parse(d->addresses.items[i], &address, error) < 0 ||
		    service_address_check(&address, error) < 0)
			return -1;
	return 0;
}

/* --- changes --- */

static int write_unit_file(const struct service_definition *d, const char *name, const char *body,
			   struct ts_error *error)
{
	char path[2 * PATH_BYTES], text[UNIT_FILE_BYTES + PATH_BYTES];

	FORMAT(path, UNIT_DIRECTORY "/%s", name);
	FORMAT(text,
	       "# Written by 'twinshore service add %s'. Only its runner starts this unit.\n%s",
	       SERVICE_NAME(d), body);
	if (file_publish(path, text, strlen(text), false, error) < 0)
		return -1;
	return chmod(path, 0644) == 0 ? 0 : FAIL_ERRNO(error, "change the mode of", path);
}

/* With _netdev, a shutdown unmounts it while the runner and the network are still there. */
static int write_mount(const struct service_definition *d, uint32_t index, struct ts_error *error)
{
	const char *path = d->mounts.items[index];
	char unit[PATH_BYTES], text[UNIT_FILE_BYTES];

	FORMAT(text, "[Mount]\nWhat=" DEVICE_DIRECTORY "/%s/%s\nWhere=%s\nOptions=_netdev,nofail\n",
	       d->group, d->volumes.items[index], path);
	return path[0] != '\0' ? write_unit_file(d, mount_unit(path, unit), text, error) : 0;
}

/* The keys of `units` are names.  Adds the units in that property of theirs, and sets their values to true. */
static int add_neighbors(json_t *units, const char *option, struct ts_error *error)
{
	const char **argv = array_extend(NULL, 0, (json_object_size(units) + 6) * sizeof(*argv));
	char *output = array_extend(NULL, 0, ORDER_BYTES), name[SERVICE_TEXT_BYTES];
	const char *const command[] = {"systemctl", "show", "--value", option, "--"};
	size_t count = ARRAY_COUNT(command);
	int rc;

	memcpy((void *)argv, command, sizeof(command));
	for (void *at = json_object_iter(units); at != NULL;
	     at = json_object_iter_next(units, at)) {
		if (json_is_false(json_object_iter_value(at)))
			argv[count++] = json_object_iter_key(at);
		json_object_iter_set_new(units, at, json_true());
	}
	rc = child_run(&(struct child){.argv = argv,
				       .timeout_ms = SYSTEMCTL_MS,
				       .own_stderr = true,
				       .output = output,
				       .output_bytes = ORDER_BYTES},
		       error);
	for (const char *at = output; rc == 0 && *at != '\0'; at += strspn(at, "\n"))
		if (unit_property_next(&at, name) && json_object_get(units, name) == NULL)
			json_object_set_new(units, name, json_false());
	free((void *)argv);
	free(output);
	return rc;
}

static int add_reachable(json_t *units, const char *option, struct ts_error *error)
{
	for (size_t known = 0; known != json_object_size(units);) {
		known = json_object_size(units);
		if (add_neighbors(units, option, error) < 0)
			return -1;
	}
	return 0;
}

/*
 * At a shutdown systemd stops the units, so it must know their order.  Where that contradicts their own, as for a
 * socket that is named after a service, it would be a cycle, and is left out.  We search from both ends, because
 * systemd knows the relations of an inactive unit only while we ask about it.
 */
static int format_order(const struct service_list *units, uint32_t index, char *ret, size_t bytes,
			struct ts_error *error)
{
	json_t *earlier = json_object(), *later = json_pack("{sb}", units->items[index], false);
	bool contradicts = false;
	int rc;

	for (uint32_t i = 0; i < index; i++)
		json_object_set_new(earlier, units->items[i], json_false());
	rc = add_reachable(earlier, "--property=After", error) < 0
		     ? -1
		     : add_reachable(later, "--property=Before", error);
	for (void *at = json_object_iter(later); at != NULL; at = json_object_iter_next(later, at))
		contradicts |= json_object_get(earlier, json_object_iter_key(at)) != NULL;
	for (uint32_t i = 0; i < index && !contradicts; i++)
		format_into(ret + strlen(ret), bytes - strlen(ret), "After=%s\n", units->items[i]);
	json_decref(earlier);
	json_decref(later);
	return rc;
}

static int write_drop_in(const struct service_definition *d, uint32_t index, struct ts_error *error)
{
	char path[PATH_BYTES], text[UNIT_FILE_BYTES] = "[Unit]\n";
	const char *unit = d->units.items[index];

	if (index != 0 && format_order(&d->units, index, text, sizeof(text), error) < 0)
		return -1;
	for (uint32_t i = 0; i < d->volumes.count; i++) {
		const char *mount = d->mounts.items[i];
		size_t used = strlen(text);

		if (mount[0] != '\0')
			format_into(text + used, sizeof(text) - used,
				    "After=%s\nAssertPathIsMountPoint=%s\n",
				    mount_unit(mount, path), mount);
		else if (i < d->sockets.count)
			format_into(text + used, sizeof(text) - used, "AssertPathExists=%s\n",
				    d->sockets.items[i]);
		else
			format_into(text + used, sizeof(text) - used,
				    "AssertPathExists=" DEVICE_DIRECTORY "/%s/%s\n", d->group,
				    d->volumes.items[i]);
	}
	if (unit_has_type(unit, ".service"))
		format_into(text + strlen(text), sizeof(text) - strlen(text), "%s",
			    UNIT_NOTES_CLEAN_EXITS);
	FORMAT(path, UNIT_DIRECTORY "/%s.d", unit);
	if (mkdir(path, 0755) < 0 && errno != EEXIST)
		return FAIL_ERRNO(error, "create", path);
	FORMAT(path, "%s.d/" DROP_IN, unit);
	return write_unit_file(d, path, text, error);
}

/* `unit` may be NULL. */
static int systemctl(const char *verb, const char *unit, uint64_t timeout_ms,
		     struct ts_error *error)
{
	const char *const argv[] = {"systemctl", verb, "--", unit, NULL};

	return child_run(&(struct child){.argv = argv, .timeout_ms = timeout_ms}, error);
}

/* The definition comes first and goes last, so that `service remove` can undo an interrupted command. */
int service_install(const struct service_definition *d, struct ts_error *error)
{
	char unit[SERVICE_UNIT_BYTES];

	service_unit(d, unit);
	if (service_definition_save(d, error) < 0)
		return -1;
	for (uint32_t i = 0; i < d->mounts.count; i++)
		if (write_mount(d, i, error) < 0)
			return -1;
	for (uint32_t i = 0; i < d->units.count; i++)
		if (write_drop_in(d, i, error) < 0)
			return -1;
	/* Enabling reloads the unit files. */
	if (systemctl("enable", unit, SYSTEMCTL_MS, error) < 0)
		return -1;
	return systemctl("start", unit, SYSTEMCTL_MS, error);
}

bool service_runner_is_active(const struct service_definition *d)
{
	char unit[SERVICE_UNIT_BYTES];
	struct ts_error ignored;

	return systemctl("is-active", service_unit(d, unit), SYSTEMCTL_MS, &ignored) == 0;
}

int service_stop_runner(const struct service_definition *d, struct ts_error *error)
{
	char properties[PROPERTIES_BYTES], unit[SERVICE_UNIT_BYTES], state[PATH_BYTES];

	if (show_unit(service_unit(d, unit), properties, error) < 0)
		return -1;
	if (strcmp(PROPERTY("LoadState"), "loaded") != 0)
		return 0;
	/* A runner that was killed has left the units running, and only a runner stops them. */
	FORMAT(state, SERVICE_RUN_DIRECTORY "/%s.json", SERVICE_FILE_NAME(d));
	if (access(state, F_OK) == 0 && systemctl("start", unit, SYSTEMCTL_MS, error) < 0)
		return -1;
	if (systemctl("stop", unit, STOP_MS, error) < 0)
		return -1;
	return systemctl("disable", unit, SYSTEMCTL_MS, error);
}

int service_uninstall(const struct service_definition *d, struct ts_error *error)
{
	char path[2 * PATH_BYTES], unit[PATH_BYTES];

	for (uint32_t i = 0; i < d->mounts.count; i++) {
		if (d->mounts.items[i][0] == '\0')
			continue;
		FORMAT(path, UNIT_DIRECTORY "/%s", mount_unit(d->mounts.items[i], unit));
		if (unlink(path) < 0 && errno != ENOENT)
			return FAIL_ERRNO(error, "delete", path);
		FORMAT(path, "/run/systemd/system/%s.d/xfs.conf", unit); /* of the runner */
		(void)unlink(path);
		*strrchr(path, '/') = '\0';
		(void)rmdir(path);
		(void)!systemctl("reset-failed", unit, SYSTEMCTL_MS, error);
	}
	for (uint32_t i = 0; i < d->units.count; i++) {
		FORMAT(path, UNIT_DIRECTORY "/%s.d/" DROP_IN, d->units.items[i]);
		if (unlink(path) < 0 && errno != ENOENT)
			return FAIL_ERRNO(error, "delete", path);
		*strrchr(path, '/') = '\0';
		(void)rmdir(path); /* unless it has the administrator's own drop-ins */
	}
	if (systemctl("daemon-reload", NULL, SYSTEMCTL_MS, error) < 0)
		return -1;
	service_sites_delete(d);
	service_definition_delete(d);
	return 0;
}
