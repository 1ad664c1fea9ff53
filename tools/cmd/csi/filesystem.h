/* SPDX-License-Identifier: Apache-2.0 */
/* Creating, checking and growing the filesystem of an attached volume. */
#ifndef TS_CSI_FILESYSTEM_H
#define TS_CSI_FILESYSTEM_H

#include "tools/cmd/csi/capability.h"
#include "tools/lib/attach/attachment.h"

/*
 * Make the device ready for the access: format it if it is empty and `may_format` is set, or check
 * its filesystem.  If the request names no type, access->fs_type becomes the one that was found.
 * `device` is the attachment's or, without `may_format`, a mapping of it.
 */
MUST_CHECK int filesystem_prepare(struct call *call, const struct attachment *attachment,
				  char *device, struct access *access, bool may_format);

/* For a device on which mkfs was started: whether that has left no complete filesystem. */
MUST_CHECK int filesystem_is_unfinished(struct call *call, char *device, bool *ret);

/* Grow the filesystem that is mounted writable at `path` to the size of its device. */
MUST_CHECK int filesystem_grow(struct call *call, char *device, char *path, const char *fs_type);

/* Discard the free space of the filesystem that is mounted writable at `path`. */
MUST_CHECK int filesystem_trim(struct call *call, const char *path);

#endif
