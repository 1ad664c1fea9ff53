/* SPDX-License-Identifier: Apache-2.0 */
/* The process that runs a service on this machine, or stands by for it; see runner.c. */
#ifndef TS_SERVICE_RUNNER_H
#define TS_SERVICE_RUNNER_H

#include "tools/lib/service/definition.h"

/* Until SIGTERM or SIGINT, after which it stops and releases the service.  An error means that it never began. */
MUST_CHECK int service_run(const struct service_definition *d, struct ts_error *error);

#endif
