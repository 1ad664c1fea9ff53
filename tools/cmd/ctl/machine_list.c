/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `machine list`.
 *
 * It logs in to no machine for its facts.  A site's version and certificate are those that it reports, and the others'
 * are those that a `machine` command saw last.
 */
#include "engine/base/utf8.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine.h"
#include "tools/lib/cli/columns.h"

static json_t *text_or_null(const char *text)
{
	return text[0] != '\0' ? json_string(text) : json_null();
}

static json_t *array_of(struct session *s, const char *set)
{
	json_t *array = json_array();

	EACH_WORD(s, word, set)
	{
		json_array_append_new(array, json_string(word));
	}
	return array;
}

static const char *roles_of(struct session *s, const struct machine *m)
{
	const char *roles, *clients;

	if (m->kind > MACHINE_WITNESS)
		return m->kind == MACHINE_CLIENT ? "client" : "admin";
	roles = same_text(member_text(m->record, "role"), "witness") ? "witness" : "site";
	if (m->kind == MACHINE_SITE && member_flag(cluster_voter(s, m->name), "vote"))
		roles = words_plus(s, roles, "voter");
	if (cluster_is_async(s, m->name))
		roles = words_plus(s, roles, "async");
	clients = words_plus(s, member_text(m->record, "clients"), holders_reported_name(s, m));
	EACH_MACHINE(s, other)
	{
		if (m->is_member && other->kind == MACHINE_CLIENT &&
		    (words_have(clients, other->name) ||
		     machine_is_at(s, m, machine_destination(s, other))) &&
		    !machine_is_revoked(s, other))
			roles = words_plus(s, roles, TEXT(s, "client:%s", other->name));
	}
	return roles;
}

static const char *state_of(struct session *s, const struct machine *m)
{
	if (machine_is_revoked(s, m))
		return s->is_merged && words_minus(s, machine_serials(s, m), s->in_force)[0] != '\0'
			       ? "revocation-pending"
			       : "revoked";
	if (member_text(m->record, "pending")[0] != '\0')
		return TEXT(s, "unfinished-%s", member_text(m->record, "pending"));
	if (m->kind > MACHINE_WITNESS)
		return "issued";
	return !m->is_member ? "no-member" : cluster_is_connected(s, m) ? "up" : "down";
}

static json_t *describe(struct session *s, const struct machine *m)
{
	const struct issued *cert = ca_issued(s, member_text(m->report, "cert"));
	const char *version = member_text(cluster_site(s, m->name), "version");
	char expires[UTC_BYTES];

	if (!same_text(cert->name, m->name))
		cert = ca_issued(s, ca_read(s, m->name, ".pem"));
	if (version[0] == '\0')
		version = member_text(m->report != NULL ? m->report : m->record, "version");
	return json_pack(
		"{ss so ss so so so so so so sO?}", "name", m->name, "roles",
		array_of(s, roles_of(s, m)), "state", state_of(s, m), "addresses",
		array_of(s, words_plus(s, m->host, m->addresses)), "login",
		text_or_null(machine_destination(s, m)), "zone", text_or_null(machine_zone(s, m)),
		"version", text_or_null(version), "expires",
		text_or_null(cert->end_s != 0 ? utc_format(cert->end_s, false, expires) : ""),
		"serials", array_of(s, words_minus(s, machine_serials(s, m), s->in_force)),
		"stores", json_object_get(m->report, "stores"));
}

static const char *cell(struct session *s, const json_t *row, const char *key)
{
	char shown[256];
	const char *text = "";

	EACH(item, yaml_list(s, json_object_get(row, key)))
	{
		utf8_escape(json_string_value(item), shown, sizeof(shown));
		text = TEXT(s, "%s%s%s", text, text[0] != '\0' ? "," : "", shown);
	}
	return text[0] != '\0' ? text : "-";
}

static int list(struct session *s)
{
	json_t *rows = session_keep(s, json_array());
	struct columns table;
	FILE *out;

	if (session_open(s) < 0 || cluster_open(s, "") < 0)
		return -1;
	for (enum machine_kind kind = MACHINE_SITE; kind <= MACHINE_ADMIN; kind++) {
		EACH_MACHINE(s, m)
		{
			if (m->kind == kind)
				json_array_append_new(rows, describe(s, m));
		}
	}
	json_object_set(s->result, "machines", rows);
	if (s->ctl->json)
		return 0;
	out = columns_begin(&table, stdout);
	fputs("NAME\tROLES\tSTATE\tADDRESSES\tLOGIN\tVERSION\tEXPIRES\n", out);
	EACH(row, rows)
	{
		EACH_WORD(s, key, "name roles state addresses login version")
		{
			fprintf(out, "%s\t", cell(s, row, key));
		}
		fprintf(out, "%.10s\n", cell(s, row, "expires"));
	}
	columns_end(&table);
	return 0;
}

int cmd_machine_list(struct ctl *ctl, int argc, char **argv)
{
	struct session s = {ctl, .unlocked = true, .keeps_withdrawn = true};
	const char *repeated;
	const struct opt opts[] = {{"--ssh", &repeated}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &s.directory);

	return rc != 0 ? rc : session_close(&s, list(&s));
}
