/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The shutdown of a node that still has mounted volumes.
 *
 * A device whose helper has ended waits an hour for the next one.  That is right when the supervisor's pod is
 * replaced, but at a shutdown no helper follows, and umount would hang.  The two cases differ in who is signalled:
 * a container runtime signals only process 1, and the node's init system signals every process.
 *
 * In the second case the supervisor stays, and restarts the helpers as usual, until the filesystems are unmounted.
 * At a deadline it disconnects the remaining devices, so that their users get errors, as the network may be gone.
 */
#include "tools/cmd/csi/shutdown.h"

#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <unistd.h>

#include "tools/cmd/csi/staging.h"
#include "tools/cmd/csi/system.h"
#include "tools/lib/attach/disconnect.h"

#define SIGNAL_WAIT_NS 300000000 /* the processes are signalled one after another */
#define UNMOUNT_MS 30000u
#define DEADLINE_MS 40000u /* systemd kills after 90 s by default */
#define POLL_MS 200

static atomic_bool written_back;

/* A raw device can be open without a trace, so it always counts. */
static bool is_in_use(struct call *call, const struct attachment *attachment)
{
	Staging__Volume *staged;
	int fd;

	if (staging_load(call, attachment->volume, &staged) == 0 && staged->fs_type[0] == '\0')
		return true;
	fd = open(attachment->device, O_RDONLY | O_EXCL | O_CLOEXEC);
	if (fd >= 0)
		close(fd);
	return fd < 0;
}

static bool any_is_in_use(const struct csi_config *config)
{
	struct call call = {.config = config};
	const char *directory = staging_attachments(&call);
	struct attachment a;
	bool found = false;

	for (void *at = NULL; attachment_next(directory, &at, &a);)
		found = found || (attachment_owns_device(&a) && is_in_use(&call, &a));
	call_end(&call);
	return found;
}

/* In a thread, because it blocks for as long as no site answers. */
static void *write_back(void *config)
{
	uint64_t deadline_ms = monotonic_ms() + UNMOUNT_MS;

	while (any_is_in_use(config) && monotonic_ms() < deadline_ms)
		poll(NULL, 0, POLL_MS);
	sync();
	written_back = true;
	return NULL;
}

void shutdown_finish(struct call *call)
{
	uint64_t deadline_ms = monotonic_ms() + DEADLINE_MS;
	const char *directory = staging_attachments(call);
	char reason[DEVICE_REASON_BYTES];
	struct attachment a;
	sigset_t direct;

	sigemptyset(&direct);
	sigaddset(&direct, SIGTERM);
	if (sigtimedwait(&direct, NULL, &(struct timespec){.tv_nsec = SIGNAL_WAIT_NS}) < 0)
		return;
	csi_log("the node is shutting down; waiting for the volumes to be unmounted");
	if (!thread_start(write_back, (void *)call->config))
		csi_log("cannot watch the mounts; waiting until the deadline");
	while (!written_back && monotonic_ms() < deadline_ms)
		poll(NULL, 0, POLL_MS);
	if (!written_back)
		csi_log("cannot flush the volumes before the deadline; unsynced data is lost");
	for (void *at = NULL; attachment_next(directory, &at, &a);)
		if (attachment_owns_device(&a) && attachment_disconnect(directory, &a, reason) < 0)
			csi_log("cannot disconnect %s: %s", a.device, reason);
}
