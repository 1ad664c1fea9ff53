/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writing back what this machine has cached for an attached device.
 *
 * An unmount flushes only if it removes the last mount of the filesystem.  The others may be out of our reach,
 * in a container or after a lazy unmount.  BLKFLSBUF needs no path: it syncs the filesystem that holds the
 * device.  That does not reach every type, Btrfs for example, so for all but ext4 and XFS we also call sync(2).
 * That is the last resort, because it waits for every other filesystem too.
 *
 * Neither reports a failed write-back.  Only syncfs(2) does, so we give the filesystem a detached mount for it.
 *
 * A flush cannot be interrupted.  It therefore runs in a child process, which we abandon when the device has
 * completed no write for too long.  The child then ends when a site returns, or the device is disconnected.
 */
#include "tools/lib/attach/flush.h"

#include <errno.h>
#include <limits.h>
#include <linux/fs.h>
#include <mntent.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/os/posix/file.h"
#include "engine/os/posix/system_clock.h"
#include "tools/lib/attach/stack.h"
#include "tools/lib/attach/superblock.h"

#define POLL_MS 20U
#define PROGRESS_MS_MAX 600000U /* another writer can pass for progress forever */
#define STAT_FIELD_WRITES 5U

/* "ext4", "xfs" or NULL. */
static const char *known_filesystem(const struct stack_layer *layer)
{
	char ext4[PATH_MAX], xfs[PATH_MAX];

	snprintf(ext4, sizeof(ext4), "/sys/fs/ext4/%s", layer->name);
	snprintf(xfs, sizeof(xfs), "/sys/fs/xfs/%s", layer->name);
	return access(ext4, F_OK) == 0 ? "ext4" : access(xfs, F_OK) == 0 ? "xfs" : NULL;
}

/* Of the other types, we find only those that are mounted in our namespace.  0 or an errno. */
static int sync_filesystem(const struct stack_layer *layer)
{
	const char *type = known_filesystem(layer);
	FILE *table = type == NULL ? setmntent("/proc/self/mounts", "re") : NULL;
	char device[sizeof("/dev/") + STACK_NAME_BYTES], text[2 * PATH_MAX];
	struct mntent entry;
	struct stat source;

	while (table != NULL && type == NULL &&
	       getmntent_r(table, &entry, text, sizeof(text)) != NULL)
		if (strncmp(entry.mnt_fsname, "/dev/", strlen("/dev/")) == 0 &&
		    strncmp(entry.mnt_type, "fuse", strlen("fuse")) != 0 &&
		    stat(entry.mnt_fsname, &source) == 0 && source.st_rdev == layer->number)
			type = entry.mnt_type;
	if (table != NULL)
		endmntent(table);
	snprintf(device, sizeof(device), "/dev/%s", layer->name);
	return type != NULL ? superblock_sync(device, type) : 0;
}

/* A sandbox may deny access to the upper layers, which sync(2) covers too. */
static int flush_layer(const struct stack_layer *layer, bool is_lowest, bool is_unused)
{
	int fd = stack_layer_open(layer, 0), cause = fd < 0 && is_lowest ? errno : 0;

	if (cause != 0)
		return cause;
	if (!is_unused && (fd < 0 || ioctl(fd, BLKFLSBUF, 0) < 0 ||
			   (known_filesystem(layer) == NULL && stack_layer_is_claimed(layer))))
		sync();
	if (fd < 0)
		return 0;
	cause = is_unused ? 0 : sync_filesystem(layer);
	if (fsync(fd) < 0 && cause == 0)
		cause = errno;
	close(fd);
	return cause;
}

int device_flush(const char *folder, const struct attachment *a, bool is_unused)
{
	struct device_stack stack;
	int first_cause = 0;

	device_stack_read(a->device, &stack);
	for (uint32_t i = stack.count; i-- > 0;) {
		int cause = flush_layer(&stack.layers[i], i == 0, is_unused);

		first_cause = first_cause != 0 ? first_cause : cause;
	}
	if (first_cause == EIO || first_cause == ENOSPC)
		attachment_mark_lost_writes(folder, a);
	return stack.count == 0 ? ENODEV : first_cause;
}

static uint64_t completed_writes(const char *device)
{
	char path[64], text[512] = "", *at = text;
	uint64_t value = 0;

	snprintf(path, sizeof(path), "/sys/block/nbd%d/stat", device_index(device));
	if (file_read(path, text, sizeof(text) - 1) < 0)
		return 0;
	for (uint32_t i = 0; i < STAT_FIELD_WRITES; i++)
		value = strtoull(at, &at, 10);
	return value;
}

/* The child closes its descriptors, so that nobody who reads our output waits for it. */
static pid_t start_flusher(const char *folder, const struct attachment *a, bool is_unused)
{
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	(void)prctl(PR_SET_NAME, STACK_FLUSHER_NAME);
	closefrom(0);
	_exit(device_flush(folder, a, is_unused));
}

static bool is_served(const struct attachment *a)
{
	return a->state == REMOTE_SERVED && (a->running || attachment_bypasses_helper(a));
}

/* `cause` is an errno, or ETIMEDOUT if we have given up. */
static int explain(const struct attachment *a, int cause, char reason[DEVICE_REASON_BYTES])
{
	if (a->state == REMOTE_FAILED) {
		snprintf(reason, DEVICE_REASON_BYTES, "the attachment has failed");
		return -ERR_STALE;
	}
	if (cause != ETIMEDOUT) {
		snprintf(reason, DEVICE_REASON_BYTES, "%s", strerror(cause));
		return -ERR_IO;
	}
	if (!a->running)
		snprintf(reason, DEVICE_REASON_BYTES, "its helper has stopped");
	else if (a->state != REMOTE_SERVED)
		snprintf(reason, DEVICE_REASON_BYTES, "no site serves %.200s", a->volume);
	else if (attachment_waits_for_space(a))
		snprintf(reason, DEVICE_REASON_BYTES, "its writes wait for space");
	else
		snprintf(reason, DEVICE_REASON_BYTES, "the writes have not completed in time");
	return -ERR_TIMEOUT;
}

int attachment_flush(const char *folder, const struct attachment *a, struct flush_options options,
		     char reason[DEVICE_REASON_BYTES])
{
	struct attachment now = *a, loaded;
	uint64_t start_ns = system_clock_ns(CLOCK_MONOTONIC), progress_ms = 0, writes = 0;
	int status = 0;
	pid_t pid = 0;

	while (now.state != REMOTE_FAILED) {
		bool served = is_served(&now);
		uint64_t before = writes, ms;

		if (pid == 0 && served && (pid = start_flusher(folder, a, options.is_unused)) < 0)
			return explain(&now, errno, reason);
		(void)poll(NULL, 0, POLL_MS);
		if (attachment_load(folder, a->key, &loaded) == 0)
			now = loaded;
		if (pid != 0 && waitpid(pid, &status, WNOHANG) == pid) {
			int cause = WIFEXITED(status) ? WEXITSTATUS(status) : EINTR;

			return cause == 0 ? 0 : explain(&now, cause, reason);
		}
		ms = (system_clock_ns(CLOCK_MONOTONIC) - start_ns) / MS_NS;
		writes = completed_writes(a->device);
		if (writes != before && ms < PROGRESS_MS_MAX)
			progress_ms = ms;
		if (ms - progress_ms >= (served && !attachment_waits_for_space(&now)
						 ? options.served_ms
						 : options.unserved_ms))
			break;
	}
	if (pid != 0)
		(void)kill(pid, SIGKILL);
	return explain(&now, ETIMEDOUT, reason);
}
