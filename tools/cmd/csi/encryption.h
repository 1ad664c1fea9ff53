/* SPDX-License-Identifier: Apache-2.0 */
/* Staging an encrypted volume. */
#ifndef TS_CSI_ENCRYPTION_H
#define TS_CSI_ENCRYPTION_H

#include "tools/cmd/csi/capability.h"
#include "tools/cmd/csi/luks.h"

/* GRPC_INVALID_ARGUMENT for an access that an encrypted volume does not support. */
MUST_CHECK int encryption_check_access(struct call *call, const struct access *access);

/* Map the volume at luks_device.  With `may_format`, an empty one gets a header and a filesystem. */
MUST_CHECK int encryption_open(struct call *call, const struct attachment *attachment,
			       struct pairs secrets, const struct access *access, bool may_format);

#endif
