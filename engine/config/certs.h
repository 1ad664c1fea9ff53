/* SPDX-License-Identifier: Apache-2.0 */
/* engine/config/certs.h: CA, certificate and key as files, read and checked as of now. */
#ifndef TS_CONFIG_CERTS_H
#define TS_CONFIG_CERTS_H

#include "engine/config/config.h"
#include "engine/tls/crl.h"
#include "engine/tls/identity.h"

/* name: whom the certificate must name; it and crl_path may be NULL.  -ERR_CONFIG; ret_fault's text begins with the file's name. */
MUST_CHECK int certs_read(const char *const paths[IDENTITY_PARTS], const char *crl_path,
			  enum identity_use use, const char *name, struct identity **ret_identity,
			  struct identity_fault *ret_fault);
MUST_CHECK int certs_read_lists(const char *const paths[IDENTITY_PARTS],
				const char *const crl_paths[IDENTITY_CRLS], enum identity_use use,
				const char *name, struct identity **ret_identity,
				struct identity_fault *ret_fault);
/* The caller frees the data.  It is empty for the path "", and NULL if the file cannot be read. */
struct pem_text certs_read_text(const char *path);

/* Those of the configuration's section tls, which it has. */
MUST_CHECK int certs_load(const struct config *config, enum identity_use use,
			  struct identity **ret_identity, struct identity_fault *ret_fault);

#endif
