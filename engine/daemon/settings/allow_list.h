/* SPDX-License-Identifier: Apache-2.0 */
/* The allow list that a site applies to groups without their own; see allow_list.c. */
#ifndef TS_SETTINGS_ALLOW_LIST_H
#define TS_SETTINGS_ALLOW_LIST_H

#include "engine/config/config_access.h"
#include "engine/shard/core/settings_exchange.h"
#include "proto/settings.h"

/* The rest of the buffer is for additions at separated sites, which merge later. */
#define ALLOW_SETTING_BYTES_MAX (CONFIG_ALLOW_LIST_BYTES * 3 / 4)

#define ALLOW_EVERYBODY "0.0.0.0/0,::/0"

struct allow_list {
	char text[CONFIG_ALLOW_LIST_BYTES]; /* as in base/allow.h */
	struct allow_summary summary;
	const char *
		unusable; /* why it admits no TCP client although nobody has asked for that, or NULL */
	bool overrides; /* it comes from the file, and the cluster has a different one */
};

/* `set` may be NULL. */
void allow_list_resolve(const struct config *config, const Adm__Settings *set,
			struct allow_list *ret);
/* For a site without any list: admit everybody except the certificates of the sites and witnesses of `config`. */
void allow_list_refuse_members(const struct config *config, struct allow_list *list);
/* The size of the cluster's list as text. */
size_t allow_list_bytes(const Adm__Settings *set);
/* The setting for the client of an entry.  False if the entry is invalid. */
bool allow_list_setting_name(const char *entry, char ret[SETTING_NAME_BYTES]);

#endif
