/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Making a successor like its predecessor, instead of like the model.
 *
 * The addresses come from the old certificate.  The stores and keys come from the site's report, which any site could have
 * written.  Each fact that the model, the command line or the signed record does not bear out is therefore a claim, which
 * the administrator confirms.  A script that does not is refused only if a claim is essential, like the path of a
 * store.  Otherwise it gets the model's values.
 */
#include <stdlib.h>
#include <strings.h>

#include "engine/config/config_table.h"
#include "engine/config/config_tree.h"
#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/machine.h"

#define ESSENTIAL_KEYS \
	"site_files admin_listen admin_advertise nbd.listen nbd.advertise nbd.tls nbd.client_certs"

void restore_claim(struct session *s, struct server_plan *plan, bool essential, const char *text)
{
	plan->claims = TEXT(s, "%s%s\n", plan->claims != NULL ? plan->claims : "", text);
	plan->needs_claims |= essential;
}

/* An IPv6 address has many spellings. */
static bool same_host(struct session *s, const char *a, const char *b)
{
	return strcasecmp(a, b) == 0 || (strchr(a, ':') != NULL && strchr(b, ':') != NULL &&
					 same_text(host_in_hex(s, a), host_in_hex(s, b)));
}

static void drop_address(struct session *s, struct machine *m, const char *host)
{
	EACH_WORD(s, word, m->addresses)
	{
		if (same_host(s, word, host))
			m->addresses = words_minus(s, m->addresses, word);
	}
}

int restore_addresses(struct session *s, struct server_plan *plan)
{
	struct machine *m = plan->machine;
	const char *text;

	drop_address(s, m, plan->former_host != NULL ? plan->former_host : "");
	m->addresses = words_plus(s, m->host, m->addresses);
	for (int at = 0; (text = ctl_next(s->ctl, "--address", &at)) != NULL;) {
		const char *host = strchr(text, '=') != NULL ? strchr(text, '=') + 1 : text;
		char full[ADDRESS_BYTES_MAX + 1];
		struct address a;

		if (!address_of_peer(host, PORT_NBD, full, &a) || !same_text(a.host, host) ||
		    host[0] == '-')
			return FAIL(
				&s->error, "usage",
				"invalid --address '%.80s': expected [OLD=]HOST, without a port",
				text);
		drop_address(s, m, TEXT(s, "%.*s", (int)strcspn(text, "="), text));
		m->addresses = words_plus(s, m->addresses, host);
	}
	return 0;
}

static const char *successor_host(struct session *s, const struct server_plan *plan,
				  const char *host)
{
	const char *text;

	for (int at = 0; (text = ctl_next(s->ctl, "--address", &at)) != NULL;)
		if (strchr(text, '=') != NULL &&
		    same_host(s, TEXT(s, "%.*s", (int)strcspn(text, "="), text), host))
			return strchr(text, '=') + 1;
	return same_host(s, host, plan->former_host) ? plan->machine->host : host;
}

static bool parse_listener(const char *text, uint16_t port, struct address *ret)
{
	char complete[ADDRESS_BYTES_MAX + 1];

	return address_complete(text, port, true, complete) == 0 &&
	       address_parse(complete, ret) == 0 && !ret->is_unix;
}

/* By how much a new address moves the ports. */
static int port_shift(const struct server_plan *plan)
{
	struct address a;

	if (!plan->moved ||
	    !parse_listener(yaml_text(plan->machine->report, "config", "replication.listen"),
			    PORT_REPLICATION, &a))
		return 0;
	return PORT_REPLICATION + plan->machine->port_offset - a.port;
}

/* The values of a key as a list, with addresses in one spelling, and at the successor's place if `moves`. */
static json_t *values_of(struct session *s, const struct server_plan *plan,
			 const struct config_row *row, json_t *value, bool moves)
{
	json_t *values = session_keep(s, json_array());

	EACH(item, yaml_list(s, value))
	{
		const char *text = json_is_string(item) ? json_string_value(item) : "";
		struct address a;

		if (row->type == CONFIG_TYPE_ADDRESS &&
		    parse_listener(text, (uint16_t)row->min, &a)) {
			struct machine place = {.host = moves ? successor_host(s, plan, a.host)
							      : a.host,
						.port_offset = moves ? port_shift(plan) : 0};

			if (!same_text(place.host, a.host) && strstr(row->path, "listen") != NULL)
				place.host = listening_host(s, place.host);
			text = machine_address(s, &place, a.port);
		}
		json_array_append_new(values, json_string(text));
	}
	return values;
}

static const char *shown(struct session *s, const struct config_row *row, json_t *values)
{
	const char *text = "";

	EACH(item, values)
	{
		text = TEXT(s, "%s%s%s", text, text[0] != '\0' ? ", " : "",
			    json_string_value(item));
	}
	return text[0] != '\0' ? text : row->preset != NULL ? row->preset : "not set";
}

static void restore_key(struct session *s, struct server_plan *plan, json_t *config,
			const struct config_row *row)
{
	const char *path = TEXT(s, "%.*s", (int)strcspn(row->path, "["), row->path), *text,
		   *assumed;
	json_t *reported = json_object_get(json_object_get(plan->machine->report, "config"), path);
	json_t *present = config_tree_get(config, path), *values;

	if (!config_tree_is_reported(path, reported != NULL ? reported : present) ||
	    same_text(path, "zone") ||
	    (reported == NULL &&
	     words_have("replication.listen quorum.listen quorum.state", path)) ||
	    (starts_with(path, "quorum.") && present == NULL) ||
	    (same_text(path, "site_files") && ctl_next(s->ctl, "--store", &(int){0}) != NULL))
		return;
	values = values_of(s, plan, row, reported, true);
	text = shown(s, row, values);
	assumed = shown(s, row, values_of(s, plan, row, present, false));
	if (same_text(text, assumed))
		return;
	/* The model vouches for its own value, unless that would send clients to the model. */
	if (strstr(path, "advertise") != NULL ||
	    !same_text(text, shown(s, row,
				   values_of(s, plan, row,
					     config_tree_get(plan->model->config, path), false))))
		restore_claim(s, plan, words_have(ESSENTIAL_KEYS, path),
			      TEXT(s, "%s is %s (going by %s: %s)", path, text, plan->model->name,
				   assumed));
	config_tree_set(config, path, json_is_array(reported) ? values : json_array_get(values, 0));
}

void restore_keys(struct session *s, struct server_plan *plan, json_t *config)
{
	const struct config_row *row;

	for (uint32_t i = 0; plan->uses_report && (row = config_row_at(i)) != NULL; i++)
		restore_key(s, plan, config, row);
	if (json_object_get(config, "site_files") != NULL &&
	    json_object_get(config, "store") != NULL) {
		json_object_set(config, "stores", yaml_list(s, json_object_get(config, "store")));
		json_object_del(config, "store");
	}
}

static json_t *recorded_stores(struct session *s, const struct machine *m)
{
	char *lines = TEXT(s, "%s", member_text(m->record, "stores")), *path;
	json_t *stores = session_keep(s, json_array());

	for (const char *line;
	     (line = strsep(&lines, "\n")) != NULL && strchr(line, ' ') != NULL;) {
		json_int_t bytes = strtoll(line, &path, 10);

		json_array_append_new(stores, json_pack("{sssI}", "path", path + 1, "size", bytes));
	}
	return stores;
}

static const json_t *find_store(json_t *stores, const char *path)
{
	EACH(store, stores)
	{
		if (same_text(member_text(store, "path"), path))
			return store;
	}
	return NULL;
}

/* Only the members that are checked below, and each path once. */
static json_t *reported_stores(struct session *s, const struct machine *m)
{
	json_t *stores = session_keep(s, json_array());

	EACH(store, json_object_get(m->report, "stores"))
	{
		if (find_store(stores, member_text(store, "path")) == NULL)
			json_array_append_new(
				stores, json_pack("{sssssI}", "path", member_text(store, "path"),
						  "mount", member_text(store, "mount"), "size",
						  (json_int_t)member_number(store, "size")));
	}
	return stores;
}

json_t *restore_stores(struct session *s, struct server_plan *plan, json_t *stores)
{
	json_t *reported = reported_stores(s, plan->machine),
	       *recorded = recorded_stores(s, plan->machine);

	if (plan->former_host == NULL || ctl_next(s->ctl, "--store", &(int){0}) != NULL)
		return stores;
	stores = json_array_size(recorded) != 0 ? recorded : stores;
	/* A mount point can only cause a refusal, so it needs no confirmation. */
	EACH(store, reported)
	{
		const char *mount = member_text(store, "mount"), *path = member_text(store, "path");

		if (mount[0] == '/' && starts_with(path, mount) &&
		    !words_have("/var /var/lib", mount))
			plan->mounts = TEXT(s, "%s%s\n%s\n", plan->mounts, mount, path);
	}
	if (!plan->uses_report || json_array_size(reported) == 0)
		return stores;
	EACH(store, reported)
	{
		const char *path = member_text(store, "path");
		const json_t *known = find_store(stores, path);
		int64_t bytes = member_number(store, "size");

		if (bytes <= 0)
			json_object_set(
				store, "size",
				json_object_get(known != NULL ? known : json_array_get(stores, 0),
						"size"));
		if (known == NULL || (bytes > 0 && bytes != member_number(known, "size") &&
				      !starts_with(path, "/dev/") &&
				      ctl_next(s->ctl, "--store-size", &(int){0}) == NULL))
			restore_claim(s, plan, known == NULL,
				      TEXT(s, "it has the store %s, of %s", path,
					   SIZE_EXACT((uint64_t)member_number(store, "size"))));
	}
	EACH(store, stores)
	{
		if (find_store(reported, member_text(store, "path")) == NULL)
			restore_claim(s, plan, false,
				      TEXT(s, "it has no store %s", member_text(store, "path")));
	}
	return reported;
}

/* The file of a distant site has no quorum, so the founders' list comes from the first day's file or a report. */
int restore_quorum(struct session *s, struct server_plan *plan, json_t *config)
{
	const struct machine *m = plan->machine;
	json_t *members = config_tree_get(
		yaml_tree(s, ca_read(s, TEXT(s, "../%s/", m->name),
				     m->kind == MACHINE_SITE ? "twinshored.yaml" : "witness.yaml")),
		"quorum.members");
	json_t *list = session_keep(s, json_array());
	bool is_claim = members == NULL;
	size_t synchronous = 0;

	EACH_MACHINE(s, site)
	{
		if (members == NULL)
			members = json_object_get(site->report, "members");
	}
	EACH(site, json_object_get(plan->model->config, "sites"))
	{
		if (!yaml_is_true(member_text(site, "async")))
			synchronous += !yaml_is_true(member_text(site, "retired"));
		else if (same_text(member_text(site, "name"), m->name))
			return 0;
	}
	if (synchronous < 2 && members == NULL)
		return 0;
	EACH(member, members)
	{
		const char *name = member_text(member, "name"),
			   *address = same_text(name, m->name) ? machine_address(s, m, PORT_QUORUM)
							       : member_text(member, "address");

		json_array_append_new(list, json_pack("{ssss}", "name", name, "address", address));
		if (is_claim)
			restore_claim(s, plan, true,
				      TEXT(s, "the quorum has the member %s at %s", name, address));
	}
	if (json_array_size(list) == 0)
		return FAIL_HINT(
			&s->error, "not_found",
			"Name a copy of a synchronous site's twinshored.yaml with --like.",
			"cannot configure %s: %s takes no part in the quorum, whose members are not on record",
			m->name, plan->model->name);
	config_tree_set(config, "quorum.members", list);
	return 0;
}

int restore_confirm(struct session *s, struct server_plan *plan)
{
	const struct machine *m = plan->machine;
	char *lines = TEXT(s, "%s", plan->claims != NULL ? plan->claims : "");

	if (plan->former_host != NULL && m->kind == MACHINE_SITE && m->report == NULL)
		session_warn(
			s,
			"the cluster has no report from %s; assuming the settings%s of %s. Correct that with --store, --address or --like",
			m->name,
			member_text(m->record, "stores")[0] == '\0' ? " and store paths" : "",
			plan->model->name);
	EACH(key, plan->former_host != NULL ? json_object_get(m->report, "omitted") : NULL)
	{
		if (json_is_string(key) &&
		    config_tree_get(plan->tree, json_string_value(key)) == NULL)
			session_warn(
				s,
				"%s had the key %s, which is not on record; set it again yourself",
				m->name, json_string_value(key));
	}
	for (const char *line; (line = strsep(&lines, "\n")) != NULL;)
		if (line[0] != '\0')
			session_warn(s, "%s has reported that %s", m->name, line);
	if (plan->claims == NULL || session_confirm(s))
		return 0;
	if (plan->needs_claims || s->was_asked)
		return FAIL_HINT(
			&s->error, "refused",
			"Any site can change a report, so check these facts. If they are right, add --yes.",
			"cannot %s %s: what it has reported is not confirmed",
			plan->former_host != NULL ? "replace" : "remove", m->name);
	session_warn(s, "that is not restored without --yes");
	plan->uses_report = false;
	return server_plan_build(s, plan);
}
