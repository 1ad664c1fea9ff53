/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Protection of stores and state files from commands that write to a path.
 *
 * A destination is judged by its content, so that links, block devices and the files of a stopped
 * daemon are recognized too.  A store has a magic number in each superblock copy, and quorum state
 * has one in each metadata slot.  Pipes and character devices are never opened.
 */
#include "tools/lib/cli/overwrite.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/quorum.h"
#include "proto/store.h"

static bool has_magic(int fd, uint64_t off, const void *magic, size_t bytes)
{
	char found[8];

	return pread(fd, found, bytes, (off_t)off) == (ssize_t)bytes &&
	       memcmp(found, magic, bytes) == 0;
}

static bool is_store(int fd)
{
	const uint64_t super = SUPER_MAGIC, signpost = SIGNPOST_MAGIC;
	off_t end = lseek(fd, 0, SEEK_END);

	if (end < (off_t)STORE_BYTES_MIN)
		return false;
	for (uint32_t copy = 0; copy < SUPER_COPIES; copy++)
		if (has_magic(fd, super_region_off((uint64_t)end, copy), &super, sizeof(super)))
			return true;
	return has_magic(fd, signpost_off((uint64_t)end, 1), &signpost, sizeof(signpost));
}

static bool is_quorum_state(int fd)
{
	return has_magic(fd, QUORUM_META_OFF(0), "TTSQMETA", 8) ||
	       has_magic(fd, QUORUM_META_OFF(1), "TTSQMETA", 8);
}

static const char *content_obstacle(const char *path)
{
	const char *obstacle = NULL;
	struct stat st;
	int fd;

	if (stat(path, &st) < 0 ||
	    !(S_ISBLK(st.st_mode) || (S_ISREG(st.st_mode) && st.st_size > 0)))
		return NULL;
	fd = open(path, O_RDONLY | O_CLOEXEC | (S_ISBLK(st.st_mode) ? O_EXCL : 0));
	if (fd < 0)
		return errno == EBUSY ? "the device is in use" : "it exists and cannot be read";
	if (is_store(fd))
		obstacle = "it holds a Twinshore store";
	else if (is_quorum_state(fd))
		obstacle = "it holds Twinshore quorum state";
	close(fd);
	return obstacle;
}

/* The event file has no header and can be empty, so it is recognized by the store beside it. */
static bool is_event_file(const char *path)
{
	const char *suffix = strrchr(path, '.');
	char store[PATH_MAX];

	if (suffix == NULL || strcmp(suffix, ".events") != 0)
		return false;
	snprintf(store, sizeof(store), "%.*s", (int)(suffix - path), path);
	return content_obstacle(store) != NULL;
}

const char *overwrite_obstacle(const char *path)
{
	return is_event_file(path) ? "it is a Twinshore event file" : content_obstacle(path);
}
