/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore init`: the configuration and certificates for a whole cluster.
 *
 * The options are validated into a plan before anything is written.  The command then creates a CA
 * and one directory per machine, which contains only that machine's private key.  It needs an empty
 * directory and creates every file exclusively, so it cannot replace the CA of a running cluster.
 * With --add it writes only the directories of further sites (init_add.c).
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/shell_word.h"
#include "engine/base/size.h"
#include "engine/base/utf8.h"
#include "engine/config/config_access.h"
#include "engine/tls/pki.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/init.h"
#include "tools/cmd/ctl/machine_pki.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"

#define STORE_DEFAULT "/var/lib/twinshore/store"
#define STORE_SIZE_DEFAULT "10GiB"
#define STORE_SIZE_MIN (64u << 20)

static const char *const role_options[INIT_ROLES] = {"--site", "--async", "--witness", "--client"};

static const char *parse_address(const char *text, struct init_machine *m)
{
	uint16_t port = m->role == INIT_WITNESS ? PORT_QUORUM : PORT_REPLICATION;
	char full[ADDRESS_BYTES_MAX + 1];

	if (!address_of_peer(text, port, full, &m->address))
		return "expected an IP address or host name that other machines can reach";
	m->port_offset = m->address.port - port;
	if (m->address.port == 0 || PORT_NBD + m->port_offset > UINT16_MAX)
		return "the port must be between 1 and 62506";
	return NULL;
}

/* Returns NULL, or the reason why the text is invalid. */
static const char *parse_machine(const char *text, struct init_machine *m)
{
	const char *equals = m->role != INIT_CLIENT ? strchr(text, '=') : NULL;
	size_t name_bytes = equals != NULL ? (size_t)(equals - text) : strlen(text);

	if (equals == NULL && m->role == INIT_WITNESS) {
		snprintf(m->name, sizeof(m->name), "witness");
		return parse_address(text, m);
	}
	if (equals == NULL && m->role != INIT_CLIENT)
		return "expected NAME=ADDRESS, such as east=10.0.0.1";
	snprintf(m->name, sizeof(m->name), "%.*s", (int)name_bytes, text);
	if (name_bytes >= sizeof(m->name) || !site_name_is_valid(m->name) || m->name[0] == '-')
		return "a name consists of 1 to 32 lowercase letters, digits or '-'";
	if (strcmp(m->name, "ca") == 0 || strcmp(m->name, "off") == 0)
		return "that name is reserved";
	return equals != NULL ? parse_address(equals + 1, m) : NULL;
}

static const char *conflict(const struct init_machine *a, const struct init_machine *b)
{
	if (strcmp(a->name, b->name) == 0)
		return "the name is already in use";
	if (a->role != INIT_CLIENT && strcmp(a->address.host, b->address.host) == 0 &&
	    init_ports_overlap(a->port_offset, b->port_offset))
		return "the address is already in use";
	return NULL;
}

static int add_machine(const struct ctl *ctl, struct init_plan *plan, enum init_role role,
		       const char *option, const char *text)
{
	struct init_machine m = {.role = role};
	const char *problem = parse_machine(text, &m);

	for (uint32_t i = 0; problem == NULL && i < plan->count; i++)
		problem = conflict(&m, &plan->machines[i]);
	if (plan->count == INIT_MACHINES_MAX)
		problem = "too many machines; add clients later with 'twinshore pki client'";
	if (problem != NULL)
		return ctl_invalid(ctl, option, text, 0, problem);
	plan->machines[plan->count++] = m;
	plan->role_count[role]++;
	return 0;
}

static int check_topology(const struct ctl *ctl, const struct init_plan *plan)
{
	const uint32_t *n = plan->role_count;
	uint32_t voters = n[INIT_SITE] + n[INIT_WITNESS];

	if (n[INIT_SITE] == 0)
		return ctl_usage(ctl, "at least one --site NAME=ADDRESS is required");
	if (n[INIT_SITE] + n[INIT_ASYNC] > CLUSTER_SITES_MAX || n[INIT_WITNESS] > 1)
		return ctl_usage(ctl, "specify at most %u sites and one witness",
				 CLUSTER_SITES_MAX);
	if (voters != 2 || n[INIT_ASYNC] == 1)
		return 0;
	return ctl_usage(ctl, "a quorum needs an odd number of members; %s",
			 n[INIT_WITNESS] == 0 ? "add --witness ADDRESS"
					      : "add a site or omit --witness");
}

static int add_machines(const struct ctl *ctl, struct init_plan *plan, enum init_role role,
			const char *option)
{
	const char *text;
	int rc = 0, at = 0;

	while (rc == 0 && (text = ctl_next(ctl, option, &at)) != NULL)
		rc = add_machine(ctl, plan, role, option, text);
	return rc;
}

/* [SITE=]ZONE */
static int set_zone(const struct ctl *ctl, struct init_plan *plan, const char *text)
{
	const char *equals = strchr(text, '='), *zone = equals != NULL ? equals + 1 : text;
	uint32_t sites = plan->role_count[INIT_SITE] + plan->role_count[INIT_ASYNC], found = 0;

	if (!site_name_is_valid(zone))
		return ctl_invalid(ctl, "--zone", text, 0,
				   "a name consists of 1 to 32 lowercase letters, digits or '-'");
	for (struct init_machine *m = plan->machines; m < plan->machines + sites; m++) {
		if (equals == NULL ? m->zone[0] != '\0'
				   : strlen(m->name) != (size_t)(equals - text) ||
					     strncmp(m->name, text, strlen(m->name)) != 0)
			continue;
		snprintf(m->zone, sizeof(m->zone), "%s", zone);
		found++;
	}
	return found != 0 ? 0
			  : ctl_invalid(ctl, "--zone", text, 0,
					equals != NULL ? "this command has no such site"
						       : "all sites have a zone; use SITE=ZONE");
}

static int plan_machines(const struct ctl *ctl, struct init_plan *plan, bool adding)
{
	const char *zone;
	int rc = add_machines(ctl, plan, INIT_SITE, "--add"), at = 0;
	uint32_t added = plan->count;

	for (enum init_role role = INIT_SITE; rc == 0 && role < INIT_ROLES; role++)
		rc = add_machines(ctl, plan, role, role_options[role]);
	if (rc == 0 && adding && plan->count != added)
		return ctl_usage(
			ctl,
			"--add cannot be combined with --site, --async, --witness or --client");
	while (rc == 0 && (zone = ctl_next(ctl, "--zone", &at)) != NULL)
		rc = set_zone(ctl, plan, zone);
	if (rc != 0 || adding)
		return rc;
	if (plan->role_count[INIT_CLIENT] == 0)
		rc = add_machine(ctl, plan, INIT_CLIENT, "--client", "client");
	if (rc == 0 && ctl->cluster_given) {
		rc = add_machine(ctl, plan, INIT_CLIENT, "name for --cluster", INIT_ADMIN_NAME);
		plan->machines[plan->count - 1].is_admin = true;
	}
	if (rc == 0)
		rc = check_topology(ctl, plan);
	if (rc == 0)
		init_choose_voters(plan);
	return rc;
}

/* The admin port follows those for replication and the quorum. */
static int check_admin_ports(const struct ctl *ctl, const struct init_plan *plan)
{
	const struct init_machine *end = plan->machines + plan->count;

	for (const struct init_machine *a = plan->machines; a < end && a->role < INIT_WITNESS; a++)
		for (const struct init_machine *b = plan->machines;
		     b < end && b->role < INIT_WITNESS; b++)
			if (strcmp(a->address.host, b->address.host) == 0 &&
			    PORT_ADMIN + a->port_offset == PORT_REPLICATION + b->port_offset)
				return ctl_usage(
					ctl,
					"the port of %s is the admin port of %s; keep them at least 3 apart",
					b->name, a->name);
	return 0;
}

static bool is_quotable(const char *path)
{
	char shown[INIT_PATH_BYTES / 2];

	return utf8_escape(path, shown, sizeof(shown)) && strpbrk(shown, "'\"\\%") == NULL;
}

static int plan_store(const struct ctl *ctl, struct init_plan *plan, const char *size)
{
	int rc;

	if (plan->in_place && (plan->store != NULL || size != NULL))
		return ctl_usage(ctl, "--in-place cannot be combined with --store or --store-size");
	if (plan->store == NULL)
		plan->store = plan->existing != NULL && !plan->in_place ? plan->existing->store
									: STORE_DEFAULT;
	if (plan->store[0] != '/' || !is_quotable(plan->store))
		return ctl_invalid(ctl, "--store", plan->store, 0,
				   "expected an absolute path without special characters");
	if (strncmp(plan->store, "/dev/", 5) == 0) {
		plan->store_bytes = 0;
		return size == NULL ? 0 : ctl_usage(ctl, "--store-size does not apply to a device");
	}
	if (size == NULL && plan->store_bytes != 0)
		return 0; /* that of the existing sites */
	rc = ctl_size(ctl, size != NULL ? size : STORE_SIZE_DEFAULT, &plan->store_bytes);
	if (rc == 0 && plan->store_bytes < STORE_SIZE_MIN)
		return ctl_invalid(ctl, "--store-size", size, 0, "a store needs at least 64 MiB");
	return rc;
}

static int io_fail(const struct ctl *ctl, const char *path)
{
	return ctl_fail(ctl, CTL_FAILED, "io", "", "cannot create %s: %s", path, strerror(errno));
}

static int plan_directory(const struct ctl *ctl, struct init_plan *plan, const char *dir)
{
	char cwd[PATH_MAX] = "";

	if (dir[0] != '/' && getcwd(cwd, sizeof(cwd)) == NULL)
		return io_fail(ctl, dir);
	if (snprintf(plan->dir, sizeof(plan->dir), "%s%s%s", cwd, dir[0] != '/' ? "/" : "", dir) >=
		    (int)sizeof(plan->dir) ||
	    dir[0] == '\0' || (plan->in_place && !is_quotable(plan->dir)))
		return ctl_invalid(ctl, "directory", dir, 0,
				   "the path is empty, too long or contains special characters");
	for (uint32_t i = 0; plan->in_place && i < plan->count; i++)
		if (strlen(plan->dir) + strlen(plan->machines[i].name) + sizeof("/admin.sock") >
		    ADDRESS_UNIX_BYTES_MAX)
			return ctl_invalid(ctl, "directory", dir, 0,
					   "the path is too long for the Unix sockets in it");
	return 0;
}

static int create_empty_directory(const struct ctl *ctl, const char *path)
{
	const struct dirent *entry;
	bool empty = true;
	DIR *dir = mkdir(path, 0700) == 0 || errno == EEXIST ? opendir(path) : NULL;

	if (dir == NULL)
		return io_fail(ctl, path);
	while (empty && (entry = readdir(dir)) != NULL)
		empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
	closedir(dir);
	if (empty)
		return 0;
	return ctl_fail(
		ctl, CTL_FAILED, "exists",
		"Use a new directory. To extend this cluster, use --add or 'twinshore pki'.",
		"cannot initialize %s: the directory is not empty", path);
}

/* The content is either `text` or the output of `print`. */
struct output_file {
	const char *name, *suffix;
	mode_t mode;
	const char *text;
	void (*print)(FILE *out, const struct init_plan *plan, const struct init_machine *m);
};

static int write_directory(const struct ctl *ctl, const struct init_plan *plan,
			   const struct init_machine *m, const struct output_file *files,
			   size_t count)
{
	char path[INIT_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/%s", plan->dir, m->name);
	if (mkdir(path, 0700) != 0 && errno != EEXIST) /* that of the CA is written several times */
		return io_fail(ctl, path);
	for (const struct output_file *f = files; f < files + count; f++) {
		bool written;
		FILE *out;
		int fd;

		snprintf(path, sizeof(path), "%s/%s/%s%s", plan->dir, m->name, f->name, f->suffix);
		fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, f->mode);
		out = fd >= 0 ? fdopen(fd, "w") : NULL;
		if (out == NULL)
			return io_fail(ctl, path);
		if (f->text != NULL)
			fputs(f->text, out);
		else
			f->print(out, plan, m);
		written = fflush(out) == 0 && !ferror(out) && fsync(fd) == 0;
		if (fclose(out) != 0 || !written)
			return io_fail(ctl, path);
	}
	return 0;
}

static int pki_fail(const struct ctl *ctl, const char *name, int rc)
{
	return ctl_fail(ctl, CTL_FAILED, err_admin_code(rc), "",
			"cannot create the certificate of %s: %s", name, err_text(rc));
}

static int write_machine(const struct ctl *ctl, const struct init_plan *plan,
			 const struct init_machine *m, const struct pki_pair *ca,
			 struct wall_ns now)
{
	bool is_client = m->role == INIT_CLIENT;
	const struct pki_request request = {.kind = is_client ? PKI_CLIENT : PKI_SITE,
					    .name = m->name,
					    .addresses = {m->address.host},
					    .address_count = is_client ? 0 : 1,
					    .role = m->is_admin ? ADMIN_ROLE_ADMIN
								: ADMIN_ROLE_NONE};
	struct pki_pair own;
	const struct output_file client[] = {{"ca-cert", ".pem", 0644, ca->cert},
					     {"client-cert", ".pem", 0644, own.cert},
					     {"client-key", ".pem", 0600, own.key}};
	const struct output_file admin[] = {
		{"client", ".yaml", 0644, NULL, init_print_client_config},
		{"install", ".sh", 0755, NULL, init_print_installer}};
	const struct output_file nbd[] = {{"client", ".yaml", 0644, NULL, init_print_nbd_config},
					  {"install", ".sh", 0755, NULL, init_print_installer}};
	const struct output_file server[] = {
		{"ca", ".pem", 0644, ca->cert},
		{m->name, ".pem", 0644, own.cert},
		{m->name, ".key", 0600, own.key},
		{init_config_name(m), "", 0644, NULL, init_print_config},
		{"install", ".sh", 0755, NULL, init_print_installer}};
	const struct output_file record = {m->name, ".pem", 0644,
					   own.cert}; /* to renew or revoke it */
	int rc = pki_make_cert(ca, &request, now, &own);

	if (rc < 0)
		return pki_fail(ctl, m->name, rc);
	rc = write_directory(ctl, plan, &(struct init_machine){.name = "ca"}, &record, 1);
	if (rc == 0 && m->role == INIT_WITNESS &&
	    !plan->in_place) /* its certificate looks like a site's */
		rc = write_directory(ctl, plan, &(struct init_machine){.name = "ca"},
				     &(struct output_file){m->name, ".machine", 0600,
							   "{\"role\": \"witness\"}\n"},
				     1);
	if (rc == 0 && plan->crl != NULL)
		rc = write_directory(ctl, plan, m,
				     &(struct output_file){"ca-crl", ".pem", 0644, plan->crl}, 1);
	if (rc == 0 && m->is_admin)
		rc = write_directory(ctl, plan, m, admin, ARRAY_COUNT(admin));
	else if (rc == 0 && is_client)
		rc = write_directory(ctl, plan, m, nbd, ARRAY_COUNT(nbd));
	if (rc != 0)
		return rc;
	if (is_client)
		return write_directory(ctl, plan, m, client, ARRAY_COUNT(client));
	return write_directory(ctl, plan, m, server,
			       ARRAY_COUNT(server) - (plan->in_place ? 1 : 0));
}

static int write_machines(const struct ctl *ctl, const struct init_plan *plan,
			  const struct pki_pair *ca)
{
	const struct wall_ns now = {(uint64_t)time(NULL) * SEC_NS};
	int rc = 0;

	for (uint32_t i = 0; rc == 0 && i < plan->count; i++)
		rc = write_machine(ctl, plan, &plan->machines[i], ca, now);
	return rc;
}

static int write_cluster(const struct ctl *ctl, const struct init_plan *plan)
{
	const struct wall_ns now = {(uint64_t)time(NULL) * SEC_NS};
	const struct init_machine authority = {.name = "ca"};
	struct pki_pair ca;
	const struct output_file files[] = {{"ca", ".key", 0600, ca.key},
					    {"ca", ".pem", 0644, ca.cert}};
	const struct output_file installer = {"install", ".sh", 0755, NULL,
					      init_print_cluster_installer};
	int rc = pki_make_ca("Twinshore CA", now, &ca);

	if (rc < 0)
		return pki_fail(ctl, "the CA", rc);
	rc = create_empty_directory(ctl, plan->dir);
	if (rc == 0)
		rc = write_directory(ctl, plan, &authority, files, ARRAY_COUNT(files));
	if (rc == 0 && !plan->in_place)
		rc = write_directory(ctl, plan, &(struct init_machine){.name = "."}, &installer, 1);
	return rc != 0 ? rc : write_machines(ctl, plan, &ca);
}

static void show_json(const struct init_plan *plan)
{
	struct json j;

	ctl_begin_done(&j);
	json_text(&j, "directory", plan->dir);
	json_array(&j, "machines");
	for (uint32_t i = 0; i < plan->count; i++) {
		json_object(&j, NULL);
		json_text(&j, "name", plan->machines[i].name);
		json_text(&j, "role",
			  plan->machines[i].is_admin
				  ? "admin"
				  : role_options[plan->machines[i].role] + strlen("--"));
		json_close_object(&j);
	}
	json_end(&j);
}

static void show_next_steps(const struct init_plan *plan, const char *typed_dir)
{
	char dir[INIT_PATH_BYTES];

	utf8_escape(typed_dir, dir, sizeof(dir));
	if (plan->existing != NULL)
		printf("Added to %s.\n\nNext steps:\n", dir);
	else
		printf("Created %s. Keep %s/ca private: it can issue certificates.\n\nNext steps:\n",
		       dir, dir);
	for (const struct init_machine *m = plan->machines; m < plan->machines + plan->count; m++) {
		if (m->is_admin) {
			printf("  Run %s/%s/install.sh wherever you administer the cluster.\n", dir,
			       m->name);
		} else if (m->role == INIT_CLIENT) {
			printf("  Copy %s/%s to the NBD client and run its install.sh as root.\n",
			       dir, m->name);
			if (plan->cluster_allow)
				printf("  Once the sites run, admit it with 'twinshore allow add %s'.\n",
				       m->name);
		} else if (!plan->in_place) {
			printf("  Copy %s/%s to %s and run its install.sh as root.\n", dir, m->name,
			       m->address.host);
		} else {
			if (m->role != INIT_WITNESS)
				printf("  twinshore store format %s/%s/store --size 1GiB\n",
				       SHELL_WORD(dir), m->name);
			printf("  %s --config %s/%s/%s &\n", init_program_name(m), SHELL_WORD(dir),
			       m->name, init_config_name(m));
		}
		if (plan->existing != NULL)
			init_print_site_add(stdout, m);
	}
	puts("  Check each machine with 'twinshore doctor'.");
	if (plan->existing == NULL && !plan->in_place)
		printf("\n'sh %s/install.sh [NAME...]' installs all servers over SSH, and the named directories here.\n",
		       dir);
}

/* A cluster that runs in its directory has its sockets there. */
static bool runs_in_place(const struct config *existing)
{
	char own[INIT_PATH_BYTES];
	size_t bytes = (size_t)snprintf(own, sizeof(own), "/%s/admin.sock", existing->name);
	size_t length = strlen(existing->admin);

	return length > bytes && strcmp(existing->admin + length - bytes, own) == 0 &&
	       strcmp(existing->admin, "/run/twinshore/admin.sock") != 0;
}

static bool synchronize(struct ctl *ctl, const struct init_plan *plan)
{
	char path[INIT_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/ca", plan->dir);
	return ca_synchronize(ctl, path);
}

int cmd_init(struct ctl *ctl, int argc, char **argv)
{
	static struct init_existing existing;
	static struct init_plan plan;
	const char *dir, *repeated, *add = NULL, *size = NULL;
	const struct opt opts[] = {{"--site", &repeated, NULL},
				   {"--async", &repeated, NULL},
				   {"--witness", &repeated, NULL},
				   {"--client", &repeated, NULL},
				   {"--zone", &repeated, NULL},
				   {"--add", &add, NULL},
				   {"--store", &plan.store, NULL},
				   {"--store-size", &size, NULL},
				   {"--in-place", NULL, &plan.in_place},
				   {"--cluster-allow", NULL, &plan.cluster_allow},
				   {NULL, NULL, NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &dir);
	bool online;

	if (rc == 0)
		rc = plan_machines(ctl, &plan, add != NULL);
	if (rc == 0 && add != NULL)
		rc = plan_directory(ctl, &plan, dir);
	online = rc == 0 && add != NULL && synchronize(ctl, &plan);
	if (rc == 0 && add != NULL)
		rc = init_add_read(ctl, &plan, &existing);
	if (rc == 0 && add != NULL && plan.store == NULL && size == NULL)
		plan.in_place |= runs_in_place(&existing.config);
	plan.cluster_allow |= existing.config.nbd_cluster_allow == CONFIG_CLUSTER_ALLOW_REQUIRED;
	plan.remote_admin = ctl->cluster_given || existing.config.admin_listen[0] != '\0';
	if (rc == 0 && plan.remote_admin)
		rc = check_admin_ports(ctl, &plan);
	if (rc == 0)
		rc = plan_store(ctl, &plan, size);
	if (rc == 0)
		rc = plan_directory(ctl, &plan, dir);
	if (rc == 0)
		rc = add != NULL ? write_machines(ctl, &plan, &existing.ca)
				 : write_cluster(ctl, &plan);
	if (rc == 0 && add != NULL && plan.remote_admin && !init_extend_client_config(&plan))
		ctl_note("add the new addresses to your client.yaml");
	if (rc == 0 && online)
		synchronize(ctl, &plan);
	if (rc == 0 && ctl->json)
		show_json(&plan);
	else if (rc == 0)
		show_next_steps(&plan, dir);
	return rc;
}
