/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings after a change of an allow list; see excluded_clients.c. */
#ifndef TS_CTL_EXCLUDED_CLIENTS_H
#define TS_CTL_EXCLUDED_CLIENTS_H

#include "tools/ctl/ctl.h"

/* Name the connected clients that could not connect again.  `group` "": of all groups. */
void warn_of_excluded_clients(const struct ctl *ctl, const char *group);
/* Name the groups to which the cluster's list does not apply. */
void warn_of_own_allow_lists(const struct ctl *ctl);

#endif
