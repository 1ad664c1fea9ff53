/* SPDX-License-Identifier: Apache-2.0 */
/* The choice of a group's synchronous sites by the engine's rules. */
#ifndef TS_CSI_SPREAD_H
#define TS_CSI_SPREAD_H

#include "tools/cmd/csi/placement.h"

struct spread {
	const struct preference *preference;
	const char *excluded; /* a site that has another role, or "" */
	uint32_t copies;
};

/* The state of the pool's cluster.  NULL if it leaves no choice, or if no site can describe it. */
const Adm__ClusterReply *spread_survey(struct call *call, const struct pool *pool,
				       const struct preference *preference);
const Adm__ClusterSite *spread_report(const Adm__ClusterReply *cluster, const char *site);

/* Set `primary`, the sync sites and `placed` for placement->pool, or nothing if these rules do not apply to it. */
MUST_CHECK int spread_choose(struct call *call, const Adm__ClusterReply *cluster,
			     const struct spread *spread, struct placement *placement);

bool spread_is_distant(const Adm__ClusterSite *report);
/* Whether a site with this status, which may be NULL, is new or reinstalled and not in the quorum yet. */
bool spread_awaits_admission(const Adm__Quorum *quorum);

#endif
