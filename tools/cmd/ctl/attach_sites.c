/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites that `attach` knows before it has reached any.
 *
 * The sites in nbd_sites or --site may have been retired long ago.  A new attachment therefore also tries
 * those in the site caches of the user and the machine, and those that other attachments have learned
 * from the same sites.  Its helper adds what it learns to the caches.  The systemd unit cannot write to
 * /etc, so we also read the directory in which it keeps its own copy.
 */
#include "tools/cmd/ctl/attach_sites.h"

#include "tools/cmd/ctl/boot_unit.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/common/site_cache.h"
#include "tools/lib/common/util.h"

void attach_sites_init(struct attach_sites *s, const struct ctl *ctl)
{
	const struct client_config *config = ctl->config;

	memset(s, 0, sizeof(*s));
	client_revocations_path(ctl, NULL, s->learned_crl);
	path_make_absolute(config->path, s->configs[0].path);
	if (!config->is_named && strcmp(config->path, CLIENT_CONFIG_SYSTEM) != 0)
		COPY(s->configs[1].path, CLIENT_CONFIG_SYSTEM);
}

static bool is_given(const struct attachment *a, const char *address)
{
	const char *bare = address + (starts_with(address, "tcp:") ? strlen("tcp:") : 0);

	for (uint32_t i = 0; i < a->site_count; i++)
		if (strcmp(a->sites[i], address) == 0 ||
		    (starts_with(a->sites[i], "tcp:") &&
		     strcmp(a->sites[i] + strlen("tcp:"), bare) == 0))
			return true;
	return false;
}

/* The list is short, so it gets only sites that add an address. */
static void add_sites(struct attachment *a, const struct site_endpoints *sites, size_t count)
{
	for (const struct site_endpoints *site = sites; site < sites + count; site++) {
		int unused = endpoints_find(&a->learned, "");

		if (unused >= 0 && site->nbd[0] != '\0' && !is_given(a, site->nbd) &&
		    endpoints_find(&a->learned, site->name) < 0)
			a->learned.site[unused] = *site;
	}
}

static void add_attachments(const char *folder, struct attachment *a)
{
	struct attachment other;

	for (void *at = NULL; attachment_next(folder, &at, &other);) {
		bool is_related = false;

		for (uint32_t i = 0; i < other.site_count; i++)
			is_related |= !starts_with(other.sites[i], "unix:") &&
				      is_given(a, other.sites[i]);
		if (is_related)
			add_sites(a, other.learned.site, ENDPOINT_SITES_MAX);
	}
}

void attach_sites_recall(struct attach_sites *s, const struct ctl *ctl, bool sites_are_given,
			 const char *folder, struct attachment *a)
{
	const char *source =
		!sites_are_given && ctl->config->nbd_sites != NULL ? ctl->config->path : NULL;
	char source_path[PATH_MAX];
	struct site_cache cache;

	if (s->learned_crl[0] == '\0')
		client_revocations_path(ctl, a->certs, s->learned_crl);
	if (a->no_follow) {
		memset(s->configs, 0, sizeof(s->configs));
		return;
	}
	path_make_absolute(source != NULL ? source : "", source_path);
	for (uint32_t i = 0; i < a->site_count; i++)
		format_into(s->addresses + strlen(s->addresses),
			    sizeof(s->addresses) - strlen(s->addresses), "%s,", a->sites[i]);
	add_attachments(folder, a);
	for (size_t i = 0; i < ARRAY_COUNT(s->configs); i++) {
		s->configs[i].has_sites =
			source != NULL && strcmp(s->configs[i].path, source_path) == 0;
		site_cache_load(s->configs[i].path, s->addresses, s->configs[i].has_sites, &cache);
		add_sites(a, cache.sites, cache.count);
	}
	add_attachments(BOOT_UNIT_CACHE, a);
}

/* A helper knows only some of the sites, so it removes none. */
void attach_sites_remember(const struct attach_sites *s, const struct endpoint_list *learned)
{
	struct site_cache cache;

	for (size_t i = 0; i < ARRAY_COUNT(s->configs); i++) {
		site_cache_load(s->configs[i].path, s->addresses, s->configs[i].has_sites, &cache);
		if (cache.count == 0 && !s->configs[i].has_sites)
			continue;
		for (const struct site_endpoints *site = learned->site;
		     site < learned->site + ENDPOINT_SITES_MAX; site++)
			site_cache_add(&cache, &(struct ts_known_site){site->name, "", site->nbd});
		site_cache_save(&cache, s->configs[i].path, s->addresses);
	}
}
