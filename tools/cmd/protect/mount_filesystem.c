/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding the filesystems of a disk and mounting them.
 *
 * libblkid reads the partition table, and each filesystem gets a loop device over its range of the
 * disk.  Kernel partitions would need udev, and would ignore a table whose sector size differs from
 * the volume's.  The devices are writable so that journals can be replayed, and disappear with their
 * mounts.  Several filesystems are mounted side by side in a small tmpfs.  A type that the kernel lacks
 * goes to its mount helper, as with mount(8).
 */
#include <blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/loop.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/cmd/protect/mount.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/common/child.h"

#define MOUNT_FLAGS (MS_NOSUID | MS_NODEV)
#define LOOP_ATTEMPTS 64
#define HELPER_TIMEOUT_MS 300000
#define DEVICE_HINT "Open it as a device, with 'twinshore attach' or 'backup serve'."

struct filesystem {
	uint32_t partition; /* 0: the whole disk */
	uint64_t offset, bytes;
	char type[NAME_BYTES], label[PATH_BYTES];
};

struct survey {
	struct filesystem *items;
	size_t count;
	char other[NAME_BYTES]; /* the type of something that is not a filesystem */
	bool unreadable;
};

static void probe_range(const struct mount_request *r, struct filesystem f, struct survey *s)
{
	const char *type = "", *usage = "", *label = "";
	blkid_probe probe = blkid_new_probe();
	int rc = -1;

	if (probe != NULL &&
	    blkid_probe_set_device(probe, r->disk, (int64_t)f.offset, (int64_t)f.bytes) == 0 &&
	    blkid_probe_set_superblocks_flags(probe, BLKID_SUBLKS_TYPE | BLKID_SUBLKS_USAGE |
							     BLKID_SUBLKS_LABEL) == 0)
		rc = blkid_do_safeprobe(probe);
	if (rc == 0) {
		blkid_probe_lookup_value(probe, "TYPE", &type, NULL);
		blkid_probe_lookup_value(probe, "USAGE", &usage, NULL);
		blkid_probe_lookup_value(probe, "LABEL", &label, NULL);
	}
	s->unreadable |= rc == -1;
	COPY(f.type, type);
	COPY(f.label, label);
	if (strcmp(usage, "filesystem") == 0)
		*APPEND(s->items, s->count) = f;
	else if (type[0] != '\0' && (s->other[0] == '\0' || strcmp(type, "swap") != 0))
		COPY(s->other, type);
	blkid_free_probe(probe);
}

static void probe_partitions(const struct mount_request *r, uint32_t sector_bytes, struct survey *s)
{
	blkid_probe probe = blkid_new_probe();
	blkid_partlist list = NULL;

	if (probe != NULL && blkid_probe_set_device(probe, r->disk, 0, 0) == 0 &&
	    blkid_probe_set_sectorsize(probe, sector_bytes) == 0)
		list = blkid_probe_get_partitions(probe);
	for (int i = 0; list != NULL && i < blkid_partlist_numof_partitions(list); i++) {
		blkid_partition p = blkid_partlist_get_partition(list, i);
		struct filesystem f = {(uint32_t)blkid_partition_get_partno(p),
				       512 * (uint64_t)blkid_partition_get_start(p),
				       512 * (uint64_t)blkid_partition_get_size(p)};

		if (!blkid_partition_is_extended(p) && f.bytes > 0 && f.offset < r->bytes &&
		    f.bytes <= r->bytes - f.offset &&
		    (r->partition == 0 || r->partition == f.partition))
			probe_range(r, f, s);
	}
	blkid_free_probe(probe);
}

static int survey_disk(const struct mount_request *r, struct survey *s, struct ts_error *error)
{
	char where[NAME_BYTES] = "the volume";

	probe_partitions(r, r->block_bytes, s);
	if (s->count == 0) /* a virtual machine may have seen the other sector size */
		probe_partitions(r, r->block_bytes == 512 ? BLOCK_BYTES : 512, s);
	if (s->count == 0 && r->partition == 0)
		probe_range(r, (struct filesystem){.bytes = r->bytes}, s);
	if (s->count > 0 && s->other[0] != '\0' && strcmp(s->other, "swap") != 0)
		ctl_note(
			"only part of the volume is mounted: another partition holds %s. " DEVICE_HINT,
			s->other);
	if (s->count > 0 && s->unreadable)
		ctl_note("only part of the volume is mounted: another partition cannot be read");
	if (s->count > 0)
		return 0;
	if (r->partition != 0)
		FORMAT(where, "partition %u", r->partition);
	if (s->unreadable)
		return FAIL_HINT(error, "io", "The system log has the cause.", "%s cannot be read",
				 where);
	if (s->other[0] != '\0')
		return FAIL_HINT(error, "unsupported", DEVICE_HINT,
				 "%s holds %s, which is not a filesystem", where, s->other);
	return FAIL(error, "not_found", "%s %s", where,
		    r->partition != 0 ? "does not exist or has no filesystem"
				      : "has no filesystem");
}

/* Returns the open device, which is released when it is closed and unmounted; or -1. */
static int loop_open(const struct mount_request *r, const struct filesystem *f, char ret[PATH_MAX],
		     struct ts_error *error)
{
	const struct loop_config config = {.fd = (uint32_t)r->disk,
					   .info = {.lo_offset = f->offset,
						    .lo_sizelimit = f->bytes,
						    .lo_flags = LO_FLAGS_AUTOCLEAR}};
	int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC), device = -1;

	if (control < 0)
		return FAIL_ERRNO(error, "open", "/dev/loop-control");
	for (int attempt = 0; device < 0 && attempt < LOOP_ATTEMPTS; attempt++) {
		int number = ioctl(control, LOOP_CTL_GET_FREE), failure;

		format_into(ret, PATH_MAX, "/dev/loop%d", number);
		device = number >= 0 ? open(ret, O_RDWR | O_CLOEXEC) : -1;
		if (device >= 0 && ioctl(device, LOOP_CONFIGURE, &config) == 0)
			break;
		failure = errno;
		error_set_errno(error, "set up", "a loop device");
		if (device >= 0)
			close(device);
		device = -1;
		if (failure != EBUSY) /* another process was faster */
			break;
	}
	close(control);
	return device;
}

static const char *options_for(const char *type)
{
	/* XFS refuses a second filesystem with the UUID of a mounted one, such as the original. */
	if (strcmp(type, "xfs") == 0)
		return "nouuid";
	/* The superblock could ask for a kernel panic at the first inconsistency. */
	return starts_with(type, "ext") ? "errors=remount-ro" : NULL;
}

/* Helpers serve filesystems without owners, and would let every user read them. */
static int mount_with_helper(const char *device, const char *path, const char *type,
			     struct ts_error *error)
{
	bool is_ntfs = strcmp(type, "ntfs") == 0,
	     has_owners = !is_ntfs && strcmp(type, "exfat") != 0;
	char helper[PATH_MAX];
	const char *argv[] = {helper,
			      device,
			      path,
			      "-o",
			      has_owners ? "ro,nosuid,nodev" : "ro,nosuid,nodev,umask=077",
			      NULL};

	FORMAT(helper, "/sbin/mount.%s", type);
	if (access(helper, X_OK) < 0)
		FORMAT(helper, "/sbin/mount.%s-fuse", type);
	if (access(helper, X_OK) == 0)
		return child_run(&(struct child){.argv = argv, .timeout_ms = HELPER_TIMEOUT_MS},
				 error);
	if (is_ntfs && mount(device, path, "ntfs3", MS_RDONLY | MOUNT_FLAGS, "umask=077") == 0)
		return 0;
	return FAIL_HINT(error, "unsupported", is_ntfs ? "Install ntfs-3g." : "",
			 "this kernel does not support %s, and /sbin/mount.%s is not installed",
			 type, type);
}

static int mount_one(const struct mount_request *r, const struct filesystem *f, const char *path,
		     json_t *mounted, struct ts_error *error)
{
	char name[PATH_MAX];
	int device = loop_open(r, f, name, error), rc = 0;

	if (device < 0)
		return -1;
	if (mount(name, path, f->type, MS_RDONLY | MOUNT_FLAGS, options_for(f->type)) < 0)
		rc = errno == ENODEV
			     ? mount_with_helper(name, path, f->type, error)
			     : FAIL_HINT(error, "io", "Run 'dmesg' for the cause.",
					 "the kernel rejected its %s filesystem: %m", f->type);
	if (rc == 0)
		json_array_append_new(mounted,
				      json_pack("{so? ss si so?}", "path", json_string(path),
						"type", f->type, "partition", (int)f->partition,
						"label", json_string(f->label)));
	close(device);
	return rc;
}

/* One that cannot be mounted does not keep the others from being used. */
static void mount_several(const struct mount_request *r, const struct survey *s, json_t *mounted,
			  struct ts_error *error)
{
	if (mount("twinshore", r->directory, "tmpfs", MOUNT_FLAGS, "mode=0755,size=1m") < 0) {
		error_set_errno(error, "mount a tmpfs on", r->directory);
		return;
	}
	for (size_t i = 0; i < s->count; i++) {
		char path[PATH_MAX];

		FORMAT(path, "%s/part%u", r->directory, s->items[i].partition);
		if (mkdir(path, 0755) < 0)
			error_set_errno(error, "create", path);
		else if (mount_one(r, &s->items[i], path, mounted, error) == 0)
			continue;
		rmdir(path);
		ctl_note("cannot mount partition %u: %s", s->items[i].partition, error->message);
	}
	if (json_array_size(mounted) == 0)
		umount2(r->directory, MNT_DETACH);
	else
		mount(NULL, r->directory, NULL, MS_REMOUNT | MS_RDONLY | MOUNT_FLAGS, NULL);
}

json_t *mount_filesystems(const struct mount_request *r, struct ts_error *error)
{
	json_t *mounted = json_array();
	struct survey s = {0};

	if (survey_disk(r, &s, error) == 0 && s.count == 1)
		mount_one(r, &s.items[0], r->directory, mounted, error);
	else if (s.count > 1)
		mount_several(r, &s, mounted, error);
	free(s.items);
	if (json_array_size(mounted) > 0)
		return mounted;
	json_decref(mounted);
	return NULL;
}
