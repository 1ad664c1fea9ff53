/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An exclusive rename on a filesystem without hard links.
 *
 * Creating a directory is exclusive everywhere, so a hidden directory beside the destination serves as
 * a lock.  Its holder moves the file into it, checks that the destination is free, and moves the file on.
 * A lock that does not go away belongs to a process that has died or hangs.  We break it by deleting its
 * content, so a holder that continues later has nothing left to rename, and fails.
 */
#include "engine/os/posix/rename_lock.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOCK_NAME ".twinshore-lock"
#define POLL_MS 20
#define STALE_POLLS 500 /* 10 s */
#define BREAKS_MAX 3

static void break_lock(const char *lock)
{
	DIR *directory = opendir(lock);

	if (directory == NULL)
		return;
	for (const struct dirent *d; (d = readdir(directory)) != NULL;)
		(void)unlinkat(dirfd(directory), d->d_name, 0);
	closedir(directory);
	(void)rmdir(lock);
}

static int take_lock(const char *lock)
{
	for (int polls = 1; mkdir(lock, 0777) < 0; polls++) {
		if (errno != EEXIST)
			return -1;
		if (polls > BREAKS_MAX * STALE_POLLS) {
			errno = EBUSY;
			return -1;
		}
		if (polls % STALE_POLLS == 0)
			break_lock(lock);
		else
			poll(NULL, 0, POLL_MS);
	}
	return 0;
}

/* Returns 0 or an errno value. */
static int rename_if_absent(const char *from, const char *to)
{
	struct stat st;

	if (lstat(to, &st) == 0)
		return EEXIST;
	return errno == ENOENT && rename(from, to) == 0 ? 0 : errno;
}

int rename_under_lock(const char *from, const char *to)
{
	const char *slash = strrchr(to, '/'), *name = strrchr(from, '/');
	char lock[PATH_MAX], inside[PATH_MAX];
	int result;

	if (snprintf(lock, sizeof(lock), "%.*s" LOCK_NAME,
		     slash != NULL ? (int)(slash + 1 - to) : 0, to) >= PATH_MAX ||
	    snprintf(inside, sizeof(inside), "%s/%s", lock, name != NULL ? name + 1 : from) >=
		    PATH_MAX) {
		errno = ENAMETOOLONG;
		return -1;
	}
	if (take_lock(lock) < 0)
		return -1;
	result = rename(from, inside) == 0 ? rename_if_absent(inside, to) : errno;
	if (result != 0)
		(void)rename(inside, from);
	(void)rmdir(lock);
	errno = result;
	return result == 0 ? 0 : -1;
}
