/* SPDX-License-Identifier: Apache-2.0 */
/* What the Protection and Recovery objects have in common.  Nothing here does I/O. */
#ifndef TS_APP_RESOURCE_H
#define TS_APP_RESOURCE_H

#include <stdio.h>

#include "tools/lib/kube/document.h"

#define RESOURCE_VERSION "app.twinshore/v1alpha1"
#define PROTECTIONS_PATH "/apis/" RESOURCE_VERSION "/protections"
#define RECOVERIES_PATH "/apis/" RESOURCE_VERSION "/recoveries"

struct condition {
	const char *type;
	bool holds;
	const char *reason, *message;
};

/* Add or replace a condition, for the status's observedGeneration.  Its time changes with its truth. */
void condition_set(json_t *status, struct condition condition, int64_t now_s);
void condition_remove(json_t *status, const char *type);
json_t *condition_find(const json_t *status, const char *type);
bool condition_holds(const json_t *status, const char *type);

/* The metrics of two arrays of objects, in the text format of Prometheus. */
void resource_metrics(FILE *out, const json_t *protections, const json_t *recoveries);

#endif
