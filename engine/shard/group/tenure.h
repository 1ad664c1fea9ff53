/* SPDX-License-Identifier: Apache-2.0 */
/* Binding in-sync membership to one running copy of a store; see tenure.c. */
#ifndef TS_VOLUME_TENURE_H
#define TS_VOLUME_TENURE_H

#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "engine/quorum/rules/membership.h"

struct group;
struct rules_facts;
struct sync_peer;
struct vg_view;

/* Of one group.  The numbers are configuration numbers (vg_view.cfg). */
struct tenure {
	uint64_t earned;	   /* the highest `joined` that can refer to this process */
	uint64_t first;		   /* of the first confirmed view since the start; 0: none yet */
	struct mono_ns moved_at;   /* when the view went beyond `first`; 0: not yet */
	uint64_t unverified_epoch; /* was claimed on the evidence of the local disk alone */
	/* As primary: */
	uint64_t shared; /* another process may have earned this much; 0: nothing to do */
	bool for_peer;	 /* that process is a predecessor of a peer */
	struct mono_ns propose_at;
};

/* What a primary knows about the peer's old process and the one that has replaced it. */
struct tenure_restart {
	bool closed; /* the old one closed its session */
	uint64_t old_lineage, new_lineage;
};

/* The facts for the rules of membership; they borrow the group's view. */
struct membership_facts tenure_membership(const struct group *g);
/* Before `next` replaces the group's view. */
void tenure_view(struct group *g, const struct vg_view *next);
void tenure_epoch_begins(struct group *g, uint32_t former_primary); /* after that */
void tenure_facts(struct group *g, struct rules_facts *f);
/* After each step of the rules. */
void tenure_step(struct group *g);
/* The primary pinged this process while at configuration `cfg`. */
void tenure_pinged(struct group *g, uint64_t cfg);
/* A peer connected from a new process. */
void tenure_peer_restarted(struct group *g, struct sync_peer *p,
			   const struct tenure_restart *restart);
/* Whether the epoch being opened may lack acknowledged writes of another site's epoch (J6). */
bool tenure_is_unverified(const struct group *g, const struct epoch *newest);

#endif
