/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is built on a block device, and who uses it.
 *
 * Each layer has its own page cache and can have its own filesystem, so a flush has to visit them all.  sysfs
 * lists partitions and holders, such as dm-crypt and LVM.  A loop device is no holder, and has to be asked.
 *
 * The kernel tells whether a device is held exclusively, but not whether it is merely open.  We find that in
 * /proc, which omits the processes outside our PID namespace.
 */
#include "tools/lib/attach/stack.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/loop.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "engine/os/posix/file.h"

bool device_stack_has(const struct device_stack *stack, dev_t number)
{
	for (uint32_t i = 0; i < stack->count; i++)
		if (stack->layers[i].number == number)
			return true;
	return false;
}

bool device_stack_has_file(const struct statx *file, const void *arg)
{
	return device_stack_has(arg, makedev(file->stx_dev_major, file->stx_dev_minor)) ||
	       (S_ISBLK(file->stx_mode) &&
		device_stack_has(arg, makedev(file->stx_rdev_major, file->stx_rdev_minor)));
}

int stack_layer_open(const struct stack_layer *layer, int flags)
{
	char path[sizeof("/dev/") + STACK_NAME_BYTES];

	snprintf(path, sizeof(path), "/dev/%s", layer->name);
	return open(path, O_RDONLY | O_CLOEXEC | flags);
}

bool stack_layer_is_claimed(const struct stack_layer *layer)
{
	int fd = stack_layer_open(layer, O_EXCL);

	if (fd < 0)
		return errno == EBUSY;
	close(fd);
	return false;
}

static bool read_layer(const char *name, struct stack_layer *ret)
{
	char path[PATH_MAX], text[32] = "", *colon;
	unsigned major_number;

	snprintf(path, sizeof(path), "/sys/class/block/%s/dev", name);
	if (name[0] == '.' || strlen(name) >= sizeof(ret->name) ||
	    file_read(path, text, sizeof(text) - 1) <= 0)
		return false;
	memcpy(ret->name, name, strlen(name) + 1);
	major_number = (unsigned)strtoul(text, &colon, 10);
	ret->number = makedev(major_number, (unsigned)strtoul(colon + 1, NULL, 10));
	return true;
}

static bool is_loop_on(const struct stack_layer *layer, const struct device_stack *stack)
{
	int fd = stack_layer_open(layer, 0);
	struct loop_info64 info = {0};
	bool is_bound = fd >= 0 && ioctl(fd, LOOP_GET_STATUS64, &info) == 0;

	if (fd >= 0)
		close(fd);
	return is_bound && (device_stack_has(stack, info.lo_device) ||
			    device_stack_has(stack, info.lo_rdevice));
}

/* Adds the devices in a directory of sysfs whose names have the prefix. */
static void add_layers(struct device_stack *stack, const char *path, const char *prefix)
{
	DIR *directory = opendir(path);
	const struct dirent *entry;
	struct stack_layer layer;

	if (directory == NULL)
		return;
	while (stack->count < STACK_LAYERS_MAX && (entry = readdir(directory)) != NULL)
		if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
		    read_layer(entry->d_name, &layer) && !device_stack_has(stack, layer.number) &&
		    (strcmp(prefix, "loop") != 0 || is_loop_on(&layer, stack)))
			stack->layers[stack->count++] = layer;
	closedir(directory);
}

void device_stack_read(const char *device, struct device_stack *ret)
{
	ret->count = read_layer(device + strlen("/dev/"), &ret->layers[0]);
	for (uint32_t i = 0; i < ret->count; i++) {
		const char *name = ret->layers[i].name;
		char path[PATH_MAX];

		snprintf(path, sizeof(path), "/sys/class/block/%.32s", name);
		add_layers(ret, path, name);
		snprintf(path, sizeof(path), "/sys/class/block/%.32s/holders", name);
		add_layers(ret, path, "");
		if (i + 1 == ret->count)
			add_layers(ret, "/sys/block", "loop");
	}
}

/* udev reads each device that has changed, and a flush that was abandoned ends by itself. */
static bool is_transient(const char *name)
{
	return strcmp(name, "systemd-udevd") == 0 || strcmp(name, "(udev-worker)") == 0 ||
	       strcmp(name, STACK_FLUSHER_NAME) == 0;
}

/* /proc may belong to an outer PID namespace, in which getpid() is not our number. */
static bool is_self(const char *number)
{
	char self[16] = "";

	return readlink("/proc/self", self, sizeof(self) - 1) > 0 && strcmp(self, number) == 0;
}

bool stack_process_next(DIR **at, struct stack_process *ret)
{
	const struct dirent *entry;

	if (*at == NULL && (*at = opendir("/proc")) == NULL)
		return false;
	while ((entry = readdir(*at)) != NULL) {
		char path[64];

		*ret = (struct stack_process){.pid = (pid_t)strtol(entry->d_name, NULL, 10)};
		snprintf(path, sizeof(path), "/proc/%d/comm", ret->pid);
		if (ret->pid <= 0 || is_self(entry->d_name) ||
		    file_read(path, ret->name, sizeof(ret->name) - 1) < 0)
			continue;
		ret->name[strcspn(ret->name, "\n")] = '\0';
		if (!is_transient(ret->name))
			return true;
	}
	closedir(*at);
	*at = NULL;
	return false;
}

bool stat_cached(int directory_fd, const char *path, struct statx *ret)
{
	return statx(directory_fd, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT,
		     STATX_TYPE | STATX_INO | STATX_MNT_ID, ret) == 0;
}

bool stack_process_has(pid_t pid, const char *links, file_filter *filter, const void *arg)
{
	const struct dirent *entry;
	bool found = false;
	struct statx file;
	DIR *directory;
	char path[64];

	snprintf(path, sizeof(path), "/proc/%d/%s", pid, links);
	directory = opendir(path);
	if (directory == NULL)
		return false;
	while (!found && (entry = readdir(directory)) != NULL)
		found = entry->d_type == DT_LNK &&
			stat_cached(dirfd(directory), entry->d_name, &file) && filter(&file, arg);
	closedir(directory);
	return found;
}
