/* SPDX-License-Identifier: Apache-2.0 */
/* The check of a drill as a Kubernetes Job. */
#ifndef TS_APP_CHECK_JOB_H
#define TS_APP_CHECK_JOB_H

#include "tools/cmd/app/recovery.h"

/* `template` has the "metadata" and the "spec" of a Job.  A dry run only has the server validate it. */
MUST_CHECK int check_job_run(struct recovery *r, const json_t *template);

#endif
