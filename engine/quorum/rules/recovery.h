/* SPDX-License-Identifier: Apache-2.0 */
/* Which site resumes a group in a recovered quorum, and when; see recovery.c. */
#ifndef TS_QUORUM_RECOVERY_H
#define TS_QUORUM_RECOVERY_H

#include "engine/quorum/fsm/view.h"
#include "engine/quorum/rules/copy_rank.h"

/* Seeded bugs; they share a selector with enum rules_mutant. */
enum recovery_mutant {
	RECOVERY_MUTANT_FENCED_IS_EMPTY = 3500, /* a fenced site is assumed to have nothing newer */
	RECOVERY_MUTANT_ANY_COPY,		/* copies are not compared */
	RECOVERY_MUTANT_LOW_EPOCH,		/* only the floors that were reported count */
	RECOVERY_MUTANT_UNFORCED,		/* an accepted loss is not recorded as a FORCE */
	RECOVERY_MUTANT_SAME_EPOCH,		/* two recoveries choose the same numbers */
	RECOVERY_MUTANT_IGNORE_NOTED, /* the commit position that members noted is ignored */
	RECOVERY_MUTANT_STAY_BELOW,   /* the floors of another recovery are not outranked */
	RECOVERY_MUTANT_OWN_STATE,    /* R19: the other members' states are ignored */
};

/* These values are sent (proto/repl.md).  The last two break ties, the greater one first. */
enum recovery_flag {
	RECOVERY_CANDIDATE = 1,	 /* an intact synchronous replica, by the site's own view */
	RECOVERY_DAMAGED = 2,	 /* in sync by that view, but it may have lost writes */
	RECOVERY_OPENER = 4,	 /* the site was the primary of its journal's last epoch */
	RECOVERY_HAS_MEMORY = 8, /* with `--ack received`: it has not restarted */
};

#define RECOVERY_TAIL_OPEN UINT64_MAX /* the process holds the epoch, so it has all its writes */

/* What a site has of a group. */
struct recovery_copy {
	uint64_t generation; /* of the quorum that the site follows */
	uint64_t epoch, tail;
	uint64_t floor_epoch, floor_cfg; /* the highest that it has seen; 0: it never took part */
	uint32_t flags;
	struct site_set sites; /* of the view at floor_cfg; empty if the site no longer has that */
};

struct recovery_site {
	uint32_t id;
	bool distant;
	bool fenced; /* and not connected; or removed */
	bool answered;
	struct recovery_copy copy;
};

struct recovery_facts {
	uint32_t self;
	const struct vg_view *view;	   /* the last one that this site has acted on */
	const struct vg_view *placeholder; /* NULL: the quorum has none */
	struct recovery_copy own;
	struct copy_rank noted; /* the last commit position that a member noted, and its primary */
	uint32_t nonce;		/* differs between the starts of a site, even from one image */
	bool serving;		/* with a lease, or needing none */
	bool accepts_loss;
	uint32_t site_count; /* the other sites */
	struct recovery_site sites[CLUSTER_SITES_MAX + SITES_MAX];
	uint32_t mutant;
};

enum recovery_verdict {
	RECOVERY_AWAITS_SITE,
	RECOVERY_NEEDS_CONSENT, /* the site may have, or have had, newer data */
	RECOVERY_ELSEWHERE,	/* the site has a better copy; 0: this one has no usable copy */
	/* With the rest, this site registers the group. */
	RECOVERY_CONTINUE,
	RECOVERY_RESUME,
	RECOVERY_RESUME_WITH_LOSS,
};

struct recovery_decision {
	enum recovery_verdict verdict;
	uint32_t site;
};

struct copy_rank recovery_rank(uint32_t site, const struct recovery_copy *copy);
struct recovery_decision recovery_decide(const struct recovery_facts *f);
/* The view whose name and allow list count.  A group that was deleted but kept has another name. */
const struct vg_view *recovery_newest_view(const struct recovery_facts *f);
/* The view that this site registers, in the process of that incarnation. */
void recovery_view(const struct recovery_facts *f, enum recovery_verdict verdict,
		   uint64_t incarnation, struct vg_view *ret);
/*
 * A site that has followed another recovery of the same quorum can have floors above `view`, and then
 * could never follow it.  If `copy` is such a site's, this gives the view that outranks it.
 */
bool recovery_outrank(const struct vg_view *view, const struct recovery_copy *copy,
		      struct vg_view *ret);

#endif
