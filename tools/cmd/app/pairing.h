/* SPDX-License-Identifier: Apache-2.0 */
/* Applications whose group is paired with one in another cluster's pool; see pairing.c. */
#ifndef TS_APP_PAIRING_H
#define TS_APP_PAIRING_H

#include "tools/cmd/app/group.h"
#include "tools/lib/backup/standby.h"

bool pairing_exists(const struct app_group *g);
bool pairing_is_standby(const struct app_group *g);
struct standby_state pairing_state(const struct app_group *g);
/* The target through which the site's pool pairs all groups, or "". */
const char *pairing_default_target(struct storage_site *site);
/* Like promotion_loss. */
json_t *pairing_loss(const struct app_group *g);
/* Run a request that needs no consent, and refresh the group. */
MUST_CHECK int pairing_run(struct app_group *g, enum standby_action action, const char *step);
/* Make a standby writable.  Consent is needed unless its owner has released it.  `without_target`
 * ends the pairing instead, which always needs consent. */
MUST_CHECK int pairing_take_over(struct app_group *g, const Adm__Failover *consent,
				 bool without_target);

#endif
