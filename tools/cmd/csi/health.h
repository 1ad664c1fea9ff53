/* SPDX-License-Identifier: Apache-2.0 */
/* The health of a group, as volume conditions and csi-addons report it. */
#ifndef TS_CSI_HEALTH_H
#define TS_CSI_HEALTH_H

#include "tools/cmd/csi/pool.h"

enum health {
	HEALTH_GOOD,
	HEALTH_DEGRADED, /* it is served, but a replica is missing or too far behind */
	HEALTH_UNAVAILABLE,
};

/* `served`: the status is that of a primary with its lease. */
enum health health_of(struct call *call, const Adm__Group *status, bool served, char **ret_message);

#endif
