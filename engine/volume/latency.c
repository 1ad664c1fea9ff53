/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The latency of all clients of a shard.
 *
 * Scrubs and resyncs sum the volumes' histograms periodically and pace themselves by the
 * difference.
 */

#include "engine/volume/io.h"

void times_of_clients(struct conductor *c, struct hist *ret)
{
	hist_init(ret);
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		LIST_FOR_EACH(m, &g->catalog.volumes) {
			const struct volume *v = container_of(m, struct volume, link);

			hist_merge(ret, &v->hist[IO_OP_READ][IO_STAGE_TOTAL]);
			hist_merge(ret, &v->hist[IO_OP_WRITE][IO_STAGE_TOTAL]);
		}
	}
}

bool times_since(struct hist *now, const struct hist *before)
{
	if (now->count < before->count)
		return false;
	for (uint32_t i = 0; i < HIST_BUCKET_COUNT; i++) {
		if (now->buckets[i] < before->buckets[i])
			return false;
		now->buckets[i] -= before->buckets[i];
	}
	now->count -= before->count;
	return true;
}
