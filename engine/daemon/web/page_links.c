/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The addresses of the other machines' web pages.
 *
 * Sites do not tell each other where they serve HTTP.  metrics.links states it.  For the rest we assume that a
 * machine is set up like this one: the page is on its host, at our port.  That cannot work on loopback.
 */
#include "engine/daemon/web/page_links.h"

#include <string.h>

#include "engine/config/member_list.h"
#include "engine/os/posix/address.h"

static void guess(const struct config *c, const struct config_place *place, uint16_t port,
		  struct page_links *links)
{
	struct config_link *link = &links->to[links->count];
	struct address a;
	bool ipv6;

	for (uint32_t i = 0; i < links->count; i++)
		if (strcmp(links->to[i].name, place->name) == 0)
			return;
	if (strcmp(place->name, c->name) == 0 || address_parse(place->address, &a) < 0 ||
	    address_is_loopback(&a))
		return;
	ipv6 = strchr(a.host, ':') != NULL;
	memcpy(link->name, place->name, sizeof(link->name));
	snprintf(link->url, sizeof(link->url), "http://%s%s%s:%u/", ipv6 ? "[" : "", a.host,
		 ipv6 ? "]" : "", port);
	links->count++;
}

void page_links_find(const struct config *c, struct page_links *ret)
{
	struct member_list list;
	struct address own;

	memcpy(ret->to, c->links, sizeof(c->links));
	ret->count = c->link_count;
	if (address_parse(c->metrics_listen, &own) < 0 || address_is_loopback(&own))
		return;
	for (uint32_t i = 0; i < c->site_count; i++)
		if (!c->sites[i].retired)
			guess(c, &c->sites[i], own.port, ret);
	member_list_load(c, &list);
	for (uint32_t i = 0; i < list.count; i++)
		guess(c, &list.members[i], own.port, ret);
}
