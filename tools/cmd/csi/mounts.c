/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mounts, through libmount.
 *
 * Questions are answered from mountinfo, because stat() can block or fail on a filesystem whose
 * device is gone.  A bind mount is made read-only before it is attached: a later remount would
 * leave a writable moment, and would not propagate out of the container.
 */
#include "tools/cmd/csi/mounts.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <libmount.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Before 2.36, glibc has neither the constants nor the wrappers of the new mount API. */
#ifndef OPEN_TREE_CLONE
#include <linux/mount.h>
#endif

#include "tools/cmd/csi/system.h"

#define MOUNTINFO "/proc/self/mountinfo"

int mount_path(struct call *call, const char *path, char **ret)
{
	char *parent = call_printf(call, "%s", path), resolved[PATH_MAX];

	if (path[0] != '/' || strlen(path) >= PATH_MAX)
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "'%.200s' is not a valid absolute path", path);
	*ret = "";
	do { /* up to the nearest directory that exists */
		const char *name = basename(parent);

		if (streq(name, "/") || streq(name, ".") || streq(name, ".."))
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "cannot use %s as a mount point", path);
		*ret = call_printf(call, "/%s%s", name, *ret);
		parent = dirname(parent);
	} while (realpath(parent, resolved) == NULL);
	if (!streq(resolved, "/"))
		*ret = call_printf(call, "%s%s", resolved, *ret);
	return 0;
}

int mount_source(struct call *call, const char *path, char **ret)
{
	struct libmnt_table *table = mnt_new_table_from_file(MOUNTINFO);
	struct libmnt_fs *fs;

	*ret = "";
	if (table == NULL)
		return system_fail(call, "read", MOUNTINFO);
	fs = mnt_table_find_target(table, path, MNT_ITER_BACKWARD);
	if (fs != NULL && mnt_fs_match_fstype(fs, "devtmpfs,tmpfs"))
		*ret = call_printf(call, "/dev%s", mnt_fs_get_root(fs));
	else if (fs != NULL)
		*ret = call_printf(call, "%s", mnt_fs_get_source(fs));
	mnt_unref_table(table);
	return 0;
}

static int make_mount_point(struct call *call, const char *path, bool is_file)
{
	struct stat st;
	int rc = make_parents(call, path);

	if (rc != 0)
		return rc;
	if (((is_file ? mknod(path, S_IFREG | 0600, 0) : mkdir(path, 0750)) < 0 &&
	     errno != EEXIST) ||
	    lstat(path, &st) < 0)
		return system_fail(call, "create", path);
	if (is_file ? !S_ISREG(st.st_mode) : !S_ISDIR(st.st_mode))
		return call_fail(call, GRPC_INVALID_ARGUMENT, "cannot mount at %s: it is not a %s",
				 path, is_file ? "regular file" : "directory");
	return 0;
}

int mount_filesystem(struct call *call, const char *device, const char *path, const char *fs_type,
		     const char *options)
{
	struct libmnt_context *context;
	char cause[256] = "invalid mount options";
	int rc = make_mount_point(call, path, false);

	if (rc != 0)
		return rc;
	context = mnt_new_context();
	if (context == NULL)
		return system_fail(call, "mount", device);
	mnt_context_disable_helpers(context, true);
	mnt_context_disable_mtab(context, true);
	mnt_context_enable_rwonly_mount(context, true);
	if (mnt_context_set_source(context, device) != 0 ||
	    mnt_context_set_target(context, path) != 0 ||
	    mnt_context_set_fstype(context, fs_type) != 0 ||
	    mnt_context_set_options(context, options) != 0 ||
	    mnt_context_get_excode(context, mnt_context_mount(context), cause, sizeof(cause)) != 0)
		rc = call_fail(call, GRPC_INTERNAL, "cannot mount %s: %s", device, cause);
	mnt_free_context(context);
	return rc;
}

int mount_bind(struct call *call, const char *source, const char *path, bool is_device,
	       bool read_only)
{
	struct mount_attr attributes = {.attr_set = read_only ? MOUNT_ATTR_RDONLY : 0};
	int rc = make_mount_point(call, path, is_device), tree;

	if (rc != 0)
		return rc;
	tree = (int)syscall(SYS_open_tree, AT_FDCWD, source, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
	if (tree < 0)
		return system_fail(call, "bind", source);
	if (syscall(SYS_mount_setattr, tree, "", AT_EMPTY_PATH, &attributes, sizeof(attributes)) <
		    0 ||
	    syscall(SYS_move_mount, tree, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) < 0)
		rc = system_fail(call, "mount at", path);
	close(tree);
	return rc;
}

int mount_undo(struct call *call, const char *path)
{
	if (umount2(path, UMOUNT_NOFOLLOW) == 0 || errno == EINVAL || errno == ENOENT)
		return 0;
	return system_fail(call, "unmount", path);
}

int mount_point_remove(struct call *call, const char *path)
{
	struct stat st;

	if (lstat(path, &st) < 0 ||
	    !(S_ISDIR(st.st_mode) || (S_ISREG(st.st_mode) && st.st_size == 0)))
		return 0;
	return remove(path) < 0 && errno != ENOTEMPTY ? system_fail(call, "remove", path) : 0;
}
