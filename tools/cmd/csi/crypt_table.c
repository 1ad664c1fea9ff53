/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moving a dm-crypt mapping to another device.
 *
 * NodePublishVolume gets no passphrase, so the mapping of a failed attachment holds the only key with which
 * it can open the next one.  cryptsetup cannot change a mapping's device.  We therefore read the table from
 * the device mapper, and load it again with the new device and size.  The mapping exists throughout, so an
 * interrupted move can be repeated.
 *
 * A table's parameters are "CIPHER KEY IV_OFFSET DEVICE OFFSET [OPTION...]".
 */
#include "tools/cmd/csi/crypt_table.h"

#include <fcntl.h>
#include <inttypes.h>
#include <linux/dm-ioctl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "tools/cmd/csi/system.h"

#define CONTROL "/dev/mapper/control"
#define DM_SECTOR_BYTES 512U
#define PARAMETERS_BYTES 2048U

struct table {
	struct dm_ioctl header;
	struct dm_target_spec target;
	char parameters[PARAMETERS_BYTES];
};

static int command(int control, unsigned long request, const char *name, uint32_t flags,
		   struct table *table)
{
	table->header = (struct dm_ioctl){.version = {DM_VERSION_MAJOR},
					  .data_size = sizeof(*table),
					  .data_start = sizeof(table->header),
					  .target_count = request == DM_TABLE_LOAD,
					  .flags = flags | DM_SECURE_DATA_FLAG};
	snprintf(table->header.name, sizeof(table->header.name), "%s", name);
	return ioctl(control, request, table);
}

static bool replace_device(const struct table *old, dev_t device, uint64_t sectors,
			   struct table *ret)
{
	int begin = 0, end = 0, length;
	uint64_t offset;

	if (old->header.target_count != 1 || (old->header.flags & DM_BUFFER_FULL_FLAG) != 0 ||
	    !streq(old->target.target_type, "crypt") ||
	    sscanf(old->parameters, "%*s %*s %*s %n%*s%n", &begin, &end) == EOF || end == 0)
		return false;
	offset = strtoull(old->parameters + end, NULL, 10);
	ret->target = (struct dm_target_spec){.length = sectors - offset, .target_type = "crypt"};
	length = snprintf(ret->parameters, sizeof(ret->parameters), "%.*s%u:%u%s", begin,
			  old->parameters, major(device), minor(device), old->parameters + end);
	return offset < sectors && length > 0 && (size_t)length < sizeof(ret->parameters);
}

static int move(struct call *call, int control, const char *name, const char *uuid,
		const struct attachment *attachment, struct table *old, struct table *new)
{
	uint64_t sectors = device_bytes(device_index(attachment->device)) / DM_SECTOR_BYTES;
	struct stat device;

	if (stat(attachment->device, &device) < 0)
		return system_fail(call, "find", attachment->device);
	if (command(control, DM_TABLE_STATUS, name, DM_STATUS_TABLE_FLAG, old) < 0)
		return system_fail(call, "read the mapping of", attachment->volume);
	/* Whoever has it open has cached the content of the failed attachment. */
	if (old->header.open_count > 0)
		return call_fail(call, GRPC_UNAVAILABLE, "cannot reopen %s: %s is still in use",
				 attachment->volume, name);
	if (strstr(old->header.uuid, uuid) == NULL ||
	    !replace_device(old, device.st_rdev, sectors, new))
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot reopen %s: its LUKS header has changed. Stop its pods on "
				 "this node, and start them again.",
				 attachment->volume);
	if (command(control, DM_TABLE_LOAD, name, old->header.flags & DM_READONLY_FLAG, new) < 0 ||
	    command(control, DM_DEV_SUSPEND, name, DM_SKIP_LOCKFS_FLAG, new) < 0) /* resumes it */
		return system_fail(call, "change the mapping of", attachment->volume);
	return 0;
}

int crypt_table_move(struct call *call, const char *name, const char *uuid,
		     const struct attachment *attachment)
{
	int control = open(CONTROL, O_RDWR | O_CLOEXEC), rc;
	struct table old = {0}, new = {0};

	if (control < 0)
		return system_fail(call, "open", CONTROL);
	rc = move(call, control, name, uuid, attachment, &old, &new);
	explicit_bzero(&old, sizeof(old));
	explicit_bzero(&new, sizeof(new));
	close(control);
	return rc;
}
