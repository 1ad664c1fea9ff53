/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deciding when certificate files must be loaded again.
 *
 * Each poll compares the identity, size and change time of the files.  Polling also sees a symbolic
 * link that was switched, as in a Kubernetes Secret.  The files are due once they have been the same
 * for two polls, so that a certificate and its key can be replaced one after the other.  Files that
 * are rejected are due again every minute, because a certificate may not be valid yet.
 */
#include "engine/config/cert_poll.h"

#include <string.h>
#include <sys/stat.h>

#include "engine/base/types.h"

#define RETRY_POLLS (60U / CERT_POLL_INTERVAL_S)

static void read_versions(struct cert_poll *p)
{
	for (uint32_t i = 0; i < CERT_POLL_FILES; i++) {
		struct stat st = {0};

		(void)stat(p->paths[i], &st);
		p->seen.of[i][0] = st.st_dev;
		p->seen.of[i][1] = st.st_ino;
		p->seen.of[i][2] = (uint64_t)st.st_size;
		p->seen.of[i][3] =
			(uint64_t)st.st_ctim.tv_sec * SEC_NS + (uint64_t)st.st_ctim.tv_nsec;
	}
}

void cert_poll_start(struct cert_poll *p)
{
	read_versions(p);
	cert_poll_loaded(p, true);
}

bool cert_poll_is_due(struct cert_poll *p)
{
	struct cert_versions before = p->seen;

	read_versions(p);
	return memcmp(&p->seen, &before, sizeof(before)) == 0 &&
	       (memcmp(&p->seen, &p->loaded, sizeof(before)) != 0 ||
		(p->retry_in != 0 && --p->retry_in == 0));
}

void cert_poll_loaded(struct cert_poll *p, bool accepted)
{
	p->loaded = p->seen;
	p->retry_in = accepted ? 0 : RETRY_POLLS;
}
