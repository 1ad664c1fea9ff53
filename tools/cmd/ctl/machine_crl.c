/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Merging the revocation list in the CA's directory with the cluster's.
 *
 * The result has the entries of both.  Any site can mark the cluster's list as withdrawn, so that mark alone removes
 * no entry.  `pki withdraw` also puts the serial numbers under "readmitted" in the CA's signed record, and those
 * leave every copy of the list at its next merge.  After an unsigned withdrawal, the administrator has to decide.
 */
#include "engine/base/err.h"
#include "engine/tls/crl.h"
#include "engine/tls/revocation.h"
#include "tools/cmd/ctl/machine.h"

#include <unistd.h>

const char *crl_own_serials(struct session *s)
{
	return session_own(s, revocation_serials(ca_read(s, "ca-crl", ".pem")));
}

const char *crl_names(struct session *s, const char *serials)
{
	const char *names = "";

	EACH_MACHINE(s, m)
	{
		const char *own = words_common(s, machine_serials(s, m), serials);

		if (own[0] == '\0')
			continue;
		names = words_plus(s, names, m->name);
		serials = words_minus(s, serials, own);
	}
	return words_shown(s, words_plus(s, names, serials));
}

static const char *issue(struct session *s, const char *other, const char *serials)
{
	const char *path = TEXT(s, "%s/ca-crl.pem", s->ca_dir), *own = ca_read(s, "ca-crl", ".pem");
	const struct revocation_request request = {own[0] != '\0' || access(path, F_OK) == 0 ? own
											     : NULL,
						   other[0] != '\0' ? other : NULL, serials};
	char *list;
	int rc = revocation_issue(ca_pair(s), &request,
				  (struct wall_ns){(uint64_t)wall_s() * SEC_NS}, &list);

	if (rc == -ERR_CORRUPT)
		error_set(&s->error, "invalid",
			  "Restore it from a site. If you have replaced the CA, delete it.",
			  "%s is not a revocation list of this CA", path);
	else if (rc < 0)
		error_set(&s->error, err_admin_code(rc), "", "%s",
			  rc == -ERR_INVALID
				  ? "ca.pem and ca.key are not a matching CA certificate and key"
				  : err_text(rc));
	return rc < 0 ? NULL : session_own(s, list);
}

const char *crl_extended(struct session *s, const char *serials)
{
	return issue(s, "", words_plus(s, crl_own_serials(s), serials));
}

static bool same_words(struct session *s, const char *a, const char *b)
{
	return strlen(a) == strlen(b) && words_minus(s, a, b)[0] == '\0';
}

int crl_merge(struct session *s, const char *list, bool withdrawn)
{
	const char *own = ca_read(s, "ca-crl", ".pem"), *ours = crl_own_serials(s);
	const char *theirs = session_own(s, revocation_serials(list)), *readmitted, *wanted;
	int order = crl_compare((struct pem_text){(char *)own, strlen(own)},
				(struct pem_text){(char *)list, strlen(list)});

	s->in_force = withdrawn ? "" : theirs;
	s->withdrawn = withdrawn ? theirs : "";
	readmitted = words_minus(s, member_text(s->authority->record, "readmitted"), s->in_force);
	if (machine_remember(
		    s, s->authority,
		    WORDS("readmitted", readmitted, "revoked_again",
			  words_minus(s, member_text(s->authority->record, "revoked_again"),
				      s->in_force))) < 0)
		return -1;
	if (s->keeps_list)
		return 0;
	if (s->keeps_withdrawn)
		readmitted =
			words_minus(s, readmitted, words_plus(s, ours, order <= 0 ? theirs : ""));
	wanted = words_minus(s, words_plus(s, ours, theirs), readmitted);
	if (words_minus(s, ours, wanted)[0] != '\0')
		session_warn(s,
			     "the revocation of %s was withdrawn, so it leaves %s/ca-crl.pem too",
			     crl_names(s, words_minus(s, ours, wanted)), s->ca_dir);
	if (same_words(s, wanted, ours) && (order > 0 || list[0] == '\0' || same_text(own, list)))
		return 0;
	if (order > 0 || !same_words(s, wanted, theirs))
		list = issue(s, list, wanted);
	return list != NULL ? ca_write(s, "ca-crl", ".pem", list) : -1;
}

int crl_refuse_withdrawn(struct session *s)
{
	const char *returning = words_minus(s, words_common(s, s->withdrawn, crl_own_serials(s)),
					    member_text(s->authority->record, "revoked_again"));

	if (returning[0] == '\0')
		return 0;
	return FAIL_HINT(
		&s->error, "refused",
		TEXT(s, "Confirm the withdrawal with %s, or undo it with %s.",
		     session_command(s, "pki withdraw", "--force"),
		     session_command(s, "pki publish", "")),
		"cannot use the revocation list: the cluster has withdrawn it, and it would revoke %s again",
		crl_names(s, returning));
}
