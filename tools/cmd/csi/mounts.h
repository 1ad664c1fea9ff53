/* SPDX-License-Identifier: Apache-2.0 */
/* Mount points.  Paths are the results of mount_path. */
#ifndef TS_CSI_MOUNTS_H
#define TS_CSI_MOUNTS_H

#include "tools/cmd/csi/call.h"

/* The path as the mount table shows it.  Does not touch a filesystem that is mounted there. */
MUST_CHECK int mount_path(struct call *call, const char *path, char **ret);

/* What is mounted at the path, such as /dev/nbd0 for that device or its filesystem; "" if nothing. */
MUST_CHECK int mount_source(struct call *call, const char *path, char **ret);

/* Both create the mount point. */
MUST_CHECK int mount_filesystem(struct call *call, const char *device, const char *path,
				const char *fs_type, const char *options);
MUST_CHECK int mount_bind(struct call *call, const char *source, const char *path, bool is_device,
			  bool read_only);

/* Succeeds if nothing is mounted. */
MUST_CHECK int mount_undo(struct call *call, const char *path);
/* Remove an empty directory or file, if there is one. */
MUST_CHECK int mount_point_remove(struct call *call, const char *path);

#endif
