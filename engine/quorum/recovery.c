/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resuming a group in a recovered quorum (rule R20).
 *
 * The old quorum may have made decisions that no survivor knows.  But a group leaves its sites only
 * through one of them, so we ask those of our view, and of the newest one that any site has seen.
 * If that is unknown, every site is asked.  An answer counts only from the new generation, in
 * which nothing changes until the group is registered.  The longest journal of the newest epoch then
 * has every acknowledged write.  A primary that is still serving needs no answer from a fenced site,
 * because no other site can have claimed its group (S2).  tests/model/recovery.pml checks this.
 */
#include "engine/quorum/recovery.h"

#include <stddef.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/move.h"

/* For each generation: above what a fenced site may have seen, and below a forced promotion. */
#define EPOCH_STEP (VG_GENERATION >> 10)
#define CONTENT_STEP 256U

#define FOR_EACH_SITE(s, f)                                                                    \
	for (const struct recovery_site *(s) = (f)->sites; (s) < (f)->sites + (f)->site_count; \
	     (s)++)

static struct recovery_copy highest_floors(const struct recovery_facts *f)
{
	struct recovery_copy top = f->own;

	FOR_EACH_SITE(s, f) {
		top.floor_epoch = max_u64(top.floor_epoch, s->copy.floor_epoch);
		if (s->copy.floor_cfg > top.floor_cfg ||
		    (s->copy.floor_cfg == top.floor_cfg && top.sites.count == 0))
			top.sites = s->copy.sites;
		top.floor_cfg = max_u64(top.floor_cfg, s->copy.floor_cfg);
	}
	return top;
}

static bool is_better(const struct recovery_facts *f, const struct recovery_site *s)
{
	const struct recovery_copy *other = &s->copy, *own = &f->own;

	if (other->epoch != own->epoch)
		return other->epoch > own->epoch;
	if (other->tail != own->tail)
		return other->tail > own->tail;
	if ((other->flags & RECOVERY_CANDIDATE) == 0)
		return false;
	if (other->flags != own->flags)
		return other->flags > own->flags;
	return other->floor_cfg != own->floor_cfg ? other->floor_cfg > own->floor_cfg
						  : s->id < f->self;
}

static bool has_lost_its_copy(const struct recovery_facts *f, const struct recovery_site *s)
{
	if ((s->copy.flags & RECOVERY_DAMAGED) != 0)
		return s->copy.floor_epoch >= f->own.epoch;
	return s->copy.floor_cfg == 0 && vg_is_sync(f->view, s->id);
}

/* The placeholder exposes survivors that were restored from old images. */
static bool may_have_moved_to(const struct recovery_facts *f, const struct recovery_copy *top,
			      uint32_t site)
{
	if (f->placeholder == NULL || top->sites.count == 0 || site_set_has(&top->sites, site))
		return true;
	return f->placeholder->cfg > top->floor_cfg && vg_site_index(f->placeholder, site) >= 0;
}

struct recovery_decision recovery_decide(const struct recovery_facts *f)
{
	const struct recovery_copy top = highest_floors(f);
	bool serving = f->serving && top.floor_epoch == f->view->epoch;
	uint32_t silent = 0, doubtful = 0;

	FOR_EACH_SITE(s, f) {
		bool answered = s->answered && s->copy.generation == f->own.generation;

		if (s->answered && is_better(f, s) &&
		    !SEEDED_BUG(f->mutant, RECOVERY_MUTANT_ANY_COPY))
			return (struct recovery_decision){RECOVERY_ELSEWHERE, s->id};
		if (s->distant || (vg_site_index(f->view, s->id) < 0 &&
				   (serving || !may_have_moved_to(f, &top, s->id))))
			continue;
		if (!answered && !s->fenced)
			silent = s->id;
		else if (!answered || has_lost_its_copy(f, s))
			doubtful = s->id;
	}
	if ((f->own.flags & RECOVERY_CANDIDATE) == 0)
		return (struct recovery_decision){RECOVERY_ELSEWHERE, 0};
	if (silent != 0)
		return (struct recovery_decision){RECOVERY_AWAITS_SITE, silent};
	if (serving)
		return (struct recovery_decision){RECOVERY_CONTINUE, 0};
	if (doubtful == 0 || SEEDED_BUG(f->mutant, RECOVERY_MUTANT_FENCED_IS_EMPTY))
		return (struct recovery_decision){RECOVERY_RESUME, 0};
	return (struct recovery_decision){
		f->accepts_loss ? RECOVERY_RESUME_WITH_LOSS : RECOVERY_NEEDS_CONSENT, doubtful};
}

void recovery_view(const struct recovery_facts *f, enum recovery_verdict verdict,
		   uint64_t incarnation, struct vg_view *ret)
{
	const struct recovery_copy top = highest_floors(f);
	uint64_t step = SEEDED_BUG(f->mutant, RECOVERY_MUTANT_LOW_EPOCH)
				? 0
				: f->own.generation * EPOCH_STEP;
	int self = vg_site_index(f->view, f->self);

	assert(verdict >= RECOVERY_CONTINUE && self >= 0);
	*ret = *f->view;
	ret->cfg = top.floor_cfg + step + 1;
	if (verdict == RECOVERY_CONTINUE)
		return; /* its epoch is the highest, and its clients stay connected */
	ret->epoch = top.floor_epoch + step + 1;
	ret->primary = f->self;
	ret->primary_incarnation = incarnation;
	for (uint32_t i = 0; i < ret->site_count; i++)
		if ((ret->isr >> i & 1U) != 0)
			ret->site[i].joined = ret->cfg;
	ret->isr = 1U << self;
	ret->site[self].joined = 0;
	if (verdict == RECOVERY_RESUME_WITH_LOSS &&
	    !SEEDED_BUG(f->mutant, RECOVERY_MUTANT_UNFORCED)) {
		ret->last_forced_epoch = ret->epoch;
		ret->content_generation += f->own.generation * CONTENT_STEP;
		ret->flags = (ret->flags & ~VG_FLAG_PLANNED) | VG_FLAG_DATA_LOSS;
	} else if (ret->config.ack == VG_ACK_RECEIVED &&
		   (f->own.flags & RECOVERY_HAS_MEMORY) == 0) {
		ret->content_generation++; /* J14 */
	}
}
