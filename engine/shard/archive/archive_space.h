/* SPDX-License-Identifier: Apache-2.0 */
/* Whether an import has the space to go on; see archive_space.c. */
#ifndef TS_ARCHIVE_SPACE_H
#define TS_ARCHIVE_SPACE_H

#include "engine/shard/ops/restore_space.h"
#include "engine/store/replica.h"
#include "proto/archive.h"

struct archive_space {
	struct restore_source source;
	char refusal[REQUEST_TEXT_BYTES]; /* after -ERR_AGAIN or -ERR_FULL */
	/* The rest is private. */
	struct conductor *c;
	struct store *store;
	const struct archive_begin *begin;
	bool may_purge, is_admitted;
	uint64_t floor_bytes; /* of writable space, which it leaves to others */
};

/* Call this before the group in `begin` is renamed.  Borrows all pointers. */
void archive_space_init(struct archive_space *s, struct conductor *c, struct store *store,
			const struct archive_begin *begin, bool may_purge);
/* Before each write, and with `is_full` after one has failed.  Returns 0, -ERR_AGAIN or -ERR_FULL. */
MUST_CHECK int archive_space_admit(struct archive_space *s, const struct replica *staging,
				   bool is_full);
/* Several writes at once could take more than was admitted. */
bool archive_space_is_tight(const struct archive_space *s);

#endif
