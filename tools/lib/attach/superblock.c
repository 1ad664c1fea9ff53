/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reaching the filesystem on a device without a mount point.
 *
 * A filesystem context of fsopen(2) shares the superblock if the device is mounted anywhere, and otherwise loads it as
 * a mount would.  It ends with its descriptor, so a process that is killed leaves no mount behind.
 *
 * Loading an ext4 superblock replays the journal.  If a full store refuses some of those writes, the kernel keeps the
 * journal, whereas e2fsck goes on to clear it, with its committed transactions.
 */
#include "tools/lib/attach/superblock.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/mount.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define EXT_SUPERBLOCK_OFFSET 1024
#define EXT_MAGIC_AT 0x38
#define EXT_REVISION_AT 0x4c
#define EXT_INCOMPAT_AT 0x60
#define EXT_NEEDS_RECOVERY 0x04

/* Returns the errno that goes with a system call's result. */
static int close_after(int fd, long result)
{
	int cause = result < 0 ? errno : 0;

	close(fd);
	return cause;
}

static long configure(int context, unsigned command, const char *key, const char *value)
{
	return syscall(SYS_fsconfig, context, command, key, value, 0);
}

/* A descriptor, or a negative errno. */
static int open_context(const char *device, const char *type, bool read_only)
{
	int context = (int)syscall(SYS_fsopen, type, FSOPEN_CLOEXEC);

	if (context < 0)
		return -errno;
	if (configure(context, FSCONFIG_SET_STRING, "source", device) < 0 ||
	    (read_only && configure(context, FSCONFIG_SET_FLAG, "ro", NULL) < 0) ||
	    configure(context, FSCONFIG_CMD_CREATE, NULL, NULL) < 0)
		return -close_after(context, -1);
	return context;
}

int superblock_sync(const char *device, const char *type)
{
	int context = open_context(device, type, false), mount, root;

	if (context == -EBUSY || context == -EACCES) /* the mode has to match the existing one */
		context = open_context(device, type, true);
	if (context < 0)
		return -context;
	mount = (int)syscall(SYS_fsmount, context, FSMOUNT_CLOEXEC, 0);
	if (mount < 0)
		return close_after(context, mount);
	close(context);
	root = openat(mount, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (root < 0)
		return close_after(mount, root);
	close(mount);
	return close_after(root, syncfs(root));
}

int superblock_replay_journal(const char *device)
{
	uint8_t head[EXT_INCOMPAT_AT + 1] = {0};
	int fd = open(device, O_RDONLY | O_CLOEXEC), cause;

	if (fd < 0)
		return errno;
	cause = close_after(fd, pread(fd, head, sizeof(head), EXT_SUPERBLOCK_OFFSET));
	if (cause != 0)
		return cause;
	if (memcmp(head + EXT_MAGIC_AT, "\x53\xef", 2) != 0 ||
	    memcmp(head + EXT_REVISION_AT, "\1\0\0\0", 4) != 0 ||
	    (head[EXT_INCOMPAT_AT] & EXT_NEEDS_RECOVERY) == 0)
		return 0;
	fd = open_context(device, "ext4", true);
	return fd < 0 ? -fd : close_after(fd, 0);
}
