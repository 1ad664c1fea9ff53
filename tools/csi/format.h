/* SPDX-License-Identifier: Apache-2.0 */
/* Creating a filesystem without ever overwriting data.  `fd` is the attachment's open device. */
#ifndef TS_CSI_FORMAT_H
#define TS_CSI_FORMAT_H

#include "tools/attach/attachment.h"
#include "tools/csi/capability.h"

bool format_was_interrupted(int fd);

/* GRPC_FAILED_PRECONDITION if the volume has a byte that is neither zero nor an earlier attempt's. */
MUST_CHECK int format_volume(struct call *call, const struct attachment *attachment, int fd,
			     const struct access *access);

#endif
