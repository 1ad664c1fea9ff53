/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of a group's status that concerns its content and not its replication.
 *
 * A group can be in sync and still have unreadable blocks, replicas with different bytes, or volumes that
 * are no prefix of its writes.  Each finding is added to whatever reason the group already has.
 */
#include <inttypes.h>
#include <stdio.h>

#include "engine/base/size.h"
#include "engine/ops/private.h"
#include "engine/store/labels.h"

static void add_reason(struct group_status *s, const char *text)
{
	size_t used = strlen(s->reason);

	s->integrity.is_only_reason |= used == 0;
	(void)snprintf(s->reason + used, sizeof(s->reason) - used, "%s%.300s", used > 0 ? "; " : "",
		       text);
}

void integrity_status(const struct group *g, struct group_status *s)
{
	struct group_integrity *x = &s->integrity;
	const struct replica *r = group_replica(g);
	char text[REQUEST_TEXT_BYTES];

	if (r == NULL)
		return;
	unreadable_fill(g, x);
	verifies_fill(g, x);
	x->inconsistent = replica_label(r, NULL, LABEL_INCONSISTENT) != NULL;
	if (x->inconsistent)
		add_reason(s, "the volumes may be inconsistent, because a corrupt journal has lost "
			      "writes while later ones were kept");
	if (x->replicas_differ)
		add_reason(s, "a deep comparison has found that the replicas differ, and each site "
			      "keeps its version in snapshot " DIFFERENCE_SNAPSHOT);
	if (x->range_count == 0)
		return;
	(void)snprintf(text, sizeof(text),
		       "%s is unreadable at this site, starting at byte %" PRIu64 " of %s/%s%s%s%s",
		       SIZE_SHORT(x->unreadable_bytes), x->ranges[0].offset, g->name,
		       x->ranges[0].volume, x->ranges[0].snapshot[0] != '\0' ? "@" : "",
		       x->ranges[0].snapshot,
		       x->range_count > 1 && x->ranges[x->range_count - 1].snapshot[0] != '\0'
			       ? " (a block counts once for each snapshot that has it)"
			       : "");
	add_reason(s, text);
}
