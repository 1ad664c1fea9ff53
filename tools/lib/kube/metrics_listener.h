/* SPDX-License-Identifier: Apache-2.0 */
/* The metrics endpoint of the programs that run in Kubernetes. */
#ifndef TS_KUBE_METRICS_LISTENER_H
#define TS_KUBE_METRICS_LISTENER_H

#include <stdio.h>

#include "engine/base/attr.h"
#include "tools/lib/common/error.h"

struct metrics_page {
	void (*write)(const void *arg, FILE *out); /* called in the listener's thread */
	const void *arg;
};

/* Serve GET /metrics at ADDRESS:PORT until the program ends.  `page` must last as long. */
MUST_CHECK int metrics_listen(const char *address, struct metrics_page *page,
			      struct ts_error *error);

#endif
