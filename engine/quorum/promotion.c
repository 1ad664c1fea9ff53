/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a site may promote a demoted group (rule R14).
 *
 * Under a quorum, compare-and-set lets only one promotion win.  A drained replica that bypasses the
 * quorum can promote itself unseen, so any other site must hear from it first, or be told that it is
 * fenced.  The demoted primary is no rival, because it needs the same check to serve again.
 * tests/model/promotion.pml checks these functions' conditions.
 */
#include "engine/quorum/promotion.h"

#include "engine/base/seeded_bug.h"
#include "engine/quorum/rules.h"

static uint32_t drained_sites(const struct vg_view *v)
{
	uint32_t sites = 0;

	for (uint32_t i = 0; i < v->site_count; i++)
		if ((v->flags & VG_FLAG_SETTLED(i)) != 0)
			sites |= 1u << v->site[i].id;
	return sites;
}

bool promotion_is_confirmed(const struct promotion_facts *f)
{
	return f->whole || !vg_is_demoted(f->view) || !vg_in_isr(f->view, f->self) ||
	       (vg_isr_count(f->view) == 1 && !f->lacks_writes) ||
	       SEEDED_BUG(f->mutant, RULES_MUTANT_PROMOTE_UNCONFIRMED);
}

bool promotion_is_drained(const struct promotion_facts *f)
{
	if (!vg_is_demoted(f->view))
		return false;
	return f->view->primary == f->self ||
	       (f->intact && (drained_sites(f->view) >> f->self & 1u) != 0) ||
	       SEEDED_BUG(f->mutant, RULES_MUTANT_PROMOTE_UNDRAINED);
}

uint32_t promotion_rivals(const struct promotion_facts *f)
{
	uint32_t cleared =
		1u << f->self | 1u << f->view->primary | f->fenced | (f->connected & f->unchanged);

	if (SEEDED_BUG(f->mutant, RULES_MUTANT_PROMOTE_RIVAL))
		return 0;
	return drained_sites(f->view) & f->bypassing & ~cleared;
}
