/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Filesystems.
 *
 * The absence of a signature does not make a device empty: it may hold raw data, or a filesystem
 * with a damaged superblock.  So before formatting, the volume's allocation map is fetched over NBD
 * and every allocated range is read.  Only a volume that consists entirely of zeroes is formatted.
 *
 * An interrupted mkfs would fail that test forever.  Therefore a marker is written near the end of
 * the device, outside the new filesystem, and removed before the volume is first used.  A device
 * with the marker holds only the output of mkfs, and is zeroed unless that output is complete.
 */
#include "tools/csi/filesystem.h"

#include <blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libnbd.h>
#include <stdio.h>
#include <unistd.h>

#include "tools/csi/system.h"

#define TAIL_BYTES (256u << 10) /* starts with the marker; mkfs.xfs clears the last 128 KiB */
#define MARKER_BYTES 128u
#define STATUS_BYTES (1u << 31)
#define READ_BYTES 65536u
#define XFS_IN_PROGRESS_OFFSET 126 /* sb_inprogress */
#define PROGRAM_TIMEOUT_MS 3600000u
#define FSCK_CORRECTED 3

struct disk {
	const struct attachment *attachment;
	char *device;
	int fd;
	uint64_t bytes;
	char marker[MARKER_BYTES];
};

struct extent {
	uint64_t bytes;
	bool zero;
};

static int note_extent(void *arg, const char *context, uint64_t offset, uint32_t *entries,
		       size_t count, int *error)
{
	if (count >= 2)
		*(struct extent *)arg =
			(struct extent){entries[0], (entries[1] & LIBNBD_STATE_ZERO) != 0};
	return 0;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Visit the allocated ranges before `end`: zero them if `erase` is set, or check that they are zero. */
static int sweep(struct call *call, const struct disk *disk, uint64_t end, bool erase)
{
	uint8_t *data = call_alloc(call, READ_BYTES), *zeroes = call_alloc(call, READ_BYTES);
	struct nbd_handle *nbd = nbd_create();
	bool ok = nbd != NULL && nbd_add_meta_context(nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) == 0 &&
		  nbd_set_export_name(nbd, disk->attachment->volume) == 0 &&
		  nbd_connect_unix(nbd, disk->attachment->socket) == 0;
	int rc = 0;

	for (uint64_t at = 0; ok && rc == 0 && at < end;) {
		struct extent extent = {0};

		ok = nbd_block_status(nbd, smaller(STATUS_BYTES, end - at), at,
				      (nbd_extent_callback){note_extent, &extent},
				      LIBNBD_CMD_FLAG_REQ_ONE) == 0 &&
		     extent.bytes > 0;
		if (ok && !extent.zero && erase) {
			ok = nbd_zero(nbd, smaller(extent.bytes, end - at), at,
				      LIBNBD_CMD_FLAG_FUA) == 0;
		} else if (ok && !extent.zero) {
			extent.bytes = smaller(extent.bytes, READ_BYTES);
			ok = nbd_pread(nbd, data, extent.bytes, at, 0) == 0;
			if (ok && memcmp(data, zeroes, extent.bytes) != 0)
				rc = call_fail(call, GRPC_FAILED_PRECONDITION,
					       "cannot format %s: it has no filesystem, "
					       "but contains data near offset %" PRIu64,
					       disk->attachment->volume, at);
		}
		at += extent.bytes;
	}
	if (!ok)
		rc = call_fail(call, GRPC_INTERNAL, "cannot scan %s: %s", disk->attachment->volume,
			       nbd_get_error() != NULL ? nbd_get_error() : "no allocation map");
	nbd_close(nbd);
	return rc;
}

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

static int write_marker(struct call *call, const struct disk *disk, bool present)
{
	static const char none[MARKER_BYTES];

	if (fsync(disk->fd) < 0 ||
	    pwrite(disk->fd, present ? disk->marker : none, MARKER_BYTES,
		   (off_t)(disk->bytes - TAIL_BYTES)) != MARKER_BYTES ||
	    fsync(disk->fd) < 0)
		return system_fail(call, "write to", disk->device);
	return 0;
}

static int recover_interrupted_format(struct call *call, const struct disk *disk)
{
	char marker[MARKER_BYTES], in_progress, *type;
	int rc;

	if (disk->bytes <= TAIL_BYTES || disk->attachment->read_only)
		return 0;
	if (pread(disk->fd, marker, MARKER_BYTES, (off_t)(disk->bytes - TAIL_BYTES)) !=
	    MARKER_BYTES)
		return system_fail(call, "read", disk->device);
	if (memcmp(marker, disk->marker, MARKER_BYTES) != 0)
		return 0;
	if (fsync(disk->fd) < 0 || pread(disk->fd, &in_progress, 1, XFS_IN_PROGRESS_OFFSET) != 1)
		return system_fail(call, "read", disk->device);
	rc = probe(call, disk, &type);
	if (rc == 0 && (type[0] == '\0' || (streq(type, "xfs") && in_progress))) {
		csi_log("erasing the incomplete filesystem of %s", disk->attachment->volume);
		rc = sweep(call, disk, disk->bytes - TAIL_BYTES, true);
		posix_fadvise(disk->fd, 0, 0, POSIX_FADV_DONTNEED);
	}
	return rc != 0 ? rc : write_marker(call, disk, false);
}

static int format(struct call *call, const struct disk *disk, const struct access *access)
{
	char *size =
		call_printf(call, "%" PRIu64 "k", (disk->bytes - TAIL_BYTES) / SIZE_UNIT_BYTES * 4);
	char *ext4[] = {
		"mkfs.ext4",  "-qF", "-m0", "-b4096", "-Enodiscard,assume_storage_prezeroed=1",
		disk->device, size,  NULL};
	char *xfs[] = {"mkfs.xfs", "-qK", call_printf(call, "-dsize=%s", size), disk->device, NULL};
	int rc;

	if (disk->bytes < access->bytes_min)
		return call_fail(call, GRPC_FAILED_PRECONDITION, "%s is too small for %s",
				 disk->attachment->volume, access->fs_type);
	rc = sweep(call, disk, disk->bytes, false);
	if (rc == 0)
		rc = write_marker(call, disk, true);
	if (rc == 0)
		rc = program_run(call, streq(access->fs_type, "xfs") ? xfs : ext4, 0,
				 PROGRAM_TIMEOUT_MS, NULL);
	return rc != 0 ? rc : write_marker(call, disk, false);
}

static int prepare(struct call *call, const struct disk *disk, struct access *access,
		   bool may_format)
{
	const char *volume = disk->attachment->volume;
	char *type;
	int rc = recover_interrupted_format(call, disk);

	if (rc != 0 || access->fs_type[0] == '\0')
		return rc;
	rc = probe(call, disk, &type);
	if (rc != 0)
		return rc;
	if (type[0] == '\0' && !may_format)
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot mount %s: it has no filesystem, "
				 "and read-only, cloned or restored volumes are never formatted",
				 volume);
	if (type[0] == '\0')
		return format(call, disk, access);
	if (!access->fs_type_given && streq(type, "xfs"))
		access->fs_type = type;
	if (!streq(type, access->fs_type))
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot mount %s as %s: it contains %s", volume, access->fs_type,
				 type);
	if (streq(type, "xfs") || access->read_only)
		return 0;
	return program_run(call, (char *[]){"e2fsck", "-p", disk->device, NULL}, FSCK_CORRECTED,
			   PROGRAM_TIMEOUT_MS, NULL);
}

int filesystem_prepare(struct call *call, const struct attachment *attachment,
		       struct access *access, bool may_format)
{
	struct disk disk = {attachment, (char *)attachment->device,
			    .bytes = device_bytes(device_index(attachment->device))};
	char uuid[UUID_TEXT_BYTES];
	int rc;

	uuid_format(&attachment->export.uuid, uuid);
	snprintf(disk.marker, sizeof(disk.marker), "twinshore-csi is formatting volume %s", uuid);
	disk.fd = open(disk.device, (attachment->read_only ? O_RDONLY : O_RDWR) | O_CLOEXEC);
	if (disk.fd < 0)
		return system_fail(call, "open", disk.device);
	rc = prepare(call, &disk, access, may_format);
	close(disk.fd);
	return rc;
}

int filesystem_grow(struct call *call, char *device, char *path, const char *fs_type)
{
	char *ext4[] = {"resize2fs", device, NULL}, *xfs[] = {"xfs_growfs", "-d", path, NULL};

	return program_run(call, streq(fs_type, "xfs") ? xfs : ext4, 0, PROGRAM_TIMEOUT_MS, NULL);
}
