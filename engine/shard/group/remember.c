/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recording a group in the site's own file before acting on it.
 *
 * When a standalone site gains a quorum, only its own file says which groups to register (ops/adopt.c),
 * and an entry counts only if it is no older than the group's floor.  The floor and the answer to a command
 * therefore wait until the file has the view.  Any other site waits likewise for its first entry,
 * without which it could not be promoted after a restart, or register the group with a recovered quorum.  The wait is
 * bounded, because a group must start even if the file refuses it.
 */
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"

#define WAIT_NS (2 * SEC_NS)
#define POLL_NS (2 * MS_NS)
#define RETRY_NS (50 * MS_NS)

bool remember_view(struct group *g)
{
	struct authority *a = g->c->site.authority;
	struct remembering *m = &g->features->remembering;
	const struct vg_view *own, *base;
	uint64_t now = clock_now(g->c->env->clock).v;
	bool is_member = !authority_status(a)->alone && !authority_status(a)->told;

	if (!authority_has_own(a) ||
	    (is_member &&
	     (g->floor.cfg != 0 || SEEDED_BUG(g->c->o.mutant, MEMBERSHIP_MUTANT_FORGET_NEW))))
		return true;
	own = authority_own_view(a, &g->uuid);
	base = authority_base_view(a, &g->uuid);
	if (base == NULL || (own != NULL && (!authority_status(a)->alone || own->cfg >= base->cfg ||
					     (own->flags & VG_FLAG_TAKEN) != 0)))
		return true;
	if (m->cfg != base->cfg)
		*m = (struct remembering){.cfg = base->cfg, .until = {now + WAIT_NS}};
	if (now >= m->until.v)
		return true;
	if (now >= m->write_at.v && !handover_is_sealed(g)) {
		m->write_at.v = now + RETRY_NS;
		(void)!authority_own_put(a, base);
	}
	if (g->eff.next.v > now + POLL_NS)
		g->eff.next.v = now + POLL_NS;
	return false;
}
