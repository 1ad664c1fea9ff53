/* SPDX-License-Identifier: Apache-2.0 */
/* What a node remembers about a staged volume.  The node plugin writes it; the supervisor reads it. */
#ifndef TS_CSI_STAGING_H
#define TS_CSI_STAGING_H

#include "tools/cmd/csi/call.h"
#include "tools/cmd/csi/staging.pb-c.h"
#include "tools/lib/attach/attachment.h"

/* GRPC_NOT_FOUND if the id is malformed or the volume is not staged. */
MUST_CHECK int staging_load(struct call *call, const char *volume, Staging__Volume **ret);
MUST_CHECK int staging_save(struct call *call, const Staging__Volume *staged);
MUST_CHECK int staging_forget(struct call *call, const char *volume);
bool staging_any(struct call *call); /* some volume is staged */

/* The directory for `twinshore attach --state`. */
char *staging_attachments(struct call *call);
/* The volume's attachment, or NULL. */
struct attachment *staging_attachment(struct call *call, const char *volume);

#endif
