/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The choice of the checksum for a group's writes.
 *
 * An older version cannot replicate a group that has XXH3 blocks.  A group therefore keeps CRC32C
 * until each of its sites has announced its consent, and while any other site, which could receive a
 * rebuilt copy, is known to withhold it or has not had time to connect.  The first XXH3 record then
 * switches every replica for good, so a later primary continues with XXH3 even if it is alone.
 */
#include "engine/store/checksum.h"

#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/group_io.h"
#include "engine/store/store.h"
#include "proto/repl.h"

#define CONSENT (REPL_FEATURE_XXH3 | REPL_FEATURE_XXH3_START)
#define CONNECT_NS (3 * SEC_NS) /* a running site retries at least once a second */

uint32_t group_xxh3_blocker(const struct group *g)
{
	const struct conductor *c = g->c;
	const struct replica *r = replica_find(c->store, &g->uuid);
	bool starting;

	if (r != NULL && replica_checksum(r) == CHECKSUM_XXH3)
		return 0;
	if (c->o.keep_crc32c || SEEDED_BUG(c->o.store_mutant, STORE_MUTANT_CRC_ONLY))
		return c->o.site;
	starting = clock_now(c->env->clock).v < c->boot.v + CONNECT_NS;
	for (const struct peer_site *p = c->peers; p < c->peers + c->peer_count; p++)
		if (p->features != 0 ? (p->features & CONSENT) != CONSENT
				     : starting || vg_site_index(&g->view, p->site) >= 0)
			return p->site;
	return 0;
}

enum checksum_kind group_checksum(const struct group *g)
{
	return group_xxh3_blocker(g) == 0 ? CHECKSUM_XXH3 : CHECKSUM_CRC32C;
}
