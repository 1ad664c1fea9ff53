/* SPDX-License-Identifier: Apache-2.0 */
/* Moving a group's primary to a cluster's site, and fencing the nodes of other clusters. */
#ifndef TS_APP_PROMOTION_H
#define TS_APP_PROMOTION_H

#include "tools/cmd/app/slots.h"

/* What promoting the home site would lose: {possible, recovery_point, age_seconds, snapshot}. */
json_t *promotion_loss(struct app_group *g);
const char *loss_text(const json_t *loss);

/* Make the home site the primary.  `consent` has the options of 'twinshore failover'. */
MUST_CHECK int promotion_run(struct app_group *g, Adm__Failover consent);
/* A planned move, asked of the current primary. */
MUST_CHECK int promotion_check_replica(struct app_group *g, const char *site);
MUST_CHECK int promotion_switch(struct app_group *g, const char *site, uint32_t wait_ms);

/* Revoke the holds of this cluster's nodes, or all other holds. */
MUST_CHECK int holders_revoke(struct app_group *g, bool local);

#endif
