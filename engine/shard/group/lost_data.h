/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas that have lost data, and their repair; see lost_data.c. */
#ifndef TS_GROUP_LOST_DATA_H
#define TS_GROUP_LOST_DATA_H

#include <stddef.h>

#include "engine/base/types.h"

#define LOSS_NOTICE_NS (500 * MS_NS) /* a damaged site tells its peers this often */

struct group;

/* Whether a live volume at this site has lost data that cannot be repaired in place. */
bool group_has_lost_data(const struct group *g);
/* Of what this site or a peer is known to have lost; 0: nothing. */
uint64_t loss_digest(const struct group *g, uint32_t site);
void loss_note_peer(struct group *g, uint32_t site, uint64_t digest);
/* Another site of the group has data that this one has lost. */
bool loss_site_lacks_data(const struct group *g, uint32_t site);
/* Each of the other in-sync sites has lost data that this one has. */
bool loss_site_is_needed(const struct group *g, uint32_t site);
/* Whether a resync may bring a peer the ranges of lost map pages as unreadable blocks. */
bool loss_may_be_copied(const struct group *g);

void loss_progress(struct group *g);
/* Why the live volumes cannot be repaired, and what to do; NULL if they can, or need not. */
const char *loss_obstacle_text(struct group *g);
/* The site to which only a command would hand this damaged primary's role; 0: none. */
uint32_t loss_switchover_target(struct group *g);
/* This secondary cannot be repaired, because a second copy does not fit. */
bool loss_lacks_space(struct group *g);
/* Whether a volume or snapshot awaits a repair.  Writes `obstacle` only if that cannot proceed. */
bool loss_needs_repair(struct group *g, char *obstacle, size_t bytes);
/* Changes while such a repair makes progress. */
uint64_t loss_repair_bytes(const struct group *g);

#endif
