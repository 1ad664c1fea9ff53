/* SPDX-License-Identifier: Apache-2.0 */
/* The part of `pki publish` that uses SSH; see machine_revoke.c. */
#ifndef TS_CTL_MACHINE_REVOKE_H
#define TS_CTL_MACHINE_REVOKE_H

#include "tools/client/twinshore.h"
#include "tools/ctl/ctl.h"
#include "tools/ctl/name_list.h"

/*
 * If the list in the CA's directory revokes a site, installs it at the witnesses and the known clients.
 * `ret_revoked` then gets the sites that no member admits once the list is published.  0, or -1 and an error.
 */
MUST_CHECK int revocations_reach_witnesses(struct ctl *ctl, const char *directory, bool force,
					   struct name_list *ret_revoked, struct ts_error *error);

#endif
