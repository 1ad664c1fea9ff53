/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The machines that use one client's name, such as those of a service.
 *
 * A client has one machine on record, but its files may have been copied to others.  We look for copies on the servers, on
 * this workstation, and at the logins that --ssh has named.  Certificates are public, so a machine counts only if it
 * has the key of one that is valid.  Each such machine gets its own certificate under the same name.  Allow lists, deny lists
 * and holders then still apply, and one machine can be revoked alone.
 *
 * The client's record lists those certificates under "installed", and logins under "copies".  A server's record has "clients".
 */
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/os/posix/address.h"
#include "tools/cmd/ctl/machine.h"

#define RELOAD_NS (5 * SEC_NS) /* `attach` notices new files within this time */

struct holder {
	struct holder *next;
	struct machine *place;		 /* a client with a fixed login */
	struct machine *server;		 /* on the same machine, or NULL */
	struct ts_error failure;	 /* of the login */
	const struct issued *cert;	 /* empty without a valid one and its key */
	const char *addresses, *servers; /* sets */
	bool is_lost;			 /* it is the machine that is being revoked */
};

static struct machine *client_at(struct session *s, const char *name, const char *login)
{
	struct machine *place = machine_new(s, "");

	place->name = name;
	place->kind = MACHINE_CLIENT;
	place->login = login;
	return place;
}

static int examine(struct session *s, struct holder *h)
{
	struct machine *m = h->place;
	const struct issued *cert;

	if (machine_probe(s, m) < 0)
		return -1;
	if (ca_issued(s, m->cert)->serial[0] == '\0')
		return 0;
	if (remote_run(s, m,
		       &(struct remote_call){"read_certificate_holder", "read the certificates",
					     WORDS("cert", m->cert_path, "key", m->key_path)}) < 0)
		return -1;
	cert = ca_issued(s, remote_file(s, "cert"));
	if (issued_has_key(cert->text, remote_file(s, "key")) &&
	    !words_have(crl_own_serials(s), cert->serial))
		h->cert = cert;
	h->addresses = remote_fact(s, "addresses");
	h->servers = remote_fact(s, "servers");
	return 0;
}

static void visit(struct session *s, const char *login, struct machine *server,
		  const struct machine *lost)
{
	struct holder **at = &s->holders, *h;

	if (login[0] == '\0' || s->output != NULL ||
	    (lost != NULL && machine_is_at(s, lost, login)))
		return;
	for (; *at != NULL; at = &(*at)->next)
		if (same_text(login_host((*at)->place->login), login_host(login)))
			return;
	*at = h = region_allocate(&s->memory, sizeof(*h));
	*h = (struct holder){.place = client_at(s, server != NULL ? server->name : login, login),
			     .server = server,
			     .cert = ca_issued(s, ""),
			     .addresses = "",
			     .servers = ""};
	if (examine(s, h) < 0)
		h->failure = s->error;
	if (lost != NULL && words_have(h->servers, lost->name)) /* under another login */
		*at = NULL;
}

static void visit_servers(struct session *s, const struct machine *lost)
{
	EACH_MACHINE(s, m)
	{
		if (m->is_member && (lost == NULL || !same_text(m->name, lost->name)))
			visit(s, machine_destination(s, m), m, lost);
	}
}

static const char *logins_of(struct session *s, const struct machine *client)
{
	const char *logins = TEXT(s, "%s %s %s", machine_destination(s, client),
				  member_text(client->record, "ssh"),
				  member_text(client->record, "copies")),
		   *text;

	for (int at = 0; (text = ctl_next(s->ctl, "--ssh", &at)) != NULL;)
		if (starts_with(text, TEXT(s, "%s=", client->name)))
			logins = words_plus(s, logins, strchr(text, '=') + 1);
	return logins;
}

static void visit_all(struct session *s, const struct machine *client, const struct machine *lost)
{
	visit_servers(s, lost);
	EACH_WORD(s, login, logins_of(s, client))
	{
		visit(s, login, NULL, lost);
	}
	if (access("/etc/twinshore/client/client-cert.pem", F_OK) == 0)
		visit(s, MACHINE_LOCAL, NULL, lost);
}

static bool holds(const struct holder *h, const struct machine *client)
{
	return !h->is_lost && same_text(h->cert->name, client->name);
}

/* A revoked certificate stays on its machine.  It counts only if that machine was due for a new one, but out of reach. */
const char *holders_reported_name(struct session *s, const struct machine *server)
{
	const struct issued *cert = ca_issued(s, member_text(server->report, "client"));

	return words_have(crl_own_serials(s), cert->serial) &&
			       !same_text(member_text(server->record, "missed"), cert->serial)
		       ? ""
		       : cert->name;
}

int holders_forget(struct session *s, struct machine *server, const char *name)
{
	return machine_remember(
		s, server,
		WORDS("clients", words_minus(s, member_text(server->record, "clients"), name)));
}

/* Whether a machine that probably has the certificate was not reached.  It sets the error. */
static bool is_missed(struct session *s, const struct holder *h, const struct machine *client)
{
	if (h->failure.code[0] == '\0')
		return false;
	s->error = h->failure;
	return words_have(logins_of(s, client), h->place->login) ||
	       (h->server != NULL &&
		(words_have(member_text(h->server->record, "clients"), client->name) ||
		 same_text(holders_reported_name(s, h->server), client->name)));
}

static bool is_own_machine(struct session *s, const struct holder *h, const struct machine *client)
{
	return same_text(login_host(h->place->login), login_host(machine_destination(s, client)));
}

/* Without a report, a server is taken to have what was copied to the other sites. */
static const char *assume_names(struct session *s, const struct machine *m)
{
	const char *names = "";

	visit_servers(s, m);
	for (const struct holder *h = s->holders; h != NULL; h = h->next)
		if (h->server != NULL && h->server->kind == MACHINE_SITE &&
		    name_is_valid(h->cert->name) &&
		    !is_own_machine(s, h, machine_named(s, h->cert->name)))
			names = words_plus(s, names, h->cert->name);
	if (names[0] != '\0')
		session_warn(s, "assuming that %s had the certificate of %s, as other sites do",
			     m->name, words_shown(s, names));
	else
		session_warn(s, "no client certificate of %s is known; if it had one, also run %s",
			     m->name, session_command(s, "machine replace", "CLIENT"));
	return names;
}

/* For a server without a client on record or in its report. */
static const char *guess_names(struct session *s, const struct machine *m)
{
	const char *revoked = ca_issued(s, member_text(m->report, "client"))->name;

	if (revoked[0] != '\0') {
		session_warn(s,
			     "%s is no longer the client %s, because that certificate is revoked",
			     m->name, revoked);
		return "";
	}
	if (m->kind == MACHINE_SITE)
		return m->report == NULL || json_object_get(m->report, "client") != NULL
			       ? assume_names(s, m)
			       : "";
	EACH_MACHINE(s, site)
	{
		const char *name = holders_reported_name(s, site);

		if (!name_is_valid(name) ||
		    machine_is_at(s, site, machine_destination(s, machine_named(s, name))))
			continue;
		session_warn(
			s,
			"if %s had a copy of the certificate of %s, as %s does, also run %s and %s",
			m->name, name, site->name, session_command(s, "machine renew", name),
			session_command(s, "pki revoke", TEXT(s, "%s --previous", name)));
		break;
	}
	return "";
}

const char *holders_names_at(struct session *s, const struct machine *m, struct server_plan *plan)
{
	const char *reported = holders_reported_name(s, m),
		   *known = member_text(m->record, "clients"), *names = "";

	EACH_MACHINE(s, other)
	{
		const char *login = machine_destination(s, other);

		if ((other->kind == MACHINE_CLIENT ||
		     (other->kind == MACHINE_ADMIN && !same_text(login, MACHINE_LOCAL))) &&
		    machine_is_at(s, m, login))
			known = words_plus(s, known, other->name);
		else if (other != plan->machine && other->is_member &&
			 same_text(other->host, m->host) && !cluster_is_connected(s, other))
			session_warn(s, "%s was on the same machine; replace or remove it too",
				     other->name);
	}
	if (known[0] == '\0' && reported[0] == '\0')
		known = guess_names(s, m);
	EACH_MACHINE(s, other)
	{
		bool is_known = words_have(known, other->name);

		if (other->kind <= MACHINE_WITNESS || machine_is_revoked(s, other) ||
		    (!is_known &&
		     (other->kind != MACHINE_CLIENT || !same_text(other->name, reported))))
			continue;
		if (!is_known)
			restore_claim(s, plan, true,
				      TEXT(s, "its machine is also the client %s", other->name));
		names = words_plus(s, names, other->name);
	}
	return names;
}

static bool is_accounted_for(struct session *s, const char *address, const struct machine *client,
			     const struct machine *lost)
{
	struct address a;

	if (address_parse(address, &a) < 0 || a.is_unix)
		return false;
	for (const struct holder *h = s->holders; h != NULL; h = h->next)
		if (holds(h, client) && (words_have(h->addresses, a.host) ||
					 words_have(h->addresses, host_in_hex(s, a.host))))
			return true;
	return lost->kind != MACHINE_CLIENT && !s->spares_connected &&
	       machine_is_at(s, lost, a.host);
}

/* The login of a client can be another name for a server's machine, which then is no survivor. */
static void exclude_aliases(struct session *s, const struct machine *lost)
{
	struct holder own = {.addresses = ""};

	for (struct holder *h = s->holders; h != NULL; h = h->next) {
		if (!holds(h, lost))
			continue;
		if (own.place == NULL) {
			own.place = client_at(s, lost->name, machine_destination(s, lost));
			if (examine(s, &own) < 0)
				return;
		}
		h->is_lost = same_text(h->addresses, own.addresses);
	}
}

int holders_check(struct session *s, struct machine *client, const struct machine *lost)
{
	if (client->kind != MACHINE_CLIENT)
		return 0;
	visit_all(s, client, lost);
	if (lost->kind == MACHINE_CLIENT)
		exclude_aliases(s, lost);
	for (const struct holder *h = s->holders; h != NULL && !s->force; h = h->next)
		if (is_missed(s, h, client) && h->server != NULL &&
		    cluster_is_connected(s, h->server))
			return -1;
	EACH_MACHINE(s, site)
	{
		const json_t *answer;

		if (s->force || cluster_site(s, site->name) == NULL ||
		    !cluster_is_connected(s, site))
			continue;
		answer = cluster_run(s, site, WORDS("clients"), NULL);
		if (answer == NULL)
			return -1;
		EACH(c, json_object_get(answer, "clients"))
		{
			if (same_text(member_text(c, "certificate"), client->name) &&
			    !is_accounted_for(s, member_text(c, "address"), client, lost))
				return FAIL_HINT(
					&s->error, "in_use",
					lost->kind == MACHINE_CLIENT
						? "Detach its volumes first, or cut it off with --force."
						: TEXT(s,
						       "Detach its volumes, or cut it off with --force. If that is another machine, pass --ssh %s=HOST to give it its own certificate.",
						       client->name),
					"cannot revoke %s: it is connected to %s from %s",
					client->name, site->name, member_text(c, "address"));
		}
	}
	return 0;
}

/* The cluster knows the certificate before any machine has it. */
static const struct pki_pair *issue_copy(struct session *s, struct machine *client)
{
	struct pki_pair *pair = region_allocate(&s->memory, sizeof(*pair));
	int rc = pki_make_cert(ca_pair(s), &(struct pki_request){PKI_CLIENT, client->name},
			       (struct wall_ns){(uint64_t)wall_s() * SEC_NS}, pair);

	if (rc < 0)
		error_set(&s->error, "invalid", "",
			  "cannot issue a certificate with the CA in %s: %s", s->ca_dir,
			  err_text(rc));
	if (rc < 0 || machine_keep_certificate(s, client, pair->cert) < 0)
		return NULL;
	records_publish(s);
	return pair;
}

static int note_installed(struct session *s, struct machine *client, const char *old_serial,
			  const char *cert)
{
	return machine_remember(
		s, client,
		WORDS("installed",
		      words_plus(
			      s,
			      words_minus(s, member_text(client->record, "installed"), old_serial),
			      ca_issued(s, cert)->serial)));
}

static int note_holder(struct session *s, const struct holder *h, struct machine *client)
{
	if (h->server != NULL)
		return machine_remember(s, h->server,
					WORDS("clients", words_plus(s, client->name, "")));
	if (same_text(h->place->login, MACHINE_LOCAL) || is_own_machine(s, h, client))
		return 0;
	return machine_remember(s, client,
				WORDS("copies", words_plus(s, member_text(client->record, "copies"),
							   h->place->login)));
}

static int give_own(struct session *s, const struct holder *h, struct machine *client)
{
	const struct machine *m = h->place;
	const struct pki_pair *pair;

	if (!session_step(s, client, "give %s a new certificate of its own",
			  same_text(m->name, MACHINE_LOCAL) ? "this machine" : m->name))
		return 0;
	pair = issue_copy(s, client);
	if (pair == NULL ||
	    remote_run(s, m,
		       &(struct remote_call){"install_certificate", "install the certificate",
					     WORDS("cert", m->cert_path, "key", m->key_path),
					     WORDS("cert.pem", pair->cert, "key.pem", pair->key)}) <
		    0)
		return -1;
	return note_installed(s, client, h->cert->serial, pair->cert);
}

static int note_missed(struct session *s, const struct holder *h, const struct machine *client)
{
	machine_note_unreachable(s, h->place->name,
				 session_command(s, "machine renew",
						 TEXT(s, "%s --ssh %s=%s", client->name,
						      client->name, h->place->login)));
	if (h->server == NULL)
		return 0;
	return machine_remember(
		s, h->server,
		WORDS("missed", ca_issued(s, member_text(h->server->report, "client"))->serial));
}

/* An idle machine that was set up by hand, or another administrator's workstation, cannot be found. */
static void warn_of_unknown(struct session *s, const struct machine *client,
			    const struct machine *lost)
{
	if (lost->kind == MACHINE_CLIENT || machine_is_at(s, lost, machine_destination(s, client)))
		return;
	session_warn(
		s,
		"any other machine with a certificate of %s loses its access; give it a new one with %s",
		client->name,
		session_command(s, "machine renew",
				TEXT(s, "%s --ssh %s=HOST", client->name, client->name)));
}

int holders_separate(struct session *s, struct machine *client, const struct machine *lost)
{
	const char *before = TEXT(s, "%s", member_text(client->record, "installed")), *copies = "";
	int count = 0;

	if (client->kind != MACHINE_CLIENT)
		return 0;
	for (const struct holder *h = s->holders; h != NULL; h = h->next) {
		if ((is_missed(s, h, client) && note_missed(s, h, client) < 0) ||
		    (h->is_lost && h->server != NULL &&
		     holders_forget(s, h->server, client->name) < 0))
			return -1;
		if (!holds(h, client))
			continue;
		if (note_holder(s, h, client) < 0 || give_own(s, h, client) < 0)
			return -1;
		count++;
	}
	warn_of_unknown(s, client, lost);
	EACH_MACHINE(s, server)
	{
		if (lost->kind == MACHINE_CLIENT && server->is_member &&
		    machine_is_at(s, server, machine_destination(s, lost)) &&
		    holders_forget(s, server, client->name) < 0)
			return -1;
	}
	EACH_WORD(s, login, member_text(client->record, "copies"))
	{
		copies = words_plus(s, copies, machine_is_at(s, lost, login) ? "" : login);
	}
	if (machine_remember(
		    s, client,
		    WORDS("copies", copies, "installed",
			  words_minus(s, member_text(client->record, "installed"), before))) < 0)
		return -1;
	if (count != 0 && !s->dry_run)
		sleep_ns(RELOAD_NS);
	return count;
}

int holders_renew(struct session *s, struct machine *client, int64_t due_s)
{
	struct ts_error failure = {0};
	int count = 0;

	visit_all(s, client, NULL);
	for (const struct holder *h = s->holders; h != NULL; h = h->next) {
		if (holds(h, client) && note_holder(s, h, client) < 0)
			return -1;
		if (is_own_machine(s, h, client))
			continue;
		count += holds(h, client);
		if (h->server == NULL &&
		    is_missed(s, h, client)) /* the client may have moved away */
			machine_note_unreachable(s, h->place->name,
						 session_command(s, "machine renew", client->name));
		else if (is_missed(s, h, client) ||
			 (holds(h, client) && h->cert->end_s < due_s && give_own(s, h, client) < 0))
			failure = s->error;
		else if (!holds(h, client) &&
			 same_text(ca_issued(s, h->place->cert)->name, client->name))
			session_warn(
				s,
				"the copy of %s at %s is skipped, because it is revoked or lacks its key; to readmit it, run %s",
				client->name, h->place->name,
				session_command(s, "machine renew",
						TEXT(s, "%s --ssh %s=%s", client->name,
						     client->name, h->place->login)));
	}
	s->error = failure;
	return failure.code[0] != '\0' ? -1 : count;
}

struct machine *holders_places(struct session *s, const struct machine *client)
{
	const char *logins = logins_of(s, client);
	struct machine *places = NULL, **end = &places;

	EACH_MACHINE(s, server)
	{
		if (server->is_member && cluster_is_connected(s, server) &&
		    (words_have(member_text(server->record, "clients"), client->name) ||
		     same_text(holders_reported_name(s, server), client->name)))
			logins = words_plus(s, logins, machine_destination(s, server));
	}
	EACH_WORD(s, login, words_plus(s, logins, ""))
	{
		*end = client_at(s, client->name, login);
		end = &(*end)->next;
	}
	return places;
}

int holders_restore(struct session *s, struct machine *client, struct machine *server)
{
	struct machine *place = client_at(s, server->name, machine_destination(s, server));
	const struct pki_pair *pair;

	if (client->kind != MACHINE_CLIENT || machine_is_revoked(s, client) ||
	    !session_step(s, server, "make it the client %s again", client->name))
		return 0;
	if (s->output != NULL)
		place->name = client->name; /* that of its directory */
	else if (machine_probe(s, place) < 0)
		return -1;
	if (place->cert[0] != '\0' && !same_text(ca_issued(s, place->cert)->name, client->name)) {
		session_warn(s, "%s keeps %s, which is the certificate of another client",
			     server->name, place->cert_path);
		return 0;
	}
	pair = issue_copy(s, client);
	if (pair == NULL || client_deliver(s, place, pair->cert, pair->key) < 0)
		return -1;
	return note_installed(s, client, ca_issued(s, place->cert)->serial, pair->cert);
}
