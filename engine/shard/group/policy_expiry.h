/* SPDX-License-Identifier: Apache-2.0 */
/* Retention of a policy's snapshots at a site in snapshot mode; see policy_expiry.c. */
#ifndef TS_GROUP_POLICY_EXPIRY_H
#define TS_GROUP_POLICY_EXPIRY_H

#include <stdint.h>

struct group;
struct snapshot_info;

/* Find a snapshot that this site should delete.  The group must have a replica. */
bool policy_expiry_find(const struct group *g, struct snapshot_info *ret);
/* Whether the snapshot's policy needs it at this site in snapshot mode. */
bool policy_wants_shipped(const struct group *g, const struct snapshot_info *s, uint32_t site);

#endif
