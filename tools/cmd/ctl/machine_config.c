/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The configuration of a new site or witness, built from the running cluster.
 *
 * One running site is the model.  Its present file is read over SSH, and the new site gets all settings in
 * it, such as timers and client access, except those that belong to one machine.  Hooks are among these,
 * because they run programs.  The stores get the model's present sizes.  The new site has `join: true` in
 * place of the lists of members, and learns those from the quorum's roster.  Only a successor in a cluster
 * that has no roster keeps the lists.  A witness lists the present voters.  machine_restore.c then corrects
 * a successor's stores and keys.
 */
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/base/version.h"
#include "engine/config/config_table.h"
#include "engine/config/config_tree.h"
#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/machine.h"

#define STORE_BYTES_MIN (64U << 20)
#define STORE_BYTES_DEFAULT (10ULL << 30)
#define WITNESS_STATE "/var/lib/twinshore-witness"

json_t *yaml_tree(struct session *s, const char *text)
{
	return session_keep(s, config_tree_parse(text, strlen(text)));
}

const char *yaml_text(const json_t *tree, const char *section, const char *key)
{
	return member_text(section != NULL ? json_object_get(tree, section) : tree, key);
}

static void print_scalar(FILE *out, const char *text)
{
	static const char plain[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-";

	if (text[0] != '\0' && text[0] != '-' && text[strspn(text, plain)] == '\0' &&
	    strcasecmp(text, "null") != 0) {
		fputs(text, out);
		return;
	}
	fputc('\'', out);
	for (; *text != '\0'; text++)
		fprintf(out, *text == '\'' ? "%c'" : "%c", *text);
	fputc('\'', out);
}

static void print_item(FILE *out, json_t *item)
{
	const char *key, *separator = "{";
	json_t *value;

	json_object_foreach(item, key, value)
	{
		fprintf(out, "%s%s: ", separator, key);
		print_scalar(out, member_text(item, key));
		separator = ", ";
	}
	if (json_is_string(item))
		print_scalar(out, json_string_value(item));
	fputs(json_object_size(item) != 0 ? "}\n" : "\n", out);
}

// NOLINTNEXTLINE(misc-no-recursion): config_tree_parse limits the depth
static void print_tree(FILE *out, json_t *tree, int indent)
{
	const char *key;
	json_t *value;

	json_object_foreach(tree, key, value)
	{
		if (json_is_object(value) && json_object_size(value) == 0)
			continue;
		fprintf(out, "%*s%s:", indent, "", key);
		if (json_is_string(value)) {
			fputc(' ', out);
			print_scalar(out, json_string_value(value));
		}
		fputs(json_is_array(value) && json_array_size(value) == 0 ? " []\n" : "\n", out);
		print_tree(out, value, indent + 2);
		EACH(item, value)
		{
			fprintf(out, "%*s  - ", indent, "");
			print_item(out, item);
		}
	}
}

static void set_text(json_t *object, const char *key, const char *text)
{
	if (text[0] != '\0')
		json_object_set_new(object, key, json_string(text));
}

static json_t *section_of(json_t *tree, const char *key)
{
	if (!json_is_object(json_object_get(tree, key)))
		json_object_set_new(tree, key, json_object());
	return json_object_get(tree, key);
}

json_t *yaml_list(struct session *s, json_t *value)
{
	return json_is_string(value) ? session_keep(s, json_pack("[O]", value)) : value;
}

/* A machine's own host name often resolves to a loopback address, so it is not used for listening. */
const char *listening_host(struct session *s, const char *host)
{
	struct address a;

	return address_parse(machine_address(s, &(struct machine){.host = host}, PORT_NBD), &a) <
				       0 ||
			       !a.numeric || address_may_be_translated(&a)
		       ? "0.0.0.0"
		       : host;
}

static const char *listener(struct session *s, const struct server_plan *plan, const char *host,
			    int port)
{
	return machine_address(s, &(struct machine){.host = listening_host(s, host)},
			       port + plan->machine->port_offset);
}

bool host_is_wildcard(const char *host)
{
	return host[strspn(host, ":.0")] == '\0';
}

/* For a listener of the model in another network: the machine's further address that is most like it. */
static const char *counterpart_host(struct session *s, const struct server_plan *plan,
				    const struct address *a)
{
	const struct machine *m = plan->machine;
	const char *further = words_minus(s, m->addresses, m->host), *best = NULL;
	size_t best_bytes = 0;

	if (same_text(a->host, plan->model->host))
		return m->host;
	if (address_is_loopback(a) || host_is_wildcard(a->host))
		return host_is_wildcard(a->host) && further[0] == '\0' ? m->host : a->host;
	EACH_WORD(s, host, further)
	{
		size_t bytes = 0;

		while (host[bytes] != '\0' && host[bytes] == a->host[bytes])
			bytes++;
		if (best == NULL || bytes > best_bytes) {
			best = host;
			best_bytes = bytes;
		}
	}
	if (best == NULL && m->report == NULL)
		session_warn(
			s,
			"%s also listens at %s; name the address of %s in that network with --address",
			plan->model->name, a->host, m->name);
	return best != NULL ? best : m->host;
}

/* The new machine's counterpart of one of the model's listeners. */
static const char *counterpart(struct session *s, struct server_plan *plan, const char *text,
			       uint16_t default_port)
{
	char complete[ADDRESS_BYTES_MAX + 1];
	struct address a;

	if (text[0] == '\0' || address_complete(text, default_port, true, complete) < 0 ||
	    address_parse(complete, &a) < 0 || a.is_unix)
		return text;
	return listener(s, plan, counterpart_host(s, plan, &a), a.port - plan->model->port_offset);
}

static void move_listeners(struct session *s, struct server_plan *plan, json_t *config)
{
	json_t *nbd = json_object_get(config, "nbd"), *moved = session_keep(s, json_array());

	set_text(config, "admin_listen",
		 counterpart(s, plan, member_text(config, "admin_listen"), PORT_ADMIN));
	EACH(item, yaml_list(s, json_object_get(nbd, "listen")))
	{
		json_t *own = session_keep(
			s, json_string(counterpart(
				   s, plan, json_is_string(item) ? json_string_value(item) : "",
				   PORT_NBD)));
		bool repeated = false;

		EACH(earlier, moved)
		{
			repeated |= json_equal(earlier, own) != 0;
		}
		if (!repeated)
			json_array_append(moved, own);
	}
	if (json_array_size(moved) != 0)
		json_object_set(nbd, "listen", moved);
	EACH_WORD(s, host,
		  plan->former_host == NULL && json_array_size(moved) != 0
			  ? words_minus(s, plan->machine->addresses, plan->machine->host)
			  : "")
	{
		const char *all = session_own(s, json_dumps(moved, 0)),
			   *own = listener(s, plan, host, PORT_NBD);

		if (strstr(all, "\"0.0.0.0:") == NULL &&
		    !host_is_wildcard(listening_host(s, host)) &&
		    strstr(all, TEXT(s, "\"%.*s", (int)(strrchr(own, ':') + 1 - own), own)) == NULL)
			json_array_append_new(moved, json_string(own));
	}
	set_text(section_of(config, "replication"), "listen",
		 listener(s, plan, plan->machine->host, PORT_REPLICATION));
}

static void drop_own_keys(struct session *s, const struct server_plan *plan, json_t *config)
{
	static const struct {
		const char *section, *key;
		bool mention;
	} keys[] = {{NULL, "site"},
		    {NULL, "zone"},
		    {NULL, "join"},
		    {NULL, "store"},
		    {NULL, "stores"},
		    {NULL, "site_files"},
		    {NULL, "protect"},
		    {NULL, "tls"},

		    {NULL, "hooks", true},
		    {NULL, "admin_advertise", true},
		    {NULL, "admin_group", true},
		    {"nbd", "advertise", true},
		    {"nbd", "socket_group", true}};

	for (size_t i = 0; i < ARRAY_COUNT(keys); i++)
		if (json_object_del(keys[i].section != NULL
					    ? json_object_get(config, keys[i].section)
					    : config,
				    keys[i].key) == 0 &&
		    keys[i].mention && (plan->former_host == NULL || plan->machine->report == NULL))
			session_warn(
				s, "%s has the key %s, which is not copied; set it at %s yourself",
				plan->model->name, keys[i].key, plan->machine->name);
	if (yaml_text(config, "webhook", "token_file")[0] != '\0' ||
	    yaml_text(config, "webhook", "ca")[0] != '\0') {
		json_object_del(config, "webhook");
		session_warn(
			s,
			"the webhook of %s needs files, and is not copied; use 'twinshore webhook set'",
			plan->model->name);
	}
}

static json_t *stores_of(struct session *s, struct machine *site)
{
	const json_t *status = cluster_run(s, site, WORDS("status", "--no-cluster"), NULL);
	json_t *stores = json_object_get(status, "stores");

	if (status == NULL || stores != NULL)
		return stores;
	return session_keep(s, json_pack("[O]", json_object_get(status, "store")));
}

int server_plan_add_store(struct session *s, struct server_plan *plan, json_t *paths,
			  const char *path, uint64_t bytes)
{
	const char *size = ctl_next(s->ctl, "--store-size", &(int){0});

	if (strstr(plan->stores, TEXT(s, " %s\n", path)) != NULL)
		return FAIL(&s->error, "usage", "the store %.200s is named twice", path);
	if (path[0] != '/' || strpbrk(path, "\n\"\\%") != NULL || path[strlen(path) - 1] == ' ' ||
	    json_array_append_new(paths, json_string(path)) < 0)
		return FAIL(
			&s->error, "usage",
			"invalid store '%.200s': expected an absolute path without special characters",
			path);
	if (size != NULL && (size_parse(size, &bytes) < 0 || bytes < STORE_BYTES_MIN))
		return FAIL(&s->error, "usage",
			    "invalid --store-size '%.40s': expected a size of at least 64MiB",
			    size);
	if (path_is_device(path))
		bytes = 0;
	else if (bytes == 0)
		return FAIL_HINT(&s->error, "failed",
				 "Pass --store-size, or choose another site with --like.",
				 "cannot tell the size of %s", path);
	plan->stores = TEXT(s, "%s%llu %s\n", plan->stores, (unsigned long long)bytes, path);
	return 0;
}

/* A default store is that of a model or a predecessor, whose disk this machine need not have. */
static int add_store(struct session *s, struct server_plan *plan, json_t *paths, const char *path,
		     uint64_t bytes, bool is_default)
{
	const char *name = device_stable_name(s, plan->machine, path, "");

	if (name != NULL && is_default &&
	    (name[0] == '\0' || (s->output != NULL && plan->former_host == NULL))) {
		path = device_typed_name(s, path);
		name = device_stable_name(s, plan->machine, path, "");
	}
	return name != NULL
		       ? server_plan_add_store(s, plan, paths, name[0] != '\0' ? name : path, bytes)
		       : -1;
}

static bool is_new_site(struct session *s, const char *name)
{
	const char *text;

	for (const char *const *option = WORDS("--site", "--async"); *option != NULL; option++)
		for (int at = 0; (text = ctl_next(s->ctl, *option, &at)) != NULL;)
			if (starts_with(text, TEXT(s, "%s=", name)))
				return true;
	return false;
}

/* `stores` are the default.  --store takes [SITE=]PATH. */
static int plan_stores(struct session *s, struct server_plan *plan, json_t *config, json_t *stores)
{
	const char *path, *own = TEXT(s, "%s=", plan->machine->name);
	json_t *paths = session_keep(s, json_array());
	uint64_t bytes = (uint64_t)member_number(json_array_get(stores, 0), "size");
	bool has_own;
	int rc = 0;

	for (int at = 0; rc == 0 && (path = ctl_next(s->ctl, "--store", &at)) != NULL;)
		if (starts_with(path, own))
			rc = add_store(s, plan, paths, path + strlen(own), bytes, false);
	has_own = json_array_size(paths) != 0;
	for (int at = 0; rc == 0 && (path = ctl_next(s->ctl, "--store", &at)) != NULL;) {
		const char *name = TEXT(s, "%.*s", (int)strcspn(path, "="), path);

		if (path[0] == '/' ? !has_own
				   : !starts_with(path, own) &&
					     (strchr(path, '=') == NULL || !is_new_site(s, name)))
			rc = add_store(s, plan, paths, path, bytes, false);
	}
	if (json_array_size(paths) != 0)
		stores = NULL;
	EACH(store, stores)
	{
		if (rc == 0 && !member_flag(store, "draining"))
			rc = add_store(s, plan, paths, member_text(store, "path"),
				       (uint64_t)member_number(store, "size"), true);
	}
	if (json_array_size(paths) != 1)
		json_object_del(config, "store");
	if (json_array_size(paths) == 1)
		json_object_set(config, "store", json_array_get(paths, 0));
	else
		json_object_set(config, "stores", paths);
	return rc;
}

bool yaml_is_true(const char *text)
{
	return strcasecmp(text, "true") == 0 || strcasecmp(text, "yes") == 0 ||
	       strcasecmp(text, "on") == 0;
}

/* No command reports whether the quorum has a roster, but any change of the sites has created one. */
static bool has_roster(const struct session *s, const struct server_plan *plan)
{
	size_t listed = 0;

	EACH(site, json_object_get(plan->model->config, "sites"))
	{
		if (cluster_site(s, member_text(site, "name")) != NULL)
			listed++;
		else if (!yaml_is_true(member_text(site, "retired")))
			return true;
	}
	return listed != json_array_size(json_object_get(s->status, "sites")) ||
	       yaml_is_true(member_text(plan->model->config, "join")) ||
	       json_array_size(json_object_get(s->quorum, "followers")) != 0 ||
	       member_number(cluster_voter(s, plan->machine->name), "id") > CONFIG_MEMBERS_MAX;
}

/* Positions are ids, so a witness that has come since takes the place of one that has left. */
static void update_members(const struct session *s, json_t *members)
{
	EACH(member, members)
	{
		const char *name = member_text(member, "name");

		EACH(voter, s->lacks_quorum ? NULL : json_object_get(s->quorum, "members"))
		{
			if (cluster_voter(s, name) == NULL && cluster_site(s, name) == NULL &&
			    item_named(members, member_text(voter, "name")) == NULL)
				set_text(member, "name", name = member_text(voter, "name"));
		}
		set_text(member, "address", member_text(cluster_voter(s, name), "address"));
	}
}

/* Without a roster, a site's id is its position in the lists that all sites have. */
static int keep_lists(struct session *s, struct server_plan *plan, json_t *config)
{
	json_t *own = item_named(json_object_get(config, "sites"), plan->machine->name);

	if (own == NULL)
		return FAIL_HINT(
			&s->error, "invalid", "Name one of the cluster's first sites with --like.",
			"cannot configure %s: it takes no part in the quorum, and the file of %s does not list it",
			plan->machine->name, plan->model->name);
	set_text(own, "address", machine_address(s, plan->machine, PORT_REPLICATION));
	update_members(s, json_object_get(json_object_get(config, "quorum"), "members"));
	return 0;
}

/* The quorum may not have the addresses in `moved_sites`, so the new site needs them too, except its own. */
static void keep_moved_sites(const struct machine *m, json_t *config)
{
	json_t *moved = json_object_get(config, "moved_sites");

	for (size_t i = json_array_size(moved); i-- > 0;)
		if (same_text(member_text(json_array_get(moved, i), "name"), m->name))
			json_array_remove(moved, i);
	if (json_array_size(moved) == 0)
		json_object_del(config, "moved_sites");
}

/* A distant site may be unable to receive the leader's call. */
static void list_contacts(struct session *s, const struct server_plan *plan, json_t *quorum)
{
	json_t *contacts = session_keep(s, json_array());

	json_object_del(quorum, "contacts");
	if (!plan->async || !plan->joins)
		return;
	EACH(voter, json_object_get(s->quorum, "members"))
	{
		if (!same_text(member_text(voter, "name"), plan->machine->name) &&
		    member_text(voter, "address")[0] != '\0' &&
		    json_array_size(contacts) < CONFIG_MEMBERS_MAX)
			json_array_append(contacts, json_object_get(voter, "address"));
	}
	if (json_array_size(contacts) != 0)
		json_object_set(quorum, "contacts", contacts);
}

static int build_site(struct session *s, struct server_plan *plan, json_t *config)
{
	json_t *inherited = session_keep(s, json_deep_copy(plan->model->config)), *quorum;
	struct machine *m = plan->machine;
	json_t *stores = stores_of(s, cluster_is_connected(s, plan->model)
					      ? machine_named(s, plan->model->name)
					      : machine_named(s, member_text(s->status, "site")));
	const json_t *listed = item_named(json_object_get(inherited, "sites"), m->name);

	if (stores == NULL || (s->lacks_quorum && json_object_get(inherited, "quorum") == NULL &&
			       restore_quorum(s, plan, inherited) < 0))
		return -1;
	m->is_distant = cluster_site(s, m->name) != NULL &&
			yaml_is_true(member_text(listed, "async")) &&
			cluster_voter(s, m->name) == NULL && cluster_follower(s, m->name) == NULL &&
			item_named(json_object_get(json_object_get(inherited, "quorum"), "members"),
				   m->name) == NULL;
	m->is_distant |= s->lacks_quorum && json_object_get(inherited, "quorum") == NULL;
	set_text(config, "site", m->name);
	set_text(config, "zone", plan->zone);
	plan->joins = !m->is_distant && !s->lacks_quorum &&
		      (cluster_site(s, m->name) == NULL || plan->moved || has_roster(s, plan));
	set_text(config, "join", plan->joins ? "true" : "");
	if (plan_stores(s, plan, config, restore_stores(s, plan, stores)) < 0)
		return -1;
	drop_own_keys(s, plan, inherited);
	json_object_update(config, inherited);
	move_listeners(s, plan, config);
	keep_moved_sites(m, config);
	if (plan->joins) {
		json_object_del(config, "sites");
		json_object_del(json_object_get(config, "quorum"), "members");
	} else if (keep_lists(s, plan, config) < 0) {
		return -1;
	}
	if (m->is_distant) {
		json_object_del(config, "quorum");
		return 0;
	}
	quorum = section_of(config, "quorum");
	if (json_object_get(quorum, "etcd") != NULL) {
		set_text(json_object_get(quorum, "etcd"), "prefix", plan->model->etcd_prefix);
		return 0;
	}
	if (member_text(quorum, "state")[0] == '\0')
		set_text(quorum, "state", "/var/lib/twinshore/quorum");
	list_contacts(s, plan, quorum);
	set_text(quorum, "listen", listener(s, plan, plan->machine->host, PORT_QUORUM));
	return 0;
}

/* The file must list an odd number of members.  The quorum's own list applies once it has admitted us. */
static json_t *list_members(struct session *s, const struct machine *m)
{
	json_t *members = json_array(), *voters = json_object_get(s->quorum, "members");
	json_t *own =
		json_pack("{ssss}", "name", m->name, "address", machine_address(s, m, PORT_QUORUM));
	size_t others = json_array_size(voters) - (cluster_voter(s, m->name) != NULL ? 1 : 0);

	others -= others % 2;
	EACH(voter, voters)
	{
		if (same_text(member_text(voter, "name"), m->name)) {
			json_array_append(members, own);
		} else if (others != 0) {
			others--;
			json_array_append_new(
				members, json_pack("{ssss}", "name", member_text(voter, "name"),
						   "address", member_text(voter, "address")));
		}
	}
	if (cluster_voter(s, m->name) == NULL)
		json_array_append(members, own);
	json_decref(own);
	return members;
}

static void build_witness(struct session *s, struct server_plan *plan, json_t *config)
{
	json_t *quorum;

	set_text(config, "name", plan->machine->name);
	set_text(config, "state", WITNESS_STATE);
	quorum = section_of(config, "quorum");
	set_text(quorum, "listen", listener(s, plan, plan->machine->host, PORT_QUORUM));
	json_object_set_new(quorum, "members", list_members(s, plan->machine));
	for (const char *const *key = WORDS("timers", "log", "metrics", "insecure"); *key != NULL;
	     key++)
		json_object_set_new(config, *key,
				    json_deep_copy(json_object_get(plan->model->config, *key)));
}

/* Derives what the machine must provide from its configuration. */
static int complete_plan(struct session *s, struct server_plan *plan, json_t *config)
{
	char *text = NULL, complete[ADDRESS_BYTES_MAX + 1];
	const struct config_row *row;
	struct address a;
	size_t bytes;
	FILE *out;

	plan->tree = config;
	plan->state =
		yaml_text(config, plan->machine->kind == MACHINE_SITE ? "quorum" : NULL, "state");
	plan->ports = plan->hosts = "";
	for (uint32_t i = 0; (row = config_row_at(i)) != NULL; i++) {
		const char *path = TEXT(s, "%.*s", (int)strcspn(row->path, "["), row->path);

		EACH(item, strstr(path, "listen") != NULL
				   ? yaml_list(s, config_tree_get(config, path))
				   : NULL)
		{
			if (address_complete(json_string_value(item), (uint16_t)row->min, true,
					     complete) < 0 ||
			    address_parse(complete, &a) < 0 || a.is_unix)
				continue;
			plan->ports = TEXT(s, "%s%d\n", plan->ports, a.port);
			plan->hosts =
				words_plus(s, plan->hosts, host_is_wildcard(a.host) ? "" : a.host);
		}
	}
	out = open_memstream(&text, &bytes);
	if (out == NULL)
		return FAIL(&s->error, "no_memory", "out of memory");
	fputs("# Created by 'twinshore machine'. See twinshored.yaml(5).\n", out);
	print_tree(out, config, 0);
	fclose(out);
	plan->config = region_own(&s->memory, text, free);
	return 0;
}

int server_plan_found(struct session *s, struct server_plan *plan, const char *config)
{
	json_t *tree = yaml_tree(s, config);
	json_t *stores = session_keep(s, json_pack("[{sssI}]", "path", member_text(tree, "store"),
						   "size", (json_int_t)STORE_BYTES_DEFAULT));

	plan->stores = plan->mounts = "";
	if (plan->machine->kind == MACHINE_SITE && plan_stores(s, plan, tree, stores) < 0)
		return -1;
	return complete_plan(s, plan, tree);
}

int server_plan_build(struct session *s, struct server_plan *plan)
{
	json_t *config = session_keep(s, json_object()), *tls;
	char complete[ADDRESS_BYTES_MAX + 1];
	struct address address;

	plan->stores = plan->mounts = "";
	if (address_complete(yaml_text(plan->model->config, "replication", "listen"),
			     PORT_REPLICATION, true, complete) == 0 &&
	    address_parse(complete, &address) == 0)
		plan->model->port_offset = address.port - PORT_REPLICATION;
	if (plan->machine->kind == MACHINE_WITNESS)
		build_witness(s, plan, config);
	else if (build_site(s, plan, config) < 0)
		return -1;
	if (plan->machine->kind == MACHINE_WITNESS && s->lacks_quorum &&
	    restore_quorum(s, plan, config) < 0)
		return -1;
	set_text(section_of(config, "metrics"), "listen",
		 counterpart(s, plan, yaml_text(config, "metrics", "listen"), PORT_METRICS));
	tls = section_of(config, "tls");
	set_text(tls, "ca", "/etc/twinshore/ca.pem");
	set_text(tls, "cert", TEXT(s, "/etc/twinshore/%s.pem", plan->machine->name));
	set_text(tls, "key", TEXT(s, "/etc/twinshore/%s.key", plan->machine->name));
	if (ca_read(s, "ca-crl", ".pem")[0] != '\0' || plan->revokes)
		set_text(tls, "crl", "/etc/twinshore/ca-crl.pem");
	restore_keys(s, plan, config);
	return complete_plan(s, plan, config);
}

/* Without SSH, the model's file is a copy.  The cluster still supplies all that it can report. */
static int read_copy(struct session *s, struct machine *model, const char *path)
{
	const json_t *lists;

	machine_take_config(s, model, session_read(s, path));
	model->ca = s->ca_cert;
	model->etcd_prefix = "";
	if (!same_text(member_text(model->config, "site"), model->name))
		return FAIL_HINT(
			&s->error, "not_found",
			"Copy twinshored.yaml from a running site, and name it with --like.",
			"cannot read the configuration of %s from %s", model->name, path);
	lists = cluster_run(s, NULL, WORDS("allow", "list"), NULL);
	EACH(site, json_object_get(lists, "sites"))
	{
		if (same_text(member_text(site, "name"), model->name) &&
		    same_text(member_text(site, "source"), "cluster")) {
			json_object_del(section_of(model->config, "nbd"), "allow");
			set_text(section_of(model->config, "nbd"), "cluster_allow", "required");
		}
	}
	return lists != NULL ? 0 : -1;
}

/* The site with the most space, so that the new one can take any copy; if equal, one in the same zone. */
static struct machine *largest_site(struct session *s, const struct server_plan *plan, bool async)
{
	struct machine *best = NULL;
	int64_t best_score = -1;

	for (struct machine *m = s->machines; m != NULL; m = m->next) {
		const json_t *site = cluster_site(s, m->name);
		int64_t score = same_text(member_text(site, "zone"), plan->zone) ? 1 : 0;

		if (site == NULL || m == plan->machine || !cluster_is_connected(s, m) ||
		    cluster_is_async(s, m->name) != async)
			continue;
		EACH(store, stores_of(s, m))
		{
			score += member_number(store, "size");
		}
		if (score > best_score) {
			best = m;
			best_score = score;
		}
	}
	return best;
}

int server_plan_choose_model(struct session *s, struct server_plan *plan)
{
	const char *like = ctl_next(s->ctl, "--like", &(int){0}), *file = NULL;

	if (like != NULL && !site_name_is_valid(like)) {
		file = like;
		like = member_text(yaml_tree(s, session_read(s, file)), "site");
	}
	if (s->output != NULL && file == NULL)
		return FAIL(
			&s->error, "usage",
			"--output needs --like FILE, with a copy of a running site's twinshored.yaml");
	plan->model = like != NULL && cluster_site(s, like) != NULL ? machine_named(s, like) : NULL;
	if (like == NULL)
		plan->model = largest_site(s, plan, false);
	if (like == NULL && plan->model == NULL)
		plan->model = largest_site(s, plan, true);
	if (plan->model == NULL || (file == NULL && (plan->model == plan->machine ||
						     !cluster_is_connected(s, plan->model))))
		return FAIL_HINT(
			&s->error, "not_found",
			"Name one with --like. 'twinshore status --cluster' lists the sites.",
			"cannot configure %s: %s is not another running site, or its configuration",
			plan->machine->name,
			file != NULL   ? file
			: like != NULL ? like
				       : "the model");
	if (file != NULL) { /* a stand-in, so that the site's own state stays as it is */
		plan->model = memcpy(region_allocate(&s->memory, sizeof(*plan->model)), plan->model,
				     sizeof(*plan->model));
		plan->model->version = TEXT(s, "%s", member_text(cluster_site(s, like), "version"));
	}
	return file != NULL ? read_copy(s, plan->model, file) : machine_identify(s, plan->model);
}
