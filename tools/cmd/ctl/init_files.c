/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files that `twinshore init` generates for a site or witness.
 *
 * The first machines get the same lists of sites and members in the same order, because a new cluster
 * numbers its sites by their position.  A machine that is added later gets neither list.  Paths are
 * written in single quotes for both YAML and the shell; cmd_init.c has rejected paths that contain one.
 */
#include <inttypes.h>
#include <string.h>

#include "tools/cmd/ctl/init.h"
#include "tools/cmd/ctl/machine.h"

/* The directories of one machine. */
struct layout {
	const char *etc, *state, *run;
};

const char *init_config_name(const struct init_machine *m)
{
	return m->role == INIT_WITNESS ? "witness.yaml" : "twinshored.yaml";
}

const char *init_program_name(const struct init_machine *m)
{
	return m->role == INIT_WITNESS ? "twinshore-witness" : "twinshored";
}

void init_print_address(FILE *out, const char *host, int port)
{
	fprintf(out, strchr(host, ':') != NULL ? "'[%s]:%d'" : "'%s:%d'", host, port);
}

/* A machine's own host name often resolves to a loopback address, and it may lack its public address. */
static void print_listener(FILE *out, const char *prefix, const struct init_machine *m, int port)
{
	bool is_own = m->address.numeric && !address_may_be_translated(&m->address);

	fputs(prefix, out);
	init_print_address(out, is_own ? m->address.host : "0.0.0.0", port + m->port_offset);
	fputc('\n', out);
}

static void print_entries(FILE *out, const struct init_plan *plan, enum init_role role, int port)
{
	for (const struct init_machine *m = plan->machines; m < plan->machines + plan->count; m++) {
		if (m->role != role || (port == PORT_QUORUM && !m->votes))
			continue;
		fprintf(out, "%s  - {name: %s, address: ", port == PORT_QUORUM ? "  " : "",
			m->name);
		init_print_address(out, m->address.host, port + m->port_offset);
		if (role == INIT_SITE && !m->votes && m->port_offset != 0 &&
		    plan->machines[0].votes) {
			fputs(", quorum_address: ", out);
			init_print_address(out, m->address.host, PORT_QUORUM + m->port_offset);
		}
		fputs(role == INIT_ASYNC && port != PORT_QUORUM ? ", async: true}\n" : "}\n", out);
	}
}

/* Text from an existing configuration, which can contain a quote. */
static void print_quoted(FILE *out, const char *prefix, const char *text)
{
	if (text[0] == '\0')
		return;
	fprintf(out, "%s'", prefix);
	for (; *text != '\0'; text++)
		fprintf(out, *text == '\'' ? "%c'" : "%c", *text);
	fputs("'\n", out);
}

static void print_allow(FILE *out, const struct init_plan *plan)
{
	if (plan->cluster_allow) {
		fputs("  cluster_allow: required  # see 'twinshore allow'\n", out);
		return;
	}
	if (plan->existing == NULL || plan->existing->nbd_allow_count != 0)
		fputs("  allow:  # for groups without their own allow list\n", out);
	for (uint32_t i = 0; i < plan->count; i++)
		if (plan->machines[i].role == INIT_CLIENT)
			fprintf(out, "    - %s\n", plan->machines[i].name);
	for (uint32_t i = 0; plan->existing != NULL && i < plan->existing->nbd_allow_count; i++)
		print_quoted(out, "    - ", plan->existing->nbd_allow[i]);
}

static void print_site(FILE *out, const struct init_plan *plan, const struct init_machine *m,
		       const struct layout *dirs)
{
	fprintf(out, "site: %s\n", m->name);
	print_quoted(out, "zone: ", m->zone);
	if (plan->existing != NULL)
		fputs("join: true\n", out);
	if (plan->in_place)
		fprintf(out, "store: '%s/store'\n", dirs->state);
	else
		fprintf(out, "store: '%s'\n", plan->store);
	fprintf(out, "admin: '%s/admin.sock'\n", dirs->run);
	if (plan->remote_admin)
		print_listener(out, "admin_listen: ", m, PORT_ADMIN);
	fprintf(out, "nbd:\n  listen:\n    - 'unix:%s/nbd.sock'\n", dirs->run);
	print_listener(out, "    - ", m, PORT_NBD);
	fputs("  tls: required\n  client_certs: required\n", out);
	print_allow(out, plan);
	if (plan->existing == NULL &&
	    plan->role_count[INIT_SITE] + plan->role_count[INIT_ASYNC] == 1)
		return;
	print_listener(out, "replication:\n  listen: ", m, PORT_REPLICATION);
	if (plan->existing != NULL)
		return;
	fputs("sites:\n", out);
	print_entries(out, plan, INIT_SITE, PORT_REPLICATION);
	print_entries(out, plan, INIT_ASYNC, PORT_REPLICATION);
}

static void print_etcd(FILE *out, const struct config *existing)
{
	fputs("  etcd:\n    endpoints:\n", out);
	for (uint32_t i = 0; i < existing->etcd_endpoint_count; i++)
		print_quoted(out, "      - ", existing->etcd_endpoints[i]);
	print_quoted(out, "    prefix: ", existing->etcd_prefix);
	print_quoted(out, "    ca: ", existing->etcd_ca);
	print_quoted(out, "    cert: ", existing->etcd_cert);
	print_quoted(out, "    key: ", existing->etcd_key);
	print_quoted(out, "    user: ", existing->etcd_user);
	print_quoted(out, "    password_file: ", existing->etcd_password_file);
}

static void print_quorum(FILE *out, const struct init_plan *plan, const struct init_machine *m,
			 const struct layout *dirs)
{
	if (plan->existing == NULL &&
	    (!plan->machines[0].votes || (m->role == INIT_ASYNC && !m->votes)))
		return;
	fputs("quorum:\n", out);
	if (plan->existing != NULL && plan->existing->etcd_endpoint_count != 0) {
		print_etcd(out, plan->existing);
		return;
	}
	if (m->role != INIT_WITNESS)
		fprintf(out, "  state: '%s/quorum'\n", dirs->state);
	print_listener(out, "  listen: ", m, PORT_QUORUM);
	if (plan->existing != NULL)
		return;
	fputs("  members:\n", out);
	for (enum init_role role = INIT_SITE; role <= INIT_WITNESS; role++)
		print_entries(out, plan, role, PORT_QUORUM);
}

void init_print_site_add(FILE *out, const struct init_machine *m)
{
	fprintf(out, "  Admit it with: twinshore site add %s ", m->name);
	if (m->port_offset != 0)
		init_print_address(out, m->address.host, PORT_REPLICATION + m->port_offset);
	else
		fputs(m->address.host, out);
	fputs("\n  Append --async if it is distant, so that it gets no synchronous replicas.\n",
	      out);
}

void init_print_config(FILE *out, const struct init_plan *plan, const struct init_machine *m)
{
	struct layout dirs = {"/etc/twinshore", "/var/lib/twinshore", "/run/twinshore"};
	char own[INIT_PATH_BYTES];

	snprintf(own, sizeof(own), "%s/%s", plan->dir, m->name);
	if (plan->in_place)
		dirs = (struct layout){own, own, own};
	fputs("# Created by 'twinshore init'. See twinshored.yaml(5).\n", out);
	if (m->role != INIT_WITNESS)
		print_site(out, plan, m, &dirs);
	else if (plan->in_place)
		fprintf(out, "name: %s\nstate: '%s/quorum'\n", m->name, own);
	else
		fprintf(out, "name: %s\nstate: /var/lib/twinshore-witness\n", m->name);
	print_quorum(out, plan, m, &dirs);
	fprintf(out, "tls:\n  ca: '%s/ca.pem'\n  cert: '%s/%s.pem'\n  key: '%s/%s.key'\n", dirs.etc,
		dirs.etc, m->name, dirs.etc, m->name);
	if (plan->crl != NULL)
		fprintf(out, "  crl: '%s/ca-crl.pem'\n", dirs.etc);
	if (!plan->in_place)
		fprintf(out, "metrics:\n  listen: '127.0.0.1:%d'\n", PORT_METRICS + m->port_offset);
}

void init_print_installer(FILE *out, const struct init_plan *plan, const struct init_machine *m)
{
	bool is_client = m->role == INIT_CLIENT;

	fprintf(out, "%s\nname=%s service=%s\n", machine_script, m->name,
		is_client ? "" : init_program_name(m));
	if (m->role <= INIT_ASYNC)
		fprintf(out, INIT_STORES_VARIABLE "%" PRIu64 " %s'\n", plan->store_bytes,
			plan->store);
	else
		fputs("stores=\n", out);
	fprintf(out, "use_init_directory\ninstall_init_%s\n",
		m->is_admin ? "admin"
		: is_client ? "client"
			    : "server");
}
