/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_pki.c
 * Purpose.     The `pki` commands: a CA and certificates as files.  They need no cluster (machine_pki.c).
 * Invariants.  K1  A private key is written with mode 0600 from its first byte.
 *              K2  What is there is not replaced without --force: with the same names that is done
 *                  already, with others it is an error.
 *              K3  The certificate appears last, so that its presence means that all is there.
 *              K4  A certificate that is replaced is kept in NAME.previous, so that it can be revoked.
 * Failure.     Told, with the file.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/shell_word.h"
#include "engine/base/size.h"
#include "engine/os/posix/file.h"
#include "engine/tls/names.h"
#include "engine/tls/pki.h"
#include "engine/tls/revocation.h"
#include "tools/cmd/ctl/cmd_revocation.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine_pki.h"
#include "tools/lib/cli/changed.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/setting_change.h"

#define PKI_PATH_BYTES 512u
#define PKI_LIST_BYTES (8u << 20) /* of the revocation list */
#define CRL_NAME "ca-crl"

struct pki {
	struct ctl *ctl;
	const char *dir;
	bool force;
	bool takes_role, offline;
	const char *role;
	struct pki_pair ca;
};

static struct wall_ns now_wall(void)
{
	return (struct wall_ns){(uint64_t)time(NULL) * SEC_NS};
}

static void pki_path(const struct pki *p, const char *name, const char *ending,
		     char path[PKI_PATH_BYTES])
{
	snprintf(path, PKI_PATH_BYTES, "%s/%s%s", p->dir, name, ending);
}

static int pki_fail(const struct pki *p, const char *path, const char *what, int error)
{
	return ctl_fail(p->ctl, CTL_FAILED, "io", "", "%s %s: %s", what, path, strerror(error));
}

/* K1.  Whole and durable under its name, or an error; 0 or an exit code. */
static int pki_write(const struct pki *p, const char *path, const char *text, mode_t mode)
{
	char fresh[PKI_PATH_BYTES + 8];
	size_t bytes = strlen(text);
	int fd, error = 0;

	snprintf(fresh, sizeof(fresh), "%s.new", path);
	(void)unlink(fresh);
	fd = open(fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	if (fd < 0)
		return pki_fail(p, fresh, "cannot create", errno);
	if (fchmod(fd, mode) != 0 || write(fd, text, bytes) != (ssize_t)bytes || fsync(fd) != 0)
		error = errno != 0 ? errno : EIO;
	if (close(fd) != 0 && error == 0)
		error = errno;
	if (error == 0 && rename(fresh, path) != 0)
		error = errno;
	if (error != 0) {
		(void)unlink(fresh);
		return pki_fail(p, path, "cannot write", error);
	}
	return file_sync_folder_of(path) < 0 ? pki_fail(p, path, "cannot write", EIO) : 0;
}

static int pki_write_pair(const struct pki *p, const char *name, const struct pki_pair *pair)
{
	char path[PKI_PATH_BYTES];
	int rc;

	pki_path(p, name, ".key", path);
	rc = pki_write(p, path, pair->key, 0600);
	if (rc != 0)
		return rc;
	pki_path(p, name, ".pem", path); /* K3 */
	return pki_write(p, path, pair->cert, 0644);
}

/* The text of a file, NUL-terminated; false: there is none (or it cannot be read: *ret_rc). */
static bool pki_read(const struct pki *p, const char *name, const char *ending, char *text,
		     uint32_t bytes, int *ret_rc)
{
	char path[PKI_PATH_BYTES];
	int rc;

	pki_path(p, name, ending, path);
	rc = file_read(path, text, bytes - 1);
	*ret_rc = 0;
	if (rc < 0 && rc != -ERR_NOT_FOUND)
		*ret_rc = ctl_fail(p->ctl, CTL_FAILED, err_admin_code(rc), "", "cannot read %s: %s",
				   path, err_text(rc));
	text[rc > 0 ? rc : 0] = '\0';
	return rc > 0;
}

/* --- what is printed --- */

static int pki_told(const struct pki *p, const char *name, const char *cert, bool is_new,
		    const struct pki_request *r)
{
	char cert_path[PKI_PATH_BYTES], key_path[PKI_PATH_BYTES], ca_path[PKI_PATH_BYTES];
	struct wall_ns end;
	struct json j;

	changed_locally(is_new);
	(void)pki_fits(cert, r, &end);
	pki_path(p, name, ".pem", cert_path);
	pki_path(p, name, ".key", key_path);
	pki_path(p, "ca", ".pem", ca_path);
	if (p->ctl->json) {
		ctl_begin_done(&j);
		json_bool(&j, "new", is_new);
		json_text(&j, "ca", ca_path);
		json_text(&j, "cert", cert_path);
		json_text(&j, "key", key_path);
		json_time(&j, "expires", end.v);
		json_end(&j);
		return CTL_DONE;
	}
	printf("# %s and %s %s, valid until %.10s\n", cert_path, key_path,
	       is_new ? "were created" : "already exist", TIME_TEXT(end.v));
	if (strcmp(name, "ca") == 0)
		printf("# Next, for each site and the witness: twinshore pki site %s NAME "
		       "ADDRESS...\n"
		       "# Keep %s private. No site needs it.\n",
		       SHELL_WORD(p->dir), key_path);
	else if (r->kind == PKI_SITE)
		printf("# Copy ca.pem, %s.pem and %s.key to /etc/twinshore on %s.\n"
		       "# Make the key readable only by the daemon, and add this to its "
		       "configuration:\n"
		       "tls: {ca: /etc/twinshore/ca.pem, cert: /etc/twinshore/%s.pem, key: "
		       "/etc/twinshore/%s.key}\n",
		       name, name, name, name, name);
	else if (r->role != ADMIN_ROLE_NONE)
		printf("# Use it with: twinshore --admin HOST:PORT --admin-ca %s --admin-cert %s "
		       "--admin-key %s\n",
		       ca_path, cert_path, key_path);
	else
		printf("# Copy ca.pem, %s.pem and %s.key to one directory on the client, as\n"
		       "# ca-cert.pem, client-cert.pem and client-key.pem.\n",
		       name, name);
	return CTL_DONE;
}

/* --- commands --- */

static int pki_args(struct pki *p, int argc, char **argv, uint32_t min, uint32_t max,
		    const char **args)
{
	const struct opt opts[] = {{"--force", NULL, &p->force},
				   {min > 1 ? "--offline" : NULL, NULL, &p->offline},
				   {p->takes_role ? "--role" : NULL, &p->role, NULL},
				   {NULL, NULL, NULL}};
	int rc = ctl_parse(p->ctl, argc, argv, opts, min, max, args);

	p->dir = args[0];
	if (rc == 0 && strlen(p->dir) > PKI_PATH_BYTES / 2)
		return ctl_usage(p->ctl, "the directory name is too long");
	return rc;
}

int cmd_pki_init(struct ctl *ctl, int argc, char **argv)
{
	const struct pki_request r = {.kind = PKI_CLIENT, .name = "Twinshore CA"};
	struct pki p = {.ctl = ctl};
	const char *args[1];
	int rc = pki_args(&p, argc, argv, 1, 1, args);

	if (rc != 0)
		return rc;
	if (mkdir(p.dir, 0700) != 0 && errno != EEXIST)
		return pki_fail(&p, p.dir, "cannot create directory", errno);
	if (!p.force && pki_read(&p, "ca", ".pem", p.ca.cert, sizeof(p.ca.cert), &rc))
		return pki_told(&p, "ca", p.ca.cert, false, &r); /* K2 */
	if (rc != 0)
		return rc;
	rc = pki_make_ca(r.name, now_wall(), &p.ca);
	if (rc < 0)
		return ctl_fail(ctl, CTL_FAILED, err_admin_code(rc), "", "cannot create a CA: %s",
				err_text(rc));
	rc = pki_write_pair(&p, "ca", &p.ca);
	return rc != 0 ? rc : pki_told(&p, "ca", p.ca.cert, true, &r);
}

static int pki_load_ca(struct pki *p)
{
	int rc;

	if (pki_read(p, "ca", ".pem", p->ca.cert, sizeof(p->ca.cert), &rc) &&
	    pki_read(p, "ca", ".key", p->ca.key, sizeof(p->ca.key), &rc))
		return 0;
	return rc != 0 ? rc
		       : ctl_fail(p->ctl, CTL_NOT_FOUND, "not_found",
				  "Create one with 'twinshore pki init DIR'.",
				  "%s contains no CA (ca.pem and ca.key)", p->dir);
}

static bool is_revoked(const struct pki *p, const char *cert, int *ret_rc)
{
	char *crl = malloc(PKI_LIST_BYTES);
	bool revoked = crl != NULL && pki_read(p, CRL_NAME, ".pem", crl, PKI_LIST_BYTES, ret_rc) &&
		       revocation_lists(crl, cert);

	free(crl);
	return revoked;
}

/* K4 */
static int keep_previous(const struct pki *p, const char *name, const char *cert)
{
	char path[PKI_PATH_BYTES];
	FILE *out;
	int error = 0;

	pki_path(p, name, ".previous", path);
	out = fopen(path, "ae");
	if (out == NULL || fprintf(out, "\n%s", cert) < 0 || fflush(out) != 0 ||
	    fsync(fileno(out)) != 0)
		error = errno;
	if (out != NULL)
		fclose(out);
	return error != 0 ? pki_fail(p, path, "cannot write", error) : 0;
}

static void synchronize(struct pki *p)
{
	p->offline = p->offline || !ca_synchronize(p->ctl, p->dir);
}

/* Reinstalling from the directory that `init` wrote would bring the old certificate back. */
static void note_first_day(const struct pki *p, const char *name)
{
	char script[PKI_PATH_BYTES];

	snprintf(script, sizeof(script), "%s/../%s/install.sh", p->dir, name);
	if (access(script, F_OK) == 0)
		ctl_note("%s still installs an old certificate; 'twinshore machine renew' "
			 "installs a new one at every machine of %s",
			 script, name);
}

/* A certificate that was merged from the cluster has no key here.  Any other key was moved on purpose. */
static bool lacks_key(const struct pki *p, const struct pki_request *r, const char *cert)
{
	char key[PKI_PATH_BYTES], mark[PKI_PATH_BYTES], merged[sizeof(p->ca.cert)] = "";
	struct wall_ns end;

	pki_path(p, r->name, ".key", key);
	pki_path(p, r->name, ".merged", mark);
	return access(key, F_OK) != 0 && file_read(mark, merged, sizeof(merged) - 1) > 0 &&
	       strcmp(merged, cert) == 0 && pki_fits(cert, r, &end);
}

static int pki_cert(struct pki *p, const struct pki_request *r)
{
	struct pki_pair pair;
	char old[sizeof(pair.cert)];
	struct wall_ns end;
	int rc = pki_load_ca(p);

	if (rc != 0)
		return rc;
	if (strcmp(r->name, CRL_NAME) == 0)
		return ctl_usage(p->ctl,
				 "the name '" CRL_NAME "' is reserved for the revocation list");
	if (pki_read(p, r->name, ".pem", old, sizeof(old), &rc) && !p->force &&
	    !lacks_key(p, r, old) && !is_revoked(p, old, &rc) && rc == 0) {
		if (pki_fits(old, r, &end))
			return pki_told(p, r->name, old, false, r); /* K2 */
		return ctl_fail(
			p->ctl, CTL_FAILED, "exists",
			"Use --force to replace it. The old certificate stays valid until you revoke it with 'twinshore pki revoke DIR NAME --previous'.",
			"%s/%s.pem already exists with a different purpose, role, name or address",
			p->dir, r->name);
	}
	if (rc != 0)
		return rc;
	rc = pki_make_cert(&p->ca, r, now_wall(), &pair);
	if (rc < 0)
		return ctl_fail(
			p->ctl, CTL_FAILED, err_admin_code(rc), "",
			"cannot issue a certificate with the CA in %s: %s", p->dir,
			rc == -ERR_STALE ? "the CA has expired"
			: rc == -ERR_INVALID
				? "ca.pem and ca.key are not a matching CA certificate and key"
				: err_text(rc));
	rc = old[0] != '\0' ? keep_previous(p, r->name, old) : 0;
	if (rc == 0)
		rc = pki_write_pair(p, r->name, &pair);
	if (rc == 0)
		synchronize(p);
	if (rc == 0 && old[0] != '\0')
		note_first_day(p, r->name);
	return rc != 0 ? rc : pki_told(p, r->name, pair.cert, true, r);
}

int cmd_pki_site(struct ctl *ctl, int argc, char **argv)
{
	struct pki_request r = {.kind = PKI_SITE};
	char hosts[PKI_ADDRESSES_MAX][NAMES_HOST_BYTES];
	struct pki p = {.ctl = ctl};
	const char *args[2 + PKI_ADDRESSES_MAX] = {NULL};
	int rc = pki_args(&p, argc, argv, 3, ARRAY_COUNT(args), args);

	if (rc != 0)
		return rc;
	r.name = args[1];
	if (!site_name_is_valid(r.name) || strcmp(r.name, "ca") == 0)
		return ctl_usage(ctl,
				 "invalid site name '%.60s': use 1 to 32 lowercase letters, digits "
				 "or '-'; 'ca' is reserved",
				 r.name);
	while (r.address_count < PKI_ADDRESSES_MAX && args[2 + r.address_count] != NULL) {
		char *host = hosts[r.address_count];

		names_host(args[2 + r.address_count], host);
		if (host[0] == '\0' ||
		    strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
				 "0123456789.-:") != strlen(host))
			return ctl_usage(
				ctl, "invalid address '%.80s': expected an IP address or host name",
				args[2 + r.address_count]);
		r.addresses[r.address_count++] = host;
	}
	synchronize(&p);
	return pki_cert(&p, &r);
}

static int pki_client(struct ctl *ctl, int argc, char **argv, bool takes_role)
{
	struct pki_request r = {.kind = PKI_CLIENT};
	struct pki p = {.ctl = ctl, .takes_role = takes_role};
	const char *args[2];
	int rc = pki_args(&p, argc, argv, 2, 2, args);

	if (rc != 0)
		return rc;
	r.name = args[1];
	for (enum admin_role role = ADMIN_ROLE_VIEWER; role <= ADMIN_ROLE_ADMIN; role++)
		if (p.role != NULL && strcasecmp(p.role, admin_role_name(role)) == 0)
			r.role = role;
	if (takes_role && r.role == ADMIN_ROLE_NONE)
		return ctl_usage(ctl, "--role must be viewer, operator or admin");
	if (!name_is_valid(r.name) || strcmp(r.name, "ca") == 0)
		return ctl_usage(
			ctl,
			"invalid client name '%.70s': use 1 to 63 letters, digits, '.', '_' or "
			"'-', starting with a letter or digit; 'ca' is reserved",
			r.name);
	synchronize(&p);
	return pki_cert(&p, &r);
}

int cmd_pki_client(struct ctl *ctl, int argc, char **argv)
{
	return pki_client(ctl, argc, argv, false);
}

int cmd_pki_admin(struct ctl *ctl, int argc, char **argv)
{
	return pki_client(ctl, argc, argv, true);
}

static int check_name(struct pki *p, const char *name)
{
	if (strlen(p->dir) > PKI_PATH_BYTES / 2)
		return ctl_usage(p->ctl, "the directory name is too long");
	if (!name_is_valid(name) || strcmp(name, "ca") == 0 || strcmp(name, CRL_NAME) == 0)
		return ctl_usage(
			p->ctl,
			"invalid name '%.70s': expected that of a site or a client, such as east for east.pem",
			name);
	return pki_load_ca(p);
}

int cmd_pki_renew(struct ctl *ctl, int argc, char **argv)
{
	char hosts[PKI_ADDRESSES_MAX][NAMES_HOST_BYTES];
	struct pki p = {.ctl = ctl, .force = true};
	struct pki_request r = {0};
	char old[sizeof(p.ca.cert)];
	const char *args[2];
	const struct opt opts[] = {{"--offline", NULL, &p.offline}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args);

	if (rc != 0)
		return rc;
	p.dir = args[0];
	r.name = args[1];
	rc = check_name(&p, r.name);
	if (rc == 0)
		synchronize(&p);
	if (rc == 0 && !pki_read(&p, r.name, ".pem", old, sizeof(old), &rc) && rc == 0)
		rc = ctl_fail(
			ctl, CTL_NOT_FOUND, "not_found",
			"Copy the certificate there, or issue one with 'twinshore pki site' or 'twinshore pki client'.",
			"cannot renew %s: %s/%s.pem does not exist", r.name, p.dir, r.name);
	if (rc == 0 && is_revoked(&p, old, &rc))
		rc = ctl_fail(
			ctl, CTL_FAILED, "invalid",
			"To admit that name again, use 'twinshore pki site', 'pki client' or 'pki admin'.",
			"cannot renew %s: its certificate has been revoked", r.name);
	if (rc == 0 && !pki_describe(old, &r, hosts))
		rc = ctl_fail(
			ctl, CTL_FAILED, "invalid",
			"Replace it with 'twinshore pki site' or 'twinshore pki client', and --force.",
			"cannot renew %s: %s/%s.pem is not a certificate for that name", r.name,
			p.dir, r.name);
	return rc != 0 ? rc : pki_cert(&p, &r);
}

static int revoke_told(const struct pki *p, const struct ca_revocation *r)
{
	char path[PKI_PATH_BYTES];
	struct json j;

	pki_path(p, CRL_NAME, ".pem", path);
	if (!p->ctl->json) {
		printf("# %s lists %u certificate(s) of %s, %u of them newly.\n"
		       "# To apply it at every site, run: twinshore pki publish %s\n"
		       "# For a site's certificate, the witness needs the list too; see 'pki publish --help'.\n",
		       path, r->found, r->name, r->added, p->dir);
		return CTL_DONE;
	}
	ctl_begin_done(&j);
	json_text(&j, "crl", path);
	json_number(&j, "certificates", r->found);
	json_number(&j, "added", r->added);
	json_end(&j);
	return CTL_DONE;
}

int cmd_pki_revoke(struct ctl *ctl, int argc, char **argv)
{
	struct ca_revocation r = {0};
	struct pki p = {.ctl = ctl};
	bool no_publish = false, no_ssh = false;
	const char *repeated;
	const struct opt opts[] = {{"--previous", NULL, &r.previous},
				   {"--publish", NULL, &r.publish},
				   {"--no-publish", NULL, &no_publish},
				   {"--ssh", &repeated},
				   {"--no-ssh", NULL, &no_ssh},
				   {"--yes", NULL, &r.yes},
				   {"--offline", NULL, &r.offline},
				   {NULL, NULL, NULL}};
	const char *args[2];
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args), lock;

	if (rc != 0)
		return rc;
	if (r.publish && (r.offline || no_publish))
		return ctl_usage(ctl, "specify either --publish or %s",
				 r.offline ? "--offline" : "--no-publish");
	r.publish = !r.offline && !no_publish;
	p.dir = r.directory = args[0];
	r.name = args[1];
	rc = check_name(&p, args[1]);
	if (rc != 0)
		return rc;
	/* Of two commands at once, the second would write a list without the first one's entry. */
	lock = open(p.dir, O_DIRECTORY | O_CLOEXEC);
	if (lock >= 0 && flock(lock, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK)
		rc = ctl_fail(ctl, CTL_FAILED, "busy", "Run the command again.",
			      "cannot revoke %s: another command is using %s", args[1], p.dir);
	else if (lock < 0)
		rc = pki_fail(&p, p.dir, "cannot open", errno);
	else
		rc = ca_revoke(ctl, &r);
	if (lock >= 0)
		close(lock);
	if (rc != 0 || !r.publish)
		return rc != 0 ? rc : revoke_told(&p, &r);
	ctl->error_hint = "The list in the directory has the certificates. Repeat the command when the cluster "
			  "answers, or pass --offline if there is none.";
	rc = setting_list(ctl, SETTING_CRL, false, &(Adm__Settings *){0});
	ctl->error_hint = NULL;
	return rc != 0 ? rc
		       : revocations_publish(ctl, p.dir,
					     &(struct publication){.yes = r.yes,
								   .no_ssh = no_ssh,
								   .needs_witness = true,
								   .name = r.previous ? NULL : r.name});
}
