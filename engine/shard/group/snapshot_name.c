/* SPDX-License-Identifier: Apache-2.0 */
/* Generated snapshot names. */

#include "engine/shard/group/features.h"
#include "engine/store/snapshot.h"
#include <stdio.h>

/* PREFIX-20261127T053900Z or PREFIX-LSN, and -2, -3... while that is taken. */
void request_snapshot_name(struct group *g, const struct snapshot_name_spec *spec,
			   char ret[NAME_BYTES_MAX + 1])
{
	struct replica *replica = replica_find(g->c->store, &g->uuid);
	uint64_t seconds = spec->wall.v / SEC_NS, today = seconds % 86400;
	struct snapshot_info info;
	unsigned year, month, day;
	int n;

	civil_from_days(seconds / 86400, &year, &month, &day);
	if (spec->lsn.v != 0)
		n = snprintf(ret, NAME_BYTES_MAX + 1, "%s-%llu", spec->prefix,
			     (unsigned long long)spec->lsn.v);
	else
		n = snprintf(ret, NAME_BYTES_MAX + 1, "%s-%04u%02u%02uT%02u%02u%02uZ", spec->prefix,
			     year % 10000, month, day, (unsigned)(today / 3600),
			     (unsigned)(today / 60 % 60), (unsigned)(today % 60));
	assert(n > 0 && (uint32_t)n + 8 <= NAME_BYTES_MAX);
	for (uint32_t i = 2; replica_snapshot_by_name(replica, ret, &info) == 0; i++)
		snprintf(ret + n, NAME_BYTES_MAX + 1 - (uint32_t)n, "-%u", i);
}
