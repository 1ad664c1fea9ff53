/* SPDX-License-Identifier: Apache-2.0 */
/* Creating a filesystem without ever overwriting data.  `fd` is the attachment's open device. */
#ifndef TS_CSI_FORMAT_H
#define TS_CSI_FORMAT_H

#include "tools/cmd/csi/capability.h"
#include "tools/lib/attach/attachment.h"

/* Newer releases of mkfs enable orphan_file and nrext64, which Linux 5.14 cannot mount. */
#define MKFS_EXT4 "mkfs.ext4", "-qF", "-m0", "-b4096", "-O^orphan_file"
#define MKFS_XFS "mkfs.xfs", "-qK", "-ssize=4096", "-inrext64=0"

bool format_was_interrupted(int fd);

/* GRPC_FAILED_PRECONDITION if the volume has a byte that is neither zero nor an earlier attempt's. */
MUST_CHECK int format_volume(struct call *call, const struct attachment *attachment, int fd,
			     const struct access *access);
/* The same for a header.  `argv` writes it to the file that is added as its last word, and leaves
 * 64 KiB at `manifest_offset` unused. */
MUST_CHECK int format_header(struct call *call, const struct attachment *attachment,
			     char *const *argv, uint64_t manifest_offset);

MUST_CHECK int format_is_zero_from(struct call *call, const struct attachment *attachment,
				   uint64_t offset, bool *ret);

#endif
