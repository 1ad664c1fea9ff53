/* SPDX-License-Identifier: Apache-2.0 */
/* The driver's metrics for Prometheus. */
#ifndef TS_CSI_METRICS_H
#define TS_CSI_METRICS_H

#include "tools/cmd/csi/call.h"

/* Serve /metrics at ADDRESS:PORT in a thread of its own.  GRPC_INVALID_ARGUMENT for a bad address. */
MUST_CHECK int metrics_serve(struct call *call, const char *address);

/* Any thread may call these.  `method` must be a constant. */
void metrics_call_began(const char *method);
void metrics_call_ended(const char *method, int status, uint64_t duration_ms);
void metrics_failover_round(bool complete);
void metrics_pod_deleted(bool restart);

#endif
