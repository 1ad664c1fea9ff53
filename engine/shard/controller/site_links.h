/* SPDX-License-Identifier: Apache-2.0 */
/* What each site of the quorum can reach, according to that site; see site_links.c. */
#ifndef TS_CONTROLLER_SITE_LINKS_H
#define TS_CONTROLLER_SITE_LINKS_H

#include "engine/shard/controller/cluster.h"

struct site_links {
	uint32_t site;
	struct quorum_dependence quorum;
	uint8_t peer_count;
	uint16_t peers[CLUSTER_SITES_MAX]; /* with which it has a replication session */
};

/* Ask the sites that have not answered since `since`.  True when none is left. */
bool site_links_refresh(struct conductor *c, struct mono_ns since);
/* False if the site has not answered since `since`.  This site always has. */
bool site_links_of(const struct conductor *c, uint32_t site, struct mono_ns since,
		   struct site_links *ret);
bool site_links_include(const struct site_links *links, uint32_t site);

void site_links_asked(struct conductor *c, const struct link_msg *m, struct cursor *in);
void site_links_answered(struct conductor *c, const struct link_msg *m, struct cursor *in);
void site_links_free(struct conductor *c);

#endif
