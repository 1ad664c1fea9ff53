/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stable names for attached devices.
 *
 * systemd waits only for the names that udev reports, so udev makes the link.  At each event of a connected
 * nbd device, 60-twinshore.rules asks us which volume it has.  udev works asynchronously, so the commands
 * wait for it.  Its rule knows only the default state directory.
 */
#include "tools/lib/attach/device_link.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/types.h"

#define WAIT_MS 30000U
#define POLL_MS 20U

bool device_link_owner(const char *folder, const char *device, struct attachment *ret)
{
	struct attachment a;
	bool found = false;

	for (void *at = NULL; attachment_next(folder, &at, &a);)
		if (strcmp(a.device, device) == 0 && attachment_owns_device(&a)) {
			*ret = a;
			found = true;
		}
	return found;
}

bool device_link_is_expected(const char *folder)
{
	static const char *const roots[] = {"/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"};
	char path[64];
	bool has_rule = false;

	for (size_t i = 0; i < ARRAY_COUNT(roots); i++) {
		snprintf(path, sizeof(path), "%s/udev/rules.d/60-twinshore.rules", roots[i]);
		has_rule |= access(path, F_OK) == 0;
	}
	return has_rule && strcmp(folder, ATTACHMENT_FOLDER) == 0 &&
	       access("/run/udev/control", F_OK) == 0;
}

static void path_of(const struct attachment *a, char ret[DEVICE_LINK_BYTES])
{
	snprintf(ret, DEVICE_LINK_BYTES, "/dev/twinshore/%s", a->volume);
}

static bool leads_to(const char *link, const char *device)
{
	struct stat x, y;

	return stat(link, &x) == 0 && stat(device, &y) == 0 && x.st_rdev == y.st_rdev;
}

/* The kernel sends no event when a helper resumes a device, and can send that of a disconnection too early. */
static bool settle(const struct attachment *a, const char *link, bool wanted)
{
	const struct timespec pause = {0, POLL_MS * 1000000L};
	char path[64];
	int fd;

	if (leads_to(link, a->device) == wanted)
		return true;
	snprintf(path, sizeof(path), "/sys/block/nbd%d/uevent", device_index(a->device));
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	(void)!write(fd, "change", strlen("change"));
	close(fd);
	for (uint32_t ms = 0; ms < WAIT_MS && leads_to(link, a->device) != wanted; ms += POLL_MS)
		(void)nanosleep(&pause, NULL);
	return leads_to(link, a->device) == wanted;
}

void device_link_await(const char *folder, const struct attachment *a, char ret[DEVICE_LINK_BYTES])
{
	path_of(a, ret);
	if (a->device[0] == '\0' || !device_link_is_expected(folder) || !settle(a, ret, true))
		ret[0] = '\0';
}

void device_link_withdraw(const char *folder, const struct attachment *a)
{
	char link[DEVICE_LINK_BYTES];

	path_of(a, link);
	if (a->device[0] != '\0' && device_link_is_expected(folder))
		(void)settle(a, link, false);
}
