/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of one `machine` command: the CA's directory, the machines that it knows of, and the output.
 *
 * A machine is known by its certificate.  Beside that, NAME.machine records how SSH reaches it and how far
 * an unfinished command has come.  machine_records.c shares these with the cluster.  A lock keeps two
 * commands from interleaving their steps.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/shell_word.h"
#include "engine/tls/revocation.h"
#include "tools/cmd/ctl/machine.h"
#include "tools/lib/cli/changed.h"
#include "tools/lib/cli/confirm.h"
#include "tools/lib/common/yaml_file.h"

#define POLL_MS 300U
#define REPORT_MS 10000U

static void release_json(void *value)
{
	json_decref(value);
}

json_t *session_keep(struct session *s, json_t *value)
{
	return region_own(&s->memory, value, release_json);
}

const char *session_read(struct session *s, const char *path)
{
	struct ts_error ignored;
	size_t bytes;
	const char *text = file_load(&s->memory, path, &bytes, &ignored);

	return text != NULL ? text : "";
}

const char *ca_read(struct session *s, const char *name, const char *suffix)
{
	const char *path = TEXT(s, "%s/%s%s", s->ca_dir, name, suffix);

	return json_object_get(s->unwritten, path) != NULL
		       ? TEXT(s, "%s", member_text(s->unwritten, path))
		       : session_read(s, path);
}

int ca_write(struct session *s, const char *name, const char *suffix, const char *text)
{
	const char *path = TEXT(s, "%s/%s%s", s->ca_dir, name, suffix);

	if (s->dry_run)
		return json_object_set_new_nocheck(s->unwritten, path, json_string_nocheck(text));
	if (file_publish(path, text, strlen(text), false, &s->error) < 0)
		return -1;
	return same_text(suffix, ".pem") && chmod(path, 0644) < 0
		       ? FAIL_ERRNO(&s->error, "write", path)
		       : 0;
}

const struct pki_pair *ca_pair(struct session *s)
{
	struct pki_pair *ca = region_allocate(&s->memory, sizeof(*ca));

	COPY(ca->cert, s->ca_cert);
	COPY(ca->key, ca_read(s, "ca", ".key"));
	return ca;
}

const struct issued *ca_issued(struct session *s, const char *cert)
{
	struct issued *facts = region_allocate(&s->memory, sizeof(*facts));
	const char *known = json_string_value(json_object_get(s->verified, cert));

	if (known != NULL)
		return memcpy(facts, known, sizeof(*facts));
	(void)issued_read(s->ca_cert, cert, facts);
	json_object_set_new_nocheck(s->verified, cert,
				    json_stringn_nocheck((char *)facts, sizeof(*facts)));
	return facts;
}

const char *session_own(struct session *s, char *text)
{
	if (text == NULL) {
		ctl_note("out of memory");
		exit(CTL_FAILED);
	}
	return region_own(&s->memory, text, free);
}

const char *session_command(struct session *s, const char *verb, const char *arguments)
{
	const char *directory = starts_with(verb, "pki") ? s->ca_dir : s->directory;

	return TEXT(s, "'twinshore %s %s%s%s'", verb, SHELL_WORD(directory),
		    arguments[0] != '\0' ? " " : "", arguments);
}

bool session_confirm(struct session *s)
{
	struct ctl quiet = *s->ctl;

	quiet.quiet = true;
	if (s->yes || s->dry_run)
		return true;
	s->was_asked = !s->ctl->json && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
	return s->was_asked &&
	       ctl_confirm(&quiet, false, "this command cannot verify the above") == 0;
}

static const char *glob_escape(struct session *s, const char *path)
{
	const char *escaped = "";

	for (; *path != '\0'; path++)
		escaped = TEXT(s, "%s%s%c", escaped, strchr("[]{}*?\\", *path) != NULL ? "\\" : "",
			       *path);
	return escaped;
}

/* The version is in the names of the packages.  Of several, apt and dnf would install the newest. */
static int read_release(struct session *s)
{
	const char *pattern =
		TEXT(s, "%s/{apt,rpm}/twinshore[-_][0-9]*.{deb,rpm}", glob_escape(s, s->release));
	glob_t found = {0};
	struct stat st;

	(void)glob(pattern, GLOB_BRACE, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *name = strrchr(found.gl_pathv[i], '/') + strlen("/twinshore_");
		const char *version = TEXT(s, "%.*s", (int)strcspn(name, "_-"), name);

		if ((s->release_version != NULL && strverscmp(version, s->release_version) <= 0) ||
		    stat(found.gl_pathv[i], &st) != 0)
			continue;
		s->release_version = version;
		s->release_mark =
			TEXT(s, "%lld %lld", (long long)st.st_size, (long long)st.st_mtime);
	}
	globfree(&found);
	if (s->release_version != NULL &&
	    (access(TEXT(s, "%s/install.sh", s->release), R_OK) == 0 ||
	     access(TEXT(s, "%s/apt/install.sh", s->release), R_OK) == 0))
		return 0;
	return FAIL_HINT(&s->error, "not_found", "Name the directory that tools/release has made.",
			 "cannot use the release %s: it has no packages with an install.sh",
			 s->release);
}

static int check_destinations(struct session *s)
{
	const char *text;

	for (int at = 0; (text = ctl_next(s->ctl, "--ssh", &at)) != NULL;) {
		const char *destination = strchr(text, '=');

		if (destination == NULL || destination == text || destination[1] == '\0' ||
		    destination[1] == '-' || strpbrk(text, " \t\n") != NULL)
			return FAIL(&s->error, "usage",
				    "invalid --ssh '%.80s': expected NAME=[USER@]HOST", text);
	}
	return 0;
}

static void release_file(void *file)
{
	fclose(file);
}

int session_lock(struct session *s)
{
	const char *path = TEXT(s, "%s/.lock", s->ca_dir);
	FILE *lock = region_own(&s->memory, fopen(path, "ae"), release_file);

	if (lock == NULL)
		return FAIL_ERRNO(&s->error, "create", path);
	if (flock(fileno(lock), LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK)
		return FAIL_HINT(&s->error, "busy", "Run the command again when that has ended.",
				 "cannot use %s: another command is using it", s->ca_dir);
	return 0;
}

int session_open(struct session *s)
{
	s->result = session_keep(s, json_pack("{sssbs[]s[]}", "result", "done", "dry_run",
					      s->dry_run, "steps", "warnings"));
	s->unwritten = session_keep(s, json_object());
	s->serials = session_keep(s, json_object());
	s->verified = session_keep(s, json_object());
	s->in_force = s->withdrawn = "";
	if (s->ca_dir == NULL)
		s->ca_dir = TEXT(s, "%s/ca", s->directory);
	if (access(TEXT(s, "%s/ca.pem", s->ca_dir), F_OK) != 0)
		s->ca_dir = s->directory;
	s->ca_cert = ca_read(s, "ca", ".pem");
	s->authority = machine_new(s, "ca");
	if (check_destinations(s) < 0)
		return -1;
	if (s->ca_cert[0] == '\0')
		return FAIL_HINT(
			&s->error, "not_found",
			"Give the directory that 'twinshore init' created, or that of the CA.",
			"cannot read ca.pem in %s or %s/ca", s->directory, s->directory);
	if (s->release != NULL && s->output != NULL)
		return FAIL(&s->error, "usage", "--release needs SSH, which --output does not use");
	if (s->release != NULL && read_release(s) < 0)
		return -1;
	if (s->dry_run && !s->ctl->json)
		puts("This is a dry run, which changes nothing.");
	return s->dry_run || s->unlocked ? 0 : session_lock(s);
}

int session_close(struct session *s, int rc)
{
	const struct ts_error *e = &s->error;

	records_publish(s);
	if (rc == 0 && s->ctl->json) {
		changed_locally(s->changed);
		changed_add(s->result);
		json_dumpf(s->result, stdout, 0);
		putchar('\n');
	} else if (rc < 0 && ts_error_is(e, "usage")) {
		rc = ctl_usage(s->ctl, "%s", e->message);
	} else if (rc < 0) {
		rc = ctl_fail(s->ctl,
			      ts_error_is(e, "refused")	    ? CTL_REFUSED
			      : ts_error_is(e, "not_found") ? CTL_NOT_FOUND
			      : ts_error_is(e, "timeout")   ? CTL_TIMEOUT
							    : CTL_FAILED,
			      e->code, e->hint, "%s", e->message);
	}
	session_free(s);
	return rc;
}

void session_free(struct session *s)
{
	json_decref(s->status);
	json_decref(s->quorum);
	free(s->transcript);
	region_release(&s->memory, 0);
}

char *session_transcript(struct session *s)
{
	if (s->transcript == NULL)
		s->transcript = allocate(TRANSCRIPT_BYTES);
	return s->transcript;
}

static void print_progress(const struct session *s, const char *name, const char *text)
{
	if (!s->ctl->json || s->ctl->progress)
		fprintf(s->ctl->json ? stderr : stdout, "%s: %s\n", name, text);
	fflush(stdout);
}

bool session_report(struct session *s, bool changes, const struct machine *m, const char *fmt, ...)
{
	char text[1024];
	va_list ap;

	va_start(ap, fmt);
	format_escaped(text, sizeof(text), fmt, ap);
	va_end(ap);
	json_array_append_new(json_object_get(s->result, "steps"),
			      json_pack("{ssss}", "machine", m->name, "step", text));
	print_progress(s, m->name, text);
	s->changed |= changes;
	return !s->dry_run;
}

void session_warn(struct session *s, const char *fmt, ...)
{
	char text[1024];
	va_list ap;

	va_start(ap, fmt);
	format_escaped(text, sizeof(text), fmt, ap);
	va_end(ap);
	json_array_append_new(json_object_get(s->result, "warnings"), json_string(text));
	fprintf(stderr, "twinshore: warning: %s\n", text);
}

int session_wait(struct session *s, uint64_t default_ms,
		 int (*holds)(struct session *s, struct machine *m), struct machine *m)
{
	uint64_t began_ms = ctl_now_ms(), reported_ms = began_ms;
	uint64_t limit_ms = s->ctl->timeout_given ? s->ctl->timeout_ms : default_ms;
	int rc;

	while ((rc = holds(s, m)) == 0) {
		if (ctl_now_ms() - began_ms >= limit_ms)
			return FAIL_HINT(
				&s->error, "timeout",
				"Check 'twinshore status --cluster', and then repeat this command.",
				"timed out at %s: %s", m->name, s->error.message);
		if (ctl_now_ms() - reported_ms >= REPORT_MS) {
			print_progress(s, m->name, TEXT(s, "waiting: %s", s->error.message));
			reported_ms = ctl_now_ms();
		}
		sleep_ns(POLL_MS * MS_NS);
	}
	return rc < 0 ? -1 : 0;
}

/* A witness has the certificate of a site; only the running cluster tells them apart. */
void machine_describe(struct session *s, struct machine *m)
{
	char hosts[PKI_ADDRESSES_MAX][NAMES_HOST_BYTES];
	struct pki_request r = {.name = m->name};

	if (!pki_describe(ca_read(s, m->name, ".pem"), &r, hosts))
		return;
	m->addresses = "";
	for (uint32_t i = 0; i < r.address_count; i++)
		m->addresses = words_plus(s, m->addresses, r.addresses[i]);
	if (r.kind == PKI_CLIENT)
		m->kind = r.role == ADMIN_ROLE_NONE ? MACHINE_CLIENT : MACHINE_ADMIN;
	else
		m->host = TEXT(s, "%s", r.address_count != 0 ? r.addresses[0] : m->name);
}

struct machine *machine_new(struct session *s, const char *name)
{
	struct machine *m = region_allocate(&s->memory, sizeof(*m));

	*m = (struct machine){.name = TEXT(s, "%s", name),
			      .host = "",
			      .addresses = "",
			      .hostname = "",
			      .version = "",
			      .cert = "",
			      .etcd_prefix = ""};
	m->record = session_keep(s, json_loads(ca_read(s, name, ".machine"), 0, NULL));
	if (!json_is_object(m->record))
		m->record = session_keep(s, json_object());
	return m;
}

struct machine *machine_named(struct session *s, const char *name)
{
	struct machine **at = &s->machines;

	for (; *at != NULL; at = &(*at)->next)
		if (same_text((*at)->name, name))
			return *at;
	*at = machine_new(s, name);
	machine_describe(s, *at);
	return *at;
}

bool machines_are_managed(struct session *s)
{
	EACH_MACHINE(s, m)
	{
		for (const char *const *key = WORDS("ssh", "zone", "role"); *key != NULL; key++)
			if (member_text(m->record, *key)[0] != '\0')
				return true;
	}
	return access(TEXT(s, "%s/../install.sh", s->ca_dir), F_OK) == 0 ||
	       ctl_next(s->ctl, "--ssh", &(int){0}) != NULL;
}

void machines_load(struct session *s)
{
	EACH(file, session_keep(s, directory_names(s->ca_dir)))
	{
		char *name = TEXT(s, "%s", json_string_value(file)), *suffix = strrchr(name, '.');
		char hosts[PKI_ADDRESSES_MAX][NAMES_HOST_BYTES];

		if (suffix == NULL || !same_text(suffix, ".pem"))
			continue;
		*suffix = '\0';
		if (pki_describe(ca_read(s, name, ".pem"), &(struct pki_request){.name = name},
				 hosts))
			machine_named(s, name);
	}
}

static bool is_known(struct session *s, const char *name)
{
	const char *text;

	for (const struct machine *m = s->machines; m != NULL; m = m->next)
		if (same_text(m->name, name))
			return true;
	for (const char *const *option = WORDS("--site", "--witness", "--client"); *option != NULL;
	     option++) {
		for (int at = 0; (text = ctl_next(s->ctl, *option, &at)) != NULL;) {
			if (same_text(*option, "--witness") && strchr(text, '=') == NULL)
				text = "witness";
			if (same_text(TEXT(s, "%.*s", (int)strcspn(text, "="), text), name))
				return true;
		}
	}
	return false;
}

int machines_check_logins(struct session *s)
{
	const char *text;

	for (int at = 0; (text = ctl_next(s->ctl, "--ssh", &at)) != NULL;) {
		const char *name = TEXT(s, "%.*s", (int)strcspn(text, "="), text);

		if (!is_known(s, name))
			return FAIL(
				&s->error, "usage",
				"invalid --ssh '%.80s': %.80s is no member of the cluster, and has no certificate in %s",
				text, name, s->ca_dir);
	}
	return 0;
}

bool machine_is_revoked(struct session *s, const struct machine *m)
{
	return revocation_lists(ca_read(s, "ca-crl", ".pem"), ca_read(s, m->name, ".pem"));
}

bool machine_is_pending(const struct machine *m, const char *command)
{
	return same_text(member_text(m->record, "pending"), command);
}

const char *machine_address(struct session *s, const struct machine *m, int default_port)
{
	return TEXT(s, strchr(m->host, ':') != NULL ? "[%s]:%d" : "%s:%d", m->host,
		    default_port + m->port_offset);
}

const char *machine_service(const struct machine *m)
{
	return m->kind == MACHINE_SITE	    ? "twinshored"
	       : m->kind == MACHINE_WITNESS ? "twinshore-witness"
					    : "";
}

int machine_remember(struct session *s, struct machine *m, const char *const *pairs)
{
	bool changed = false;

	for (; *pairs != NULL; pairs += 2) {
		if (same_text(member_text(m->record, pairs[0]), pairs[1]))
			continue;
		changed = true;
		if (record_key_is_shared(pairs[0]))
			json_object_set_new(
				m->record, "unpublished",
				json_string(words_plus(s, member_text(m->record, "unpublished"),
						       pairs[0])));
		if (pairs[1][0] == '\0')
			json_object_del(m->record, pairs[0]);
		else
			json_object_set_new(m->record, pairs[0], json_string(pairs[1]));
	}
	return changed ? machine_save(s, m) : 0;
}

int machine_save(struct session *s, const struct machine *m)
{
	if (s->dry_run || s->unlocked)
		return 0;
	return document_save(TEXT(s, "%s/%s.machine", s->ca_dir, m->name), json_incref(m->record),
			     &s->error);
}
