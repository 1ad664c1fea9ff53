/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The roster: which node runs which site.
 *
 * It is the ConfigMap RELEASE-roster, which outlives the release.  A site is recorded there before anything
 * is created for it.  Its name is never used again, so a node that comes back after its removal starts with
 * an empty directory and cannot be mistaken for its former self.
 *
 *   sites.json      "serial", "founders" (the first quorum, which never changes) and "sites"
 *   clients.json    the allow list that the sites of a new pool have yet to store (companion.c)
 *   SITE.formatted  the site has had a store, so a missing one is a missing disk (startup.c)
 *
 * A site has "name", "node", "address", "admin", "devices", "file" (it has a store in a file) and the flags
 * "joined", "draining" and "removing" of membership.c.  It has "moved" if its address has ever changed, and
 * "restored" if it was found on a disk.  cordon.c and reinstall.c describe their own members.
 */
#include "proto/settings.h"
#include "tools/cmd/operator/nodes.h"

#define ANNOTATION_DEVICES "twinshore/devices"
#define STATEFUL_SET_NAME_BYTES 52u /* leaves room for the revision in a label */
#define SUFFIX_DIGITS 5u
#define STORES_MAX 16u

static json_t *stored_data(const struct pass *p)
{
	return at(object_cached(p, "configmaps", object_name(p, "roster")), "data");
}

int roster_load(struct pass *p)
{
	const char *text = member_text(stored_data(p), ROSTER_KEY);

	p->roster = is_set(text) ? scoped(parse_reply(text, strlen(text)))
				 : PACK("{si s[] s[]}", "serial", 0, "founders", "sites");
	p->sites = p->managed ? at(p->roster, "sites") : at(p->settings, "members");
	FOR_KEYS(key, p->objects)
	if (!is_set(text) && starts_with(key, "statefulsets/"))
		p->sites = NULL;
	if (!json_is_array(p->sites))
		return fail(
			"config",
			"cannot manage the sites: ConfigMap %s is missing or damaged; restore it from a backup",
			object_name(p, "roster"));
	return 0;
}

static bool has_allow_list(const struct pass *p)
{
	const Adm__Response *response =
		p->informant != NULL ? admin_ask(p, p->informant,
						 REQUEST_OF(SETTING_LIST, setting_list,
							    .name = (char *)SETTING_ALLOW),
						 ADM__RESPONSE__BODY_SETTINGS)
				     : NULL;

	return response != NULL && response->settings->n_settings != 0;
}

/* A pool is new if it has no roster and was not found on disks.  Any other may have clients that we do not know. */
static int add_first_clients(struct pass *p, const json_t *old, json_t *data)
{
	const json_t *names;

	if (old != NULL && !has_key(old, CLIENTS_KEY))
		return 0;
	FOR_ITEMS(site, p->sites)
	if (flag(site, "restored"))
		return 0;
	if (has_allow_list(p))
		return 0;
	if (old != NULL)
		return json_object_set(data, CLIENTS_KEY, json_object_get(old, CLIENTS_KEY));
	names = certificates_client_names(p);
	if (names == NULL)
		return -1;
	return json_array_size(names) == 0
		       ? 0
		       : json_object_set_new(data, CLIENTS_KEY, json_string(serialize(names)));
}

static int save(struct pass *p, bool notes_stores)
{
	json_t *data = PACK("{}"), *old = stored_data(p);

	if (p->managed)
		json_object_set_new(data, ROSTER_KEY, json_string(serialize(p->roster)));
	FOR_ITEMS(site, p->sites)
	{
		const char *key = format("%s.formatted", text_at(site, "name"));
		const Adm__ClusterSite *report = site_report(p, text_at(site, "name"));

		if (flag(site, "reinstalling"))
			continue;
		if (has_key(old, key) || flag(site, "restored") ||
		    (notes_stores && report != NULL &&
		     report->state_code != ADM__SITE_STATE__CODE__DOWN))
			json_object_set_new(data, key, json_string("true"));
	}
	if (add_first_clients(p, old, data) < 0)
		return -1;
	if (json_equal(data, old) || (old == NULL && json_object_size(data) == 0))
		return 0;
	drop_at(object_cached(p, "configmaps", object_name(p, "roster")), "metadata",
		"annotations"); /* edited by hand */
	return object_ensure(p, "configmaps", object_name(p, "roster"), PACK("{sO}", "data", data),
			     false);
}

int roster_save(struct pass *p)
{
	return save(p, false);
}

int roster_note_stores(struct pass *p)
{
	return save(p, true);
}

int roster_set_flag(struct pass *p, json_t *site, const char *name, bool value)
{
	set_at(site, name, json_boolean(value));
	return roster_save(p);
}

const char *node_address(const json_t *node)
{
	FOR_ITEMS(address, at(node, "status.addresses"))
	if (equal(text_at(address, "type"), "InternalIP"))
		return text_at(address, "address");
	return "";
}

json_t *node_devices(struct pass *p, const json_t *node)
{
	const json_t *annotation = at(node, "metadata.annotations." ANNOTATION_DEVICES);
	json_t *devices = annotation != NULL ? PACK("[]") : at(p->settings, "devices");
	char *rest = format("%s", text_of(annotation));

	for (const char *path; (path = strsep(&rest, ", \n")) != NULL;) {
		if (!is_set(path))
			continue;
		if (!starts_with(path, "/dev/") || strstr(path, "/..") != NULL ||
		    has_item(devices, scoped(json_string(path))) ||
		    json_array_size(devices) == STORES_MAX - 1) {
			event_record(
				p, "Node", node, true, "InvalidDevices",
				format("cannot use '%.200s' of the annotation " ANNOTATION_DEVICES
				       ": expected up to %u different paths below /dev, separated by commas",
				       path, STORES_MAX - 1));
			return NULL;
		}
		append_text(devices, path);
	}
	return devices;
}

json_t *site_on(const struct pass *p, const char *node)
{
	FOR_ITEMS(site, p->sites)
	if (equal(text_at(site, "node"), node))
		return site;
	return NULL;
}

json_t *roster_site(const struct pass *p, const char *name)
{
	FOR_ITEMS(site, p->sites)
	if (equal(text_at(site, "name"), name))
		return site;
	return NULL;
}

json_t *node_of(const struct pass *p, const json_t *site)
{
	json_t *node = json_object_get(p->nodes, text_at(site, "node"));

	return json_is_object(node) ? node : NULL;
}

static bool has_address(const json_t *node, const char *wanted)
{
	FOR_ITEMS(address, at(node, "status.addresses"))
	if (equal(text_at(address, "address"), wanted))
		return true;
	return false;
}

void roster_place(struct pass *p, json_t *site, const json_t *node)
{
	const char *address = node_address(node);

	set_text(site, "node", text_at(node, "metadata.name"));
	if (!is_set(address) || has_address(node, text_at(site, "address")))
		return;
	event_record(p, "Node", node, false, "AddressChanged",
		     format("site %s moves from %s to %s", text_at(site, "name"),
			    text_at(site, "address"), address));
	set_text(site, "address", address);
	set_text(site, "admin", host_and_port(address, PORT_ADMIN));
	set_at(site, "moved", json_true());
}

json_t *roster_moved_sites(const struct pass *p)
{
	json_t *names = PACK("{}"), *moved = PACK("[]");

	/* A running node may have been given the address of one that is down. */
	FOR_ITEMS(site, p->sites)
	if (flag(site, "moved") &&
	    (!has_key(names, text_at(site, "address")) || is_ready(node_of(p, site))))
		json_object_set(names, text_at(site, "address"), at(site, "name"));
	FOR_KEYS(host, names)
	json_array_append(moved, PACK("{ss ss ss}", "name", member_text(names, host), "address",
				      host_and_port(host, PORT_REPLICATION), "quorum_address",
				      host_and_port(host, PORT_QUORUM)));
	return json_array_size(moved) > 0 ? moved : NULL;
}

/* Until a site has had a store, it can still change between a file and devices. */
static void follow_devices(struct pass *p, json_t *site, const json_t *node)
{
	json_t *devices = node_devices(p, node);

	if (devices == NULL)
		return;
	if (!has_key(stored_data(p), format("%s.formatted", text_at(site, "name"))) &&
	    pod_is_failing(pod_of(p, site)))
		set_at(site, "file", json_boolean(json_array_size(devices) == 0));
	if (json_array_size(devices) > 0 || flag(site, "file"))
		json_object_set(site, "devices", devices);
}

void roster_add(struct pass *p, const json_t *node)
{
	size_t used = strlen(object_name(p, "site-")), bytes;
	const char *name = text_at(node, "metadata.name"), *address = node_address(node), *suffix;
	int64_t serial = number_at(p->roster, "serial") + 1;
	json_t *devices = node_devices(p, node);

	bytes = MIN(SITE_NAME_BYTES_MAX, STATEFUL_SET_NAME_BYTES - used) - SUFFIX_DIGITS - 1;
	suffix = digest_of(format("%s %lld", text_at(p->owner, "metadata.uid"), (long long)serial),
			   SUFFIX_DIGITS);
	set_at(p->roster, "serial", json_integer(serial));
	json_array_append(p->sites,
			  PACK("{ss ss ss ss sO sb}", "name",
			       format("%s-%s", plain_name(name, bytes), suffix), "node", name,
			       "address", address, "admin", host_and_port(address, PORT_ADMIN),
			       "devices", devices, "file", json_array_size(devices) == 0));
}

static bool zone_has_site(const struct pass *p, const json_t *node)
{
	const char *label = text_at(p->settings, "zoneLabel");

	FOR_ITEMS(site, p->sites)
	if (equal(label_at(json_object_get(p->nodes, text_at(site, "node")), label),
		  label_at(node, label)))
		return true;
	return false;
}

/* The first three sites are the voters, so they come from as many zones as possible. */
void roster_found(struct pass *p, const json_t *candidates)
{
	for (int any_zone = 0; any_zone < 2; any_zone++)
		FOR_ITEMS(node, candidates)
	if (json_array_size(p->sites) < QUORUM_SITES &&
	    site_on(p, text_at(node, "metadata.name")) == NULL &&
	    (any_zone || !zone_has_site(p, node)))
		roster_add(p, node);
	FOR_ITEMS(site, p->sites)
	{
		set_at(site, "joined", json_true());
		json_array_append(at(p->roster, "founders"),
				  PACK("{sO sO sb}", "name", at(site, "name"), "address",
				       at(site, "address"), FOUNDER_LIMITED, true));
	}
}

int roster_follow_nodes(struct pass *p)
{
	json_t *node;

	FOR_ITEMS(site, p->sites)
	{
		if (node_get(p, text_at(site, "node"), &node) < 0)
			return -1;
		if (node == NULL)
			continue;
		roster_place(p, site, node);
		follow_devices(p, site, node);
	}
	return roster_save(p);
}
