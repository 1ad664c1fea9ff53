/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `pki publish` and `pki withdraw`.
 *
 * A withdrawal, or a forced list that omits entries, admits certificates again, so both commands say which.
 * A list has only serial numbers.  The certificates in the directory of the CA supply the names.
 */
#include "tools/cmd/ctl/cmd_revocation.h"

#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "engine/config/certs.h"
#include "engine/tls/revocation.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine_pki.h"
#include "tools/cmd/ctl/machine_revoke.h"
#include "tools/lib/cli/confirm.h"
#include "tools/lib/cli/name_list.h"
#include "tools/lib/cli/setting_change.h"
#include "tools/lib/client/twinshore_cluster.h"

static void path_in(const char *given, const char *file, char ret[PATH_MAX])
{
	struct stat st;

	snprintf(ret, PATH_MAX, "%s%s", given,
		 stat(given, &st) == 0 && S_ISDIR(st.st_mode) ? file : "");
}

static struct pem_text list_of(const Adm__Setting *s)
{
	ProtobufCBinaryData value = setting_field(s, "crl");

	return (struct pem_text){value.data, value.len};
}

/* The caller frees the data. */
static struct pem_text read_certificates(const char *directory)
{
	char pattern[PATH_MAX], *data = NULL;
	size_t bytes = 0;
	FILE *out = open_memstream(&data, &bytes);
	glob_t found = {0};

	if (out == NULL)
		return (struct pem_text){0};
	snprintf(pattern, sizeof(pattern), "%s/*.{pem,previous}", directory);
	(void)glob(pattern, GLOB_BRACE, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		struct pem_text text = certs_read_text(found.gl_pathv[i]);

		if (pem_has_certificate(text))
			fprintf(out, "%.*s\n", (int)text.bytes, (char *)text.data);
		free(text.data);
	}
	globfree(&found);
	fclose(out);
	return (struct pem_text){data, bytes};
}

static void add_name(void *names, const char *name)
{
	name_list_add(names, name);
}

/* `after` is NULL for a withdrawal. */
static void add_readmitted(const Adm__Setting *before, const Adm__Setting *after,
			   const char *directory, struct name_list *names)
{
	const struct crl_visitor visitor = {read_certificates(directory), add_name, names};

	if (!setting_is_withdrawn(before))
		crl_dropped(list_of(before), list_of(after), &visitor);
	free(visitor.certs.data);
}

static void apply_here(const struct ctl *ctl, const Adm__Settings *lists)
{
	struct ts_error error;

	if (ts_revocations_learn(client_options(ctl).tls_ca, lists, &error) < 0)
		ctl_note("%s; name the list as 'crl' in the client configuration instead",
			 error.message);
}

static void record_readmitted(struct ctl *ctl, const Adm__Setting *before, const char *directory)
{
	char *text = before != NULL ? strndup(list_of(before).data, list_of(before).bytes) : NULL;

	if (text != NULL)
		ca_note_readmitted(ctl, directory, text);
	free(text);
}

/* The list of that name, or the only one that the CA in this directory or file has signed; or NULL. */
static const Adm__Setting *select_list(const Adm__Settings *lists, const char *given)
{
	const Adm__Setting *found = setting_find(lists, given);
	char path[PATH_MAX], issuer[CRL_ISSUER_BYTES];
	struct pem_text ca;
	size_t matches = 0;

	if (found != NULL)
		return found;
	path_in(given, "/ca.pem", path);
	ca = certs_read_text(path);
	for (size_t i = 0; i < lists->n_settings; i++) {
		if (crl_check(list_of(lists->settings[i]), ca, issuer) == NULL) {
			found = lists->settings[i];
			matches++;
		}
	}
	free(ca.data);
	return matches == 1 ? found : NULL;
}

/* Stores the change.  It applies here, and who is readmitted is named, even if some site lacks it. */
static int store(struct ctl *ctl, const struct setting_draft *d, const Adm__Settings *before,
		 const char *directory)
{
	struct name_list names = {0};
	struct ctl quiet = *ctl;
	Adm__Settings *after;
	int rc = setting_store(ctl, d);

	quiet.quiet = true;
	if (setting_list(&quiet, SETTING_CRL, false, &after) == 0) {
		apply_here(ctl, after);
		for (size_t i = 0; d->force && i < before->n_settings; i++) {
			const Adm__Setting *now = setting_find(after, before->settings[i]->name);

			if (now != NULL)
				add_readmitted(before->settings[i],
					       setting_is_withdrawn(now) ? NULL : now, directory,
					       &names);
		}
	}
	if (d->force)
		record_readmitted(ctl, select_list(before, directory), directory);
	if (names.count != 0)
		ctl_note("readmitted %zu certificate(s): %s", names.count, names.text);
	return rc;
}

/* The caller frees the result, which is NULL if the file cannot be read. */
static char *read_text(const char *path)
{
	struct pem_text file = certs_read_text(path != NULL ? path : "");
	char *text = file.bytes != 0 ? strndup(file.data, file.bytes) : NULL;

	free(file.data);
	return text;
}

static int confirm_own_revocation(const struct ctl *ctl, const char *crl, bool yes)
{
	const char *path = client_options(ctl).tls_cert;
	char *cert = read_text(path);
	bool revoked = crl != NULL && cert != NULL && revocation_lists(crl, cert);

	free(cert);
	return revoked ? ctl_confirm(
				 ctl, yes,
				 "the list revokes your own certificate %s, so the sites will "
				 "refuse your commands; issue another one first with 'twinshore pki admin'",
				 path)
		       : 0;
}

/* The sites get the list even if a witness cannot, because that already ends most access. */
int revocations_publish(struct ctl *ctl, const char *given, const struct publication *how)
{
	struct name_list revoked = {0};
	struct setting_draft d = {SETTING_CRL, .force = how->force, .revoked = &revoked};
	struct ts_error witness = {0}, escape = {0};
	Adm__Settings *before;
	char path[PATH_MAX], *crl;
	int rc = setting_list(ctl, SETTING_CRL, false, &before);

	if (rc == 0)
		rc = ca_prepare_publication(ctl, given, how->force, how->yes, &escape);
	if (rc != 0)
		return rc;
	path_in(given, "/ca-crl.pem", path);
	setting_add_file(&d, "crl", path);
	d.crl = crl = read_text(path);
	rc = confirm_own_revocation(ctl, crl, how->yes);
	if (rc == 0 && crl != NULL && !how->no_ssh &&
	    revocations_reach_witnesses(ctl, given, WITNESS_INSTALL, how->force, &revoked,
					&witness) < 0) {
		if (strcmp(witness.code, "usage") == 0)
			rc = ctl_usage(ctl, "%s", witness.message);
		else
			ctl_note("the witness may lack the list: %s. %s", witness.message,
				 witness.hint);
	}
	if (rc == 0)
		rc = store(ctl, &d, before, given);
	free(crl);
	if (rc == 0 && witness.code[0] != '\0' && how->needs_witness)
		return ctl_fail(
			ctl, CTL_FAILED, "incomplete",
			"Repeat 'pki publish', or give it the list yourself and pass --no-ssh.",
			"the sites have the list, but the witness lacks it: %s", witness.message);
	if (rc == 0 && escape.code[0] != '\0')
		return ctl_fail(ctl, CTL_FAILED, escape.code, escape.hint, "%s", escape.message);
	if (rc == 0 && how->name != NULL)
		rc = ca_check_disconnected(ctl, given, how->name);
	return rc != 0 ? rc : ctl_done(ctl, NULL, NULL);
}

int cmd_pki_publish(struct ctl *ctl, int argc, char **argv)
{
	struct publication how = {0};
	const char *given, *repeated = NULL;
	const struct opt opts[] = {{"--force", NULL, &how.force},
				   {"--yes", NULL, &how.yes},
				   {"--ssh", &repeated},
				   {"--no-ssh", NULL, &how.no_ssh},
				   {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &given);

	/* A script may have copied the list to the witness itself, and have no login there. */
	how.needs_witness = repeated != NULL;
	return rc != 0 ? rc : revocations_publish(ctl, given, &how);
}

static bool is_withdrawn_now(const struct ctl *ctl, const struct setting_draft *d)
{
	struct ctl quiet = *ctl;
	Adm__Settings *lists;

	quiet.quiet = true;
	if (setting_list(&quiet, SETTING_CRL, false, &lists) != 0)
		return false;
	for (size_t i = 0; i < lists->n_settings; i++)
		if (strcmp(lists->settings[i]->name + strlen(SETTING_CRL), d->name) == 0)
			return setting_is_withdrawn(lists->settings[i]);
	return false;
}

/* The witness comes last: without the list, it would vote for a site that the others still refuse. */
static int withdraw(struct ctl *ctl, const struct setting_draft *d, const Adm__Settings *before,
		    const char *given, const struct publication *how)
{
	struct ts_error witness = {0};
	int rc;

	if (how->needs_witness &&
	    revocations_reach_witnesses(ctl, given, WITNESS_CHECK, true, NULL, &witness) < 0 &&
	    strcmp(witness.code, "usage") == 0)
		return ctl_usage(ctl, "%s", witness.message);
	rc = store(ctl, d, before, given);
	if (!how->no_ssh && (rc == 0 || is_withdrawn_now(ctl, d)) &&
	    revocations_reach_witnesses(ctl, given, WITNESS_WITHDRAW, true, NULL, &witness) < 0) {
		ctl_note("the witness may still have the list: %s. %s", witness.message,
			 witness.hint);
		if (rc == 0 && how->needs_witness)
			return ctl_fail(
				ctl, CTL_FAILED, "incomplete",
				"Repeat 'pki withdraw', or delete the list there yourself.",
				"the sites have withdrawn the list, but the witness has not: %s",
				witness.message);
	}
	return rc != 0 ? rc : ctl_done(ctl, NULL, NULL);
}

int cmd_pki_withdraw(struct ctl *ctl, int argc, char **argv)
{
	struct setting_draft d = {SETTING_CRL};
	struct publication how = {0};
	const char *given, *repeated = NULL;
	const struct opt opts[] = {{"--force", NULL, &d.force},
				   {"--ssh", &repeated},
				   {"--no-ssh", NULL, &how.no_ssh},
				   {NULL}};
	struct name_list names = {0};
	const Adm__Setting *list;
	Adm__Settings *before;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &given);

	if (rc != 0 || (rc = setting_list(ctl, SETTING_CRL, false, &before)) != 0)
		return rc;
	list = select_list(before, given);
	if (list == NULL)
		return ctl_fail(
			ctl, CTL_NOT_FOUND, "not_found",
			"Name the list as 'twinshore settings list' shows it.",
			"cannot withdraw a list: %s is not the CA of exactly one published list",
			given);
	d.name = list->name + strlen(SETTING_CRL);
	how.needs_witness = repeated != NULL;
	if (d.force)
		return withdraw(ctl, &d, before, given, &how);
	add_readmitted(list, NULL, given, &names);
	return ctl_fail(ctl, CTL_REFUSED, "refused", "Add --force to confirm.",
			"cannot withdraw %s without consent: that readmits %zu certificate(s): %s",
			list->name, names.count, names.count != 0 ? names.text : "none");
}
