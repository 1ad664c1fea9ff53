/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a site may promote a demoted group (rule R14).
 *
 * Under a quorum, compare-and-set lets only one promotion win.  A drained replica that bypasses the
 * quorum can promote itself unseen, and may never hear of another promotion.  Any other site must
 * therefore be told that it is fenced, or know that it will refuse.  It refuses if the view on its disk
 * no longer marks it as drained, or marks a site that it must ask in turn.
 * tests/model/promotion.pml checks these functions' conditions.
 */
#include "engine/quorum/rules/promotion.h"

#include "engine/base/seeded_bug.h"
#include "engine/quorum/rules/rules.h"

/* The sites whose bit is set in the series of flags that begins with `first`. */
static uint32_t marked_sites(const struct vg_view *v, uint32_t first)
{
	uint32_t sites = 0;

	for (uint32_t i = 0; i < v->site_count; i++)
		if ((v->flags & first << i) != 0)
			sites |= 1u << i;
	return sites;
}

static uint32_t drained_sites(const struct vg_view *v)
{
	return marked_sites(v, VG_FLAG_SETTLED(0));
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
	       (f->intact && (drained_sites(f->view) & vg_site_mask(f->view, f->self)) != 0) ||
	       SEEDED_BUG(f->mutant, RULES_MUTANT_PROMOTE_UNDRAINED);
}

/* A recall counts only when it has arrived, so a recalled site is still a candidate. */
static uint32_t candidates(const struct promotion_facts *f)
{
	return (drained_sites(f->view) | marked_sites(f->view, VG_FLAG_RECALLED(0))) &
	       f->bypassing &
	       ~(vg_site_mask(f->view, f->self) | vg_site_mask(f->view, f->view->primary) |
		 f->fenced);
}

static bool promotes_itself(const struct promotion_facts *f)
{
	return f->self != f->view->primary && (f->bypassing & vg_site_mask(f->view, f->self)) != 0;
}

/* A replica asks only its own kind before it promotes itself, so every other site must recall it. */
static uint32_t sites_to_recall(const struct promotion_facts *f)
{
	if (promotes_itself(f) || SEEDED_BUG(f->mutant, RULES_MUTANT_PROMOTE_UNRECALLED))
		return 0;
	return candidates(f) & drained_sites(f->view);
}

uint32_t promotion_contenders(const struct promotion_facts *f)
{
	if (!promotes_itself(f) || SEEDED_BUG(f->mutant, RULES_MUTANT_PROMOTE_TOGETHER))
		return 0;
	return candidates(f) & f->promoting;
}

uint32_t promotion_rivals(const struct promotion_facts *f)
{
	uint32_t cleared =
		f->connected & f->informed & ~sites_to_recall(f) & ~promotion_contenders(f);

	return SEEDED_BUG(f->mutant, RULES_MUTANT_PROMOTE_RIVAL) ? 0 : candidates(f) & ~cleared;
}

uint32_t promotion_recall(const struct promotion_facts *f)
{
	uint32_t flags = f->view->flags, sites = sites_to_recall(f);

	for (uint32_t i = 0; i < f->view->site_count; i++)
		if ((sites >> i & 1u) != 0)
			flags = (flags & ~VG_FLAG_SETTLED(i)) | VG_FLAG_RECALLED(i);
	return flags;
}
