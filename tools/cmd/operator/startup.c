/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The start of a site's container: format the stores that are new, and become the daemon.
 *
 * A path below /dev is only ever used as a block device, and is formatted only if it is blank.  A note in the
 * site's directory says that a device is this site's, so the store of a former site is neither used nor erased.
 *
 * A store in a file is created once.  kubelet creates the site's directory on the root filesystem when the
 * disk that should hold it is not mounted, so the knowledge that there was a store comes from the roster.
 */
#include <libmount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/cmd/operator/site_pod.h"
#include "tools/lib/common/child.h"

#define NOTES_DIRECTORY DATA_DIRECTORY "/devices"
#define COMMAND_MS (24 * 3600 * 1000ULL) /* a new file is written in full */
#define NOTE_DIGITS 16u

int startup_command(const char *const *argv)
{
	char output[512];

	return child_run(&(struct child){.argv = argv,
					 .timeout_ms = COMMAND_MS,
					 .output = output,
					 .output_bytes = sizeof(output)},
			 &failure);
}

bool path_exists(const char *path)
{
	return access(path, F_OK) == 0;
}

/* A bind mount shows its path within its own filesystem, which only on the root filesystem is the whole path. */
int startup_check_disk(const char *host_path)
{
	struct libmnt_table *mounts = mnt_new_table_from_file("/proc/self/mountinfo");
	const char *root;
	bool on_root;

	if (mounts == NULL)
		return FAIL_ERRNO(&failure, "read", "/proc/self/mountinfo");
	root = mnt_fs_get_root(mnt_table_find_target(mounts, DATA_DIRECTORY, MNT_ITER_BACKWARD));
	on_root = root != NULL && strlen(root) >= strlen(host_path) &&
		  equal(root + strlen(root) - strlen(host_path), host_path);
	mnt_unref_table(mounts);
	if (!on_root)
		return 0;
	return fail_hint(
		"config", "Mount the disk and delete this pod, or set sites.requireDisk to false.",
		"cannot create a store in %s: it is on the node's root filesystem", host_path);
}

static int provide_file(const char *size, const char *disk)
{
	const char *fresh = STORE_FILE ".new";

	if (path_exists(STORE_FILE))
		return 0;
	if (is_set(disk) && startup_check_disk(disk) < 0)
		return -1;
	unlink(fresh);
	operator_log("creating a store of %s", size);
	if (startup_command((const char *[]){"twinshore", "store", "format", fresh, "--size", size,
					     NULL}) < 0)
		return -1;
	if (rename(fresh, STORE_FILE) < 0)
		return FAIL_ERRNO(&failure, "create", STORE_FILE);
	return startup_command((const char *[]){"sync", DATA_DIRECTORY, NULL});
}

bool startup_holds_store(const char *device)
{
	return startup_command((const char *[]){"twinshore", "store", "inspect", device,
						"superblock", NULL}) == 0;
}

static int note_device(const char *note, const char *path)
{
	return directory_create(NOTES_DIRECTORY, &failure) < 0
		       ? -1
		       : file_publish(note, path, strlen(path), false, &failure);
}

/* The daemon starts without a device that it had before and that has failed, and reports it. */
static int provide_device(const char *path, bool reinstalling)
{
	const char *note = format(NOTES_DIRECTORY "/%s", digest_of(path, NOTE_DIGITS));
	bool ours = path_exists(note);
	struct stat st;

	if (stat(path, &st) < 0 || !S_ISBLK(st.st_mode))
		return ours ? 0
			    : fail_hint("config",
					"Attach the disk, or correct the list of devices.",
					"cannot use %s: this node has no such block device", path);
	if (startup_holds_store(path))
		return ours ? 0
		       : reinstalling
			       ? note_device(note, path) /* only the root filesystem is new */
			       : fail_hint(
					 "config",
					 format("If its data is no longer needed, erase it with 'blkdiscard -z %s'.",
						path),
					 "cannot use %s: it holds the store of another site", path);
	if (note_device(note, path) < 0)
		return -1;
	if (startup_command((const char *[]){"twinshore", "store", "format", path, NULL}) == 0) {
		operator_log("formatted %s", path);
		return 0;
	}
	if (ours)
		return 0;
	unlink(note);
	return fail_hint(
		"config",
		format("Only a blank device is formatted. To erase it, run 'blkdiscard -z %s'.",
		       path),
		"cannot use %s: %.*s", path, (int)strcspn(failure.message, "\n"), failure.message);
}

int startup_run(const char *size, const char *disk)
{
	json_t *config = yaml_file(CONFIG_FILE), *stores;
	const char *site = text_at(config, "site");
	const json_t *identity = companion_identity(site);
	bool has_file = false;

	if (config == NULL)
		return -1;
	unlink(ADMIN_SOCKET); /* of the previous container; the liveness probe waits for the new one */
	stores = has_key(config, "stores") ? at(config, "stores")
					   : PACK("[s]", text_at(config, "store"));
	FOR_ITEMS(store, stores)
	has_file |= equal(text_of(store), STORE_FILE);
	if (!has_file && path_exists(STORE_FILE))
		return fail_hint(
			"config",
			"Remove the devices from this member again, or move the file away to give up its replicas.",
			"cannot start site %s on devices alone: it has a store in a file",
			text_at(config, "site"));
	if ((has_file ? !path_exists(STORE_FILE)
		      : identity != NULL && !path_exists(NOTES_DIRECTORY)) &&
	    path_exists(format(CONFIG_DIRECTORY "/%s.formatted", site))) {
		operator_log(
			"cannot start site %s: its store is missing. Mount its disk and delete this pod. "
			"If the disk is lost, see 'Replace a disk or a node' in the manual.",
			site);
		return EXIT_STORE_MISSING;
	}
	FOR_ITEMS(store, stores)
	if ((equal(text_of(store), STORE_FILE)
		     ? provide_file(size, disk)
		     : provide_device(text_of(store), flag(identity, "site.reinstalling"))) < 0)
		return -1;
	if (companion_start(config) < 0)
		return -1;
	execlp("twinshored", "twinshored", "--config", CONFIG_FILE, "--pod", (char *)NULL);
	return FAIL_ERRNO(&failure, "run", "twinshored");
}
