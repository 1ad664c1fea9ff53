/* SPDX-License-Identifier: Apache-2.0 */
/* A group's state about other sites, in small arrays keyed by site id; see peer_table.c. */
#ifndef TS_STATE_PEER_TABLE_H
#define TS_STATE_PEER_TABLE_H

#include <stddef.h>

#include "engine/base/site_set.h"
#include "engine/quorum/fsm/view.h"

/* The sites of a view, and two that have left it or are about to join. */
#define GROUP_PEERS_MAX (SITES_MAX + 2u)

/* `table` is an array of structs that begin with `uint32_t site`, which is 0 in a free entry. */
#define PEER_TABLE_SHAPE(table) sizeof(table) / sizeof((table)[0]), sizeof((table)[0])
/* The entry of `site`, or NULL. */
#define PEER_TABLE_FIND(table, site) \
	((typeof(&(table)[0]))peer_table_find(table, PEER_TABLE_SHAPE(table), site))
/* The entry of `site`, zeroed if it is new.  Never NULL for a table of GROUP_PEERS_MAX entries. */
#define PEER_TABLE_TAKE(table, view, site) \
	((typeof(&(table)[0]))peer_table_take(table, PEER_TABLE_SHAPE(table), view, site))

void *peer_table_find(const void *table, size_t count, size_t entry_bytes, uint32_t site);
void *peer_table_take(void *table, size_t count, size_t entry_bytes, const struct vg_view *v,
		      uint32_t site);

/* Remove the sites that are not in the view. */
void site_set_keep_view(struct site_set *s, const struct vg_view *v);

#endif
