/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ending the kernel device of an attachment.
 *
 * To disconnect, the nbd driver takes the socket's send lock and sends NBD_CMD_DISC, and neither can be
 * interrupted.  A helper without a site stops reading when its buffers are full, and a writer then sleeps in
 * the kernel with that lock.  Only closing the other end of the socket releases it.  So while the call lasts,
 * a second thread asks the helper to exit, and at last kills one that does not react.  The helper is not
 * stopped beforehand, because a supervisor would restart it for a device that is still connected.
 *
 * The socket of a direct device leads to the site, which stops reading while writes wait for space.  Its helper
 * breaks that socket when it exits for a detach.
 */
#include "tools/lib/attach/disconnect.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "tools/lib/attach/stack.h"

#define USER_POLL_MS 100
#define USER_POLLS_MAX 10U /* a scan by blkid or LVM is over by then */
#define STOP_INTERVAL_MS 500
#define STOPS_MAX 16U /* a helper of 0.6.0 takes 5 s to exit */

struct watchdog {
	const char *folder;
	const struct attachment *attachment;
	int done_fd;
};

static void *watch(void *arg)
{
	const struct watchdog *w = arg;
	struct pollfd done = {.fd = w->done_fd, .events = POLLIN};
	struct attachment now;

	for (uint32_t stops = 0; poll(&done, 1, STOP_INTERVAL_MS) <= 0; stops++) {
		if (attachment_load(w->folder, w->attachment->key, &now) < 0 ||
		    !uuid_equal(&now.session, &w->attachment->session))
			continue;
		if (stops >= STOPS_MAX && now.pid > 0)
			(void)kill(now.pid, SIGKILL);
		else
			attachment_stop(w->folder, &now);
	}
	return NULL;
}

int attachment_disconnect(const char *folder, const struct attachment *a,
			  char reason[DEVICE_REASON_BYTES])
{
	struct watchdog w = {folder, a, eventfd(0, EFD_CLOEXEC)};
	pthread_t thread;
	bool watched = w.done_fd >= 0 && pthread_create(&thread, NULL, watch, &w) == 0;
	int rc;

	attachment_mark_ending(folder, a);
	if (!watched)
		attachment_stop(folder, a);
	rc = device_end(a->device, reason);
	if (watched) {
		(void)eventfd_write(w.done_fd, 1);
		pthread_join(thread, NULL);
	}
	if (w.done_fd >= 0)
		close(w.done_fd);
	return rc;
}

/* Finds the users that do not hold the device exclusively. */
static bool is_open(const char *device, char reason[DEVICE_REASON_BYTES])
{
	struct device_stack stack;
	struct stack_process p;

	reason[0] = '\0';
	device_stack_read(device, &stack);
	for (uint32_t i = 0; i < stack.count && reason[0] == '\0'; i++)
		if (strncmp(stack.layers[i].name, "loop", strlen("loop")) == 0)
			snprintf(reason, DEVICE_REASON_BYTES, "%s is in use by /dev/%.32s", device,
				 stack.layers[i].name);
	for (DIR *at = NULL; stack_process_next(&at, &p);)
		if (reason[0] == '\0' &&
		    stack_process_has(p.pid, "fd", device_stack_has_file, &stack))
			snprintf(reason, DEVICE_REASON_BYTES, "%s is in use by process %d (%s)",
				 device, p.pid, p.name);
	return reason[0] != '\0';
}

static bool stays_open(const char *device, char reason[DEVICE_REASON_BYTES])
{
	for (uint32_t polls = 0; is_open(device, reason); polls++) {
		if (polls == USER_POLLS_MAX)
			return true;
		(void)poll(NULL, 0, USER_POLL_MS);
	}
	return false;
}

/* The exclusive open finds mounts and mappings in every namespace, and prevents new ones. */
int device_claim_unused(const char *device, char reason[DEVICE_REASON_BYTES])
{
	int fd = open(device, O_RDONLY | O_EXCL | O_CLOEXEC);

	if (fd < 0 && errno == EBUSY)
		snprintf(
			reason, DEVICE_REASON_BYTES,
			"%s is in use: unmount it first, also from bind mounts and containers, and "
			"close any LVM or dm-crypt device on it",
			device);
	else if (fd < 0)
		snprintf(reason, DEVICE_REASON_BYTES, "cannot check whether %s is mounted: %s",
			 device, strerror(errno));
	else if (stays_open(device, reason))
		close(fd);
	else
		return fd;
	return -ERR_IN_USE;
}
