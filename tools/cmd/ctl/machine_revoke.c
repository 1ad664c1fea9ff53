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
#include "engine/tls/revocation.h"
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

/* After a failure at one witness, the others still get the change. */
static int change_at_others(struct session *s, const struct machine *except, bool withdraw)
{
	struct ts_error failure = {0};

	for (struct machine *m = s->machines; m != NULL; m = m->next) {
		if (m == except || (m->kind != MACHINE_WITNESS && m->kind != MACHINE_CLIENT) ||
		    (m->kind == MACHINE_CLIENT && machine_destination(s, m)[0] == '\0') ||
		    machine_is_revoked(s, m))
			continue;
		if ((withdraw ? take_list(s, m) : give_list(s, m)) == 0)
			continue;
		if (m->kind == MACHINE_WITNESS)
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

int revocations_distribute(struct session *s, struct machine *m)
{
	if (m->kind != MACHINE_CLIENT &&
	    (s->output != NULL ? export_list(s, m) : change_at_others(s, m, false)) < 0)
		return -1;
	if (m->kind == MACHINE_SITE && same_text(member_text(s->quorum, "authority"), "etcd"))
		session_warn(s, "withdraw the etcd credentials of the former %s yourself", m->name);
	if (!session_step(s, m, "publish the revocation list to the sites"))
		return 0;
	/* A site that is down gets it at its first contact with another. */
	if (cluster_run(s, NULL, WORDS("pki", "publish", "FILE"),
			TEXT(s, "%s/ca-crl.pem", s->ca_dir)) != NULL)
		return 0;
	return ts_error_is(&s->error, "incomplete")
		       ? session_wait(s, MACHINE_MINUTE_MS, has_list_everywhere, m)
		       : -1;
}

/* In any other directory, nothing says that the addresses are machines to log in to. */
static bool manages_machines(struct session *s)
{
	for (const struct machine *m = s->machines; m != NULL; m = m->next)
		if (json_object_size(m->record) != 0)
			return true;
	return access(TEXT(s, "%s/../install.sh", s->ca_dir), F_OK) == 0 ||
	       ctl_next(s->ctl, "--ssh", &(int){0}) != NULL;
}

/* The count includes the sites of which only earlier certificates are revoked. */
static void list_revoked_sites(struct session *s, struct name_list *ret)
{
	for (const struct machine *m = s->machines; m != NULL; m = m->next) {
		if (m->kind == MACHINE_SITE && machine_is_revoked(s, m))
			name_list_add(ret, m->name);
		else if (m->kind == MACHINE_SITE &&
			 revocation_lists(ca_read(s, "ca-crl", ".pem"),
					  ca_read(s, m->name, ".previous")))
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
	if (action == WITNESS_CHECK || revoked.count == 0 || !manages_machines(s))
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
	struct session s = {ctl, .directory = directory, .force = force, .unlocked = true};
	int rc = reach_witnesses(&s, action, ret_revoked);

	*error = rc < 0 ? s.error : (struct ts_error){0};
	session_free(&s);
	return rc;
}
