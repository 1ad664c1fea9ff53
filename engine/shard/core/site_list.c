/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changing the list of sites while groups are served.
 *
 * Views name sites by number, so a site that any group uses must keep its number and name.  Reports
 * and addresses are kept by index into conductor.peers; a removed site's entry therefore stays in place,
 * disconnected, until an added site reuses it.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/core/private.h"

static const struct conductor_site *find(const struct conductor_site *sites, uint32_t count,
					 uint32_t id)
{
	for (uint32_t i = 0; i < count; i++)
		if (sites[i].id == id)
			return &sites[i];
	return NULL;
}

int conductor_check_sites(const struct conductor *c, const struct conductor_site *sites,
			  uint32_t count, char *text)
{
	for (uint32_t i = 0; i < c->o.site_count; i++) {
		const struct conductor_site *was = &c->site.sites[i],
					    *now = find(sites, count, was->id);
		const struct vg_view *v;

		if (now != NULL && strcmp(now->name, was->name) == 0)
			continue;
		if (was->id == c->o.site || !currency_is_established(c)) {
			snprintf(
				text, REQUEST_TEXT_BYTES, "%s",
				was->id == c->o.site
					? "this site's name or position would change; add new sites at the end"
					: "the quorum has not confirmed yet which sites are in use; retry later");
			return -ERR_IN_USE;
		}
		for (uint32_t k = 0; (v = authority_view_at(c->site.authority, k)) != NULL; k++) {
			if (vg_site_index(v, was->id) < 0)
				continue;
			snprintf(
				text, REQUEST_TEXT_BYTES,
				"%s has a replica of group %s and must keep its position in the list; "
				"first run 'twinshore group set %s --remove %s'",
				was->name, v->name, v->name, was->name);
			return -ERR_IN_USE;
		}
	}
	return 0;
}

void conductor_set_sites(struct conductor *c, struct repl *repl, const struct conductor_site *sites,
			 uint32_t count)
{
	for (uint32_t i = 0; i < c->o.site_count; i++)
		if (find(sites, count, c->site.sites[i].id) == NULL)
			conductor_event(c, EVENT_PEER, NULL, "configured", "removed", 0, 0,
					"site %s was removed from the configuration",
					c->site.sites[i].name);
	for (uint32_t i = 0; i < count; i++) {
		uint32_t slot = 0;

		if (find(c->site.sites, c->o.site_count, sites[i].id) != NULL)
			continue;
		conductor_event(c, EVENT_PEER, NULL, "unknown", "configured", 0, 0,
				"site %s was added to the configuration", sites[i].name);
		if (conductor_peer(c, sites[i].id) != NULL)
			continue;
		while (slot < c->peer_count && find(sites, count, c->peers[slot].site) != NULL)
			slot++;
		c->peer_count += slot == c->peer_count;
		links_init(c, slot, sites[i].id);
		c->endpoints.peers[slot] = (struct site_endpoints){0};
	}
	memcpy(c->site.sites, sites, count * sizeof(*sites));
	c->o.site_count = count;
	c->repl = repl;
	op_wake(&c->op);
}
