/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses of the other machines' web pages. */
#ifndef TS_WEB_PAGE_LINKS_H
#define TS_WEB_PAGE_LINKS_H

#include "engine/config/config.h"

struct page_links {
	struct config_link to[CONFIG_LINKS_MAX + CLUSTER_SITES_MAX + CONFIG_MEMBERS_MAX];
	uint32_t count;
};

void page_links_find(const struct config *config, struct page_links *ret);

#endif
