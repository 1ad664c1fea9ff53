/* SPDX-License-Identifier: Apache-2.0 */
/* Wait for long-running work in the daemon.  The functions return 0 or an exit code. */
#ifndef TS_CTL_JOB_H
#define TS_CTL_JOB_H

#include "tools/lib/cli/client.h"

/*
 * Send a scrub, verify or grow request and report its progress until the response arrives.  The
 * default timeout does not apply.
 */
int job_run(struct ctl *ctl, Adm__Request *request, Adm__Response **ret);

/* Send a resync request and wait until the replica has caught up. */
int job_resync(struct ctl *ctl, Adm__Request *request);

#endif
