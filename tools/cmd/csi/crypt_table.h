/* SPDX-License-Identifier: Apache-2.0 */
/* Moving a dm-crypt mapping to another device; see crypt_table.c. */
#ifndef TS_CSI_CRYPT_TABLE_H
#define TS_CSI_CRYPT_TABLE_H

#include "tools/cmd/csi/call.h"
#include "tools/lib/attach/attachment.h"

/*
 * Put the attachment's whole device under the mapping `name`.  GRPC_FAILED_PRECONDITION unless the mapping's
 * UUID contains `uuid`, and GRPC_UNAVAILABLE while the mapping is open.
 */
MUST_CHECK int crypt_table_move(struct call *call, const char *name, const char *uuid,
				const struct attachment *attachment);

#endif
