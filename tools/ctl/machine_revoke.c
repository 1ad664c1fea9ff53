/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Giving a revocation list to the machines that the cluster's settings do not reach.
 *
 * A witness that lacks the list would let a revoked site vote.  It gets the list in the file that tls.crl
 * names, or else in that of tls.ca, in place of an older list of the same CA; its configuration is never
 * edited.  A client without the list would still trust a revoked site, but that cannot serve, so a client that
 * is unreachable gives only a warning.
 */
#include "tools/ctl/machine_revoke.h"

#include <unistd.h>

#include "engine/tls/crl.h"
#include "engine/tls/revocation.h"
#include "tools/ctl/machine.h"

#define LIST_BEGIN "-----BEGIN X509 CRL-----"
#define LIST_END "-----END X509 CRL-----"

static struct pem_text pem(const char *text)
{
	return (struct pem_text){(char *)text, strlen(text)};
}

/* `file` with `list` in the place of its CA's earlier one.  NULL if that would readmit anybody without --force. */
static const char *merge(struct session *s, const char *file, const char *list, const char *cas)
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
	return TEXT(s, "%s%s%s", kept, file, list);
}

static int give_list(struct session *s, struct machine *m, const char *list)
{
	const char *path, *merged;

	if (!session_step(s, m, "install the revocation list"))
		return machine_identify(s, m);
	if (machine_identify(s, m) < 0)
		return -1;
	path = yaml_text(m->config, "tls", "crl");
	if (m->kind == MACHINE_CLIENT)
		path = TEXT(s, "%.*sca-crl.pem", (int)(strlen(m->ca_path) - strlen("ca-cert.pem")),
			    m->ca_path);
	else if (path[0] == '\0')
		path = m->ca_path;
	if (remote_run(s, m,
		       &(struct remote_call){"read_certificates", "read the revocation list",
					     WORDS("ca", path, "cert", "")}) < 0)
		return -1;
	merged = merge(s, remote_file(s, "ca"), list, m->ca);
	if (merged == NULL)
		return FAIL_HINT(
			&s->error, "invalid", "Use the CA's present directory, not an old copy.",
			"cannot install the revocation list at %s: its own is newer, or has more entries",
			m->name);
	return remote_run(s, m,
			  &(struct remote_call){"install_revocations",
						"install the revocation list", WORDS("path", path),
						WORDS("list", merged)});
}

/* After a failure at one witness, the others still get the list. */
static int give_to_others(struct session *s, const struct machine *except)
{
	const char *list = ca_read(s, "ca-crl", ".pem");
	struct ts_error failure = {0};

	for (struct machine *m = s->machines; m != NULL; m = m->next) {
		if (m == except || (m->kind != MACHINE_WITNESS && m->kind != MACHINE_CLIENT) ||
		    (m->kind == MACHINE_CLIENT && machine_destination(s, m)[0] == '\0') ||
		    machine_is_revoked(s, m))
			continue;
		if (give_list(s, m, list) == 0)
			continue;
		if (m->kind == MACHINE_WITNESS)
			failure = s->error;
		else
			session_warn(s, "%s; copy ca-crl.pem into its certificate directory",
				     s->error.message);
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
	    (s->output != NULL ? export_list(s, m) : give_to_others(s, m)) < 0)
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

int revocations_reach_witnesses(struct ctl *ctl, const char *directory, bool force,
				struct name_list *ret_revoked, struct ts_error *error)
{
	struct session s = {ctl, .directory = directory, .force = force, .unlocked = true};
	struct name_list revoked = {0};
	int rc = session_open(&s);

	if (rc < 0 && ts_error_is(&s.error, "not_found")) {
		rc = 0; /* the list of another CA */
	} else if (rc == 0) {
		machines_load(&s);
		for (const struct machine *m = s.machines; m != NULL; m = m->next) {
			if (m->kind == MACHINE_SITE && machine_is_revoked(&s, m))
				name_list_add(&revoked, m->name);
			else if (m->kind == MACHINE_SITE &&
				 revocation_lists(ca_read(&s, "ca-crl", ".pem"),
						  ca_read(&s, m->name, ".previous")))
				revoked.count++;
		}
		if (revoked.count != 0 && manages_machines(&s)) {
			rc = cluster_open(&s, "") < 0 ? -1 : give_to_others(&s, NULL);
			if (rc == 0 && same_text(member_text(s.quorum, "authority"), "members"))
				*ret_revoked = revoked;
		}
	}
	*error = s.error;
	session_free(&s);
	return rc;
}
