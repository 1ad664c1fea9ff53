/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of `detach` that ends a kernel device, or the waiting writes of a socket's clients.
 *
 * A disconnect drops whatever the machine has cached, so a flush comes first.  A plain detach stops if that fails or
 * the device has a user.  A forced one goes on, and its note on the flush is what the runner of a service reports.
 */
#include "tools/cmd/ctl/detach_device.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/os/posix/system_clock.h"
#include "tools/lib/attach/disconnect.h"
#include "tools/lib/attach/flush.h"

#define FAILOVER_MS 5000U /* how long a forced detach waits for a site */
#define POLL_MS 20
#define LEAVE_MS 2000U /* a handoff notices the end of its client within a second */

static int disconnect(const struct ctl *ctl, const char *folder, const struct attachment *a)
{
	char reason[DEVICE_REASON_BYTES] = "";
	int rc = attachment_owns_device(a) ? attachment_disconnect(folder, a, reason) : 0;

	return rc == 0 ? 0
		       : ctl_fail(ctl, CTL_FAILED, err_admin_code(rc), "", "cannot detach %s: %s",
				  a->volume, reason);
}

static int disconnect_by_force(const struct ctl *ctl, const char *folder,
			       const struct attachment *a)
{
	const struct flush_options flush = {ctl->timeout_ms,
					    ctl->timeout_given ? ctl->timeout_ms : FAILOVER_MS};
	char reason[DEVICE_REASON_BYTES] = "";

	if (attachment_flush(folder, a, flush, reason) < 0)
		ctl_note("cannot flush %s: %s; unsynced data is lost", a->device, reason);
	else if (attachment_has_lost_writes(folder, a))
		ctl_note("cannot flush %s: an earlier write-back has failed; unsynced data is lost",
			 a->device);
	else
		ctl_note("flushed %s before disconnecting it", a->device);
	return disconnect(ctl, folder, a);
}

static int refuse_waiting(const struct ctl *ctl, const struct attachment *a)
{
	return ctl_fail(ctl, CTL_TIMEOUT, "timeout",
			"Free space, or use --force, which loses unsynced data.",
			"cannot detach %s: %s", a->volume, a->waiting_for_space);
}

/* With --direct, a plain detach does not wait for a site unless the helper forwards. */
static bool awaits_site(const struct attachment *a)
{
	return a->only_local || !attachment_bypasses_helper(a);
}

/* A device in use is flushed too, because twinshore-attach@ stops the helper after a refusal. */
static int disconnect_unused(const struct ctl *ctl, const char *folder, const struct attachment *a)
{
	char reason[DEVICE_REASON_BYTES] = "", user[DEVICE_REASON_BYTES] = "";
	int claim = device_claim_unused(a->device, user), rc = 0;
	const struct flush_options flush = {ctl->timeout_ms, ctl->timeout_ms, claim >= 0};
	struct attachment now;

	/* A flush would wait for a stopped helper, and for a direct device that has no site. */
	if (a->running && (awaits_site(a) || a->state == REMOTE_SERVED))
		rc = attachment_flush(folder, a, flush, reason);
	if (rc == -ERR_TIMEOUT && attachment_load(folder, a->key, &now) == 0 &&
	    attachment_waits_for_space(&now))
		rc = refuse_waiting(ctl, &now);
	else if (rc < 0 && rc != -ERR_STALE)
		rc = ctl_fail(ctl, rc == -ERR_TIMEOUT ? CTL_TIMEOUT : CTL_FAILED,
			      err_admin_code(rc), "Use --force to detach it without flushing.",
			      "cannot flush %s: %s", a->device, reason);
	else if (claim < 0)
		rc = ctl_fail(ctl, CTL_FAILED, err_admin_code(claim),
			      "Use --force to detach it anyway. Its users will get I/O errors.",
			      "cannot detach %s: %s", a->volume, user);
	else
		rc = disconnect(ctl, folder, a);
	if (claim >= 0)
		close(claim);
	return rc;
}

/* The first open of a device reads its partition table, which cannot be interrupted either. */
static bool wait_for_site(const char *folder, const struct attachment *a, uint32_t timeout_ms)
{
	uint64_t end_ns = system_clock_ns(CLOCK_MONOTONIC) + timeout_ms * MS_NS;
	struct attachment now = *a;

	while (now.state == REMOTE_SEEKING) {
		(void)poll(NULL, 0, POLL_MS);
		if (system_clock_ns(CLOCK_MONOTONIC) >= end_ns ||
		    attachment_load(folder, a->key, &now) < 0)
			return false;
	}
	return true;
}

int detach_device(const struct ctl *ctl, const char *folder, const struct attachment *a, bool force,
		  bool no_flush)
{
	if (!force && a->running && awaits_site(a) && !wait_for_site(folder, a, ctl->timeout_ms))
		return ctl_fail(ctl, CTL_TIMEOUT, "timeout",
				"Use --force to detach it without flushing.",
				"cannot flush %s: no site serves %s", a->device, a->volume);
	if (!force)
		return disconnect_unused(ctl, folder, a);
	if (!no_flush)
		return disconnect_by_force(ctl, folder, a);
	ctl_note("not flushing %s; unsynced data is lost", a->device);
	return disconnect(ctl, folder, a);
}

/* A failed attachment refuses connections, so a client that was handed to a site is not connected.
 * Neither are those of a helper that has died, which may be trying to reconnect. */
static bool has_clients(const struct attachment *a)
{
	return (a->clients != 0 && (a->running || a->device[0] == '\0')) ||
	       (a->state == REMOTE_FAILED && a->cut_pid > 0 &&
		(kill(a->cut_pid, 0) == 0 || errno == EPERM));
}

/* A client that reconnects by itself would take the next attachment at this socket for the same disk. */
static int refuse_clients(const struct ctl *ctl, const char *folder, struct attachment *a)
{
	for (uint32_t ms = 0; has_clients(a); ms += POLL_MS) {
		if (ms >= LEAVE_MS)
			return ctl_fail(
				ctl, CTL_FAILED, "in_use",
				"Stop them first. After --force, they must not reconnect to a new attachment.",
				"cannot detach %s: its socket %s %s", a->volume, a->socket,
				a->running ? "has clients" : "had clients when its helper ended");
		(void)poll(NULL, 0, POLL_MS);
		if (attachment_load(folder, a->key, a) < 0)
			break;
	}
	return 0;
}

/* The helper needs a moment to drop the writes of a client that has just gone. */
int detach_socket(const struct ctl *ctl, const char *folder, const struct attachment *a, bool force)
{
	uint64_t end_ns = system_clock_ns(CLOCK_MONOTONIC) + ctl->timeout_ms * MS_NS;
	struct attachment now = *a;

	while (!force && attachment_waits_for_space(&now)) {
		if (system_clock_ns(CLOCK_MONOTONIC) >= end_ns)
			return refuse_waiting(ctl, &now);
		(void)poll(NULL, 0, POLL_MS);
		if (attachment_load(folder, a->key, &now) < 0)
			return 0;
	}
	if (attachment_waits_for_space(&now))
		ctl_note("dropping the writes of %s that wait for space; unsynced data is lost",
			 a->volume);
	return force ? 0 : refuse_clients(ctl, folder, &now);
}
