/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How the `pki` commands use the cluster's records.
 *
 * Those that change the cluster reach it as they were told to.  The others need no cluster, so they try it only
 * with an administrator's certificate from the same CA, and never over SSH.  If that fails they warn, and
 * continue with the directory alone.  The next command that reaches the cluster records what they have done.
 */
#include "tools/cmd/ctl/machine_pki.h"

#include "engine/tls/revocation.h"
#include "tools/cmd/ctl/machine.h"
#include "tools/lib/cli/confirm.h"

#define DISCONNECT_MS 10000U

static struct session session_for(struct ctl *ctl, const char *directory)
{
	return (struct session){ctl,
				.directory = directory,
				.ca_dir = directory,
				.unlocked = true,
				.as_typed = true,
				.direct = true};
}

static int open_directory(struct session *s)
{
	if (session_open(s) < 0)
		return -1;
	machines_load(s);
	return 0;
}

static void finish(struct session *s)
{
	records_publish(s);
	session_free(s);
}

static void try_merge(struct session *s)
{
	bool direct = cluster_is_direct(s);

	if (direct ? records_merge(s) < 0 : machines_are_managed(s))
		session_warn(
			s,
			"%s was not compared with the cluster (%s), so each may lack certificates or revocations of the other; %s does that",
			s->ca_dir,
			direct ? s->error.message : "this user has no administrator's certificate",
			session_command(s, "machine list", ""));
}

bool ca_synchronize(struct ctl *ctl, const char *directory)
{
	struct session s = session_for(ctl, directory);

	if (open_directory(&s) == 0)
		try_merge(&s);
	finish(&s);
	return s.is_merged && !s.has_warned;
}

static uint32_t count_words(const char *set)
{
	uint32_t count = 0;

	for (; *set != '\0'; set++)
		count += *set == ' ';
	return count;
}

/* An offline command may have left entries in the directory that nobody has meant to publish yet. */
static int confirm_others(struct session *s, const char *serials, struct ca_revocation *r)
{
	const char *others =
		words_minus(s, words_minus(s, crl_own_serials(s), s->in_force), serials);

	others = words_minus(s, others, s->withdrawn); /* the publication asks about those */
	if (r->publish && others[0] != '\0')
		r->refusal = ctl_confirm(s->ctl, r->yes,
					 "the list in %s also revokes %s, which the cluster %s",
					 s->ca_dir, crl_names(s, others),
					 s->is_merged ? "still admits" : "may still admit");
	return r->refusal != 0 ? -1 : 0;
}

static int extend_list(struct session *s, struct machine *m, struct ca_revocation *r)
{
	const char *serials = r->previous ? machine_replaced_serials(s, m) : machine_serials(s, m);
	const char *list = crl_extended(s, serials);
	const json_t *own = s->authority->record;

	if (list == NULL)
		return -1;
	r->found = count_words(serials);
	r->added = count_words(words_minus(s, serials, crl_own_serials(s)));
	if (r->found == 0)
		return FAIL_HINT(&s->error, "not_found",
				 r->previous ? "" : "Copy the certificate there as NAME.pem.",
				 "%s has no %scertificate of that name from this CA", s->ca_dir,
				 r->previous ? "replaced " : "");
	if (confirm_others(s, serials, r) < 0)
		return -1;
	s->unlocked = false; /* our caller excludes other revocations */
	if (machine_remember(
		    s, s->authority,
		    WORDS("revoked_again",
			  words_plus(s, member_text(own, "revoked_again"),
				     words_common(s, serials,
						  words_plus(s, s->withdrawn,
							     member_text(own, "readmitted")))),
			  "readmitted", words_minus(s, member_text(own, "readmitted"), serials))) <
		    0 ||
	    (r->publish && crl_refuse_withdrawn(s) < 0))
		return -1;
	if (r->previous && member_text(m->record, "installed")[0] != '\0')
		session_warn(
			s,
			"the other machines of %s keep their own certificates, which %s replaces",
			m->name, session_command(s, "machine renew", m->name));
	return r->added != 0 ? ca_write(s, "ca-crl", ".pem", list) : 0;
}

static int revoke_name(struct session *s, struct ca_revocation *r)
{
	struct machine *m;

	if (open_directory(s) < 0)
		return -1;
	if (r->publish && records_merge(s) < 0)
		session_warn(s, "%s was not compared with the cluster: %s", s->ca_dir,
			     s->error.message);
	else if (!r->publish && !r->offline)
		try_merge(s);
	m = machine_named(s, r->name);
	/* An earlier version, or an offline command, may have renewed it without a record. */
	if (r->publish && s->is_merged && !r->previous && m->kind == MACHINE_CLIENT &&
	    member_text(m->record, "ssh")[0] != '\0' && machine_probe(s, m) < 0 &&
	    m->published == NULL)
		session_warn(s,
			     "%s; a certificate that another copy of %s has given it stays valid",
			     s->error.message, s->ca_dir);
	return extend_list(s, m, r);
}

int ca_revoke(struct ctl *ctl, struct ca_revocation *r)
{
	struct session s = session_for(ctl, r->directory);

	if (revoke_name(&s, r) < 0 && r->refusal == 0) {
		const struct ts_error cause = s.error;

		return session_close(&s, FAIL_HINT(&s.error, cause.code, cause.hint,
						   "cannot revoke %s: %s", r->name, cause.message));
	}
	finish(&s);
	return r->refusal;
}

static int is_disconnected(struct session *s, struct machine *m)
{
	EACH(client, json_object_get(cluster_run(s, NULL, WORDS("clients"), NULL), "clients"))
	{
		if (same_text(member_text(client, "certificate"), m->name)) {
			error_set(&s->error, "incomplete", "", "it is still connected from %s",
				  member_text(client, "address"));
			return 0;
		}
	}
	return 1;
}

int ca_check_disconnected(struct ctl *ctl, const char *directory, const char *name)
{
	struct session s = session_for(ctl, directory);

	if (open_directory(&s) == 0 && machine_named(&s, name)->kind == MACHINE_CLIENT &&
	    session_wait(&s, DISCONNECT_MS, is_disconnected, machine_named(&s, name)) < 0)
		return session_close(
			&s,
			FAIL_HINT(
				&s.error, "incomplete",
				TEXT(&s,
				     "Append that machine's certificate to %s/%s.previous, and repeat this command.",
				     directory, name),
				"the list is published, but lacks a certificate that is not on record: %s",
				s.error.message));
	session_free(&s);
	return 0;
}

int ca_prepare_publication(struct ctl *ctl, const char *directory, bool force, bool yes,
			   struct ts_error *ret_escape)
{
	struct session s = session_for(ctl, directory);
	int rc = 0;

	s.keeps_withdrawn = true;
	s.keeps_list = force;
	/* The publication itself reports a cluster that is out of reach, and a list that does not fit. */
	if (open_directory(&s) == 0 && records_merge(&s) == 0) {
		const char *returning =
			words_common(&s, crl_own_serials(&s),
				     words_plus(&s, s.withdrawn,
						member_text(s.authority->record, "readmitted")));

		returning = words_minus(&s, returning,
					member_text(s.authority->record, "revoked_again"));
		if (returning[0] != '\0')
			rc = ctl_confirm(ctl, yes,
					 "the list revokes %s again, although that was withdrawn",
					 crl_names(&s, returning));
		if (s.escaped != NULL)
			error_set(
				ret_escape, "incomplete",
				TEXT(&s, "Run %s.", session_command(&s, "pki revoke", s.escaped)),
				"the list is published, but %s has a certificate that is not on it",
				s.escaped);
	}
	finish(&s);
	return rc;
}

void ca_note_readmitted(struct ctl *ctl, const char *directory, const char *before)
{
	struct session s = session_for(ctl, directory);
	const char *serials = session_own(&s, revocation_serials(before));

	s.keeps_list = true;
	if (open_directory(&s) == 0 &&
	    (records_merge(&s) < 0 ||
	     machine_remember(&s, s.authority,
			      WORDS("revoked_again", "", "readmitted",
				    words_plus(&s, member_text(s.authority->record, "readmitted"),
					       words_minus(&s, serials, s.in_force)))) < 0))
		session_warn(&s, "cannot record the readmitted certificates: %s", s.error.message);
	finish(&s);
}
