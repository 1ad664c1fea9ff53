/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Filesystems.
 *
 * A device with the requested filesystem is checked, one with any other signature is refused, and
 * one without is passed to format.c.  A raw block volume is never read or written here.
 */
#include "tools/cmd/csi/filesystem.h"

#include <blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "tools/cmd/csi/format.h"
#include "tools/cmd/csi/system.h"
#include "tools/lib/attach/superblock.h"

#define PROGRAM_TIMEOUT_MS 3600000u
#define FSCK_CORRECTED 3
#define XFS_IN_PROGRESS_OFFSET 126 /* sb_inprogress */

struct disk {
	const struct attachment *attachment;
	char *device;
	int fd;
};

/* The type of filesystem, partition table or other signature; "" if there is none. */
static int probe(struct call *call, const struct disk *disk, char **ret)
{
	blkid_probe prober = blkid_new_probe();
	const char *type = "";
	int found = -1;

	if (prober != NULL && blkid_probe_set_device(prober, disk->fd, 0, 0) == 0 &&
	    blkid_probe_enable_partitions(prober, true) == 0)
		found = blkid_do_safeprobe(prober);
	if (found == 0 && blkid_probe_lookup_value(prober, "TYPE", &type, NULL) != 0)
		type = "a partition table";
	*ret = call_printf(call, "%s", found == -2 ? "conflicting signatures" : type);
	blkid_free_probe(prober);
	return found == -1 ? system_fail(call, "probe", disk->device) : 0;
}

static int prepare(struct call *call, const struct disk *disk, struct access *access,
		   bool may_format)
{
	const char *volume = disk->attachment->volume;
	char *type = "";
	int rc = format_was_interrupted(disk->fd) ? 0 : probe(call, disk, &type);

	if (rc != 0)
		return rc;
	if (type[0] == '\0' && !may_format)
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot mount %s: it has no filesystem, "
				 "and volumes that are read-only, cloned, restored or not empty "
				 "are never formatted",
				 volume);
	if (type[0] == '\0')
		return format_volume(call, disk->attachment, disk->fd, access);
	if (!access->fs_type_given && streq(type, "xfs"))
		access->fs_type = type;
	if (!streq(type, access->fs_type))
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot mount %s as %s: it contains %s", volume, access->fs_type,
				 type);
	if (streq(type, "xfs") || access->read_only)
		return 0;
	errno = superblock_replay_journal(disk->device);
	if (errno != 0)
		return call_fail(call, GRPC_INTERNAL,
				 "cannot replay the journal of %s (is the store full?): %m",
				 volume);
	return program_run(call, (char *[]){"e2fsck", "-p", disk->device, NULL}, FSCK_CORRECTED,
			   PROGRAM_TIMEOUT_MS, NULL);
}

int filesystem_prepare(struct call *call, const struct attachment *attachment, char *device,
		       struct access *access, bool may_format)
{
	struct disk disk = {attachment, device};
	int rc;

	if (access->fs_type[0] == '\0')
		return 0;
	disk.fd = open(disk.device, (may_format ? O_RDWR : O_RDONLY) | O_CLOEXEC);
	if (disk.fd < 0)
		return system_fail(call, "open", disk.device);
	rc = prepare(call, &disk, access, may_format);
	close(disk.fd);
	return rc;
}

/* mkfs.ext4 writes the superblock last.  mkfs.xfs writes it first, and sets a flag in it until the end. */
int filesystem_is_unfinished(struct call *call, char *device, bool *ret)
{
	struct disk disk = {NULL, device, open(device, O_RDONLY | O_CLOEXEC)};
	uint8_t in_progress = 0;
	char *type = "";
	int rc = disk.fd < 0 ? system_fail(call, "open", device) : probe(call, &disk, &type);

	if (rc == 0 && streq(type, "xfs") &&
	    pread(disk.fd, &in_progress, 1, XFS_IN_PROGRESS_OFFSET) != 1)
		rc = system_fail(call, "read", device);
	close(disk.fd);
	*ret = type[0] == '\0' || in_progress != 0;
	return rc;
}

int filesystem_grow(struct call *call, char *device, char *path, const char *fs_type)
{
	char *ext4[] = {"resize2fs", device, NULL}, *xfs[] = {"xfs_growfs", "-d", path, NULL};

	return program_run(call, streq(fs_type, "xfs") ? xfs : ext4, 0, PROGRAM_TIMEOUT_MS, NULL);
}

int filesystem_trim(struct call *call, const char *path)
{
	struct fstrim_range everything = {.len = UINT64_MAX};
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc = 0;

	if (fd < 0)
		return system_fail(call, "open", path);
	/* Deleted blocks are free only once the deletion is committed. */
	if (syncfs(fd) < 0 || ioctl(fd, FITRIM, &everything) < 0)
		rc = system_fail(call, "trim", path);
	close(fd);
	return rc;
}
