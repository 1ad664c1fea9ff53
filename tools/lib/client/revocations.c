/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The revocation lists that a client has learned of.
 *
 * A list is accepted from any source if the CA has signed it and it is newer than the one that we have
 * of that issuer.  The lists are saved as PEM beside the CA file, so they apply to every later handle
 * that trusts this CA, even while the revoked site is the only one that answers.
 */
#include "tools/lib/client/revocations.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/config/certs.h"
#include "proto/settings.h"
#include "tools/lib/client/connection.h"
#include "tools/lib/client/twinshore_cluster.h"

#define PEM_END "-----END X509 CRL-----"

void tsi_revocations_free(struct tsi_revocations *r)
{
	while (r->count > 0)
		free(r->lists[--r->count].text.data);
}

static struct tsi_revocation_list *find_issuer(struct tsi_revocations *r, const char *issuer)
{
	for (size_t i = 0; i < r->count; i++)
		if (strcmp(r->lists[i].issuer, issuer) == 0)
			return &r->lists[i];
	return NULL;
}

static bool keep_if_newer(struct tsi_revocations *r, const char issuer[CRL_ISSUER_BYTES],
			  struct pem_text text)
{
	struct tsi_revocation_list *list = find_issuer(r, issuer);
	void *copy;

	if (list != NULL ? crl_compare(text, list->text) <= 0 : r->count == TSI_ISSUERS_MAX)
		return false;
	copy = malloc(text.bytes);
	if (copy == NULL)
		return false;
	if (list != NULL)
		free(list->text.data);
	else
		list = &r->lists[r->count++];
	memcpy(list->issuer, issuer, CRL_ISSUER_BYTES);
	list->text = (struct pem_text){memcpy(copy, text.data, text.bytes), text.bytes};
	return true;
}

void tsi_revocations_copy(struct tsi_revocations *to, const struct tsi_revocations *from)
{
	tsi_revocations_free(to);
	for (size_t i = 0; i < from->count; i++)
		keep_if_newer(to, from->lists[i].issuer, from->lists[i].text);
}

/* The text must end with the list, as it does after loading, so that a known list compares equal. */
static struct pem_text first_list(struct pem_text text)
{
	const char *end = memmem(text.data, text.bytes, PEM_END, strlen(PEM_END));

	text.bytes = end != NULL ? (size_t)(end - (const char *)text.data) + strlen(PEM_END) : 0;
	return text;
}

static bool add_list(struct tsi_revocations *r, const char *ca_path, struct pem_text text)
{
	char issuer[CRL_ISSUER_BYTES];
	struct pem_text cas;
	bool is_signed;

	for (size_t i = 0; i < r->count; i++)
		if (r->lists[i].text.bytes == text.bytes &&
		    memcmp(r->lists[i].text.data, text.data, text.bytes) == 0)
			return false;
	if (ca_path == NULL || text.bytes == 0)
		return false;
	cas = certs_read_text(ca_path);
	is_signed = cas.data != NULL && crl_check(text, cas, issuer) == NULL;
	free(cas.data);
	return is_signed && keep_if_newer(r, issuer, text);
}

static bool file_path(const char *ca_path, const char *suffix, char ret[PATH_MAX])
{
	return ca_path != NULL &&
	       snprintf(ret, PATH_MAX, "%s" TS_REVOCATIONS_SUFFIX "%s", ca_path, suffix) < PATH_MAX;
}

void tsi_revocations_load(struct tsi_revocations *r, const char *ca_path)
{
	char path[PATH_MAX];
	struct pem_text file;

	if (!file_path(ca_path, "", path) || access(path, F_OK) < 0)
		return;
	file = certs_read_text(path);
	for (size_t at = 0; at < file.bytes;) {
		struct pem_text list =
			first_list((struct pem_text){(char *)file.data + at, file.bytes - at});

		add_list(r, ca_path, list);
		at += list.bytes != 0 ? list.bytes + 1 : file.bytes;
	}
	free(file.data);
}

/* Commands run concurrently, so each writes a file of its own.  Whoever can read the CA may read it. */
int tsi_revocations_save(const struct tsi_revocations *r, const char *ca_path)
{
	char path[PATH_MAX], temporary[PATH_MAX];
	bool written = true;
	int fd, result = 0;

	if (!file_path(ca_path, "", path) || !file_path(ca_path, ".XXXXXX", temporary))
		return ENAMETOOLONG;
	if (r->count == 0)
		return unlink(path) == 0 || errno == ENOENT ? 0 : errno;
	fd = mkostemp(temporary, O_CLOEXEC);
	if (fd < 0)
		return errno;
	for (const struct tsi_revocation_list *l = r->lists; written && l < r->lists + r->count;
	     l++)
		written = dprintf(fd, "%.*s\n", (int)l->text.bytes, (const char *)l->text.data) > 0;
	(void)fchmod(fd, 0644);
	if (!written || fsync(fd) < 0 || rename(temporary, path) < 0) {
		result = errno;
		unlink(temporary);
	}
	close(fd);
	return result;
}

static struct pem_text list_of(const Adm__Setting *setting)
{
	ProtobufCBinaryData value = setting_field(setting, "crl");

	return first_list((struct pem_text){value.data, value.len});
}

bool tsi_revocations_add(struct tsi_revocations *r, const char *ca_path,
			 const Adm__Settings *settings)
{
	bool changed = false;

	for (size_t i = 0; i < settings->n_settings; i++)
		if (setting_is(settings->settings[i], SETTING_CRL) &&
		    !setting_is_withdrawn(settings->settings[i]))
			changed |= add_list(r, ca_path, list_of(settings->settings[i]));
	return changed;
}

bool tsi_revocations_withdraw(struct tsi_revocations *r, const Adm__Setting *setting)
{
	struct tsi_revocation_list *list =
		setting_is(setting, SETTING_CRL) && setting_is_withdrawn(setting)
			? find_issuer(r, setting->name + strlen(SETTING_CRL))
			: NULL;

	if (list == NULL || crl_compare(list_of(setting), list->text) < 0)
		return false;
	free(list->text.data);
	*list = r->lists[--r->count];
	return true;
}

int ts_revocations_learn(const char *tls_ca, const Adm__Settings *settings, struct ts_error *error)
{
	struct tsi_revocations r = {0};
	char text[128];
	bool changed;
	int result;

	tsi_revocations_load(&r, tls_ca);
	changed = tsi_revocations_add(&r, tls_ca, settings);
	for (size_t i = 0; i < settings->n_settings; i++)
		changed |= tsi_revocations_withdraw(&r, settings->settings[i]);
	result = changed ? tsi_revocations_save(&r, tls_ca) : 0;
	tsi_revocations_free(&r);
	return result == 0 ? 0
			   : tsi_fail(error, "io", "",
				      "cannot save the revocation lists in %s" TS_REVOCATIONS_SUFFIX
				      ": %s",
				      tls_ca, strerror_r(result, text, sizeof(text)));
}
