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

/*
 * These files can lack a header, so they are recognized by the store beside them, or by the quorum state
 * if the store is a device.
 */
static bool is_site_file(const char *path)
{
	static const char *const kinds[] = {".events", ".settings", ".sites", ".crl"};
	static const char *const neighbors[] = {"", ".taken", ".authority"};
	const char *suffix = strrchr(path, '.');
	char neighbor[PATH_MAX];
	bool known = false;

	for (size_t i = 0; suffix != NULL && i < ARRAY_COUNT(kinds); i++)
		known |= strcmp(suffix, kinds[i]) == 0;
	for (size_t i = 0; known && i < ARRAY_COUNT(neighbors); i++) {
		snprintf(neighbor, sizeof(neighbor), "%.*s%s", (int)(suffix - path), path,
			 neighbors[i]);
		if (content_obstacle(neighbor) != NULL)
			return true;
	}
	return false;
}

const char *overwrite_obstacle(const char *path)
{
	return is_site_file(path) ? "it is a file of a Twinshore site" : content_obstacle(path);
}
