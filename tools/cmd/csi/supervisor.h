/* SPDX-License-Identifier: Apache-2.0 */
/* The process under which a node's attachments run. */
#ifndef TS_CSI_SUPERVISOR_H
#define TS_CSI_SUPERVISOR_H

#include "tools/cmd/csi/call.h"

/* Listen and supervise in background threads. */
MUST_CHECK int supervisor_start(struct call *call);

/* Have the supervisor attach the volume if it has a state file, and detach it otherwise. */
MUST_CHECK int supervisor_sync(struct call *call, const char *volume);

#endif
