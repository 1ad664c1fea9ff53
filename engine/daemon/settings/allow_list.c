/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The allow list that a site applies to groups without their own.
 *
 * It is nbd.allow if the file has that, and otherwise the cluster's list.  Each client of the cluster's
 * list is a setting of its own, so that a change at a site with an outdated set can neither drop nor
 * readmit another client.  Removed clients leave tombstones, so an emptied list still exists and admits
 * nobody.  Sites compare their lists by a digest that ignores order, spelling and local users.
 */
#include "engine/daemon/settings/allow_list.h"

#include <inttypes.h>
#include <stdio.h>

#include "engine/base/crc.h"

#define NOBODY "/" /* matches no client, whereas an empty list would admit all */

static uint64_t client_hash(const char *entry, bool *ret_read_only)
{
	char client[ALLOW_ENTRY_BYTES], canonical[ALLOW_ENTRY_BYTES];

	snprintf(client, sizeof(client), "%s", entry);
	*ret_read_only = allow_strip_read_only(client);
	allow_canonical(client, canonical);
	return crc64(0, canonical, strlen(canonical));
}

bool allow_list_setting_name(const char *entry, char ret[SETTING_NAME_BYTES])
{
	bool read_only;

	snprintf(ret, SETTING_NAME_BYTES, SETTING_ALLOW "%016" PRIx64,
		 client_hash(entry, &read_only));
	return config_access_entry_is_valid(entry);
}

static uint64_t digest_of(const char *list)
{
	uint64_t digest = list[0] == '\0' ? 1 : 2;
	char entry[ALLOW_ENTRY_BYTES];

	while (allow_next(&list, entry)) {
		bool read_only;
		uint64_t hash = client_hash(entry, &read_only);

		if (allow_kind(entry) == ALLOW_NAME || allow_kind(entry) == ALLOW_NETWORK)
			digest += read_only ? ~hash : hash;
	}
	return digest;
}

size_t allow_list_bytes(const Adm__Settings *set)
{
	size_t bytes = 0;

	for (size_t i = 0; i < set->n_settings; i++)
		if (setting_is(set->settings[i], SETTING_ALLOW) && set->settings[i]->n_fields != 0)
			bytes += setting_field(set->settings[i], "document").len + 1;
	return bytes;
}

/* False if the cluster has no list.  A truncated list could lack a restriction, so it is not used. */
static bool join_entries(const Adm__Settings *set, struct allow_list *ret)
{
	bool exists = false;
	size_t used = 0;

	if (allow_list_bytes(set) >= sizeof(ret->text)) {
		ret->unusable = "the cluster's allow list is too long; remove entries";
		return true;
	}
	for (size_t i = 0; i < set->n_settings; i++) {
		ProtobufCBinaryData entry = setting_field(set->settings[i], "document");

		if (!setting_is(set->settings[i], SETTING_ALLOW))
			continue;
		exists = true;
		if (entry.len != 0 && entry.data[0] != '\0')
			used += (size_t)snprintf(ret->text + used, sizeof(ret->text) - used,
						 "%s%.*s", used != 0 ? "," : "", (int)entry.len,
						 entry.data);
	}
	return exists;
}

void allow_list_resolve(const struct config *config, const Adm__Settings *set,
			struct allow_list *ret)
{
	bool exists;

	*ret = (struct allow_list){NOBODY, {ALLOW_SOURCE_CLUSTER}};
	exists = set != NULL && join_entries(set, ret);
	if (config->nbd_allow_count != 0) {
		uint64_t cluster = digest_of(ret->text);

		*ret = (struct allow_list){.summary.source = ALLOW_SOURCE_FILE};
		config_access_list(config, ret->text);
		ret->overrides = exists && digest_of(ret->text) != cluster;
	} else if (!exists && config->nbd_cluster_allow == CONFIG_CLUSTER_ALLOW_REQUIRED) {
		ret->unusable = "this site requires the cluster's allow list, and does not have it";
	} else if (!exists) {
		*ret = (struct allow_list){.summary.source = ALLOW_SOURCE_NONE};
	}
	ret->summary.digest = config_access_has_tcp(config) ? digest_of(ret->text) : 0;
	if (ret->summary.source == ALLOW_SOURCE_NONE && config_access_needs_list(config))
		snprintf(ret->text, sizeof(ret->text), ALLOW_LOOPBACK_ONLY);
}

static_assert((CLUSTER_SITES_MAX + CONFIG_MEMBERS_MAX) * (SITE_NAME_BYTES_MAX + 2) +
			      sizeof(ALLOW_EVERYBODY) <=
		      CONFIG_ALLOW_LIST_BYTES,
	      "the list can refuse every member");

void allow_list_refuse_members(const struct config *config, struct allow_list *list)
{
	size_t used;

	if (list->text[0] != '\0')
		return;
	used = (size_t)snprintf(list->text, sizeof(list->text), ALLOW_EVERYBODY);
	for (uint32_t i = 0; i < config->site_count + config->member_count; i++) {
		const struct config_place *m = i < config->site_count
						       ? &config->sites[i]
						       : &config->members[i - config->site_count];

		used += (size_t)snprintf(list->text + used, sizeof(list->text) - used, ",!%.*s",
					 (int)SITE_NAME_BYTES_MAX, m->name);
	}
}
