/* SPDX-License-Identifier: Apache-2.0 */
/* What a CA of `twinshore pki` has signed; see issued.c.  Certificates and keys are PEM. */
#ifndef TS_TLS_ISSUED_H
#define TS_TLS_ISSUED_H

#include "engine/tls/pki.h"

#define ISSUED_SERIAL_LINE "\nserial " /* stands for a certificate of which only that is known */

struct issued {
	char name[NAME_BYTES_MAX + 1], serial[48];
	int64_t begin_s, end_s;
	char text[sizeof(((struct pki_pair *)0)->cert)]; /* without anything that surrounded it */
};

/* Describes the first certificate.  False, and an empty result, unless `ca` has issued it. */
bool issued_read(const char *ca, const char *cert, struct issued *ret);
bool issued_has_key(const char *cert, const char *key);
/* The serial numbers of those `certs` that `ca` has issued, each followed by a space.  To be freed, or NULL. */
char *issued_serials(const char *ca, const char *certs);

/* `line` and its signature, as two lines.  To be freed; NULL unless `ca` is a CA with its key. */
char *issued_sign(const struct pki_pair *ca, const char *line);
bool issued_verify(const char *ca, const char *document);

#endif
