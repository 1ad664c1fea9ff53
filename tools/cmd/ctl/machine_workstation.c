/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `machine add --workstation`: makes the current user an administrator, from any copy of the CA's directory.
 *
 * The session has reached a site over SSH and merged the records by now.  What remains is a certificate, and a client
 * configuration with the present sites.
 */
#include <stdlib.h>
#include <unistd.h>

#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/machine.h"

static const char *own_path(struct session *s, const char *file)
{
	const char *base = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");

	if (base == NULL || base[0] == '\0')
		base = TEXT(s, "%s/.config", home != NULL ? home : "");
	return TEXT(s, "%s/twinshore/%s", base, file);
}

int workstation_check(struct session *s)
{
	if (access(own_path(s, "client.yaml"), F_OK) != 0 ||
	    strstr(session_read(s, own_path(s, "ca-cert.pem")), s->ca_cert) != NULL)
		return 0;
	return FAIL_HINT(
		&s->error, "exists",
		"Move it away, or set XDG_CONFIG_HOME to another directory for this cluster.",
		"cannot install %s: it belongs to another cluster", own_path(s, "client.yaml"));
}

/* "local" in a copied directory was the former workstation. */
static int forget_local_logins(struct session *s)
{
	EACH_MACHINE(s, m)
	{
		if (!same_text(member_text(m->record, "ssh"), MACHINE_LOCAL) ||
		    machine_is_revoked(s, m) || machine_identify(s, m) == 0)
			continue;
		m->probed = false;
		session_warn(s, "%s is on the former workstation; if that is lost, run %s", m->name,
			     session_command(s, "machine replace",
					     m->kind == MACHINE_CLIENT
						     ? TEXT(s, "%s=local", m->name)
						     : m->name));
		if (machine_remember(s, m, WORDS("ssh", "")) < 0)
			return -1;
	}
	return 0;
}

/* "" if no site offers remote administration. */
static const char *admin_addresses(struct session *s)
{
	const char *lines = "";

	for (int async = 0; async <= 1; async++) {
		EACH_MACHINE(s, m)
		{
			if (cluster_site(s, m->name) == NULL ||
			    cluster_is_async(s, m->name) != (async != 0))
				continue;
			if (m->report != NULL
				    ? yaml_text(m->report, "config", "admin_listen")[0] != '\0'
				    : s->direct || member_text(s->entry->config,
							       "admin_listen")[0] != '\0')
				lines = TEXT(s, "%s  - '%s'\n", lines,
					     machine_endpoint(s, m, "admin", PORT_ADMIN));
		}
	}
	return lines;
}

static int put(struct session *s, const char *file, const char *text)
{
	return file_publish(own_path(s, file), text, strlen(text), false, &s->error);
}

int workstation_install(struct session *s, struct machine *m)
{
	const char *addresses = admin_addresses(s), *cert = ca_read(s, m->name, ".pem");
	const char *config = TEXT(
		s,
		"# Created by 'twinshore machine'. See CLIENT CONFIGURATION in twinshore(1).\n"
		"cluster: true\nca: ca-cert.pem\ncert: client-cert.pem\nkey: client-key.pem\naddresses:\n%s",
		addresses);

	if (m->is_member || (cert[0] != '\0' && m->kind != MACHINE_ADMIN))
		return FAIL(&s->error, "exists", "cannot add %s: that name has another role",
			    m->name);
	if (workstation_check(s) < 0 || forget_local_logins(s) < 0)
		return -1;
	if (addresses[0] == '\0') {
		session_note(
			s, m,
			"no site has admin_listen, so it needs no certificate; the 'machine' commands use SSH");
		return 0;
	}
	if (s->direct && cert[0] != '\0' &&
	    same_text(cert, session_read(s, own_path(s, "client-cert.pem")))) {
		session_note(s, m, "it is set up already");
		return 0;
	}
	if (cert[0] != '\0' && !machine_is_revoked(s, m))
		session_warn(s, "the earlier certificates of %s stay valid until you run %s",
			     m->name,
			     session_command(s, "pki revoke", TEXT(s, "%s --previous", m->name)));
	m->kind = MACHINE_ADMIN;
	if (!session_step(s, m, "issue an administrator's certificate, and write %s",
			  own_path(s, "client.yaml")))
		return 0;
	if (command_run(s, WORDS("pki", "admin", "--role=admin", "--force", "--offline", "--",
				 s->ca_dir, m->name)) == NULL)
		return -1;
	records_publish(s);
	if ((!s->direct && put(s, "ca-cert.pem", s->entry->ca) < 0) ||
	    (access(own_path(s, "ca-cert.pem"), F_OK) != 0 &&
	     put(s, "ca-cert.pem", s->ca_cert) < 0) ||
	    put(s, "client-key.pem", ca_read(s, m->name, ".key")) < 0 ||
	    put(s, "client-cert.pem", ca_read(s, m->name, ".pem")) < 0 ||
	    put(s, "client.yaml", config) < 0 ||
	    command_run(s, WORDS("status", "--cluster", "--client-config",
				 own_path(s, "client.yaml"))) == NULL)
		return -1;
	session_note(s, m, "done");
	return 0;
}
