/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Host memory of a disk.
 *
 * The memory is a file in /dev/shm that is named after the disk's path.  It must be on tmpfs: a file
 * on a disk would survive a reboot with stale content, and writing to it could block.  The mapping
 * holds a lock on the file, so a process gets the memory only after the previous one has ended.
 * Anybody can create files in /dev/shm, so we use only one that is private to our user.
 */
#include "engine/os/uring/host_memory.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/log.h"
#include "engine/port/disk.h"

#define DIRECTORY "/dev/shm/"
#define READABLE_BYTES 200u /* of the path that appear in the name */
#define LOCK_POLL_MS 10u

/* Tells apart the disks that containers with a common /dev/shm have at the same path. */
static uint64_t location_of(const char *real)
{
	char directory[PATH_MAX];
	struct stat st;

	if (stat(real, &st) == 0 && S_ISBLK(st.st_mode))
		return st.st_rdev;
	snprintf(directory, sizeof(directory), "%s", real);
	if (stat(dirname(directory), &st) < 0)
		return 0;
	return crc64(st.st_dev, &st.st_ino, sizeof(st.st_ino));
}

/* /var/lib/twinshore/store becomes /dev/shm/twinshore-var-lib-twinshore-store.CHECKSUM. */
static void make_name(const char *path, char name[PATH_MAX])
{
	char real[PATH_MAX];

	if (realpath(path, real) == NULL)
		snprintf(real, sizeof(real), "%s", path);
	snprintf(name, PATH_MAX, DIRECTORY "twinshore%.*s.%016llx", (int)READABLE_BYTES, real,
		 (unsigned long long)crc64(location_of(real), real, strlen(real)));
	for (char *c = name + strlen(DIRECTORY); *c != '\0'; c++)
		if (*c == '/')
			*c = '-';
}

/* Returns NULL, or why the file cannot be used. */
static const char *prepare(int fd, uint32_t bytes, uint32_t lock_wait_ms)
{
	struct statfs fs;
	struct stat st;

	if (fstat(fd, &st) < 0 || fstatfs(fd, &fs) < 0)
		return strerror(errno);
	if (fs.f_type != TMPFS_MAGIC)
		return "it is not on tmpfs";
	if (!S_ISREG(st.st_mode) || st.st_nlink != 1 || st.st_uid != geteuid() ||
	    (st.st_mode & (S_IWGRP | S_IWOTH)) != 0)
		return "it is not a private file of the daemon's user";
	for (uint32_t waited_ms = 0; flock(fd, LOCK_EX | LOCK_NB) < 0; waited_ms += LOCK_POLL_MS) {
		if (waited_ms >= lock_wait_ms)
			return "it is in use by another process";
		usleep(LOCK_POLL_MS * 1000);
	}
	/* Without allocated pages, a full tmpfs would raise SIGBUS. */
	return fallocate(fd, 0, 0, bytes) < 0 ? strerror(errno) : NULL;
}

void host_memory_map(struct disk *disk, const char *path, uint32_t bytes, uint32_t lock_wait_ms,
		     struct log *log)
{
	char name[PATH_MAX];
	const char *problem;
	void *memory = MAP_FAILED;
	int fd;

	make_name(path, name);
	fd = open(name, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	problem = fd < 0 ? strerror(errno) : prepare(fd, bytes, lock_wait_ms);
	if (problem == NULL)
		memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (memory == MAP_FAILED) {
		log_warn(log, "disk",
			 "cannot keep journal watermarks in %s: %s; every restart of this site "
			 "counts as a reboot (timers.peer_wait_reboot)",
			 name, problem != NULL ? problem : strerror(errno));
	} else {
		disk->host_memory = memory;
		disk->host_memory_bytes = bytes;
	}
	if (fd >= 0)
		close(fd);
}

void host_memory_unmap(struct disk *disk)
{
	if (disk->host_memory != NULL)
		munmap(disk->host_memory, disk->host_memory_bytes);
	disk->host_memory = NULL;
	disk->host_memory_bytes = 0;
}
