/* SPDX-License-Identifier: Apache-2.0 */
/* Comparison and encoding of block versions; see repl.md, "Repairing a block". */
#include "proto/block_version.h"

bool block_versions_overlap(const struct block_version *a, const struct block_version *b)
{
	return block_version_is_known(a) && block_version_is_known(b) &&
	       uuid_equal(&a->volume, &b->volume) &&
	       a->content_generation == b->content_generation && a->first.v <= b->last.v &&
	       b->first.v <= a->last.v;
}

void block_version_put(struct cursor *c, const struct block_version *v)
{
	put_bytes(c, v->volume.b, sizeof(v->volume.b));
	put_u64(c, v->content_generation);
	put_u64(c, v->first.v);
	put_u64(c, v->last.v);
	put_u64(c, v->epoch.number);
	put_u64(c, v->epoch.incarnation);
	put_u32(c, v->epoch.site);
}

struct block_version block_version_get(struct cursor *c)
{
	struct block_version v = {0};

	get_bytes(c, v.volume.b, sizeof(v.volume.b));
	v.content_generation = get_u64(c);
	v.first.v = get_u64(c);
	v.last.v = get_u64(c);
	v.epoch.number = get_u64(c);
	v.epoch.incarnation = get_u64(c);
	v.epoch.site = get_u32(c);
	return v;
}
