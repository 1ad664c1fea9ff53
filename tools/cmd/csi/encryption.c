/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Staging an encrypted volume.
 *
 * An unwritten block decrypts to noise, so format.c cannot prove anything about the mapping, and mkfs
 * must really write its zeroes.  We therefore check that the volume is zero behind its header, mark the
 * header, run mkfs on the mapping and remove the mark.  No pod gets the volume while it is marked.  So a
 * marked volume holds only what mkfs has left, and is formatted again unless that is a whole filesystem.
 */
#include "tools/cmd/csi/encryption.h"

#include <fcntl.h>
#include <unistd.h>

#include "tools/cmd/csi/filesystem.h"
#include "tools/cmd/csi/format.h"
#include "tools/cmd/csi/system.h"

#define MKFS_TIMEOUT_MS 3600000u

int encryption_check_access(struct call *call, const struct access *access)
{
	if (access->multi_node && !access->read_only) /* they could each write a header */
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "an encrypted volume cannot be written by several nodes; use "
				 "ReadWriteOnce, or encrypt inside the guest");
	return 0;
}

/* A header that was made by hand can have another size than ours. */
static int check_empty(struct call *call, const struct attachment *attachment, const char *mapping,
		       bool *ret)
{
	int fd = open(mapping, O_RDONLY | O_CLOEXEC), rc;
	off_t bytes = fd >= 0 ? lseek(fd, 0, SEEK_END) : -1;
	uint64_t whole = device_bytes(device_index(attachment->device));

	if (bytes < 0 || (uint64_t)bytes > whole)
		rc = system_fail(call, "read the size of", mapping);
	else if (whole != attachment->export.bytes)
		rc = call_fail(call, GRPC_ABORTED, "%s is being expanded", attachment->volume);
	else
		rc = format_is_zero_from(call, attachment, whole - (uint64_t)bytes, ret);
	close(fd);
	return rc;
}

static int make_filesystem(struct call *call, const struct attachment *attachment, char *mapping,
			   const char *fs_type)
{
	char *ext4[] = {MKFS_EXT4, "-Enodiscard", mapping, NULL};
	char *xfs[] = {MKFS_XFS, "-f", mapping, NULL};
	int rc = luks_set_formatting(call, attachment, true);

	if (rc == 0)
		rc = program_run(call, streq(fs_type, "xfs") ? xfs : ext4, 0, MKFS_TIMEOUT_MS,
				 NULL);
	return rc;
}

static int flush(struct call *call, const char *mapping)
{
	int fd = open(mapping, O_RDONLY | O_CLOEXEC);
	int rc = fd < 0 || fsync(fd) < 0 ? system_fail(call, "flush", mapping) : 0;

	close(fd);
	return rc;
}

static int provide_filesystem(struct call *call, const struct attachment *attachment,
			      const struct access *access, bool may_format)
{
	char *mapping = luks_device(call, attachment->volume);
	bool marked, needed = false;
	int rc = luks_get_formatting(call, attachment, &marked);

	if (rc == 0 && marked && access->fs_type[0] != '\0')
		rc = filesystem_is_unfinished(call, mapping, &needed);
	else if (rc == 0 && may_format && access->fs_type[0] != '\0')
		rc = check_empty(call, attachment, mapping, &needed);
	if (rc == 0 && needed && !may_format)
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot mount %s: it was copied while it was being formatted",
				 attachment->volume);
	if (rc == 0 && needed)
		rc = make_filesystem(call, attachment, mapping, access->fs_type);
	if (rc != 0 || !(marked || needed))
		return rc;
	rc = flush(call, mapping);
	return rc != 0 ? rc : luks_set_formatting(call, attachment, false);
}

int encryption_open(struct call *call, const struct attachment *attachment, struct pairs secrets,
		    const struct access *access, bool may_format)
{
	int rc = luks_format(call, attachment, secrets, may_format);

	if (rc == 0)
		rc = luks_open(call, attachment, secrets, access->read_only);
	if (rc != 0 || access->read_only)
		return rc;
	if (luks_has_previous(secrets))
		rc = luks_rotate(call, attachment, secrets);
	return rc != 0 ? rc : provide_filesystem(call, attachment, access, may_format);
}
