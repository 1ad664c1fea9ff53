/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The StatefulSet and the configuration of each site in the roster, and the driver's list of those sites.
 *
 * The chart supplies the StatefulSet as a template, so that its pods are like those of sites.members.  A site
 * is not a pod of a DaemonSet, because `kubectl drain` would ignore that and its budget.
 */
#include "engine/config/config.h"
#include "tools/cmd/operator/nodes.h"
#include "tools/cmd/operator/protection.h"

const char *host_and_port(const char *host, unsigned port)
{
	return strchr(host, ':') != NULL ? format("[%s]:%u", host, port)
					 : format("%s:%u", host, port);
}

static const char *replace(const char *text, const char *word, const char *value)
{
	const char *done = "";

	for (const char *next; (next = strstr(text, word)) != NULL; text = next + strlen(word))
		done = format("%s%.*s%s", done, (int)(next - text), text, value);
	return format("%s%s", done, text);
}

static const char *zone_of_site(const struct pass *p, const json_t *site)
{
	return zone_of(json_object_get(p->nodes, text_at(site, "node")),
		       text_at(p->settings, "zoneLabel"));
}

/* Two copies never share a zone, so the sites of a pool in a single zone must declare none. */
static bool spans_zones(const struct pass *p)
{
	const char *first = "";

	FOR_ITEMS(site, p->sites)
	{
		first = or_else(first, zone_of_site(p, site));
		if (!equal(first, or_else(zone_of_site(p, site), first)))
			return true;
	}
	return false;
}

/* A founder keeps the list with which the quorum began.  The quorum's own list takes precedence. */
static void add_cluster(const struct pass *p, const json_t *site, json_t *config)
{
	json_t *sites = PACK("[]"), *members = PACK("[]");
	const char *own = text_at(site, "address");
	bool is_founder = false;

	FOR_ITEMS(founder, at(p->roster, "founders"))
	{
		const char *name = text_at(founder, "name"), *host = text_at(founder, "address");

		is_founder |= equal(name, text_at(site, "name"));
		json_array_append(sites, PACK("{ss ss}", "name", name, "address",
					      host_and_port(host, PORT_REPLICATION)));
		json_array_append(members, PACK("{ss ss}", "name", name, "address",
						host_and_port(host, PORT_QUORUM)));
	}
	json_object_set(config, "moved_sites", roster_moved_sites(p));
	if (is_founder && !flag(site, "rejoins")) {
		json_object_update(
			config, PACK("{sO s{sO}}", "sites", sites, "quorum", "members", members));
		return;
	}
	set_at(config, "join", json_true());
	set_text(config, "replication.listen", host_and_port(own, PORT_REPLICATION));
	set_text(config, "quorum.listen", host_and_port(own, PORT_QUORUM));
}

static json_t *site_config(const struct pass *p, const json_t *site)
{
	json_t *config = copy_of(at(p->settings, "config"));
	json_t *stores = json_is_true(at(site, "file")) ? PACK("[s]", STORE_FILE) : PACK("[]");
	const char *host = text_at(site, "address");

	json_array_extend(stores, at(site, "devices"));
	json_object_update(config,
			   PACK("{sO sO ss sO s{s[s] ss ss} s{ss} s{ss ss ss}}", "site",
				at(site, "name"), "stores", stores, "site_files", STORE_FILE,
				"admin_listen", at(site, "admin"), "nbd", "listen",
				host_and_port(host, PORT_NBD), "tls", "required", "client_certs",
				"required", "metrics", "listen", host_and_port(host, PORT_METRICS),
				"tls", "ca", CONFIG_DIRECTORY "/ca.crt", "cert",
				CONFIG_DIRECTORY "/tls.crt", "key", CONFIG_DIRECTORY "/tls.key"));
	append_text(at(config, "nbd.listen"), "unix:/run/twinshore/nbd.sock");
	if (is_set(zone_of_site(p, site)) && spans_zones(p))
		set_text(config, "zone", zone_of_site(p, site));
	add_cluster(p, site, config);
	return config;
}

/* A site reads its file only at its next start, which may be that of all sites after a power failure. */
static bool is_valid_config(struct pass *p, const char *text)
{
	SCOPE;
	const char *path = memory_file(text), *cause;
	struct config_error error = {""};

	if (path == NULL ||
	    config_load_copy(path, scope_allocate(sizeof(struct config)), &error) == 0)
		return true;
	cause = strstr(error.text, ": "); /* after the path */
	event_warn(p, "InvalidConfig",
		   format("cannot apply sites.config: %s", cause != NULL ? cause + 2 : error.text));
	return false;
}

static int run_site(struct pass *p, const json_t *site)
{
	const char *name = object_name(p, format("site-%s", text_at(site, "name")));
	const char *text = serialize(at(p->settings, json_array_size(at(site, "devices")) > 0
							     ? "statefulSets.devices"
							     : "statefulSets.file"));
	const char *config = serialize(site_config(p, site));

	text = replace(replace(text, "@SITE@", text_at(site, "name")), "@NODE@",
		       text_at(site, "node"));
	if (is_valid_config(p, config) &&
	    object_ensure(p, "configmaps", name, PACK("{s{ss}}", "data", "config.yaml", config),
			  true) < 0)
		return -1;
	return object_ensure(p, "statefulsets", name, scoped(parse_reply(text, strlen(text))),
			     true);
}

/* The last pool is ours.  Until it has sites, the driver can already use the others. */
static int configure_driver(struct pass *p)
{
	json_t *config = copy_of(at(p->settings, "csi")), *pools = at(config, "pools"),
	       *sites = PACK("[]");
	size_t last = json_array_size(pools) - 1;

	FOR_ITEMS(site, p->sites)
	if (json_is_true(at(site, "joined")) && !json_is_true(at(site, "removing")))
		json_array_append(sites, PACK("{sO sO ss sb}", "name", at(site, "name"), "admin",
					      at(site, "admin"), "nbd",
					      host_and_port(text_at(site, "address"), PORT_NBD),
					      "local", 1));
	json_object_set(json_array_get(pools, last), "sites", sites);
	if (json_array_size(sites) == 0)
		json_array_remove(pools, last);
	else
		json_array_extend(sites, distant_driver_sites(p));
	if (json_array_size(pools) == 0)
		return 0;
	return object_ensure(p, "configmaps", object_name(p, "csi-sites"),
			     PACK("{s{ss}}", "data", "csi.yaml", serialize(config)), true);
}

int workloads_reconcile(struct pass *p)
{
	int rc = 0;

	FOR_ITEMS(site, p->sites)
	if (!json_is_true(at(site, "removing")))
		rc |= run_site(p, site);
	return rc | configure_driver(p);
}
