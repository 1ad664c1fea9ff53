/* SPDX-License-Identifier: Apache-2.0 */
/* What the checks of `twinshore doctor` share. */
#ifndef TS_CTL_DOCTOR_H
#define TS_CTL_DOCTOR_H

#include "engine/config/config.h"
#include "tools/cmd/ctl/doctor_connect.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"

enum doctor_level { DOCTOR_OK, DOCTOR_WARNING, DOCTOR_ERROR, DOCTOR_LEVELS };

struct doctor {
	const struct ctl *ctl;
	struct config config;
	const char *site; /* that the findings are about, with --cluster; otherwise NULL */
	struct json json;
	uint32_t counts[DOCTOR_LEVELS];
};

/* Report one finding.  `check` is a stable name for scripts. */
PRINTF_LIKE(4, 5)
void doctor_report(struct doctor *d, enum doctor_level level, const char *check, const char *fmt,
		   ...);

/* Report when the certificate of `name` expires. */
void doctor_report_expiry(struct doctor *d, const char *name, uint64_t end_ns);

bool doctor_check_client(struct doctor *d); /* false: this machine is no client */
void doctor_check_host(struct doctor *d);
void doctor_check_mtu(struct doctor *d, const char *name, const char *address);
void doctor_check_peers(struct doctor *d);
void doctor_check_zones(struct doctor *d, struct ctl *ctl, const Adm__Quorum *q);

#endif
