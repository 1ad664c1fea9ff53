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

_Static_assert(CLUSTER_SITES_MAX <= 64, "one bit for each site");

static struct site_endpoints *find(struct tsi_redirect *r, const char *name)
{
	for (uint32_t i = 0; i < CLUSTER_SITES_MAX; i++)
		if (strcmp(r->sites[i].name, name) == 0)
			return &r->sites[i];
	return NULL;
}

static bool is_listed(const Adm__Hello *hello, const char *name)
{
	for (size_t i = 0; i < hello->n_sites; i++)
		if (strcmp(hello->sites[i]->name, name) == 0)
			return true;
	return false;
}

/* An address that the sender does not know leaves the remembered one in place. */
void tsi_redirect_learn(struct tsi_redirect *r, const Adm__Hello *hello)
{
	if (hello->n_sites == 0)
		return;
	for (uint32_t i = 0; i < CLUSTER_SITES_MAX; i++)
		if (!is_listed(hello, r->sites[i].name))
			r->sites[i] = (struct site_endpoints){0};
	for (size_t i = 0; i < hello->n_sites; i++) {
		const Adm__SiteAddress *site = hello->sites[i];
		struct site_endpoints *entry = find(r, site->name);
		const char *own =
			strchr(hello->program, ' '); /* an older daemon lists no versions */
		const char *version = i == 0 && own != NULL ? own + 1 : site->version;

		if (entry == NULL)
			entry = find(r, "");
		if (entry == NULL || site->name[0] == '\0')
			continue;
		snprintf(entry->name, sizeof(entry->name), "%s", site->name);
		if (endpoint_text_is_valid(site->admin) && strchr(site->admin, ':') != NULL)
			snprintf(entry->admin, sizeof(entry->admin), "%s", site->admin);
		if (endpoint_text_is_valid(site->nbd))
			snprintf(entry->nbd, sizeof(entry->nbd), "%s", site->nbd);
		if (endpoint_text_is_valid(version))
			snprintf(entry->version, sizeof(entry->version), "%s", version);
	}
	r->learned_ms = tsi_now_ms();
}

bool tsi_redirect_next(const struct tsi_redirect *r, const char *wanted, uint64_t *tried,
		       struct tsi_connection *c)
{
	for (uint32_t i = 0; i < CLUSTER_SITES_MAX; i++) {
		const struct site_endpoints *site = &r->sites[i];
		struct ts_error ignored;

		if ((*tried >> i & 1U) != 0 || site->admin[0] == '\0' ||
		    (wanted[0] != '\0' && strcmp(site->name, wanted) != 0))
			continue;
		*tried |= UINT64_C(1) << i;
		if (c->fd >= 0 && strcmp(c->text, site->admin) == 0)
			return true;
		tsi_disconnect(c);
		if (tsi_parse(c, site->admin, strlen(site->admin), &ignored) == 0)
			return true;
	}
	return false;
}
