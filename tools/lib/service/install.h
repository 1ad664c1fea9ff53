/* SPDX-License-Identifier: Apache-2.0 */
/* Checking that this machine can run a service, and setting up its runner; see install.c. */
#ifndef TS_SERVICE_INSTALL_H
#define TS_SERVICE_INSTALL_H

#include "tools/lib/service/definition.h"

/* Replaces the names of the units and mount points by those that the system uses. */
MUST_CHECK int service_resolve(struct service_definition *d, struct ts_error *error);
/* For a service that this machine does not have yet.  It changes nothing. */
MUST_CHECK int service_check_machine(const struct service_definition *d, struct ts_error *error);

/* Both can be repeated.  The first starts the runner, and the second waits until it has stopped. */
MUST_CHECK int service_install(const struct service_definition *d, struct ts_error *error);
MUST_CHECK int service_stop_runner(const struct service_definition *d, struct ts_error *error);
/* After the runner has stopped. */
MUST_CHECK int service_uninstall(const struct service_definition *d, struct ts_error *error);
bool service_runner_is_active(const struct service_definition *d);

#endif
