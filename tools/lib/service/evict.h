/* SPDX-License-Identifier: Apache-2.0 */
/* Freeing the device of a service from its users, mounts and mappings; see evict.c. */
#ifndef TS_SERVICE_EVICT_H
#define TS_SERVICE_EVICT_H

#include "tools/lib/attach/attachment.h"

/*
 * Does what it can, and logs that to stderr.  It blocks for as long as the device does.  `is_disconnected`:
 * nothing can be written any more, so the users are killed at once, and busy mounts are removed lazily.
 * `mount_point` is that of the service, or empty.
 */
void service_evict(const struct attachment *a, const char *mount_point, bool is_disconnected);

#endif
