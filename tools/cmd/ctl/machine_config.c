/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The configuration of a new site or witness, built from the running cluster.
 *
 * One running site is the model.  Its present file is read over SSH, and the new site gets all settings in
 * it, such as timers and client access, except those that belong to one machine.  Hooks are among these,
 * because they run programs.  The stores get the model's present sizes.  The new site has `join: true` in
 * place of the lists of members, and learns those from the quorum's roster.  Only a successor in a cluster
 * that has no roster keeps the lists.  A witness lists the present voters.
 */
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/base/version.h"
#include "engine/config/config.h"
#include "engine/config/config_yaml.h"
#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/machine.h"

#define DEPTH_MAX 5U
#define STORE_BYTES_MIN (64U << 20)
#define WITNESS_STATE "/var/lib/twinshore-witness"

/* NULL for a null, and for what is nested deeper than any key is. */
// NOLINTNEXTLINE(misc-no-recursion): bounded by DEPTH_MAX
static json_t *convert(yaml_document_t *document, const yaml_node_t *node, uint32_t depth)
{
	struct config_pairs pairs;
	json_t *result;

	if (node == NULL || depth > DEPTH_MAX || config_yaml_is_null(node))
		return NULL;
	if (node->type == YAML_SCALAR_NODE)
		return json_string((const char *)node->data.scalar.value);
	if (node->type == YAML_SEQUENCE_NODE) {
		result = json_array();
		for (const yaml_node_item_t *id = node->data.sequence.items.start;
		     id < node->data.sequence.items.top; id++)
			json_array_append_new(result, convert(document,
							      yaml_document_get_node(document, *id),
							      depth + 1));
		return result;
	}
	if (config_yaml_pairs(document, node, &pairs) != NULL)
		return NULL;
	result = json_object();
	for (uint32_t i = 0; i < pairs.count; i++)
		if (pairs.keys[i]->type == YAML_SCALAR_NODE)
			json_object_set_new(result, (const char *)pairs.keys[i]->data.scalar.value,
					    convert(document, pairs.values[i], depth + 1));
	return result;
}

json_t *yaml_tree(struct session *s, const char *text)
{
	yaml_document_t document;
	yaml_parser_t parser;
	json_t *tree = NULL;

	if (yaml_parser_initialize(&parser) != 0) {
		yaml_parser_set_input_string(&parser, (const unsigned char *)text, strlen(text));
		if (yaml_parser_load(&parser, &document) != 0) {
			tree = session_keep(
				s, convert(&document, yaml_document_get_root_node(&document), 0));
			yaml_document_delete(&document);
		}
		yaml_parser_delete(&parser);
	}
	return json_is_object(tree) ? tree : session_keep(s, json_object());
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

// NOLINTNEXTLINE(misc-no-recursion): bounded by DEPTH_MAX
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

/* A list key also takes a single value. */
static json_t *list_of(struct session *s, json_t *value)
{
	return json_is_string(value) ? session_keep(s, json_pack("[O]", value)) : value;
}

/* A machine's own host name often resolves to a loopback address, so it is not used for listening. */
static const char *listener(struct session *s, struct server_plan *plan, const char *host, int port)
{
	struct machine place = {.host = host, .port_offset = plan->machine->port_offset};
	struct address parsed;

	if (address_parse(machine_address(s, &place, port), &parsed) < 0 || !parsed.numeric ||
	    address_may_be_translated(&parsed))
		place.host = "0.0.0.0";
	plan->ports = TEXT(s, "%s%d\n", plan->ports, port + place.port_offset);
	return machine_address(s, &place, port);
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
	return listener(s, plan,
			address_is_loopback(&a) && !same_text(a.host, plan->model->host)
				? a.host
				: plan->machine->host,
			a.port - plan->model->port_offset);
}

static void move_listeners(struct session *s, struct server_plan *plan, json_t *config)
{
	json_t *nbd = json_object_get(config, "nbd"), *moved = session_keep(s, json_array());

	set_text(config, "admin_listen",
		 counterpart(s, plan, member_text(config, "admin_listen"), PORT_ADMIN));
	EACH(item, list_of(s, json_object_get(nbd, "listen")))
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
		    keys[i].mention)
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

static int add_store(struct session *s, struct server_plan *plan, json_t *paths, const char *path,
		     uint64_t bytes)
{
	const char *size = ctl_next(s->ctl, "--store-size", &(int){0});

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
	if (starts_with(path, "/dev/") && !starts_with(path, "/dev/shm/"))
		bytes = 0;
	else if (bytes == 0)
		return FAIL_HINT(&s->error, "failed",
				 "Pass --store-size, or choose another site with --like.",
				 "cannot tell the size of %s at %s", path, plan->model->name);
	plan->stores = TEXT(s, "%s%llu %s\n", plan->stores, (unsigned long long)bytes, path);
	return 0;
}

static int plan_stores(struct session *s, struct server_plan *plan, json_t *config)
{
	json_t *paths = session_keep(s, json_array()),
	       *stores = stores_of(s, machine_named(s, plan->model->name));
	const char *path;
	int rc = stores != NULL ? 0 : -1;

	for (int at = 0; rc == 0 && (path = ctl_next(s->ctl, "--store", &at)) != NULL;)
		rc = add_store(s, plan, paths, path,
			       (uint64_t)member_number(json_array_get(stores, 0), "size"));
	if (json_array_size(paths) != 0)
		stores = NULL;
	EACH(store, stores)
	{
		if (rc == 0 && !member_flag(store, "draining"))
			rc = add_store(s, plan, paths, member_text(store, "path"),
				       (uint64_t)member_number(store, "size"));
	}
	if (json_array_size(paths) == 1)
		json_object_set(config, "store", json_array_get(paths, 0));
	else
		json_object_set(config, "stores", paths);
	return rc;
}

static bool is_true(const char *text)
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
		else if (!is_true(member_text(site, "retired")))
			return true;
	}
	return listed != json_array_size(json_object_get(s->status, "sites")) ||
	       is_true(member_text(plan->model->config, "join")) ||
	       json_array_size(json_object_get(s->quorum, "followers")) != 0 ||
	       member_number(cluster_voter(s, plan->machine->name), "id") > CONFIG_MEMBERS_MAX;
}

/* Positions are ids, so a witness that has come since takes the place of one that has left. */
static void update_members(const struct session *s, json_t *members)
{
	EACH(member, members)
	{
		const char *name = member_text(member, "name");

		EACH(voter, json_object_get(s->quorum, "members"))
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

/* A distant site may be unable to receive the leader's call.  An older version would reject the key. */
static void list_contacts(struct session *s, const struct server_plan *plan, json_t *quorum)
{
	json_t *contacts = session_keep(s, json_array());

	json_object_del(quorum, "contacts");
	if (!plan->async || !plan->joins || strverscmp(plan->model->version, TWINSHORE_VERSION) < 0)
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
	const json_t *listed = item_named(json_object_get(inherited, "sites"), m->name);

	m->is_distant = cluster_site(s, m->name) != NULL && is_true(member_text(listed, "async")) &&
			cluster_voter(s, m->name) == NULL && cluster_follower(s, m->name) == NULL &&
			item_named(json_object_get(json_object_get(inherited, "quorum"), "members"),
				   m->name) == NULL;
	set_text(config, "site", m->name);
	set_text(config, "zone", plan->zone);
	plan->joins = !m->is_distant &&
		      (cluster_site(s, m->name) == NULL || plan->moved || has_roster(s, plan));
	set_text(config, "join", plan->joins ? "true" : "");
	if (plan_stores(s, plan, config) < 0)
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
	plan->state = member_text(quorum, "state");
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
	set_text(config, "state", plan->state = WITNESS_STATE);
	quorum = section_of(config, "quorum");
	set_text(quorum, "listen", listener(s, plan, plan->machine->host, PORT_QUORUM));
	json_object_set_new(quorum, "members", list_members(s, plan->machine));
	for (const char *const *key = WORDS("timers", "log", "metrics", "insecure"); *key != NULL;
	     key++)
		json_object_set_new(config, *key,
				    json_deep_copy(json_object_get(plan->model->config, *key)));
}

int server_plan_build(struct session *s, struct server_plan *plan)
{
	json_t *config = session_keep(s, json_object()), *tls;
	char *text = NULL, complete[ADDRESS_BYTES_MAX + 1];
	struct address address;
	size_t bytes;
	FILE *out;

	plan->state = plan->ports = plan->stores = "";
	if (address_complete(yaml_text(plan->model->config, "replication", "listen"),
			     PORT_REPLICATION, true, complete) == 0 &&
	    address_parse(complete, &address) == 0)
		plan->model->port_offset = address.port - PORT_REPLICATION;
	if (plan->machine->kind == MACHINE_WITNESS)
		build_witness(s, plan, config);
	else if (build_site(s, plan, config) < 0)
		return -1;
	set_text(section_of(config, "metrics"), "listen",
		 counterpart(s, plan, yaml_text(config, "metrics", "listen"), PORT_METRICS));
	tls = section_of(config, "tls");
	set_text(tls, "ca", "/etc/twinshore/ca.pem");
	set_text(tls, "cert", TEXT(s, "/etc/twinshore/%s.pem", plan->machine->name));
	set_text(tls, "key", TEXT(s, "/etc/twinshore/%s.key", plan->machine->name));
	if (ca_read(s, "ca-crl", ".pem")[0] != '\0' || plan->revokes)
		set_text(tls, "crl", "/etc/twinshore/ca-crl.pem");
	out = open_memstream(&text, &bytes);
	if (out == NULL)
		return FAIL(&s->error, "no_memory", "out of memory");
	fputs("# Created by 'twinshore machine'. See twinshored.yaml(5).\n", out);
	print_tree(out, config, 0);
	fclose(out);
	plan->config = region_own(&s->memory, text, free);
	return 0;
}

/* Without SSH, the model's file is a copy.  The cluster still supplies all that it can report. */
static int read_copy(struct session *s, struct machine *model, const char *path)
{
	const json_t *lists;

	model->config = yaml_tree(s, session_read(s, path));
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
static struct machine *largest_site(struct session *s, const struct server_plan *plan)
{
	struct machine *best = NULL;
	int64_t best_score = -1;

	for (struct machine *m = s->machines; m != NULL; m = m->next) {
		const json_t *site = cluster_site(s, m->name);
		int64_t score = same_text(member_text(site, "zone"), plan->zone) ? 1 : 0;

		if (site == NULL || m == plan->machine || !cluster_is_connected(s, m) ||
		    same_text(member_text(site, "state"), "async"))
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
		plan->model = largest_site(s, plan);
	if (plan->model == NULL || plan->model == plan->machine ||
	    !cluster_is_connected(s, plan->model))
		return FAIL_HINT(
			&s->error, "not_found", "'twinshore status --cluster' lists the sites.",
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
