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
 * The socket of a direct device leads to the site.  Its helper breaks that when the site is silent, so it
 * must keep running.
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

static int end_watched(const char *folder, const struct attachment *a,
		       char reason[DEVICE_REASON_BYTES])
{
	bool bypasses = attachment_bypasses_helper(a);
	struct watchdog w = {folder, a, bypasses ? -1 : eventfd(0, EFD_CLOEXEC)};
	pthread_t thread;
	bool watched = w.done_fd >= 0 && pthread_create(&thread, NULL, watch, &w) == 0;
	int rc;

	if (!watched && !bypasses)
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

int attachment_disconnect(const char *folder, const struct attachment *a, enum device_care care,
			  char reason[DEVICE_REASON_BYTES])
{
	int fd, rc;

	if (care == DEVICE_END)
		return end_watched(folder, a, reason);
	/* The exclusive open finds mounts in every namespace and prevents new ones. */
	fd = open(a->device, O_RDONLY | O_EXCL | O_CLOEXEC);
	if (fd < 0) {
		if (errno == EBUSY)
			snprintf(reason, DEVICE_REASON_BYTES, "%s is in use: unmount it first",
				 a->device);
		else
			snprintf(reason, DEVICE_REASON_BYTES,
				 "cannot check whether %s is mounted: %s", a->device,
				 strerror(errno));
		return -ERR_IN_USE;
	}
	if (care == DEVICE_WRITE_BACK)
		(void)fsync(fd); /* fails only for a failed attachment, which has to be detached */
	rc = end_watched(folder, a, reason);
	close(fd);
	return rc;
}
