/* SPDX-License-Identifier: Apache-2.0 */
/* A copy of the site's authority for a shard in another thread; see authority_mirror.c. */
#ifndef TS_QUORUM_AUTHORITY_MIRROR_H
#define TS_QUORUM_AUTHORITY_MIRROR_H

#include "engine/quorum/authority/authority.h"

struct authority_mirror {
	/* These belong to the shard's thread. */
	struct op *wake; /* woken when there is something to exchange */
	struct list queued;
	uint32_t backlog
		[2]; /* changes not applied yet: for the quorum, and for the site's own file */
	uint64_t queued_mark;
	/* These belong to the site's thread. */
	struct list taken;
	uint64_t taken_mark;
};

void authority_mirror_init(struct authority_mirror *m, struct op *wake);
void authority_mirror_fini(struct authority_mirror *m);

/* These two run in the shard's thread while the site's thread waits.  The copy is closed like any authority. */
MUST_CHECK int authority_mirror_open(struct authority_mirror *m, struct env *env,
				     const struct authority *original, struct authority **ret_copy);
void authority_mirror_exchange(struct authority *copy, const struct authority *original);

/* In the site's thread: pass on the changes that an exchange has taken. */
void authority_mirror_apply(struct authority_mirror *m, struct authority *original);

#endif
