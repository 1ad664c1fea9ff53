/* SPDX-License-Identifier: Apache-2.0 */
/* The diagnosis of groups and sites from a distance, at any site of the quorum. */
#ifndef TS_DIAGNOSIS_CLUSTER_H
#define TS_DIAGNOSIS_CLUSTER_H

#include "engine/shard/diagnosis/site.h"
#include "engine/shard/state/status.h"

/* What is left of a group none of whose in-sync sites is available.  NULL: no such site. */
struct loss_facts {
	bool awaits_recovery; /* the quorum was recovered, and the group has not resumed */
	const char *fenced;   /* by that recovery */
	const char *holder;   /* has a copy, but is no site of the group */
	const char *running;  /* a site of the group that is not in sync */
	const char *former;   /* unreachable, and may have a copy */
	bool searching;	      /* not every site has said whether it has a copy */
};

struct remote_group_facts {
	const char *name, *primary, *peer;
	const struct vg_config *config;
	const char *self;		     /* the site that answers */
	const struct loss_facts *loss;	     /* NULL: an in-sync site is available */
	const struct group_health *reported; /* by the primary; NULL: it has not answered */
	uint32_t available;		     /* in-sync sites that are connected */
	bool primary_down;
	bool peer_down; /* but still in the in-sync set */
	bool demoted, lacks_copy;
	const char *same_zone, *blocked_move; /* the zone of both copies; the obstacle; or NULL */
};

/* Returns whether the group is being served, as far as is known. */
bool diagnose_remote_group(const struct remote_group_facts *facts, struct diagnosis *ret);
void diagnose_remote_site(const Adm__ClusterSite *site, struct diagnosis *ret);

#endif
