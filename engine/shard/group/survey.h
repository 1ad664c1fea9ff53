/* SPDX-License-Identifier: Apache-2.0 */
/* Asking the other sites how far their replicas of a group reach. */
#ifndef TS_VOLUME_SURVEY_H
#define TS_VOLUME_SURVEY_H

#include "engine/base/site_set.h"
#include "engine/quorum/rules/copy_rank.h"
#include "engine/repl/repl.h"

struct group;

/* All zero is the survey at startup. */
struct survey {
	uint64_t round;
	struct mono_ns began, ask_at;
	struct site_set answered;
	struct site_set repeat;	 /* sites that are to be asked once more */
	struct copy_rank newest; /* among the answers */
	/* A replica whose committed history this primary lacks, and the epoch in which that ends. */
	uint32_t ahead_site;
	uint64_t ahead_epoch;
};
void survey_progress(struct group *g);
void survey_repeat(struct group *g, uint32_t sites); /* a mask of indexes in the view */
/* A handshake with the site has just advanced, and the wait that began at `since` may be extended for it. */
bool survey_site_is_arriving(const struct group *g, uint32_t site, struct mono_ns since);

/* The local journal continues a history that ends at `until` in that epoch. */
bool survey_has_history(const struct group *g, const struct epoch *epoch, struct lsn until);

#endif
