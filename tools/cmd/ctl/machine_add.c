/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `machine add`, and the installer that `machine replace` and `machine create` share with it.
 *
 * They check the machine, install its packages, issue a certificate, install and start the daemon, and admit
 * it last.  If the name had a certificate before, that is revoked everywhere before the new one leaves this
 * machine.  A new site that does not connect is removed again.
 *
 * The record of the machine carries an unfinished command: "pending" is set before the certificate is issued,
 * "former" identifies the certificate that it replaces, and "revoked" says that the cluster refuses that one.
 * From then on, a member of that name can only be the successor.
 */
#include <arpa/inet.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/config/config_tree.h"
#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine.h"

#define CLOCK_ERROR_MAX_S 60
#define CONNECT_MS (2ULL * MACHINE_MINUTE_MS)
#define DIGEST_CHARACTERS 48U

/* The end of a certificate is its signature. */
static const char *certificate_mark(struct session *s, const struct machine *m)
{
	const char *cert = ca_read(s, m->name, ".pem"), *end = strstr(cert, "\n-----END");

	return end != NULL && end - cert > DIGEST_CHARACTERS
		       ? TEXT(s, "%.*s", (int)DIGEST_CHARACTERS, end - DIGEST_CHARACTERS)
		       : "none";
}

static struct pki_request request_for(struct session *s, const struct machine *m)
{
	struct pki_request r = {m->kind == MACHINE_CLIENT ? PKI_CLIENT : PKI_SITE, m->name};

	EACH_WORD(s, host, r.kind == PKI_SITE ? words_plus(s, m->host, m->addresses) : "")
	{
		if (r.address_count < PKI_ADDRESSES_MAX)
			r.addresses[r.address_count++] = host;
	}
	return r;
}

static int issue(struct session *s, const struct machine *m)
{
	const struct pki_request r = request_for(s, m);
	const char *words[8 + PKI_ADDRESSES_MAX] = {
		"pki",	   r.kind == PKI_SITE ? "site" : "client",
		"--force", "--offline",
		"--",	   s->ca_dir,
		m->name};

	for (uint32_t i = 0; i < r.address_count; i++)
		words[7 + i] = r.addresses[i];
	return command_run(s, words) != NULL ? 0 : -1;
}

/* Those of the name's predecessor, and of the clients and administrators on its machine. */
static const char *former_serials(struct session *s, const struct machine *m, const char *command)
{
	const char *serials = machine_replaced_serials(s, m);

	EACH_WORD(s, name, same_text(command, "replace") ? member_text(m->record, "clients") : "")
	{
		const struct machine *other = machine_named(s, name);

		session_step(s, m, "revoke its certificate as %s", name);
		serials = words_plus(s, serials,
				     other->kind == MACHINE_ADMIN
					     ? machine_serials(s, other)
					     : machine_replaced_serials(s, other));
	}
	return serials;
}

static bool has_new_certificate(struct session *s, const struct machine *m, const char *command)
{
	const struct pki_request r = request_for(s, m);
	struct wall_ns end;

	return machine_is_pending(m, command) && !machine_is_revoked(s, m) &&
	       ca_read(s, m->name, ".key")[0] != '\0' &&
	       !same_text(member_text(m->record, "former"), certificate_mark(s, m)) &&
	       pki_fits(ca_read(s, m->name, ".pem"), &r, &end);
}

int machine_issue(struct session *s, struct machine *m, const char *command, bool revoke)
{
	if (!has_new_certificate(s, m, command) && session_step(s, m, "issue a certificate") &&
	    (machine_remember(s, m,
			      WORDS("pending", command, "former", certificate_mark(s, m), "revoked",
				    "", "admitted", "")) < 0 ||
	     issue(s, m) < 0))
		return -1;
	records_publish(s);
	if (!revoke || member_text(m->record, "revoked")[0] != '\0')
		return 0;
	session_step(s, m, "revoke its earlier certificates");
	if (revocations_distribute(s, m, former_serials(s, m, command)) < 0)
		return -1;
	return machine_remember(s, m, WORDS("revoked", "yes"));
}

int machine_finish(struct session *s, struct machine *m)
{
	return machine_remember(s, m,
				WORDS("pending", "", "former", "", "revoked", "", "admitted", "",
				      "moved", "", "address", "", "witness", "", "written", "",
				      "former_host", "", "former_nbd", "", "version",
				      m->version[0] != '\0'
					      ? m->version
					      : TEXT(s, "%s", member_text(m->record, "version")),
				      "hostname", m->hostname));
}

int machine_check_system(struct session *s, struct machine *m, const char *least_version)
{
	session_note(s, m, "check the machine");
	if (machine_probe(s, m) < 0)
		return -1;
	if (m->clock_error_s > CLOCK_ERROR_MAX_S)
		return FAIL_HINT(
			&s->error, "failed", "Enable NTP on both machines.",
			"cannot set up %s: its clock differs from this machine's by %lld s",
			m->name, (long long)m->clock_error_s);
	if (s->release == NULL && m->version[0] == '\0')
		return FAIL_HINT(&s->error, "failed", "Pass the release directory with --release.",
				 "cannot set up %s: Twinshore is not installed there", m->name);
	if (strverscmp(m->version, least_version) < 0 &&
	    (s->release == NULL || strverscmp(s->release_version, least_version) < 0))
		return FAIL_HINT(
			&s->error, "failed", "Pass a newer release directory with --release.",
			"cannot set up %s: it would run version %s, and the cluster runs %s",
			m->name, s->release != NULL ? s->release_version : m->version,
			least_version);
	return 0;
}

int machine_provide_packages(struct session *s, struct machine *m)
{
	/* An interrupted installation can have the programs, but not yet their user or units. */
	if (s->release == NULL || (strverscmp(m->version, s->release_version) >= 0 &&
				   member_text(m->record, "installing")[0] == '\0'))
		return 0;
	if (machine_remember(s, m, WORDS("installing", "yes")) < 0 ||
	    machine_install_release(
		    s, m, m->kind == MACHINE_CLIENT ? "twinshore-client" : "twinshore") < 0)
		return -1;
	m->version = s->release_version; /* also in a dry run */
	return machine_remember(s, m, WORDS("installing", ""));
}

int machine_parse_address(struct session *s, struct machine *m, const char *text)
{
	uint16_t port = m->kind == MACHINE_WITNESS ? PORT_QUORUM : PORT_REPLICATION;
	char full[ADDRESS_BYTES_MAX + 1];
	struct address a;

	if (!address_of_peer(text, port, full, &a) || a.host[0] == '-' || a.port == 0 ||
	    PORT_NBD + a.port - port > UINT16_MAX)
		return FAIL(
			&s->error, "usage",
			"invalid address '%.80s': expected HOST or HOST:PORT, as other machines can reach it",
			text);
	m->host = TEXT(s, "%s", a.host);
	m->port_offset = a.port - port;
	for (const struct machine *other = s->machines; other != NULL; other = other->next)
		if (other != m && other->is_member && same_text(other->host, m->host) &&
		    abs(other->port_offset - m->port_offset) < 3)
			return FAIL(&s->error, "exists",
				    "cannot use %s for %s: it is the address of %s", text, m->name,
				    other->name);
	return 0;
}

const char *host_in_hex(struct session *s, const char *host)
{
	struct in6_addr address = {0};
	char *hex = region_allocate(&s->memory, 2 * sizeof(address) + 1);

	(void)inet_pton(AF_INET6, host, &address);
	hex_format(&address, sizeof(address), hex);
	return hex;
}

/* Lines of a host and its hexadecimal form.  A public address may be translated, so the machine need not have it. */
static const char *required_hosts(struct session *s, const struct server_plan *plan)
{
	const char *lines = "";

	EACH_WORD(s, host, words_plus(s, plan->machine->host, plan->hosts))
	{
		struct address a;

		if (words_have(plan->hosts, host) ||
		    address_parse(machine_address(s, plan->machine, PORT_REPLICATION), &a) < 0 ||
		    !address_may_be_translated(&a))
			lines = TEXT(s, "%s%s %s\n", lines, host, host_in_hex(s, host));
	}
	return lines;
}

static const char *lines_of(struct session *s, const json_t *section, const char *keys)
{
	const char *lines = "";

	EACH_WORD(s, key, keys)
	{
		const char *value = json_string_value(config_tree_get(section, key));

		lines = TEXT(s, "%s%s\n", lines, value != NULL ? value : "");
	}
	return lines;
}

int server_call(struct session *s, const struct admission *a, const char *function,
		const char *purpose)
{
	const struct server_plan *p = &a->plan;
	const struct machine *m = p->machine;
	bool installs = same_text(function, "install_server"),
	     issued = has_new_certificate(s, m, a->command);
	bool has_leftovers = !same_text(a->command, "create") &&
			     machine_is_pending(m, a->command) && m->cert[0] != '\0';
	const struct remote_call call = {
		function, purpose,
		WORDS("hosts", required_hosts(s, p), "main_host", m->host, "mounts", p->mounts,
		      "ports", p->ports, "stores", p->stores, "state", p->state, "state_dirs",
		      lines_of(s, p->tree, "quorum.state protect.state"), "site_files",
		      member_text(p->tree, "site_files"), "credentials",
		      lines_of(s, config_tree_get(p->tree, "quorum.etcd"),
			       "ca cert key password_file"),
		      "founding", same_text(a->command, "create") ? "yes" : "", "replacing",
		      a->replacing || has_leftovers ? "yes" : ""),
		WORDS("own-ca.pem", s->ca_cert, "ca.pem",
		      p->model != NULL ? p->model->ca : s->ca_cert, "ca-crl.pem",
		      ca_read(s, "ca-crl", ".pem"), "config.yaml", p->config, "cert.pem",
		      issued ? ca_read(s, m->name, ".pem") : "", "key.pem",
		      installs ? ca_read(s, m->name, ".key") : ""),
		/* A store file is written in full, and a journal is replayed. */
		.timeout_ms = installs || same_text(function, "list_copies")
				      ? 24ULL * 60 * MACHINE_MINUTE_MS
				      : 0};

	return installs ? remote_deliver(s, m, &call) : remote_run(s, m, &call);
}

/* A voter that has lost its state needs `quorum replace`; the leader admits a follower by itself. */
static int has_joined(struct session *s, struct machine *m)
{
	bool replacing = machine_is_pending(m, "replace");
	const json_t *voter, *follower;

	if (cluster_survey(s) < 0)
		return 0;
	if (s->lacks_quorum && (m->kind == MACHINE_WITNESS || cluster_is_connected(s, m)))
		return 1;
	if (!s->lacks_quorum && member_text(m->record, "admitted")[0] == '\0' &&
	    (replacing || m->kind == MACHINE_WITNESS) && !m->is_distant &&
	    cluster_follower(s, m->name) == NULL &&
	    same_text(member_text(s->quorum, "authority"), "members")) {
		if (cluster_run(s, cluster_other_voter(s, m),
				WORDS("quorum", replacing ? "replace" : "add", m->name,
				      machine_address(s, m, PORT_QUORUM)),
				NULL) == NULL)
			return 0;
		if (machine_remember(s, m, WORDS("admitted", "yes")) < 0)
			return -1;
	}
	voter = cluster_voter(s, m->name);
	follower = cluster_follower(s, m->name);
	if (cluster_is_connected(s, m) && (follower == NULL || member_flag(follower, "admitted")) &&
	    (voter == NULL || (member_flag(voter, "reachable") && member_flag(voter, "vote"))))
		return 1;
	error_set(&s->error, "timeout", "", "it has not connected%s%s",
		  member_text(voter, "note")[0] != '\0' ? ": " : "", member_text(voter, "note"));
	return 0;
}

static json_t *record_site(struct session *s, const struct admission *a)
{
	const struct machine *m = a->plan.machine;
	bool async = a->plan.async;

	return cluster_run(
		s, NULL,
		WORDS("site", "add", m->name, machine_address(s, m, PORT_REPLICATION), "--update",
		      async ? "--async" : "--async=false",
		      a->plan.zone[0] != '\0' ? TEXT(s, "--zone=%s", a->plan.zone) : NULL),
		NULL);
}

static bool differs(const json_t *entry, const char *key, const char *address)
{
	return member_text(entry, key)[0] != '\0' && !same_text(member_text(entry, key), address);
}

/* The key under which a site's file has another address for `m`, or NULL. */
static const char *stale_list(struct session *s, const struct machine *site,
			      const struct machine *m)
{
	for (const char *const *key = WORDS("sites", "moved_sites"); *key != NULL; key++) {
		const json_t *entry = item_named(json_object_get(site->config, *key), m->name);

		if (differs(entry, "address", machine_address(s, m, PORT_REPLICATION)) ||
		    differs(entry, "quorum_address", machine_address(s, m, PORT_QUORUM)))
			return *key;
	}
	return NULL;
}

/* An address in a site's own file takes precedence there over the quorum's record. */
static int update_listed_address(struct session *s, struct machine *site, const struct machine *m)
{
	const char *address = machine_address(s, m, PORT_REPLICATION),
		   *quorum_address = machine_address(s, m, PORT_QUORUM), *key;

	if (machine_identify(s, site) < 0)
		return -1;
	if (stale_list(s, site, m) == NULL)
		return remote_run(s, site,
				  &(struct remote_call){s->dry_run ? "true" : "reload_service",
							"reload the configuration"});
	if (!session_step(s, site, "change the address of %s in its configuration", m->name))
		return 0;
	site->probed = false;
	if (remote_run(s, site,
		       &(struct remote_call){"move_peer", "change the configuration",
					     WORDS("peer", m->name, "address", address,
						   "quorum_address", quorum_address)}) < 0 ||
	    machine_identify(s, site) < 0)
		return -1;
	key = stale_list(s, site, m);
	if (key == NULL)
		return 0;
	return FAIL_HINT(
		&s->error, "failed",
		TEXT(s,
		     "Set its address to %s and any quorum_address to %s, and repeat this command.",
		     address, quorum_address),
		"cannot change the configuration at %s: the entry for %s in '%s' is not one line that begins with the name",
		site->name, m->name, key);
}

static int announce_successor(struct session *s, const struct admission *a)
{
	const struct machine *m = a->plan.machine;

	if (m->kind != MACHINE_SITE || !a->plan.moved)
		return 0;
	/* This creates the roster if there is none. */
	if (!s->lacks_quorum && session_step(s, m, "record its address in the cluster") &&
	    record_site(s, a) == NULL)
		return -1;
	for (struct machine *site = s->machines; site != NULL; site = site->next) {
		if (site == m || !site->is_member || site->kind != MACHINE_SITE)
			continue;
		if (s->output != NULL || !cluster_is_connected(s, site))
			session_warn(
				s,
				"if the key 'sites' at %s lists %s, change that address and reload",
				site->name, m->name);
		else if (update_listed_address(s, site, m) < 0)
			return -1;
	}
	return 0;
}

/* Leaves the error of the admission, with what the machine has logged. */
static int withdraw(struct session *s, const struct admission *a)
{
	struct machine *m = a->plan.machine;
	const char *cause = TEXT(s, "%s", s->error.message), *log = "";
	bool removed = true;

	if (!a->replacing) {
		session_step(s, m, "take it out of the cluster again");
		if (cluster_survey(s) < 0 || cluster_site(s, m->name) != NULL ||
		    cluster_voter(s, m->name) != NULL)
			removed = cluster_run(s, cluster_other_voter(s, m),
					      WORDS(m->kind == MACHINE_SITE ? "site" : "quorum",
						    "remove", m->name),
					      NULL) != NULL;
	}
	if (removed && machine_remember(s, m, WORDS("admitted", "", "written", "")) < 0)
		return -1;
	if (!removed)
		session_warn(s, "%s may still be listed as a member: %s", m->name,
			     s->error.message);
	if (s->output == NULL &&
	    server_call(s, a, removed && !a->replacing ? "withdraw_server" : "show_log",
			"stop the daemon") == 0)
		log = remote_fact(s, "log");
	return FAIL_HINT(
		&s->error, "failed",
		TEXT(s,
		     "Check that its daemon starts and that firewalls pass its ports, such as %d. Then repeat this command.",
		     PORT_QUORUM + m->port_offset),
		"cannot %s %s: %s%s%s", a->command, m->name, cause,
		log[0] != '\0' ? "; its log ends with: " : "", log);
}

/* The address that the site will announce, or "". */
static const char *planned_nbd(struct session *s, const struct server_plan *plan)
{
	json_t *advertised = config_tree_get(plan->tree, "nbd.advertise");

	EACH(item, yaml_list(s, advertised != NULL ? advertised
						   : config_tree_get(plan->tree, "nbd.listen")))
	{
		char full[ADDRESS_BYTES_MAX + 1];
		struct address a;

		if (address_complete(json_string_value(item), PORT_NBD, true, full) < 0 ||
		    address_parse(full, &a) < 0 || a.is_unix || address_is_loopback(&a))
			continue;
		return host_is_wildcard(a.host)
			       ? machine_address(s, &(struct machine){.host = plan->machine->host},
						 a.port)
			       : TEXT(s, "%s", full);
	}
	return "";
}

static int restore_clients(struct session *s, const struct admission *a)
{
	struct machine *m = a->plan.machine;

	m->planned_nbd = planned_nbd(s, &a->plan);
	EACH_WORD(s, name, a->replacing ? member_text(m->record, "clients") : "")
	{
		if (holders_restore(s, machine_named(s, name), m) < 0)
			return -1;
	}
	clients_follow_site(s, m, a->replacing ? a->former_nbd : "");
	return 0;
}

static int admit(struct session *s, const struct admission *a)
{
	struct machine *m = a->plan.machine;

	if (!session_step(s, m, "admit it, and wait until it is connected"))
		return restore_clients(s, a);
	if ((!a->replacing && m->kind == MACHINE_SITE && record_site(s, a) == NULL) ||
	    session_wait(s, CONNECT_MS, has_joined, m) < 0)
		return withdraw(s, a);
	if (m->kind == MACHINE_WITNESS && !s->lacks_quorum &&
	    json_array_size(json_object_get(s->quorum, "members")) % 2 == 0)
		session_warn(s,
			     "the number of voters is even; run 'twinshore quorum voters 3', or 5");
	if (s->lacks_quorum && a->plan.state[0] != '\0')
		session_warn(
			s,
			"no member of the quorum was left to admit %s; unless 'twinshore quorum status' shows a leader, run 'twinshore quorum recover'",
			m->name);
	if (restore_clients(s, a) < 0 || machine_remember_stores(s, m, a->plan.stores) < 0 ||
	    machine_remember(s, m,
			     WORDS("zone", a->plan.zone, "role",
				   m->kind == MACHINE_SITE ? "site" : "witness")) < 0 ||
	    machine_finish(s, m) < 0)
		return -1;
	session_step(
		s, m,
		a->replacing && m->kind == MACHINE_SITE
			? "done; 'twinshore status --cluster' shows when its copies are in sync"
			: "done");
	return 0;
}

const char *machine_zone(struct session *s, const struct machine *m)
{
	const char *reported = member_text(cluster_site(s, m->name), "zone");

	return TEXT(s, "%s", reported[0] != '\0' ? reported : member_text(m->record, "zone"));
}

bool server_lacks_zone(struct session *s, const struct admission *a)
{
	if (a->plan.async || a->plan.machine->kind != MACHINE_SITE || a->plan.zone[0] != '\0')
		return false;
	EACH(site, json_object_get(s->status, "sites"))
	{
		if (machine_zone(s, machine_named(s, member_text(site, "name")))[0] != '\0')
			return true;
	}
	return false;
}

bool machine_is_under_way(struct session *s, const struct machine *m, const char *command)
{
	return has_new_certificate(s, m, command) &&
	       (member_text(m->record, "revoked")[0] != '\0' ||
		ca_read(s, m->name, ".previous")[0] == '\0');
}

void server_show(struct session *s, const struct server_plan *plan)
{
	const struct machine *m = plan->machine;
	char *lines = TEXT(s, "%s", plan->stores), *path;

	session_step(s, m, "its certificate is for %s",
		     words_shown(s, words_plus(s, m->host, m->addresses)));
	for (const char *line; (line = strsep(&lines, "\n")) != NULL && line[0] != '\0';) {
		uint64_t bytes = strtoull(line, &path, 10);

		session_step(s, m, "store%s (%s%s)", path,
			     bytes != 0 ? "if it is missing, a new file of "
					: "a device, formatted if it is blank",
			     bytes != 0 ? SIZE_EXACT(bytes) : "");
	}
	EACH_WORD(
		s, key,
		s->dry_run
			? "state quorum.state site_files protect.state admin admin_listen admin_advertise nbd.listen nbd.advertise replication.listen quorum.listen metrics.listen"
			: "")
	{
		EACH(value, yaml_list(s, config_tree_get(plan->tree, key)))
		{
			session_step(s, m, "%s %s", key, json_string_value(value));
		}
	}
}

int server_prepare(struct session *s, struct admission *a)
{
	struct machine *m = a->plan.machine;

	if ((!a->replacing && restore_addresses(s, &a->plan) < 0) || crl_refuse_withdrawn(s) < 0)
		return -1;
	a->plan.revokes =
		ca_read(s, m->name, ".previous")[0] != '\0' ||
		(ca_read(s, m->name, ".pem")[0] != '\0' && !has_new_certificate(s, m, a->command));
	if (server_plan_choose_model(s, &a->plan) < 0 || server_plan_build(s, &a->plan) < 0 ||
	    restore_confirm(s, &a->plan) < 0)
		return -1;
	server_show(s, &a->plan);
	if (server_lacks_zone(s, a))
		session_warn(
			s,
			"%s has no zone, although other sites have one, so both copies of a group can be placed in its data center; use --zone",
			m->name);
	if (s->output != NULL)
		return 0;
	if (machine_check_system(s, m, a->plan.model->version) < 0 ||
	    (a->plan.revokes && revocations_prepare(s, m) < 0))
		return -1;
	return server_call(s, a, "check_server", "set up the daemon");
}

/* The directory has a private key, so it may have been deleted by now.  A failed admission forgets the record. */
static bool is_written(struct session *s, const struct machine *m)
{
	return same_text(member_text(m->record, "written"), certificate_mark(s, m)) ||
	       (same_text(session_read(s, TEXT(s, "%s/%s/cert.pem", s->output, m->name)),
			  ca_read(s, m->name, ".pem")) &&
		access(TEXT(s, "%s/%s/install.sh", s->output, m->name), F_OK) == 0);
}

/* With --output, the first run writes the directory, and the second admits the machine. */
int server_install(struct session *s, struct admission *a)
{
	struct machine *m = a->plan.machine;
	bool delivered =
		s->output != NULL && has_new_certificate(s, m, a->command) && is_written(s, m);

	if (machine_is_under_way(s, m, a->command) && cluster_is_connected(s, m))
		return admit(s, a); /* it may hold copies by now, so it is not restarted */
	if (machine_provide_packages(s, m) < 0 ||
	    machine_issue(s, m, a->command, a->plan.revokes) < 0 ||
	    machine_remember_destination(s, m) < 0 ||
	    (m->login != NULL && machine_remember(s, m, WORDS("ssh", m->login)) < 0))
		return -1;
	if (a->replacing &&
	    (machine_remember(s, m,
			      WORDS("former_nbd", a->former_nbd, "former_host", a->plan.former_host,
				    "moved", a->plan.moved ? "yes" : "", "witness",
				    m->kind == MACHINE_WITNESS ? "yes" : "", "address",
				    machine_address(s, m,
						    m->kind == MACHINE_SITE ? PORT_REPLICATION
									    : PORT_QUORUM))) < 0 ||
	     announce_successor(s, a) < 0))
		return -1;
	if (delivered)
		return admit(s, a);
	if (session_step(s, m,
			 s->output != NULL ? "write its files, with the settings of %s"
					   : "install and start it, with the settings of %s",
			 a->plan.uses_report ? "its predecessor" : a->plan.model->name) &&
	    server_call(s, a, "install_server", "set up the daemon") < 0)
		return -1;
	if (s->output == NULL)
		return admit(s, a);
	if (machine_remember(s, m, WORDS("written", certificate_mark(s, m))) < 0)
		return -1;
	session_step(s, m, "then repeat this command to admit it");
	return json_object_set_new(s->result, "result", json_string("incomplete"));
}

struct machine *machine_parse_name(struct session *s, const char *text, const char **ret_address)
{
	const char *equals = strchr(text, '=');
	const char *name = TEXT(s, "%.*s", (int)strcspn(text, "="), text);

	*ret_address = equals != NULL ? equals + 1 : NULL;
	if (name_is_valid(name) && !same_text(name, "ca") && !same_text(name, "ca-crl") &&
	    !same_text(name, "off"))
		return machine_named(s, name);
	error_set(&s->error, "usage", "",
		  "invalid name '%.80s': it is reserved, or has special characters", name);
	return NULL;
}

static int refuse_difference(struct session *s, const struct machine *m, const char *difference,
			     const char *remedy)
{
	return FAIL_HINT(&s->error, "exists", TEXT(s, "To change that, %s.", remedy),
			 "cannot add %s: it is a member already, but %s", m->name, difference);
}

/* A site that has not reported its stores yet shows no difference in them. */
static int check_same_stores(struct session *s, struct machine *m)
{
	const char *path, *name, *listed = "", *size = ctl_next(s->ctl, "--store-size", &(int){0});
	json_t *stores = json_object_get(m->report, "stores"),
	       *paths = session_keep(s, json_object());
	uint64_t bytes = 0;

	if (size != NULL && size_parse(size, &bytes) < 0)
		return FAIL(&s->error, "usage", "invalid --store-size '%.40s'", size);
	EACH(store, stores)
	{
		uint64_t has = (uint64_t)member_number(store, "size");

		path = member_text(store, "path");
		json_object_set_new(paths, path, json_true());
		listed = TEXT(s, "%s%s\n", listed, path);
		if (bytes != 0 && has != 0 && has >> 20 != bytes >> 20 &&
		    !starts_with(path, "/dev/"))
			return refuse_difference(s, m, TEXT(s, "%s has %s", path, SIZE_EXACT(has)),
						 has < bytes ? "run 'twinshore store grow'"
							     : "run 'twinshore store replace'");
	}
	for (int at = 0; stores != NULL && (path = ctl_next(s->ctl, "--store", &at)) != NULL;) {
		/* Without SSH, nothing tells which link install.sh has put in place of a device. */
		if (json_object_get(paths, path) != NULL ||
		    (s->output != NULL && path_is_device(path) &&
		     strstr(listed, "/dev/disk/by-id/") != NULL) ||
		    json_object_get(paths, device_recorded_name(s, m, path)) != NULL)
			continue;
		if ((name = device_stable_name(s, m, path, listed)) == NULL)
			return -1;
		if (json_object_get(paths, name) == NULL)
			return refuse_difference(s, m, TEXT(s, "without the store %s", path),
						 "run 'twinshore store replace'");
	}
	return 0;
}

/* A repeated command has to find what its options ask for. */
static int check_same_member(struct session *s, const struct server_plan *plan)
{
	struct machine *m = plan->machine;
	const char *host;

	if (m->kind != MACHINE_SITE)
		return 0;
	if (plan->zone[0] != '\0' && !same_text(plan->zone, machine_zone(s, m)))
		return refuse_difference(s, m, TEXT(s, "not in zone %s", plan->zone),
					 "set 'zone' in its configuration and reload");
	if (plan->async && !cluster_is_async(s, m->name))
		return refuse_difference(s, m, "without --async",
					 "run 'twinshore machine remove' first");
	for (int at = 0; (host = ctl_next(s->ctl, "--address", &at)) != NULL;) {
		host = strchr(host, '=') != NULL ? strchr(host, '=') + 1 : host;
		if (m->addresses[0] != '\0' && !words_have(m->addresses, host))
			return refuse_difference(
				s, m, TEXT(s, "without the address %s", host),
				"add it to the certificate with 'twinshore pki site'");
	}
	return check_same_stores(s, m);
}

static int plan_addition(struct session *s, struct admission *a, enum machine_kind kind,
			 const char *text)
{
	const char *address, *before;
	struct machine *m = machine_parse_name(s,
					       kind == MACHINE_WITNESS && strchr(text, '=') == NULL
						       ? TEXT(s, "witness=%s", text)
						       : text,
					       &address);

	if (m == NULL)
		return -1;
	if (address == NULL || !site_name_is_valid(m->name))
		return FAIL(
			&s->error, "usage",
			"invalid machine '%.80s': expected NAME=ADDRESS, such as north=10.0.0.3, with a name of lowercase letters, digits or '-'",
			text);
	if (m->kind > MACHINE_WITNESS || (m->is_member && m->kind != kind))
		return FAIL(&s->error, "exists", "cannot add %s: that name has another role",
			    m->name);
	if (kind == MACHINE_WITNESS && !same_text(member_text(s->quorum, "authority"), "members"))
		return FAIL(&s->error, "unsupported",
			    "cannot add %s: only the built-in quorum has witnesses", m->name);
	before = machine_address(s, m, 0);
	m->kind = kind;
	a->plan.machine = m;
	if (machine_parse_address(s, m, address) < 0)
		return -1;
	a->finished = m->is_member && !machine_is_pending(m, "add");
	if (a->finished &&
	    (!cluster_is_connected(s, m) || !same_text(before, machine_address(s, m, 0))))
		return FAIL_HINT(
			&s->error, "exists",
			"To set up a successor under its name, use 'twinshore machine replace'.",
			"cannot add %s: it is a member already", m->name);
	if (!a->finished)
		m->addresses = "";
	m->is_member = true; /* its address is taken */
	return a->finished ? check_same_member(s, &a->plan) : server_prepare(s, a);
}

/* All machines are checked before the first is changed. */
static int add_servers(struct session *s, const char *zone, bool async)
{
	static const char *const options[] = {
		[MACHINE_SITE] = "--site", [MACHINE_WITNESS] = "--witness"};
	struct admission *all = region_allocate(&s->memory, CTL_VALUES_MAX * sizeof(*all)),
			 *end = all;
	const char *text;

	for (enum machine_kind kind = MACHINE_SITE; kind <= MACHINE_WITNESS; kind++) {
		for (int at = 0; (text = ctl_next(s->ctl, options[kind], &at)) != NULL; end++) {
			*end = (struct admission){.plan.zone = kind == MACHINE_SITE ? zone : "",
						  .command = "add",
						  .plan.async = async};
			if (cluster_require_quorum(s, "add a member") < 0 ||
			    plan_addition(s, end, kind, text) < 0)
				return -1;
		}
	}
	for (struct admission *a = all; a < end; a++) {
		if (a->finished)
			session_note(s, a->plan.machine, "it is a member already");
		else if (server_install(s, a) < 0)
			return -1;
	}
	return 0;
}

static int add_all(struct session *s, const char *zone, bool async)
{
	struct machine *admin = NULL;
	const char *text, *host;

	if (zone[0] != '\0' && !site_name_is_valid(zone))
		return FAIL(&s->error, "usage",
			    "invalid --zone '%.80s': use 1 to 32 lowercase letters, digits or '-'",
			    zone);
	if (session_open(s) < 0 || cluster_open(s, "") < 0 || add_servers(s, zone, async) < 0)
		return -1;
	text = ctl_next(s->ctl, "--workstation", &(int){0});
	if (text != NULL && (admin = machine_parse_name(s, text, &host)) == NULL)
		return -1;
	if (admin != NULL && (host != NULL || s->output != NULL))
		return FAIL(&s->error, "usage",
			    "--workstation sets up this machine, and takes only a name");
	if (admin != NULL && workstation_install(s, admin) < 0)
		return -1;
	for (int at = 0; (text = ctl_next(s->ctl, "--client", &at)) != NULL;) {
		struct machine *m = machine_parse_name(s, text, &host);

		if (m == NULL || client_install(s, m, host, false) < 0)
			return -1;
	}
	return 0;
}

int cmd_machine_add(struct ctl *ctl, int argc, char **argv)
{
	struct session s = {ctl};
	const char *zone = "", *machine = NULL, *repeated;
	bool async = false;
	const struct opt opts[] = {{"--site", &machine},
				   {"--witness", &machine},
				   {"--client", &machine},
				   {"--workstation", &machine},
				   {"--async", NULL, &async},
				   SERVER_OPTIONS(s, zone, repeated),
				   {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &s.directory);

	if (rc == 0 && machine == NULL)
		rc = ctl_usage(ctl, "specify --site, --witness, --client or --workstation");
	return rc != 0 ? rc : session_close(&s, add_all(&s, zone, async));
}
