/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Giving a revocation list to the machines that the cluster's settings do not reach, and taking it back.
 *
 * A witness that lacks the list would let a revoked site vote.  It gets the list in the file that tls.crl
 * names, or else in that of tls.ca, in place of an older list of the same CA; only a withdrawal that would
 * leave tls.crl empty edits its configuration.  A client without the list would still trust a revoked site, but
 * that cannot serve, so a client that is unreachable gives only a warning.
 */
#include "tools/cmd/ctl/machine_revoke.h"

#include <unistd.h>

#include "engine/tls/crl.h"
#include "tools/cmd/ctl/machine.h"

#define LIST_BEGIN "-----BEGIN X509 CRL-----"
#define LIST_END "-----END X509 CRL-----"

static struct pem_text pem(const char *text)
{
	return (struct pem_text){(char *)text, strlen(text)};
}

/* `file` without the lists that `list` supersedes.  NULL if one is newer, or has more entries without --force. */
static const char *without_list(struct session *s, const char *file, const char *list,
				const char *cas)
{
	char issuer[CRL_ISSUER_BYTES] = "", other[CRL_ISSUER_BYTES];
	const char *kept = "", *begin, *end;

	(void)crl_check(pem(list), pem(cas), issuer);
	while ((begin = strstr(file, LIST_BEGIN)) != NULL &&
	       (end = strstr(begin, LIST_END)) != NULL) {
		const char *block;

		end += strlen(LIST_END);
		end += strspn(end, "\r\n");
		block = TEXT(s, "%.*s", (int)(end - begin), begin);
		if (crl_check(pem(block), pem(cas), other) == NULL && same_text(issuer, other)) {
			if (crl_compare(pem(block), pem(list)) > 0 ||
			    (!s->force && crl_dropped(pem(block), pem(list), NULL) != 0))
				return NULL;
			block = "";
		}
		kept = TEXT(s, "%s%.*s%s", kept, (int)(begin - file), file, block);
		file = end;
	}
	return TEXT(s, "%s%s", kept, file);
}

static const char *list_path(struct session *s, const struct machine *m)
{
	const char *path = yaml_text(m->config, "tls", "crl");

	if (m->kind == MACHINE_CLIENT)
		return TEXT(s, "%.*sca-crl.pem", (int)(strlen(m->ca_path) - strlen("ca-cert.pem")),
			    m->ca_path);
	return path[0] != '\0' ? path : m->ca_path;
}

/* What a file of the machine has besides our CA's list.  The fact "ca" is then the whole file. */
static const char *read_remainder(struct session *s, struct machine *m, const char *path)
{
	const char *rest;

	if (remote_run(s, m,
		       &(struct remote_call){"read_certificates", "read the revocation list",
					     WORDS("ca", path, "cert", "")}) < 0)
		return NULL;
	rest = without_list(s, remote_file(s, "ca"), ca_read(s, "ca-crl", ".pem"), m->ca);
	if (rest == NULL)
		error_set(
			&s->error, "invalid", "Use the CA's present directory, not an old copy.",
			"cannot change the revocation list at %s: its own is newer, or has more entries",
			m->name);
	return rest;
}

static int give_list(struct session *s, struct machine *m)
{
	const char *rest;

	if (!session_step(s, m, "install the revocation list"))
		return machine_identify(s, m);
	if (machine_identify(s, m) < 0 || (rest = read_remainder(s, m, list_path(s, m))) == NULL)
		return -1;
	return remote_run(
		s, m,
		&(struct remote_call){
			"install_revocations", "install the revocation list",
			WORDS("path", list_path(s, m)),
			WORDS("list", TEXT(s, "%s%s", rest, ca_read(s, "ca-crl", ".pem")))});
}

/* An unchanged file is installed too, because an interrupted run may have missed the reload. */
static int remove_from(struct session *s, struct machine *m, const char *path)
{
	const char *rest = read_remainder(s, m, path);

	if (rest == NULL)
		return -1;
	return remote_run(s, m,
			  &(struct remote_call){strstr(rest, "-----BEGIN ") != NULL
							? "install_revocations"
							: "remove_revocations",
						"remove the revocation list", WORDS("path", path),
						WORDS("list", rest)});
}

static int take_list(struct session *s, struct machine *m)
{
	session_step(s, m, "remove the revocation list");
	if (machine_identify(s, m) < 0 || remove_from(s, m, list_path(s, m)) < 0)
		return -1;
	return m->kind == MACHINE_WITNESS && !same_text(list_path(s, m), m->ca_path)
		       ? remove_from(s, m, m->ca_path)
		       : 0;
}

void machine_note_unreachable(struct session *s, const char *name, const char *advice)
{
	if (json_object_get(s->result, "unreachable") == NULL)
		json_object_set_new(s->result, "unreachable", json_array());
	json_array_append_new(json_object_get(s->result, "unreachable"), json_string(name));
	session_warn(s, "%s was not reached (%s); when it is back, run %s", name, s->error.message,
		     advice);
}

/* After a failure at one witness, the others still get the change. */
static int change_at_others(struct session *s, const struct machine *except, bool withdraw)
{
	struct ts_error failure = {0};

	for (struct machine *m = s->machines; m != NULL; m = m->next) {
		if (m == except || (m->kind != MACHINE_WITNESS && m->kind != MACHINE_CLIENT) ||
		    (m->kind == MACHINE_CLIENT && machine_destination(s, m)[0] == '\0') ||
		    machine_is_revoked(s, m))
			continue;
		if (except != NULL && m->kind == MACHINE_CLIENT &&
		    machine_is_at(s, except, machine_destination(s, m)))
			continue;
		if ((withdraw ? take_list(s, m) : give_list(s, m)) == 0)
			continue;
		if (except != NULL && (m->kind == MACHINE_CLIENT || !cluster_is_connected(s, m)))
			machine_note_unreachable(s, m->name, session_command(s, "pki publish", ""));
		else if (m->kind == MACHINE_WITNESS)
			failure = s->error;
		else
			session_warn(s, "%s; %s its certificate directory", s->error.message,
				     withdraw ? "delete ca-crl.pem from" : "copy ca-crl.pem into");
	}
	s->error = failure;
	return failure.code[0] != '\0' ? -1 : 0;
}

static int has_list_everywhere(struct session *s, struct machine *m)
{
	const json_t *answer = cluster_run(s, NULL, WORDS("settings", "list"), NULL);

	EACH(site, json_object_get(answer, "sites"))
	{
		const char *name = member_text(site, "name"), *state = member_text(site, "state");

		if (!same_text(name, m->name) && !same_text(state, "current") &&
		    !same_text(state, "down")) {
			error_set(&s->error, "incomplete", "",
				  "the revocation list is not in effect at %s (%s)", name, state);
			return 0;
		}
	}
	return answer != NULL;
}

/* Without SSH, each witness gets a directory too. */
static int export_list(struct session *s, const struct machine *except)
{
	for (struct machine *m = s->machines; m != NULL; m = m->next)
		if (m != except && m->kind == MACHINE_WITNESS &&
		    session_step(s, m, "write the revocation list, which it needs first") &&
		    remote_deliver(s, m,
				   &(struct remote_call){
					   "add_revocations", "", NULL,
					   WORDS("ca-crl.pem", ca_read(s, "ca-crl", ".pem"))}) < 0)
			return -1;
	return 0;
}

int revocations_prepare(struct session *s, const struct machine *m)
{
	EACH_MACHINE(s, witness)
	{
		if (witness != m && witness->kind == MACHINE_WITNESS && s->output == NULL &&
		    cluster_is_connected(s, witness) &&
		    (machine_identify(s, witness) < 0 ||
		     (ca_read(s, "ca-crl", ".pem")[0] != '\0' &&
		      read_remainder(s, witness, list_path(s, witness)) == NULL)))
			return -1;
	}
	return crl_refuse_withdrawn(s);
}

/* The CA's directory gets the list only from the cluster, so that a failed attempt leaves nothing for a later one to publish. */
static int publish(struct session *s, struct machine *m, const char *serials)
{
	const char *list = crl_extended(s, serials), *path = TEXT(s, "%s/.next-crl", s->ca_dir);
	bool complete;

	if (list == NULL || file_publish(path, list, strlen(list), false, &s->error) < 0)
		return -1;
	/* A site that is down gets it at its first contact with another. */
	complete = cluster_run(s, NULL, WORDS("pki", "publish", "FILE"), path) != NULL;
	(void)unlink(path);
	if ((!complete && !ts_error_is(&s->error, "incomplete")) || crl_merge(s, list, false) < 0)
		return -1;
	return complete ? 0 : session_wait(s, MACHINE_MINUTE_MS, has_list_everywhere, m);
}

int revocations_distribute(struct session *s, struct machine *m, const char *serials)
{
	bool is_published =
		s->is_merged &&
		words_minus(s, words_plus(s, serials, crl_own_serials(s)), s->in_force)[0] == '\0';

	if (session_step(s, m, "publish the revocation list to the sites") &&
	    (is_published ? session_wait(s, MACHINE_MINUTE_MS, has_list_everywhere, m)
			  : publish(s, m, serials)) < 0)
		return -1;
	EACH_MACHINE(s, site)
	{
		if (site != m && cluster_site(s, site->name) != NULL &&
		    !cluster_is_connected(s, site))
			session_warn(s,
				     "%s is down, and gets the list when it reaches another site",
				     site->name);
	}
	if (m->kind == MACHINE_SITE && cluster_has_authority(s, "etcd"))
		session_warn(s, "withdraw the etcd credentials of the former %s yourself", m->name);
	if (m->kind > MACHINE_WITNESS)
		return 0;
	return s->output != NULL ? export_list(s, m) : change_at_others(s, m, false);
}

/* The count includes the sites of which only earlier certificates are revoked. */
static void list_revoked_sites(struct session *s, struct name_list *ret)
{
	for (const struct machine *m = s->machines; m != NULL; m = m->next) {
		if (m->kind == MACHINE_SITE && machine_is_revoked(s, m))
			name_list_add(ret, m->name);
		else if (m->kind == MACHINE_SITE &&
			 words_common(s, machine_serials(s, m), crl_own_serials(s))[0] != '\0')
			ret->count++;
	}
}

static int reach_witnesses(struct session *s, enum witness_action action,
			   struct name_list *ret_revoked)
{
	struct name_list revoked = {0};

	if (session_open(s) < 0) {
		if (!ts_error_is(&s->error, "not_found"))
			return -1;
		return ctl_next(s->ctl, "--ssh", &(int){0}) == NULL
			       ? 0 /* the list of another CA */
			       : FAIL(&s->error, "usage", "--ssh needs the directory of the CA");
	}
	machines_load(s);
	list_revoked_sites(s, &revoked);
	if (action == WITNESS_CHECK || revoked.count == 0 || !machines_are_managed(s))
		return machines_check_logins(s) == 0 ? 0 : cluster_open(s, "");
	if (cluster_open(s, "") < 0 || change_at_others(s, NULL, action == WITNESS_WITHDRAW) < 0)
		return -1;
	if (ret_revoked != NULL && same_text(member_text(s->quorum, "authority"), "members"))
		*ret_revoked = revoked;
	return 0;
}

int revocations_reach_witnesses(struct ctl *ctl, const char *directory, enum witness_action action,
				bool force, struct name_list *ret_revoked, struct ts_error *error)
{
	struct session s = {ctl, .directory = directory, .force = force, .unlocked = true,
			    .keeps_list = true};
	int rc = reach_witnesses(&s, action, ret_revoked);

	*error = rc < 0 ? s.error : (struct ts_error){0};
	session_free(&s);
	return rc;
}
