/* SPDX-License-Identifier: Apache-2.0 */
/* Writing back what this machine has cached for an attached device; see flush.c. */
#ifndef TS_ATTACH_FLUSH_H
#define TS_ATTACH_FLUSH_H

#include "tools/lib/attach/attachment.h"

struct flush_options {
	/* How long it may make no progress while a site serves the volume, and while it lacks a site or space. */
	uint32_t served_ms, unserved_ms;
	bool is_unused; /* the caller has claimed the device, so no filesystem is on it */
};

/* Flushes the device and all that is built on it, and blocks while its writes wait.  0 or an errno. */
int device_flush(const char *folder, const struct attachment *a, bool is_unused);

/*
 * The same with a deadline.  Returns -ERR_TIMEOUT, -ERR_IO, or -ERR_STALE if the attachment has failed, with
 * the cause in `reason`.
 */
MUST_CHECK int attachment_flush(const char *folder, const struct attachment *a,
				struct flush_options options, char reason[DEVICE_REASON_BYTES]);

#endif
