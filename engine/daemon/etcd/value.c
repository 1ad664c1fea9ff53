/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/etcd/value.c */
#include "engine/daemon/etcd/value.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/daemon/etcd/base64.h"
#include "engine/quorum/fsm/fsm.h"

#define COMMANDS_MAX 65535

static json_t *site_name(uint32_t id, const struct value_site *sites, uint32_t site_count)
{
	for (uint32_t i = 0; i < site_count; i++)
		if (sites[i].id == id)
			return json_string(sites[i].name);
	return json_sprintf("%u", id); /* one that only follows */
}

/* What people read.  If there is no memory for it the document is not made. */
static bool add_words(json_t *o, const struct vg_view *v, const struct value_site *sites,
		      uint32_t site_count)
{
	json_t *in_sync = json_array();
	bool ok = true;

	for (uint32_t i = 0; i < v->site_count; i++)
		if ((v->isr >> i & 1u) != 0)
			ok = json_array_append_new(
				     in_sync, site_name(v->site[i].id, sites, site_count)) == 0 &&
			     ok;
	ok = json_object_set_new(o, "in_sync", in_sync) == 0 && ok;
	return ok && json_object_set_new(o, "group", json_string(v->name)) == 0 &&
	       json_object_set_new(o, "primary", site_name(v->primary, sites, site_count)) == 0 &&
	       json_object_set_new(o, "epoch", json_integer((json_int_t)v->epoch)) == 0 &&
	       json_object_set_new(o, "cfg", json_integer((json_int_t)v->cfg)) == 0;
}

static char *text_of(json_t *o, bool ok)
{
	char *text = ok ? json_dumps(o, 0) : NULL;

	json_decref(o);
	return text;
}

char *value_group(const struct vg_view *v, const struct value_site *sites, uint32_t site_count)
{
	bool deleted = (v->flags & VG_FLAG_DELETED) != 0;
	uint8_t bytes[FSM_VIEW_BYTES_MAX];
	char *view = base64_encode(bytes, (size_t)fsm_view_encode(v, bytes));
	json_t *o = json_object();
	bool ok = view != NULL &&
		  (deleted ? json_object_set_new(o, "deleted", json_string(v->name)) == 0
			   : add_words(o, v, sites, site_count)) &&
		  json_object_set_new(o, "view", json_string(view)) == 0;

	free(view);
	return text_of(o, ok);
}

/* The bytes of a document's base64 field, to be freed. */
static int read_field(const char *text, size_t bytes, const char *key, char **ret, size_t *ret_bytes)
{
	json_t *o = json_loadb(text, bytes, JSON_REJECT_DUPLICATES, NULL);
	const json_t *field = json_object_get(o, key);
	int rc = !json_is_string(field) ? -ERR_CORRUPT
					: base64_decode(json_string_value(field),
							json_string_length(field), ret, ret_bytes);

	json_decref(o);
	return rc;
}

int value_group_read(const char *text, size_t bytes, struct vg_view *ret)
{
	size_t view_bytes;
	char *data;
	int rc = read_field(text, bytes, "view", &data, &view_bytes);

	if (rc < 0)
		return rc;
	rc = view_bytes > FSM_VIEW_BYTES_MAX ? -ERR_CORRUPT
					     : fsm_view_decode(data, (uint32_t)view_bytes, ret);
	free(data);
	return rc;
}

char *value_site(const struct value_site *site)
{
	json_t *o = json_object();
	bool ok = json_object_set_new(o, "name", json_string(site->name)) == 0 &&
		  json_object_set_new(o, "commands", json_integer(site->commands)) == 0;

	for (uint32_t i = 0; ok && i < SMALL_CLUSTER_SITES && site->addresses[i][0] != '\0'; i++)
		ok = (i != 0 || json_object_set_new(o, "addresses", json_array()) == 0) &&
		     json_array_append_new(json_object_get(o, "addresses"),
					   json_string(site->addresses[i])) == 0;

	return text_of(o, ok);
}

int value_site_read(const char *text, size_t bytes, struct value_site *ret)
{
	json_t *o = json_loadb(text, bytes, JSON_REJECT_DUPLICATES, NULL);
	const json_t *commands = json_object_get(o, "commands");
	const char *name = json_string_value(json_object_get(o, "name"));
	int rc = -ERR_CORRUPT;

	if (name != NULL && site_name_is_valid(name) && json_is_integer(commands) &&
	    json_integer_value(commands) > 0 && json_integer_value(commands) <= COMMANDS_MAX) {
		snprintf(ret->name, sizeof(ret->name), "%s", name);
		ret->commands = (uint32_t)json_integer_value(commands);
		for (uint32_t i = 0; i < SMALL_CLUSTER_SITES; i++) {
			const char *address = json_string_value(
				json_array_get(json_object_get(o, "addresses"), i));

			snprintf(ret->addresses[i], sizeof(ret->addresses[i]), "%s",
				 address != NULL ? address : "");
		}
		rc = 0;
	}
	json_decref(o);
	return rc;
}

char *value_roster(const struct roster *r)
{
	uint8_t bytes[ROSTER_BYTES_MAX];
	char *encoded = base64_encode(bytes, roster_encode(r, bytes));
	json_t *o = json_object(), *ids = json_object();
	bool ok = json_object_set_new(o, "sites", ids) == 0 && encoded != NULL;

	for (uint32_t i = 0; ok && i < r->count; i++)
		ok = json_object_set_new(ids, r->sites[i].name, json_integer(r->sites[i].id)) == 0;
	ok = ok && json_object_set_new(o, "roster", json_string(encoded)) == 0;
	free(encoded);
	return text_of(o, ok);
}

int value_roster_read(const char *text, size_t bytes, struct roster *ret)
{
	char *data;
	int rc = read_field(text, bytes, "roster", &data, &bytes);

	if (rc < 0)
		return rc;
	rc = bytes > ROSTER_BYTES_MAX ? -ERR_CORRUPT : roster_decode(data, (uint32_t)bytes, ret);
	free(data);
	return rc;
}
