/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The disaster is assumed to happen when the drill starts.  The RPO is the age of the recovered state
 * at that time, and the RTO runs from the start of the recovery to the end of the check.
 */
#include "tools/lib/common/rehearsal.h"

#include <sys/param.h>

#include "tools/lib/common/util.h"

int rehearsal_run(struct rehearsal *r, struct ts_error *error)
{
	int64_t disaster_s = wall_s();
	int rc = r->choose != NULL ? r->choose(r, error) : 0;
	uint64_t begun_ns = monotonic_ns();
	struct ts_error cause;

	if (rc == 0)
		rc = r->recover(r, error);
	if (rc == 0)
		rc = r->check(r, error);
	r->rpo_ms = r->lag_ms + 1000 * MAX(0, disaster_s - r->point_s);
	r->rto_ms = (int64_t)((monotonic_ns() - begun_ns) / MS_NS) + 1;
	if (rc == 0)
		rc = r->read(r, error);
	if (rc == 0)
		return r->finish(r, NULL, error);
	cause = *error;
	cause.detail = NULL; /* it does not outlive the next request */
	r->finish(r, &cause, error);
	*error = cause;
	return -1;
}
