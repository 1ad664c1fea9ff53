/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first state of a recovered quorum.
 *
 * A survivor's log can lack committed entries and hold uncommitted ones, so none of its views may be
 * acted on.  They become placeholders, which keep each group's name reserved and visible until one
 * of its sites registers it (recovery.c).  Only a deletion that is known to be committed is recorded
 * as one, because that record makes sites erase their replicas.  Any other is listed under the
 * complement of the group's UUID, which keeps its replicas from being served.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/quorum/fsm/fsm_state.h"

struct uuid fsm_unconfirmed_deletion(const struct uuid *vg)
{
	struct uuid mark;

	for (size_t i = 0; i < sizeof(mark.b); i++)
		mark.b[i] = (uint8_t)~vg->b[i];
	return mark;
}

static void delete_unconfirmed(struct fsm *f, const struct uuid *vg)
{
	const struct vg_view mark = {.vg = fsm_unconfirmed_deletion(vg), .flags = VG_FLAG_DELETED};

	fsm_table_remove(f, fsm_table_search(f, vg));
	(void)!fsm_mirror_view(f, &mark); /* a deletion cannot fail */
}

int fsm_apply_unconfirmed(struct fsm *f, const void *entry, uint32_t bytes)
{
	struct roster roster;
	struct vg_cmd *cmds;
	uint64_t seen;
	int count;

	if (fsm_roster_decode(entry, bytes, &seen, &roster) == 0) {
		(void)fsm_roster_apply(f, seen, &roster);
		return 0;
	}
	cmds = malloc(fsm_batch_room(entry, bytes) * sizeof(*cmds));
	count = cmds != NULL ? fsm_batch_decode(entry, bytes, cmds) : -ERR_NOMEM;
	for (int i = 0; i < count; i++) {
		if (cmds[i].kind != VG_DELETE)
			(void)fsm_apply(f, &cmds[i], NULL);
		else if (fsm_check(f, &cmds[i]) == 0)
			delete_unconfirmed(f, &cmds[i].vg);
	}
	free(cmds);
	return count < 0 ? count : 0;
}

void fsm_make_placeholders(struct fsm *f)
{
	for (uint32_t i = 0; i < f->count; i++)
		f->vg[i].flags |= VG_FLAG_PLACEHOLDER;
}
