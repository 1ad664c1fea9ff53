/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/config/certs.c
 * Purpose.     From three paths to an identity, or to a sentence that names the file.
 * Ownership.   Nothing is kept: a key is wiped from memory here as soon as TLS has it.
 */
#include "engine/config/certs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/os/posix/file.h"
#include "engine/os/posix/system_clock.h"

#define PEM_BYTES_MAX (16u << 20) /* system CA bundles and revocation lists are large */

static int certs_fail(struct identity_fault *f, uint32_t part, const char *path, const char *why)
{
	char text[sizeof(f->text)];

	snprintf(text, sizeof(text), "%.110s %.110s", path, why);
	memcpy(f->text, text, sizeof(f->text));
	f->part = (enum identity_part)part;
	return -ERR_CONFIG;
}

static const char *read_words(int rc)
{
	return rc == -ERR_NOT_FOUND    ? "does not exist; create it with 'twinshore pki'"
	       : rc == -ERR_PERMISSION ? "cannot be read: permission denied"
	       : rc == -ERR_TOO_BIG    ? "is too large for a certificate or a key"
				       : "cannot be read";
}

struct pem_text certs_read_text(const char *path)
{
	void *data = malloc(PEM_BYTES_MAX);
	int bytes = data != NULL && path[0] != '\0' ? file_read(path, data, PEM_BYTES_MAX) : 0;

	if (bytes >= 0)
		return (struct pem_text){data, (size_t)bytes};
	free(data);
	return (struct pem_text){0};
}

int certs_read(const char *const paths[IDENTITY_PARTS], const char *crl_path, enum identity_use use,
	       const char *name, struct identity **ret_identity, struct identity_fault *ret_fault)
{
	const char *const crl_paths[IDENTITY_CRLS] = {crl_path};

	return certs_read_lists(paths, crl_paths, use, name, ret_identity, ret_fault);
}

int certs_read_lists(const char *const paths[IDENTITY_PARTS],
		     const char *const crl_paths[IDENTITY_CRLS], enum identity_use use, const char *name,
		     struct identity **ret_identity, struct identity_fault *ret_fault)
{
	uint8_t *text = malloc((IDENTITY_PARTS + IDENTITY_CRLS) * PEM_BYTES_MAX);
	struct identity_pem pem = {.text = {NULL}};
	struct wall_ns wall;
	int rc = 0;

	if (text == NULL)
		return certs_fail(ret_fault, 0, paths[0], "cannot be read: out of memory");
	for (uint32_t i = 0; rc >= 0 && i < IDENTITY_PARTS; i++) {
		pem.text[i] = text + i * PEM_BYTES_MAX;
		rc = file_read(paths[i], text + i * PEM_BYTES_MAX, PEM_BYTES_MAX);
		pem.bytes[i] = rc < 0 ? 0 : (uint32_t)rc;
		if (rc < 0)
			rc = certs_fail(ret_fault, i, paths[i], read_words(rc));
	}
	for (uint32_t i = 0; rc >= 0 && i < IDENTITY_CRLS; i++) {
		uint8_t *list = text + (IDENTITY_PARTS + i) * PEM_BYTES_MAX;

		if (crl_paths[i] == NULL)
			continue;
		rc = file_read(crl_paths[i], list, PEM_BYTES_MAX);
		pem.crl[i] = list;
		pem.crl_bytes[i] = rc < 0 ? 0 : (uint32_t)rc;
		if (rc < 0)
			rc = certs_fail(ret_fault, IDENTITY_CA, crl_paths[i],
					"(the revocation list) cannot be read");
	}
	if (rc >= 0) {
		wall.v = system_clock_ns(CLOCK_REALTIME);
		rc = identity_open(&pem, use, name, wall, ret_identity, ret_fault);
		if (rc < 0)
			rc = certs_fail(ret_fault, ret_fault->part, paths[ret_fault->part],
					ret_fault->text);
	}
	for (uint32_t i = 0; i < IDENTITY_PARTS; i++)
		explicit_bzero(text + i * PEM_BYTES_MAX, pem.bytes[i]);
	free(text);
	return rc;
}
