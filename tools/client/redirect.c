/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Following a group to a site whose address the caller did not give.
 *
 * Each site that is reached over TLS lists the others in its Hello.  A handle has one spare connection,
 * which it points at one of them after the caller's addresses have been tried.  That site must present
 * a certificate from the same CA, like any other.
 */
#include "tools/client/redirect.h"

#include <stdio.h>
#include <string.h>

void tsi_redirect_learn(struct tsi_redirect *r, const Adm__Hello *hello)
{
	struct endpoint_list listed = {0};

	if (hello->n_sites == 0)
		return;
	for (size_t i = 0; i < hello->n_sites && i < ENDPOINT_SITES_MAX; i++) {
		const Adm__SiteAddress *site = hello->sites[i];

		snprintf(listed.site[i].name, sizeof(listed.site[i].name), "%s", site->name);
		if (endpoint_text_is_valid(site->admin) && strchr(site->admin, ':') != NULL)
			snprintf(listed.site[i].admin, sizeof(listed.site[i].admin), "%s",
				 site->admin);
	}
	endpoints_merge(&r->sites, &listed, true);
	r->learned_ms = tsi_now_ms();
}

bool tsi_redirect_next(const struct tsi_redirect *r, const char *wanted, uint32_t *tried,
		       struct tsi_connection *c)
{
	for (uint32_t i = 0; i < ENDPOINT_SITES_MAX; i++) {
		const struct site_endpoints *site = &r->sites.site[i];
		struct ts_error ignored;

		if ((*tried >> i & 1U) != 0 || site->admin[0] == '\0' ||
		    (wanted[0] != '\0' && strcmp(site->name, wanted) != 0))
			continue;
		*tried |= 1U << i;
		if (c->fd >= 0 && strcmp(c->text, site->admin) == 0)
			return true;
		tsi_disconnect(c);
		if (tsi_parse(c, site->admin, strlen(site->admin), &ignored) == 0)
			return true;
	}
	return false;
}
