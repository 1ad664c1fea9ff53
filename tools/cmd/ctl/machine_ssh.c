/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Running a function of machine_remote.sh on a machine.
 *
 * The command line of ssh has only a fixed bootstrap, which becomes root through sudo if necessary, takes a
 * lock and reads a script from standard input.  The script's variables are quoted, and the files follow it,
 * each after a line with its size and name.  Secrets therefore never appear among a process's arguments, and
 * the machine needs no tar.  The lock makes a repeated command wait for what an interrupted one left running.
 *
 * The function prints its results as lines "@KEY TEXT", so that banners and warnings cannot disturb them.
 */
#include <fts.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/os/posix/address.h"
#include "tools/cmd/ctl/machine.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/common/child.h"

#define SSH_FAILED 255
#define CLIENT_CERT "/etc/twinshore/client/client-cert.pem"
#define AS_ROOT                                                            \
	"[ $(id -u) = 0 ] || set -- sudo -n; exec \"$@\" flock -o -w 600 " \
	"/run/twinshore-machine.lock sh -c \"$0\""

const char *shell_quote(struct session *s, const char *text)
{
	char *quoted = region_allocate(&s->memory, 4 * strlen(text) + 3), *at = quoted;

	*at++ = '\'';
	for (; *text != '\0'; text++)
		at = *text == '\'' ? mempcpy(at, "'\\''", 4) : mempcpy(at, text, 1);
	*at = '\'';
	return quoted;
}

static bool is_own_address(const char *host)
{
	struct ifaddrs *all;
	bool found = false;

	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *a = all; a != NULL && !found; a = a->ifa_next) {
		char text[NI_MAXHOST];

		found = a->ifa_addr != NULL && !same_text(a->ifa_name, "lo") &&
			getnameinfo(a->ifa_addr, sizeof(struct sockaddr_in6), text, sizeof(text),
				    NULL, 0, NI_NUMERICHOST) == 0 &&
			same_text(text, host);
	}
	freeifaddrs(all);
	return found;
}

static bool names_machine(const char *cert, const struct machine *m)
{
	char hosts[PKI_ADDRESSES_MAX][NAMES_HOST_BYTES];

	return pki_describe(cert, &(struct pki_request){.name = m->name}, hosts);
}

const char *login_host(const char *login)
{
	return strrchr(login, '@') != NULL ? strrchr(login, '@') + 1 : login;
}

bool machine_is_at(struct session *s, const struct machine *m, const char *login)
{
	return words_have(
		TEXT(s, "%s %s %s", login_host(machine_destination(s, m)), m->host, m->addresses),
		login_host(login));
}

const char *machine_destination(struct session *s, const struct machine *m)
{
	const char *text, *own = client_options(s->ctl).tls_cert;

	if (m->login != NULL)
		return m->login;
	for (int at = 0; (text = ctl_next(s->ctl, "--ssh", &at)) != NULL;)
		if (starts_with(text, TEXT(s, "%s=", m->name)))
			return strchr(text, '=') + 1;
	if (member_text(m->record, "ssh")[0] != '\0')
		return TEXT(s, "%s", member_text(m->record, "ssh"));
	if (m->kind == MACHINE_ADMIN)
		return own != NULL && names_machine(session_read(s, own), m) ? MACHINE_LOCAL : "";
	if (m->kind == MACHINE_CLIENT && m->host[0] == '\0')
		return names_machine(session_read(s, CLIENT_CERT), m) ? MACHINE_LOCAL : "";
	return is_own_address(m->host) ? MACHINE_LOCAL : m->host;
}

void machine_redirect(struct session *s, struct machine *m)
{
	const char *former = member_text(m->record, "ssh");
	struct machine moved = *m;

	moved.record = NULL;
	m->login = machine_destination(s, &moved);
	if (m->kind != MACHINE_CLIENT && m->login == m->host) /* as the same user */
		m->login = TEXT(s, "%.*s%s", (int)(login_host(former) - former), former, m->host);
}

static const char *script_of(struct session *s, const struct machine *m,
			     const struct remote_call *call, const char *last_line)
{
	const char *text = TEXT(s, "%s\nname=%s service=%s\n", machine_script,
				shell_quote(s, m->name), machine_service(m));

	for (const char *const *v = call->variables; v != NULL && *v != NULL; v += 2)
		text = TEXT(s, "%s%s=%s\n", text, v[0], shell_quote(s, v[1]));
	return TEXT(s, "%s%s\n%s\n", text, last_line, call->function);
}

static int send_file(struct session *s, FILE *out, const FTSENT *file, const char *name)
{
	FILE *in = fopen(file->fts_accpath, "re");
	char buffer[65536];
	size_t n;
	int rc = 0;

	if (in == NULL)
		return FAIL_ERRNO(&s->error, "read", file->fts_path);
	fprintf(out, "%lld release/%s\n", (long long)file->fts_statp->st_size, name);
	while ((n = fread(buffer, 1, sizeof(buffer), in)) != 0)
		fwrite(buffer, 1, n, out);
	if (ferror(in))
		rc = FAIL_ERRNO(&s->error, "read", file->fts_path);
	fclose(in);
	return rc;
}

/* Of a release, a machine needs the installer and the two repositories, but no image or sources. */
static int send_release(struct session *s, FILE *out)
{
	char *root = TEXT(s, "%s/.", s->release);
	FTS *tree = fts_open((char *[]){root, NULL}, FTS_LOGICAL | FTS_NOCHDIR, NULL);
	int rc = tree != NULL ? 0 : FAIL_ERRNO(&s->error, "read", s->release);

	for (const FTSENT *file; rc == 0 && (file = fts_read(tree)) != NULL;) {
		const char *name = file->fts_level > 0 ? file->fts_path + strlen(root) + 1 : "";

		if (file->fts_info == FTS_F && strchr(name, '\n') == NULL &&
		    (same_text(name, "install.sh") || starts_with(name, "apt/") ||
		     starts_with(name, "rpm/")))
			rc = send_file(s, out, file, name);
	}
	if (tree != NULL)
		fts_close(tree);
	return rc;
}

static int write_input(struct session *s, FILE *out, const char *script,
		       const struct remote_call *call)
{
	fputs(script, out);
	for (const char *const *f = call->files; f != NULL && *f != NULL; f += 2)
		if (f[1][0] != '\0')
			fprintf(out, "%zu %s\n%s", strlen(f[1]), f[0], f[1]);
	if (call->with_release && send_release(s, out) < 0)
		return -1;
	fputs("end\n", out);
	if (fflush(out) != 0 || ferror(out) || fseek(out, 0, SEEK_SET) != 0)
		return FAIL_ERRNO(&s->error, "write", "the input of ssh");
	return 0;
}

const char *remote_fact(struct session *s, const char *key)
{
	const char *prefix = TEXT(s, "@%s ", key);
	char *fact = region_allocate(&s->memory, strlen(s->transcript) + 1), *end = fact;

	for (const char *line = s->transcript; *line != '\0';) {
		const char *next = strchrnul(line, '\n');

		next += *next != '\0';
		if (starts_with(line, prefix))
			end = mempcpy(end, line + strlen(prefix),
				      (size_t)(next - line) - strlen(prefix));
		line = next;
	}
	if (end != fact && end[-1] == '\n')
		end[-1] = '\0';
	return fact;
}

static int explain(struct session *s, const struct machine *m, const struct remote_call *call,
		   const char *destination, int exit_status)
{
	const char *cause = remote_fact(s, "error"), *hint = remote_fact(s, "hint");

	if (cause[0] != '\0')
		return FAIL_HINT(&s->error, "failed", hint, "cannot %s at %s: %s", call->purpose,
				 m->name, cause);
	if (exit_status != SSH_FAILED && call->shows_output)
		return FAIL_HINT(&s->error, "failed", "Correct that, and repeat this command.",
				 "cannot %s at %s: %s", call->purpose, m->name, s->error.message);
	if (exit_status != SSH_FAILED)
		return FAIL_HINT(
			&s->error, "failed",
			"The login must be root, or be allowed sudo without a password. Repeat this command to continue.",
			"cannot %s at %s: %s", call->purpose, m->name, s->error.message);
	if (strstr(s->transcript, "Host key verification failed") != NULL)
		return FAIL_HINT(
			&s->error, "unreachable",
			TEXT(s,
			     "Verify it with 'ssh %s true'. After a reinstallation, first delete the old key with 'ssh-keygen -R'.",
			     destination),
			"cannot log in to %s at %s: its host key is unknown or has changed",
			m->name, destination);
	return FAIL_HINT(
		&s->error, "unreachable",
		TEXT(s, "Make 'ssh %s true' work, or name another login with --ssh %s=USER@HOST.",
		     destination, m->name),
		"cannot log in to %s at %s: %s", m->name, destination, s->error.message);
}

static int run_child(struct session *s, const struct machine *m, const struct remote_call *call,
		     struct child *child, size_t script_bytes)
{
	const char *destination = machine_destination(s, m);
	const char *reader = TEXT(s, "eval \"$(head -c %zu)\"", script_bytes);
	const char *command = m->kind == MACHINE_ADMIN
				      ? TEXT(s, "sh -c '%s'", reader)
				      : TEXT(s, "sh -c '" AS_ROOT "' '%s'", reader);
	bool attended = isatty(STDIN_FILENO) != 0;
	const char *const *local = WORDS("sh", "-c", TEXT(s, "exec %s", command));
	const char *const *ssh =
		WORDS("ssh", "-T", "-o",
		      attended ? "StrictHostKeyChecking=ask" : "StrictHostKeyChecking=yes", "-o",
		      attended ? "BatchMode=no" : "BatchMode=yes", "-o", "ConnectTimeout=20", "-o",
		      "ServerAliveInterval=15", "--", destination, command);
	int rc;

	if (destination[0] == '\0')
		return FAIL_HINT(
			&s->error, "unreachable", TEXT(s, "Name it with --ssh %s=HOST.", m->name),
			"cannot %s at %s: its machine is not known", call->purpose, m->name);
	child->argv = same_text(destination, MACHINE_LOCAL) ? local : ssh;
	rc = child_run(child, &s->error);
	child->argv = NULL;
	if (rc < 0 &&
	    strstr(s->transcript, "PRIVATE KEY") != NULL) /* the error quotes the output */
		error_set(&s->error, "failed", "", "the connection was lost");
	return rc == 0 ? 0 : explain(s, m, call, destination, child->exit_status);
}

int remote_run(struct session *s, const struct machine *m, const struct remote_call *call)
{
	/* A script that was cut short lacks the brace, so none of it runs. */
	const char *script = TEXT(s, "{\n%s}\n", script_of(s, m, call, "receive_files"));
	struct child child = {.what = call->shows_output ? "it" : NULL,
			      .timeout_ms = call->timeout_ms != 0 ? call->timeout_ms
								  : 2 * MACHINE_MINUTE_MS,
			      .input_fd = memfd_create("twinshore-machine", MFD_CLOEXEC),
			      .echo = call->shows_output,
			      .output = session_transcript(s),
			      .output_bytes = TRANSCRIPT_BYTES};
	FILE *input = child.input_fd >= 0 ? fdopen(child.input_fd, "w+") : NULL;
	int rc;

	if (input == NULL)
		return FAIL_ERRNO(&s->error, "create", "the input of ssh");
	rc = write_input(s, input, script, call);
	if (rc == 0)
		rc = run_child(s, m, call, &child, strlen(script));
	fclose(input);
	return rc;
}

int remote_deliver(struct session *s, const struct machine *m, const struct remote_call *call)
{
	const char *script, *dir;

	if (s->output == NULL)
		return remote_run(s, m, call);
	dir = TEXT(s, "%s/%s", s->output, m->name);
	for (const char *const *f = call->files; f != NULL && *f != NULL; f += 2)
		if (f[1][0] != '\0' && file_publish(TEXT(s, "%s/%s", dir, f[0]), f[1], strlen(f[1]),
						    false, &s->error) < 0)
			return -1;
	script = script_of(s, m, call, "use_own_directory");
	if (file_publish(TEXT(s, "%s/install.sh", dir), script, strlen(script), false, &s->error) <
	    0)
		return -1;
	session_step(s, m, "copy %s to the machine, and run 'sh %s/install.sh' there%s", dir,
		     m->name, m->kind == MACHINE_ADMIN ? "" : " as root");
	return 0;
}

/* A path in a client configuration is relative to that file. */
static const char *beside(struct session *s, const char *file, const char *path)
{
	const char *slash = strrchr(file, '/');

	if (path[0] == '/' || path[0] == '\0' || starts_with(path, "~/") || slash == NULL)
		return path;
	return TEXT(s, "%.*s/%s", (int)(slash - file), file, path);
}

static const char *absolute_path(struct session *s, const char *path)
{
	char absolute[PATH_MAX];

	path_make_absolute(path, absolute);
	return TEXT(s, "%s", absolute);
}

static void find_certificates(struct session *s, struct machine *m, const char *file)
{
	const struct ts_options own = client_options(s->ctl);
	const char *section = m->kind == MACHINE_ADMIN ? NULL : "tls";
	const char *dir = beside(s, file, yaml_text(m->config, NULL, "nbd_certs"));

	if (m->kind == MACHINE_CLIENT) {
		dir = dir[0] != '\0' ? dir : "/etc/twinshore/client";
		m->ca_path = TEXT(s, "%s/ca-cert.pem", dir);
		m->cert_path = TEXT(s, "%s/client-cert.pem", dir);
		m->key_path = TEXT(s, "%s/client-key.pem", dir);
	} else if (m->kind == MACHINE_ADMIN &&
		   same_text(machine_destination(s, m), MACHINE_LOCAL) && own.tls_ca != NULL &&
		   own.tls_cert != NULL && own.tls_key != NULL) {
		m->ca_path = absolute_path(s, own.tls_ca);
		m->cert_path = absolute_path(s, own.tls_cert);
		m->key_path = absolute_path(s, own.tls_key);
	} else {
		m->ca_path = beside(s, file, yaml_text(m->config, section, "ca"));
		m->cert_path = beside(s, file, yaml_text(m->config, section, "cert"));
		m->key_path = beside(s, file, yaml_text(m->config, section, "key"));
	}
}

const char *remote_file(struct session *s, const char *key)
{
	const char *text = remote_fact(s, key);

	return text[0] != '\0' ? TEXT(s, "%s\n", text) : text;
}

int machine_probe(struct session *s, struct machine *m)
{
	int64_t before_s = wall_s(), clock_s;

	if (m->probed)
		return 0;
	if (remote_run(s, m,
		       &(struct remote_call){
			       "probe", "read the configuration",
			       WORDS("admin", m->kind == MACHINE_ADMIN ? "yes" : "")}) < 0)
		return -1;
	clock_s = strtoll(remote_fact(s, "time"), NULL, 10);
	m->clock_error_s = clock_s < before_s	? before_s - clock_s
			   : clock_s > wall_s() ? clock_s - wall_s()
						: 0;
	m->version = remote_fact(s, "version");
	m->hostname = remote_fact(s, "hostname");
	machine_take_config(s, m, remote_fact(s, "config"));
	m->etcd_prefix = yaml_text(yaml_tree(s, remote_fact(s, "prefix")), NULL, "prefix");
	m->ca = m->cert = "";
	find_certificates(s, m, remote_fact(s, "file"));
	if (m->cert_path[0] != '\0') {
		if (remote_run(s, m,
			       &(struct remote_call){
				       "read_certificates", "read the certificates",
				       WORDS("ca", m->ca_path, "cert", m->cert_path)}) < 0)
			return -1;
		m->ca = remote_file(s, "ca");
		m->cert = remote_file(s, "cert");
	}
	m->probed = true;
	return records_learn(s, m->cert);
}

bool machine_has_own_certificate(const struct machine *m)
{
	return names_machine(m->cert, m);
}

int machine_identify(struct session *s, struct machine *m)
{
	const char *destination = machine_destination(s, m);

	if (machine_probe(s, m) < 0)
		return -1;
	if (!machine_has_own_certificate(m) || strstr(m->ca, s->ca_cert) == NULL)
		return FAIL_HINT(
			&s->error, "invalid",
			TEXT(s,
			     "Check the directory, or name the right machine with --ssh %s=HOST.",
			     m->name),
			"cannot use %s as %s: it does not have that certificate from the CA in %s",
			same_text(destination, MACHINE_LOCAL) ? "this machine" : destination,
			m->name, s->ca_dir);
	if (s->is_merged &&
	    machine_remember(s, m, WORDS("version", m->version, "hostname", m->hostname)) < 0)
		return -1;
	return machine_remember_destination(s, m);
}

int machine_remember_destination(struct session *s, struct machine *m)
{
	const char *text;

	for (int at = 0; (text = ctl_next(s->ctl, "--ssh", &at)) != NULL;)
		if (starts_with(text, TEXT(s, "%s=", m->name)))
			return machine_remember(s, m, WORDS("ssh", strchr(text, '=') + 1));
	return 0;
}

int machine_install_release(struct session *s, struct machine *m, const char *package)
{
	if (!session_step(s, m, "install the packages of version %s", s->release_version))
		return 0;
	if (remote_run(s, m,
		       &(struct remote_call){
			       "install_release", "install the packages",
			       WORDS("package", package, "version", s->release_version),
			       .with_release = true, .timeout_ms = 30ULL * MACHINE_MINUTE_MS}) < 0)
		return -1;
	m->version = s->release_version;
	if (remote_fact(s, "advice")[0] != '\0')
		session_warn(s, "at %s, %s", m->name, remote_fact(s, "advice"));
	return machine_remember(s, m, WORDS("version", m->version));
}
