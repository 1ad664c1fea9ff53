/* SPDX-License-Identifier: Apache-2.0 */
/* The status of a Recovery, and what is due next; see recovery_progress.c.  Nothing here does I/O. */
#ifndef TS_APP_RECOVERY_PROGRESS_H
#define TS_APP_RECOVERY_PROGRESS_H

#include "tools/cmd/app/recovery_spec.h"
#include "tools/cmd/app/resource.h"

/* One generation of an object at one moment. */
struct reconciliation {
	const json_t *object;
	json_t *status;
	const char *cluster;
	int64_t now_s, interval_s; /* the interval is that of dry runs */
};

/* The status with which to begin or resume the object's present generation. */
json_t *reconcile_begin(const json_t *object, const char *cluster, int64_t now_s);
/* End a run whose deadline is too far ahead, or once was. */
void reconcile_refuse(json_t *status, int64_t now_s);

/* Whether reconcile_select still has an effect. */
bool reconcile_needs_survey(const struct reconciliation *r);
/* Take the applications, as for spec_select.  `outage` says why some may be missing, or is NULL. */
void reconcile_select(const struct reconciliation *r, const json_t *applications,
		      const char *outage);

/* `item` is an element of the status's "namespaces". */
json_t *reconcile_item(const json_t *status, const char *namespace);
enum recovery_step reconcile_due(const struct reconciliation *r, const json_t *item);
/* Take the document of the step's command. */
void reconcile_result(const struct reconciliation *r, json_t *item, enum recovery_step step,
		      const json_t *report);

/* Derive the phase and the conditions from the namespaces. */
void reconcile_summarize(const struct reconciliation *r);
bool reconcile_tracks_protection(const struct reconciliation *r);
/* Set the condition Reprotected from the entries of `app status --json`. */
void reconcile_protection(const struct reconciliation *r, const json_t *entries);

#endif
