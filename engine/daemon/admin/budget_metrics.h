/* SPDX-License-Identifier: Apache-2.0 */
/* The samples of the scheduler's windows and queues; see budget_metrics.c. */
#ifndef TS_ADMIN_BUDGET_METRICS_H
#define TS_ADMIN_BUDGET_METRICS_H

#include "engine/daemon/admin/admin_server.h"
#include "engine/daemon/admin/text.h"

/* In the order of metrics.tbl. */
enum budget_metric {
	BUDGET_WINDOW,
	BUDGET_BASE_LATENCY,
	BUDGET_LATENCY,
	BUDGET_IN_FLIGHT,
	BUDGET_WAITING,
	BUDGET_RATE_LIMIT,
	BUDGET_METRIC_COUNT
};

/* Append the samples of each metric to its own text. */
void budget_samples(const struct admin_server *s, const char *const names[BUDGET_METRIC_COUNT],
		    struct text texts[BUDGET_METRIC_COUNT]);

#endif
