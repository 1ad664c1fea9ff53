/* SPDX-License-Identifier: Apache-2.0 */
/* Reaching the filesystem on a device without a mount point; see superblock.c.  Both functions block, and return 0 or an errno. */
#ifndef TS_ATTACH_SUPERBLOCK_H
#define TS_ATTACH_SUPERBLOCK_H

#include "engine/base/attr.h"

/* The result of syncfs(2) on the filesystem that is mounted from the device, in whichever namespace. */
MUST_CHECK int superblock_sync(const char *device, const char *type);

/*
 * Has the kernel replay the journal of an unmounted ext3 or ext4 filesystem, if it needs recovery.  Run e2fsck only
 * after this has succeeded.  Any other content is left alone.
 */
MUST_CHECK int superblock_replay_journal(const char *device);

#endif
