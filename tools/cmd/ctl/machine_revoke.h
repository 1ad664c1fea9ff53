/* SPDX-License-Identifier: Apache-2.0 */
/* The part of `pki publish` and `pki withdraw` that uses SSH; see machine_revoke.c. */
#ifndef TS_CTL_MACHINE_REVOKE_H
#define TS_CTL_MACHINE_REVOKE_H

#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/name_list.h"
#include "tools/lib/client/twinshore.h"

enum witness_action {
	WITNESS_CHECK /* only the names in --ssh */,
	WITNESS_INSTALL,
	WITNESS_WITHDRAW
};

/*
 * If the list in the CA's directory revokes a site, installs or removes it at the witnesses and the known clients.
 * `ret_revoked`, unless NULL, then gets the sites that no member admits once the list is published.
 * 0 and an empty error, or -1 and an error.
 */
MUST_CHECK int revocations_reach_witnesses(struct ctl *ctl, const char *directory,
					   enum witness_action action, bool force,
					   struct name_list *ret_revoked, struct ts_error *error);

#endif
