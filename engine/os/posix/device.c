/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The names of block devices.
 *
 * The kernel numbers the disks of a driver in the order in which it finds them, so /dev/sdc can be /dev/sdb after a
 * reboot.  A search therefore reads only the devices of that driver.  That also keeps it away from NBD devices, whose
 * server may be the caller.  A link in /dev/disk can change too, with the controller or with udev's rules, and does not
 * tell the driver.  The search then reads the disks, but nothing that can be stacked on an NBD device.
 */
#include "engine/os/posix/device.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/attr.h"

static bool is_block_device(const char *path, struct stat *ret)
{
	return strncmp(path, "/dev/", 5) == 0 && stat(path, ret) == 0 && S_ISBLK(ret->st_mode);
}

bool device_is_same(const char *a, const char *b)
{
	struct stat first, second;

	return is_block_device(a, &first) && is_block_device(b, &second) &&
	       first.st_rdev == second.st_rdev;
}

bool device_begins_with(const char *path, uint64_t magic)
{
	alignas(4096) uint64_t block[4096 / sizeof(uint64_t)];
	int fd = open(path, O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC);
	bool found = fd >= 0 && read(fd, block, sizeof(block)) > 0 && block[0] == magic;

	if (fd >= 0)
		close(fd);
	return found;
}

/* The first of `paths`, which may be NULL, that leads to the device; or NULL. */
static const char *name_among(const char *const *paths, const char *device)
{
	for (; paths != nullptr && *paths != nullptr; paths++)
		if (device_is_same(*paths, device))
			return *paths;
	return nullptr;
}

void device_find_renamed(const char *path, uint64_t magic, const char *const *known, char *ret,
			 size_t bytes)
{
	static const char *const drivers[] = {"/dev/sd*",   "/dev/vd*", "/dev/xvd*",
					      "/dev/nvme*", "/dev/md*", "/dev/loop*"};
	constexpr size_t disk_drivers = 4;
	bool is_link = strncmp(path, "/dev/disk/", strlen("/dev/disk/")) == 0;
	glob_t devices = {}, links = {};
	size_t used = 0;

	ret[0] = '\0';
	for (size_t i = 0; i < ARRAY_COUNT(drivers); i++)
		if (is_link ? i < disk_drivers
			    : strncmp(path, drivers[i], strlen(drivers[i]) - 1) == 0)
			(void)glob(drivers[i], devices.gl_pathc != 0 ? GLOB_APPEND : 0, nullptr,
				   &devices);
	(void)glob("/dev/disk/by-id/*", 0, nullptr, &links);
	for (size_t i = 0; i < devices.gl_pathc && used < bytes; i++) {
		const char *device = devices.gl_pathv[i], *link;

		if (!is_block_device(device, &(struct stat){}) ||
		    name_among(known, device) != nullptr || !device_begins_with(device, magic))
			continue;
		link = name_among((const char *const *)links.gl_pathv, device);
		used += (size_t)snprintf(ret + used, bytes - used, "%s%s%s%s",
					 used != 0 ? ", " : "", device,
					 link != nullptr ? " = " : "", link != nullptr ? link : "");
	}
	globfree(&devices);
	globfree(&links);
}
