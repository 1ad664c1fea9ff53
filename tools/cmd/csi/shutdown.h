/* SPDX-License-Identifier: Apache-2.0 */
/* What the supervisor does with its devices when the node shuts down. */
#ifndef TS_CSI_SHUTDOWN_H
#define TS_CSI_SHUTDOWN_H

#include <signal.h>

#include "tools/cmd/csi/call.h"

#define SIGNAL_FROM_INIT SIGINT /* how process 1 of the container passes on a request to stop */

/* For the child of process 1, once it has been asked to stop.  SIGTERM must be blocked and unread. */
void shutdown_finish(struct call *call);

#endif
