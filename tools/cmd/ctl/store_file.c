/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks and preparation of a regular file that is to become a store.
 *
 * A store relies on overwrites never needing new space.  A sparse file is therefore allocated, and
 * a btrfs file is emptied first, because copy-on-write can be turned off only for an empty file.
 * A path in /dev that is not a device is almost certainly a typo, and would be a file in memory.
 */
#include "tools/cmd/ctl/store_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/os/posix/file.h"

static bool is_within(const char *path, const char *directory)
{
	size_t n = strlen(directory);

	return strncmp(path, directory, n) == 0 && (path[n] == '/' || path[n] == '\0');
}

int store_file_check_place(const struct ctl *ctl, const char *path)
{
	char copy[PATH_MAX], real[PATH_MAX];
	const char *place = realpath(path, real);
	struct stat st;

	if (stat(path, &st) == 0 && !S_ISREG(st.st_mode))
		return 0;
	if (place == NULL && lstat(path, &st) == 0)
		return ctl_fail(
			ctl, CTL_FAILED, "not_found", "check the link, or pass its target",
			"cannot format %s: it is a symbolic link to something that does not exist",
			path);
	snprintf(copy, sizeof(copy), "%s", path);
	if (place == NULL)
		place = realpath(dirname(copy), real) != NULL ? real : path;
	if (!is_within(place, "/dev") || is_within(place, "/dev/shm"))
		return 0;
	return ctl_fail(
		ctl, CTL_FAILED, "not_found", "check the device name with lsblk",
		"cannot format %s: no such block device, and a file in /dev would be lost at a reboot",
		path);
}

static int reserve(int fd, off_t bytes)
{
	if (file_is_cow(fd)) {
		if (ftruncate(fd, 0) < 0)
			return err_from_errno(errno);
		file_disable_cow(fd);
		if (ftruncate(fd, bytes) < 0)
			return err_from_errno(errno);
	}
	if (!file_is_sparse(fd))
		return 0;
	return fallocate(fd, 0, 0, bytes) < 0 && errno != EOPNOTSUPP ? err_from_errno(errno) : 1;
}

int store_file_reserve(const char *path)
{
	struct stat st;
	int fd, rc;

	if (stat(path, &st) < 0 || !S_ISREG(st.st_mode))
		return 0;
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return err_from_errno(errno);
	rc = reserve(fd, st.st_size);
	close(fd);
	return rc;
}

int store_file_restrict(const char *path)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return err_from_errno(errno);
	if (!S_ISREG(st.st_mode) || (st.st_mode & ALLPERMS) == 0600 || chmod(path, 0600) == 0)
		return 0;
	return (st.st_mode & S_IRWXO) == 0
		       ? 0
		       : err_from_errno(errno); /* its owner shares it with a group */
}
