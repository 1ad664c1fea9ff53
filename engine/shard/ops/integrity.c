/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of a group's status that concerns its content and not its replication.
 *
 * A group can be in sync and still have unreadable blocks, replicas with different bytes, or volumes that
 * are no prefix of its writes.
 */
#include "engine/shard/ops/private.h"
#include "engine/store/labels.h"

void integrity_status(const struct group *g, struct group_status *s)
{
	struct group_integrity *x = &s->integrity;
	const struct replica *r = group_replica(g);

	if (r == NULL)
		return;
	unreadable_fill(g, x);
	verifies_fill(g, x);
	x->inconsistent = replica_label(r, NULL, LABEL_INCONSISTENT) != NULL;
}
