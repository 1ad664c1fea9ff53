/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `machine renew`.
 *
 * A certificate is due by what its machine has installed, not by what the CA has issued last, or if its
 * record says that a renewal was interrupted.  The daemons and `attach` load the new files by themselves.
 * A run for all names lists those that are done in the file .renewal, so that a repetition skips them.
 * A machine that fails does not hold up the others, because their certificates expire too.
 */
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/shell_word.h"
#include "engine/tls/revocation.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine.h"
#include "tools/lib/cli/name_list.h"

#define DUE_DAYS 90 /* the daemons warn from 30 on */
#define DAY_S 86400

static int64_t days_left(const struct machine *m, const char *cert)
{
	struct wall_ns end = {0};

	(void)pki_fits(cert, &(struct pki_request){.name = m->name}, &end);
	return ((int64_t)(end.v / SEC_NS) - wall_s()) / DAY_S;
}

/* Without SSH, the machine is taken to have the paths that twinshore chooses. */
static void assume_paths(struct session *s, struct machine *m)
{
	const char *dir =
		m->kind == MACHINE_ADMIN ? "~/.config/twinshore" : "/etc/twinshore/client";

	m->cert = ca_read(s, m->name, ".pem");
	m->cert_path = m->kind > MACHINE_WITNESS ? TEXT(s, "%s/client-cert.pem", dir)
						 : TEXT(s, "/etc/twinshore/%s.pem", m->name);
	m->key_path = m->kind > MACHINE_WITNESS ? TEXT(s, "%s/client-key.pem", dir)
						: TEXT(s, "/etc/twinshore/%s.key", m->name);
}

struct renewal {
	const char *const *names; /* none: all */
	bool only_due;
	const char *progress; /* the path of .renewal, or NULL if this run keeps none */
};

/* What was renewed more than a day ago belongs to a run that was given up. */
static const char *names_done(struct session *s, const struct renewal *r)
{
	struct stat st;

	if (r->progress == NULL || stat(r->progress, &st) < 0 || wall_s() - st.st_mtime > DAY_S)
		return "\n";
	return session_read(s, r->progress);
}

static int note_done(struct session *s, const struct renewal *r, struct machine *m)
{
	const char *names = TEXT(s, "%s%s\n", names_done(s, r), m->name);

	if (machine_remember(s, m,
			     WORDS("renewing", "", "installed",
				   words_minus(s, member_text(m->record, "installed"),
					       ca_issued(s, m->cert)->serial))) < 0 ||
	    (machine_is_pending(m, "replace") && machine_finish(s, m) < 0))
		return -1;
	return r->progress != NULL
		       ? file_publish(r->progress, names, strlen(names), false, &s->error)
		       : 0;
}

int machine_reissue(struct session *s, const struct machine *m)
{
	if (!s->dry_run &&
	    command_run(s, WORDS("pki", "renew", "--offline", "--", s->ca_dir, m->name)) == NULL)
		return -1;
	records_publish(s);
	return 0;
}

static int renew_own(struct session *s, struct machine *m, const struct renewal *r)
{
	const char *issued;
	bool interrupted = member_text(m->record, "renewing")[0] != '\0';

	if (s->output != NULL)
		assume_paths(s, m);
	else if (machine_identify(s, m) < 0)
		return -1;
	/* The name may have been given to another machine since. */
	if (r->names[0] == NULL && revocation_lists(ca_read(s, "ca-crl", ".pem"), m->cert)) {
		session_warn(
			s,
			"%s is skipped, because the certificate at %s is revoked; name its present machine with --ssh, or readmit that one with 'twinshore machine renew %s %s'",
			m->name, machine_destination(s, m), SHELL_WORD(s->directory), m->name);
		return 0;
	}
	if (r->only_due && !interrupted && days_left(m, m->cert) > DUE_DAYS)
		return 0;
	if (!session_step(s, m, "renew its certificate, which has %lld days left",
			  (long long)days_left(m, m->cert)))
		return 0;
	if (machine_remember(s, m, WORDS("renewing", "yes")) < 0)
		return -1;
	if (machine_reissue(s, m) < 0)
		return -1;
	issued = ca_read(s, m->name, ".pem");
	if (remote_deliver(s, m,
			   &(struct remote_call){"install_certificate", "install the certificate",
						 WORDS("cert", m->cert_path, "key", m->key_path),
						 WORDS("cert.pem", issued, "key.pem",
						       ca_read(s, m->name, ".key"))}) < 0 ||
	    note_done(s, r, m) < 0)
		return -1;
	if (days_left(m, issued) <= DUE_DAYS)
		return FAIL_HINT(
			&s->error, "invalid", "Replace the CA.",
			"cannot extend the certificate of %s beyond %lld days: the CA expires then",
			m->name, (long long)days_left(m, issued));
	return 0;
}

/* A copy that fails does not hold up the client's own machine, but the name is not done then. */
static int renew(struct session *s, struct machine *m, const struct renewal *r)
{
	int64_t due_s = r->only_due ? wall_s() + (int64_t)DUE_DAYS * DAY_S : INT64_MAX;
	struct ts_error failure;
	int copies;

	if (strstr(names_done(s, r), TEXT(s, "\n%s\n", m->name)) != NULL) {
		session_step(s, m, "an interrupted run has renewed its certificate");
		return 0;
	}
	copies = m->kind == MACHINE_CLIENT ? holders_renew(s, m, due_s) : 0;
	if (copies > 0 && machine_destination(s, m)[0] == '\0')
		return ca_issued(s, ca_read(s, m->name, ".pem"))->end_s < due_s
			       ? machine_reissue(s, m)
			       : 0;
	if (copies >= 0)
		return renew_own(s, m, r);
	failure = s->error;
	if (renew_own(s, m, &(struct renewal){r->names, r->only_due}) < 0)
		session_warn(s, "%s", s->error.message);
	s->error = failure;
	return -1;
}

/* A replacement that has revoked nothing is void once the old machine is back. */
static bool is_repaired(struct session *s, const struct machine *m)
{
	return cluster_is_connected(s, m) && member_text(m->record, "revoked")[0] == '\0' &&
	       member_text(m->record, "former_host")[0] == '\0';
}

/* NULL if the name may be renewed. */
static const char *obstacle(struct session *s, const struct machine *m)
{
	if (ca_read(s, m->name, ".pem")[0] == '\0')
		return "the CA's directory has no certificate of that name";
	if (machine_is_revoked(s, m))
		return "its certificate is revoked";
	if (m->kind <= MACHINE_WITNESS && !m->is_member)
		return "it is not a member of the cluster";
	if (machine_is_pending(m, "add") || machine_is_pending(m, "create") ||
	    (machine_is_pending(m, "replace") && !is_repaired(s, m)))
		return "a 'machine add' or 'machine replace' of it is unfinished";
	return NULL;
}

static bool is_selected(const struct machine *m, const char *const *names)
{
	for (const char *const *name = names; *name != NULL; name++)
		if (same_text(*name, m->name))
			return true;
	return names[0] == NULL;
}

static int renew_selected(struct session *s, const struct renewal *r, const struct machine *done)
{
	const char *const *names = r->names;
	bool only_due = r->only_due;
	struct ts_error first = {0};
	struct name_list failed = {0};

	for (struct machine *m = s->machines; m != NULL; m = m->next) {
		const char *cause = obstacle(s, m);
		bool urgent;

		if (m == done || !is_selected(m, names))
			continue;
		if (cause != NULL && names[0] == NULL &&
		    (!m->is_member || machine_is_revoked(s, m))) {
			if (!only_due)
				session_note(s, m, "skipped, because %s", cause);
			continue;
		}
		if (cause != NULL)
			error_set(&s->error, "invalid", "", "cannot renew %s: %s", m->name, cause);
		else if (renew(s, m, r) == 0)
			continue;
		urgent = days_left(m, ca_read(s, m->name, ".pem")) <= DUE_DAYS ||
			 member_text(m->record, "renewing")[0] != '\0';
		/* A certificate that was issued for a machine unknown to us may not even be in use. */
		if (urgent ||
		    (!only_due && (names[0] != NULL || machine_destination(s, m)[0] != '\0'))) {
			first = failed.count == 0 ? s->error : first;
			name_list_add(&failed, m->name);
			if (failed.count == 1)
				continue;
		}
		if (urgent || !only_due || machine_destination(s, m)[0] != '\0')
			session_warn(s, "%s%s%s", s->error.message,
				     s->error.hint[0] != '\0' ? ". " : "", s->error.hint);
	}
	if (r->progress != NULL && !s->dry_run && failed.count == 0)
		(void)unlink(r->progress);
	if (failed.count == 0)
		return 0;
	return FAIL_HINT(&s->error, "incomplete", first.hint, "%s; not renewed: %s", first.message,
			 failed.text);
}

static int renew_all(struct session *s, const char *const *names, bool only_due)
{
	struct renewal r = {names, only_due};
	struct machine *own = NULL;
	bool is_open;

	if (session_open(s) < 0)
		return -1;
	if (names[0] == NULL && !only_due && s->output == NULL)
		r.progress = TEXT(s, "%s/.renewal", s->ca_dir);
	for (const char *const *name = names; *name != NULL; name++) {
		if (!name_is_valid(*name))
			return FAIL(&s->error, "usage", "invalid name '%.80s'", *name);
		machine_named(s, *name);
	}
	/* The cluster refuses our own certificate if it has expired, or is half replaced, so that comes first. */
	is_open = cluster_open(s, "") == 0;
	if (!is_open && ts_error_is(&s->error, "usage"))
		return -1;
	for (struct machine *m = s->machines; m != NULL && s->output == NULL; m = m->next)
		if (m->kind == MACHINE_ADMIN &&
		    same_text(machine_destination(s, m), MACHINE_LOCAL) && is_selected(m, names) &&
		    obstacle(s, m) == NULL)
			own = m;
	if (!is_open && own == NULL)
		return -1;
	if ((own != NULL && renew(s, own, &r) < 0) || (!is_open && cluster_open(s, "") < 0) ||
	    renew_selected(s, &r, own) < 0)
		return -1;
	if (!s->ctl->json && json_array_size(json_object_get(s->result, "steps")) == 0)
		printf("no certificate expires within %d days\n", DUE_DAYS);
	else if (!s->dry_run && !s->ctl->json &&
		 access(TEXT(s, "%s/../install.sh", s->ca_dir), F_OK) == 0)
		printf("the directories of 'twinshore init' keep their old certificates; do not install from them\n");
	return 0;
}

int cmd_machine_renew(struct ctl *ctl, int argc, char **argv)
{
	struct session s = {ctl};
	const char *args[CTL_VALUES_MAX + 1] = {NULL}, *repeated;
	bool due = false;
	const struct opt opts[] = {{"--due", NULL, &due},
				   {"--ssh", &repeated},
				   {"--output", &s.output},
				   {"--dry-run", NULL, &s.dry_run},
				   {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, CTL_VALUES_MAX, args);

	if (rc != 0)
		return rc;
	s.directory = args[0];
	return session_close(&s, renew_all(&s, args + 1, due));
}
