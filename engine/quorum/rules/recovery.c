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
 *
 * Two sites can recover the quorum in turn, each with the other fenced.  Neither knows of the other,
 * so each adds an offset of its own to the epoch, cfg and content generation (rule R22).
 */
#include "engine/quorum/rules/recovery.h"

#include <stddef.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/rules/move.h"

/* For each generation: above what a fenced site may have seen, and below a forced promotion. */
#define EPOCH_STEP (VG_GENERATION >> 10)
/* An offset consists of the site, a gap for later epochs, and a nonce for images of one site. */
#define OFFSET_SITES 64U
#define OFFSET_SITE_STEP (1U << 15)
#define OFFSET_NONCES (1U << 14)
#define RIVAL_DISTANCE_MIN 1024U /* a floor that is closer shows a quorum that was rolled back */

static_assert(2ULL * OFFSET_SITES * OFFSET_SITE_STEP <= EPOCH_STEP, "generations do not overlap");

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

struct copy_rank recovery_rank(uint32_t site, const struct recovery_copy *copy)
{
	return (struct copy_rank){.epoch = copy->epoch,
				  .end = copy->tail,
				  .eligible = (copy->flags & RECOVERY_CANDIDATE) != 0,
				  .traits = copy->flags,
				  .cfg = copy->floor_cfg,
				  .site = site};
}

/* The site with the best copy, if that is ahead of ours or could resume the group instead; or 0. */
static uint32_t better_site(const struct recovery_facts *f)
{
	const struct copy_rank own = recovery_rank(f->self, &f->own);
	struct copy_rank best = own;

	FOR_EACH_SITE(s, f)
		if (s->answered && copy_compare(recovery_rank(s->id, &s->copy), best) > COPY_SAME)
			best = recovery_rank(s->id, &s->copy);
	if (best.site == f->self || SEEDED_BUG(f->mutant, RECOVERY_MUTANT_ANY_COPY))
		return 0;
	return best.eligible || copy_compare(best, own) == COPY_AHEAD ? best.site : 0;
}

/* Every copy that answers may be an old image, which only the quorum's members can tell. */
static bool lacks_noted_writes(const struct recovery_facts *f)
{
	return copy_compare(f->noted, recovery_rank(f->self, &f->own)) == COPY_AHEAD &&
	       !SEEDED_BUG(f->mutant, RECOVERY_MUTANT_IGNORE_NOTED);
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
	uint32_t silent = 0, doubtful = lacks_noted_writes(f) ? f->noted.site : 0;

	if (better_site(f) != 0)
		return (struct recovery_decision){RECOVERY_ELSEWHERE, better_site(f)};
	FOR_EACH_SITE(s, f) {
		bool answered = s->answered && s->copy.generation == f->own.generation;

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

static uint64_t step_of(const struct recovery_facts *f)
{
	uint64_t offset = f->self % OFFSET_SITES * OFFSET_SITE_STEP + f->nonce % OFFSET_NONCES;

	return f->own.generation * EPOCH_STEP +
	       (SEEDED_BUG(f->mutant, RECOVERY_MUTANT_SAME_EPOCH) ? 0 : offset);
}

/* The other members rejoin by R6. */
static void leave_alone(struct vg_view *v)
{
	int primary = vg_site_index(v, v->primary);

	assert(primary >= 0);
	for (uint32_t i = 0; i < v->site_count; i++)
		if ((v->isr >> i & 1U) != 0)
			v->site[i].joined = v->cfg;
	v->isr = 1U << primary;
	v->site[primary].joined = 0;
}

bool recovery_outrank(const struct vg_view *view, const struct recovery_copy *copy,
		      struct vg_view *ret)
{
	uint64_t distance = max_u64(sub_or_zero(copy->floor_epoch, view->epoch),
				    sub_or_zero(copy->floor_cfg, view->cfg));

	/* Only an accepted loss permits it, and a promotion without the quorum still wins. */
	if (view->last_forced_epoch == 0 || distance < RIVAL_DISTANCE_MIN ||
	    distance >= VG_GENERATION / 2)
		return false;
	*ret = *view;
	ret->cfg = max_u64(view->cfg, copy->floor_cfg) + 1;
	ret->epoch = ret->last_forced_epoch = max_u64(view->epoch, copy->floor_epoch) + 1;
	leave_alone(ret);
	return true;
}

/* A primary that still serves has acted on every change that took effect. */
const struct vg_view *recovery_newest_view(const struct recovery_facts *f)
{
	return f->placeholder != NULL && f->placeholder->cfg > f->view->cfg && !f->serving
		       ? f->placeholder
		       : f->view;
}

void recovery_view(const struct recovery_facts *f, enum recovery_verdict verdict,
		   uint64_t incarnation, struct vg_view *ret)
{
	const struct recovery_copy top = highest_floors(f);
	uint64_t step = SEEDED_BUG(f->mutant, RECOVERY_MUTANT_LOW_EPOCH) ? 0 : step_of(f);

	assert(verdict >= RECOVERY_CONTINUE && vg_site_index(f->view, f->self) >= 0);
	*ret = *f->view;
	memcpy(ret->name, recovery_newest_view(f)->name, sizeof(ret->name));
	memcpy(ret->config.allow, recovery_newest_view(f)->config.allow, sizeof(ret->config.allow));
	ret->cfg = top.floor_cfg + step + 1;
	if (verdict == RECOVERY_CONTINUE)
		return; /* its epoch is the highest, and its clients stay connected */
	ret->epoch = top.floor_epoch + step + 1;
	ret->primary = f->self;
	ret->primary_incarnation = incarnation;
	leave_alone(ret);
	if (verdict == RECOVERY_RESUME_WITH_LOSS &&
	    !SEEDED_BUG(f->mutant, RECOVERY_MUTANT_UNFORCED)) {
		ret->last_forced_epoch = ret->epoch;
		ret->content_generation += step_of(f);
		ret->flags = (ret->flags & ~VG_FLAG_PLANNED) | VG_FLAG_DATA_LOSS;
	} else if (ret->config.ack == VG_ACK_RECEIVED &&
		   (f->own.flags & RECOVERY_HAS_MEMORY) == 0) {
		ret->content_generation++; /* J14 */
	}
}
