/* SPDX-License-Identifier: Apache-2.0 */
/* Deciding when certificate files must be loaded again; see cert_poll.c. */
#ifndef TS_CONFIG_CERT_POLL_H
#define TS_CONFIG_CERT_POLL_H

#include <stdint.h>

#define CERT_POLL_FILES 4U /* the CA, the certificate, the key and the revocation list */
#define CERT_POLL_INTERVAL_S 2U

struct cert_poll {
	const char *paths[CERT_POLL_FILES]; /* borrowed; a file need not exist */
	struct cert_versions {
		uint64_t of[CERT_POLL_FILES][4];
	} seen, loaded;
	uint32_t retry_in; /* polls; 0: the last load succeeded */
};

/* Call this with `paths` set, before the files are first read. */
void cert_poll_start(struct cert_poll *p);
/* Call this at each interval.  If it returns true, load the files and report the result. */
bool cert_poll_is_due(struct cert_poll *p);
void cert_poll_loaded(struct cert_poll *p, bool accepted);

#endif
