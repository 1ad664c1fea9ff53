/* SPDX-License-Identifier: Apache-2.0 */
/* Sites that are connected but cannot be relied on for a copy; see unreliable.c. */
#ifndef TS_CONTROLLER_UNRELIABLE_H
#define TS_CONTROLLER_UNRELIABLE_H

#include "engine/shard/state/group.h"

/* The copy is out of the in-sync set, and its site is sick or flapping. */
bool copy_is_unreliable(const struct group *g, uint32_t site);
/* For how long its site has been flapping; 0: it is not. */
uint64_t copy_flapping_ms(const struct group *g, uint32_t site);
bool link_is_unreliable(const struct conductor *c, const struct conductor_peer *p);
/* Add the sites that should get no new copy. */
void unreliable_sites(const struct conductor *c, struct site_set *sites);

#endif
